//! The condition of an append: `If-Match` and `If-None-Match`, whose entity tags are end offsets of the partition.
//!
//! The `headers` crate can only compare tags, but the leader must be sent an offset to check atomically.

use axum::http::{
    HeaderMap, HeaderName,
    header::{IF_MATCH, IF_NONE_MATCH},
};

use crate::{conditions, problem::Problem};

/// The end offsets at which an append may happen.
#[derive(Debug, Default)]
pub(super) struct ExpectedEnd {
    /// The offsets in `If-Match`, or `None` if any offset matches.
    one_of: Option<Vec<u64>>,
    /// The offsets in `If-None-Match`.
    none_of: Vec<u64>,
}

impl ExpectedEnd {
    /// Parses both headers. `If-None-Match: *` has already been rejected.
    pub(super) fn of(headers: &HeaderMap) -> Result<Self, Problem> {
        Ok(Self {
            one_of: offsets(headers, &IF_MATCH)?,
            none_of: offsets(headers, &IF_NONE_MATCH)?.unwrap_or_default(),
        })
    }

    pub(super) fn is_requested(headers: &HeaderMap) -> bool {
        headers.contains_key(IF_MATCH) || headers.contains_key(IF_NONE_MATCH)
    }

    pub(super) fn allows(&self, end: u64) -> bool {
        self.one_of.as_ref().is_none_or(|ends| ends.contains(&end)) && !self.none_of.contains(&end)
    }

    /// Returns true if the append has a condition.
    pub(super) fn is_given(&self) -> bool {
        self.one_of.is_some() || !self.none_of.is_empty()
    }

    /// Returns true if the condition allows some end offsets but not exactly one, so the first attempt may guess wrong.
    pub(super) fn is_ambiguous(&self) -> bool {
        self.one_of.as_ref().map_or(!self.none_of.is_empty(), |ends| ends.len() > 1)
    }

    /// Returns the end offset for the leader to check, given the one that a failed attempt has `found`.
    pub(super) fn to_check(&self, found: Option<u64>) -> Result<Option<u64>, Problem> {
        let Some(ends) = &self.one_of else {
            let Some(last) = self.none_of.iter().max() else { return Ok(None) };
            // A partition that has grown past all excluded offsets needs no check, so concurrent writers cannot fail
            // it.
            return Ok(found.map_or(Some(last + 1), |end| (end < *last).then_some(end)));
        };
        let end = found.or_else(|| ends.iter().copied().filter(|end| self.allows(*end)).max());
        end.map(Some).ok_or_else(|| {
            conditions::failed(
                "no end offset satisfies If-Match, and weak tags never do: send the partition's ETag, for example \
                 If-Match: \"42\"",
            )
        })
    }
}

/// Returns the tags in a list that can match, or `None` for `*` and a missing header. Quotes around offsets are
/// optional.
pub(super) fn offsets(headers: &HeaderMap, name: &HeaderName) -> Result<Option<Vec<u64>>, Problem> {
    let lines: Vec<_> = headers.get_all(name).iter().map(|line| String::from_utf8_lossy(line.as_bytes())).collect();
    let list = lines.join(",");
    if lines.is_empty() || list.trim() == "*" {
        return Ok(None);
    }
    let mut rest = list.as_str();
    let mut offsets = Vec::new();
    loop {
        rest = rest.trim_start_matches([' ', '\t', ',']);
        if rest.is_empty() {
            return Ok(Some(offsets));
        }
        let (is_weak, tag, after) = split_tag(rest).ok_or_else(|| {
            Problem::malformed(format!(
                "the {name} header is not a list of entity tags: send the ETag of the partition or key, for example \
                 If-Match: \"42\""
            ))
        })?;
        // Only `If-None-Match` uses the weak comparison (RFC 9110, section 8.8.3.2).
        if !is_weak || name == IF_NONE_MATCH {
            let offset = tag.parse::<i64>().ok().filter(|offset| offset.to_string() == tag);
            offsets.extend(offset.and_then(|offset| u64::try_from(offset).ok()));
        }
        rest = after;
    }
}

/// Returns whether the first tag of a list is weak, its text, and the rest of the list.
fn split_tag(list: &str) -> Option<(bool, &str, &str)> {
    let weak = list.strip_prefix("W/");
    let (tag, rest) = match weak.unwrap_or(list).strip_prefix('"') {
        Some(quoted) => quoted.split_once('"')?,
        None => list.split_at(list.bytes().take_while(u8::is_ascii_digit).count()),
    };
    let rest = rest.trim_start();
    (rest.is_empty() || rest.starts_with(',')).then_some((weak.is_some(), tag, rest))
}
