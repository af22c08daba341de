//! A row of a schema: a field, and the versions that have it.

use super::Value;

/// The encoding of one version of a message.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// The version of the message.
    pub version: i16,
    /// True if lengths are compact and tagged fields follow each struct.
    pub is_flexible: bool,
}

/// One field of a struct.
#[derive(Debug)]
pub(crate) struct Row {
    pub(super) name: &'static str,
    /// Its tag, if it is a tagged field: it is sent only with a value other than its default.
    pub(super) tag: Option<u32>,
    since: i16,
    until: i16,
    null_since: i16,
}

impl Row {
    /// The clauses of a row, each with one number or none.
    pub(crate) const fn new(name: &'static str, since: &[i16], until: &[i16], null_since: &[i16], tag: &[u32]) -> Self {
        let tag = match tag {
            [tag, ..] => Some(*tag),
            [] => None,
        };
        Self {
            name,
            tag,
            since: first_or(since, 0),
            until: first_or(until, i16::MAX),
            null_since: first_or(null_since, 0),
        }
    }

    pub(super) const fn exists(&self, format: Format) -> bool {
        format.version >= self.since && format.version <= self.until
    }

    /// Returns true if a nullable field may be null in this version.
    pub(super) const fn may_be_null(&self, format: Format) -> bool {
        format.version >= self.null_since
    }

    /// Returns true if the field is sent in sequence, not as a tagged field.
    pub(super) const fn has_place(&self, format: Format) -> bool {
        self.tag.is_none() && self.exists(format)
    }

    /// The minimum size of the field; 0 if the version lacks it.
    pub(crate) fn size_min<T: Value>(&self, format: Format) -> usize {
        if self.has_place(format) { T::size_min(format) } else { 0 }
    }
}

const fn first_or(given: &[i16], otherwise: i16) -> i16 {
    match given {
        [number, ..] => *number,
        [] => otherwise,
    }
}
