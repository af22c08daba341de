//! Encodes a message field by field into one buffer. Records are not copied: only their position is recorded.

use bytes::{Bytes, BytesMut};

use super::{Format, Row, Value};
use crate::{CodecError, Problem, Records};

/// Most messages fit into this without growing, bytes.
const CAPACITY: usize = 256;

/// A frame that is being encoded.
#[derive(Debug)]
pub struct Writer {
    /// The frame without its records; begins with its size.
    own: BytesMut,
    /// Records, and how much of `own` precedes them.
    records: Vec<(usize, Bytes)>,
    format: Format,
    /// The names of the fields around an error, innermost first.
    path: Vec<&'static str>,
}

/// The buffer position of a struct's tagged field count.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TagCount(usize);

impl Writer {
    pub(crate) fn new(format: Format) -> Self {
        let mut own = BytesMut::with_capacity(CAPACITY);
        own.extend_from_slice(&[0; 4]);
        Self { own, records: Vec::new(), format, path: Vec::new() }
    }

    /// Switches to another format, between a header and its message.
    pub(crate) fn set_format(&mut self, format: Format) {
        self.format = format;
    }

    /// The frame in parts: records are parts of their own.
    pub(crate) fn finish(mut self) -> Result<Vec<Bytes>, Problem> {
        let size = self.own.len() - 4 + self.records.iter().map(|(_, records)| records.len()).sum::<usize>();
        let prefix = i32::try_from(size).map_err(|_| Problem::TooLong(size))?;
        self.own[..4].copy_from_slice(&prefix.to_be_bytes());
        let mut parts = Vec::with_capacity(2 * self.records.len() + 1);
        let mut cut = 0;
        for (position, records) in self.records {
            if position > cut {
                parts.push(self.own.split_to(position - cut).freeze());
                cut = position;
            }
            parts.push(records);
        }
        if !self.own.is_empty() {
            parts.push(self.own.freeze());
        }
        Ok(parts)
    }

    /// The error that a caller sees.
    pub(crate) fn error(&self, message: &'static str, problem: Problem) -> CodecError {
        let path: Vec<_> = self.path.iter().rev().copied().collect();
        CodecError { message, version: self.format.version, field: path.join("."), problem }
    }

    /// Writes a field, unless this version lacks it or sends it tagged. An empty value replaces null where that is not
    /// allowed.
    pub(crate) fn field<T: Value>(&mut self, row: &Row, value: &T) -> Result<(), Problem> {
        if !row.has_place(self.format) {
            return Ok(());
        }
        let may_be_null = row.may_be_null(self.format);
        let written = if may_be_null { value.write(self) } else { value.write_present(self) };
        written.inspect_err(|_| self.path.push(row.name))
    }

    /// Begins the tagged fields of a struct; none if this version has none.
    pub(crate) fn tag_count(&mut self) -> Option<TagCount> {
        self.format.is_flexible.then(|| {
            self.own.extend_from_slice(&[0]);
            TagCount(self.own.len() - 1)
        })
    }

    /// Writes a tagged field, unless this version lacks it or it has its default.
    pub(crate) fn tagged_field<T: Value>(
        &mut self,
        row: &Row,
        count: TagCount,
        value: &T,
        default: &T,
    ) -> Result<(), Problem> {
        let Some(tag) = row.tag.filter(|_| row.exists(self.format) && value != default) else { return Ok(()) };
        self.own[count.0] += 1;
        self.compact_number(tag);
        let start = self.own.len();
        value.write(self).inspect_err(|_| self.path.push(row.name))?;
        // The size precedes the content, and is a varint of variable length.
        let size = self.own.len() - start;
        self.compact_number(u32::try_from(size).map_err(|_| Problem::TooLong(size))?);
        let size_of_size = self.own.len() - start - size;
        self.own[start..].rotate_right(size_of_size);
        Ok(())
    }

    pub(crate) fn raw(&mut self, bytes: &[u8]) {
        self.own.extend_from_slice(bytes);
    }

    /// Writes an unsigned varint: seven bits per byte, least significant first.
    fn compact_number(&mut self, mut number: u32) {
        while number >= 0x80 {
            self.raw(&[number as u8 | 0x80]);
            number >>= 7;
        }
        self.raw(&[number as u8]);
    }

    /// Writes the marker before a nullable struct.
    pub(crate) fn mark(&mut self, is_some: bool) {
        self.raw(&[if is_some { 1 } else { 0xff }]);
    }

    /// Writes the length of an array or a byte string; `None` means null.
    pub(super) fn length(&mut self, length: Option<usize>) -> Result<(), Problem> {
        let checked = |length| i32::try_from(length).map_err(|_| Problem::TooLong(length));
        let length = length.map(checked).transpose()?;
        match self.format.is_flexible {
            true => self.compact_number(length.map_or(0, |length| length.unsigned_abs() + 1)),
            false => self.raw(&length.unwrap_or(-1).to_be_bytes()),
        }
        Ok(())
    }

    /// Writes the length of a string; `None` means null.
    pub(super) fn text_length(&mut self, length: Option<usize>) -> Result<(), Problem> {
        let checked = |length| i16::try_from(length).map_err(|_| Problem::TooLong(length));
        let short = length.map(checked).transpose()?;
        match self.format.is_flexible {
            true => self.length(length)?,
            false => self.raw(&short.unwrap_or(-1).to_be_bytes()),
        }
        Ok(())
    }

    pub(super) fn records(&mut self, records: &Records) {
        let parts = records.parts().iter().filter(|part| !part.is_empty());
        self.records.extend(parts.map(|part| (self.own.len(), part.clone())));
    }
}
