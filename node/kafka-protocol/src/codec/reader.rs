//! Decodes a message field by field. Allocations are bounded by the input size and by the caller's memory limit.

use std::mem;

use bytes::{Buf, Bytes};

use super::{Format, Row, Value};
use crate::{CodecError, Problem};

/// The rest of a message that is being decoded.
#[derive(Debug)]
pub struct Reader {
    rest: Bytes,
    format: Format,
    memory_left: usize,
    elements_left: usize,
    /// The names of the fields around an error, innermost first.
    path: Vec<&'static str>,
}

/// A tagged field whose meaning is not known yet.
#[derive(Debug)]
pub(crate) struct Tagged {
    tag: u32,
    content: Bytes,
}

impl Reader {
    pub(crate) fn new(message: Bytes, format: Format, memory_max: usize) -> Self {
        Self { rest: message, format, memory_left: memory_max, elements_left: usize::MAX, path: Vec::new() }
    }

    /// Bounds the number of elements in all lists.
    pub(crate) fn with_elements_max(self, elements_max: usize) -> Self {
        Self { elements_left: elements_max, ..self }
    }

    pub(crate) fn into_rest(self) -> Bytes {
        self.rest
    }

    /// The error that a caller sees.
    pub(crate) fn error(&self, message: &'static str, problem: Problem) -> CodecError {
        let path: Vec<_> = self.path.iter().rev().copied().collect();
        CodecError { message, version: self.format.version, field: path.join("."), problem }
    }

    /// Switches to another format, between a header and its message.
    pub(crate) fn set_format(&mut self, format: Format) {
        self.format = format;
    }

    /// Reads a field into `value`, unless this version lacks it or sends it tagged.
    pub(crate) fn field<T: Value>(&mut self, row: &Row, value: &mut T) -> Result<(), Problem> {
        if row.has_place(self.format) {
            *value = self.named(row, T::read)?;
        }
        Ok(())
    }

    fn named<T: Value>(&mut self, row: &Row, read: fn(&mut Self) -> Result<T, Problem>) -> Result<T, Problem> {
        let value = match read(self) {
            Ok(value) if value.is_null() && !row.may_be_null(self.format) => Err(Problem::Null),
            read => read,
        };
        if value.is_err() {
            self.path.push(row.name);
        }
        value
    }

    /// The number of tagged fields that follow a struct.
    pub(crate) fn tag_count(&mut self) -> Result<u32, Problem> {
        if self.format.is_flexible { self.compact_number() } else { Ok(0) }
    }

    pub(crate) fn tagged(&mut self) -> Result<Tagged, Problem> {
        let tag = self.compact_number()?;
        let size = self.compact_number()?;
        Ok(Tagged { tag, content: self.bytes(size as usize)? })
    }

    pub(crate) fn skip_tagged_fields(&mut self) -> Result<(), Problem> {
        (0..self.tag_count()?).try_for_each(|_| self.tagged().map(drop))
    }

    /// Reads a tagged field into `value`, if its tag matches this row. Unknown tags are therefore skipped.
    pub(crate) fn tagged_field<T: Value>(
        &mut self,
        row: &Row,
        tagged: &mut Tagged,
        value: &mut T,
    ) -> Result<(), Problem> {
        if row.tag == Some(tagged.tag) && row.exists(self.format) {
            let after = mem::replace(&mut self.rest, mem::take(&mut tagged.content));
            *value = self.named(row, |from| T::read(from).and_then(|value| from.end().map(|()| value)))?;
            self.rest = after;
        }
        Ok(())
    }

    /// Checks that nothing is left.
    pub(crate) fn end(&self) -> Result<(), Problem> {
        if self.rest.is_empty() { Ok(()) } else { Err(Problem::LeftOver(self.rest.len())) }
    }

    pub(super) fn array<const SIZE: usize>(&mut self) -> Result<[u8; SIZE], Problem> {
        let array = *self.rest.first_chunk().ok_or(Problem::Cut)?;
        self.rest.advance(SIZE);
        Ok(array)
    }

    /// Reads an unsigned varint: seven bits per byte, least significant first.
    fn compact_number(&mut self) -> Result<u32, Problem> {
        let mut number = 0;
        for shift in (0..35).step_by(7) {
            let [byte] = self.array()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return u32::try_from(number).map_err(|_| Problem::LongNumber);
            }
        }
        Err(Problem::LongNumber)
    }

    /// Reads the marker before a nullable struct. Returns true if a value follows.
    pub(crate) fn mark(&mut self) -> Result<bool, Problem> {
        self.array().map(|mark| i8::from_be_bytes(mark) >= 0)
    }

    /// Reads the length of an array or a byte string; `None` means null.
    pub(super) fn length(&mut self) -> Result<Option<usize>, Problem> {
        if self.format.is_flexible {
            self.compact_length()
        } else {
            self.array().map(i32::from_be_bytes).and_then(known)
        }
    }

    /// Reads the length of a string; `None` means null.
    pub(super) fn text_length(&mut self) -> Result<Option<usize>, Problem> {
        if self.format.is_flexible {
            self.compact_length()
        } else {
            self.array().map(i16::from_be_bytes).and_then(|length| known(length.into()))
        }
    }

    fn compact_length(&mut self) -> Result<Option<usize>, Problem> {
        Ok(self.compact_number()?.checked_sub(1).map(|length| length as usize))
    }

    /// Checks that this many elements can follow at all, and that the caller allows the memory for them.
    pub(super) fn claim<T: Value>(&mut self, count: usize) -> Result<(), Problem> {
        if count.saturating_mul(T::size_min(self.format)) > self.rest.len() {
            return Err(Problem::Claim { claimed: count, left: self.rest.len() });
        }
        self.elements_left = self.elements_left.checked_sub(count).ok_or(Problem::TooMany)?;
        self.claim_memory(count.saturating_mul(size_of::<T>()))
    }

    fn claim_memory(&mut self, size: usize) -> Result<(), Problem> {
        self.memory_left = self.memory_left.checked_sub(size).ok_or(Problem::Memory)?;
        Ok(())
    }

    /// Takes bytes without a copy.
    pub(super) fn bytes(&mut self, size: usize) -> Result<Bytes, Problem> {
        if size > self.rest.len() {
            return Err(Problem::Claim { claimed: size, left: self.rest.len() });
        }
        Ok(self.rest.split_to(size))
    }

    pub(super) fn text(&mut self, size: usize) -> Result<String, Problem> {
        // Also with compact lengths, which could express more.
        i16::try_from(size).map_err(|_| Problem::TooLong(size))?;
        let text = self.bytes(size)?;
        // As in Kafka, bytes that are not UTF-8 are replaced. The result must still fit into a response.
        let parts = || {
            let chunks = text.utf8_chunks();
            chunks.flat_map(|chunk| [chunk.valid(), if chunk.invalid().is_empty() { "" } else { "\u{fffd}" }])
        };
        let size = parts().map(str::len).sum();
        i16::try_from(size).map_err(|_| Problem::TooLong(size))?;
        self.claim_memory(size)?;
        let mut decoded = String::with_capacity(size);
        decoded.extend(parts());
        Ok(decoded)
    }
}

/// A length of the classic encoding, in which -1 stands for null.
fn known(length: i32) -> Result<Option<usize>, Problem> {
    match usize::try_from(length) {
        Ok(length) => Ok(Some(length)),
        Err(_) if length == -1 => Ok(None),
        Err(_) => Err(Problem::NegativeLength(length)),
    }
}
