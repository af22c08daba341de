//! The values of records. Each contains its sender and number, so no two records have the same value.

use std::fmt::{self, Display};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The sizes of values, in bytes. One in `LONG_ONCE_IN` is long, so that segments are sealed within seconds.
const VALUE_BYTES: usize = 100;
const LONG_VALUE_BYTES: usize = 4_000;
const LONG_ONCE_IN: u64 = 8;
const ALPHABET: &str = "abcdefghijklmnopqrstuvwxyz";

/// The identity of a record: its producer and number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "(u32, u64)", into = "(u32, u64)")]
pub struct Value {
    /// The producer.
    pub process: u32,
    /// Its number among the producer's records, ascending in the order of the sends.
    pub number: u64,
}

impl Value {
    /// The size of a long value, in bytes.
    pub(crate) const LONG_BYTES: u64 = LONG_VALUE_BYTES as u64;

    /// The long value number `at` of a process.
    pub(crate) fn long(process: u32, at: u64) -> Self {
        Self { process, number: at * LONG_ONCE_IN }
    }

    /// The bytes of the record, which depend only on the value.
    #[must_use]
    pub fn encode(self) -> Bytes {
        let mut text = format!("{} {} ", self.process, self.number);
        let size = if self.number.is_multiple_of(LONG_ONCE_IN) { LONG_VALUE_BYTES } else { VALUE_BYTES };
        // In slices: byte by byte, this would be a tenth of a chaos run's CPU time in the development build.
        let first = ((self.number % 26) as usize + text.len()) % 26;
        text.push_str(&ALPHABET.repeat(size / 26 + 2)[first..][..size - text.len()]);
        text.into()
    }

    /// The value of these bytes, or `None` if any byte differs from the result of [`encode`](Self::encode).
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut parts = std::str::from_utf8(bytes).ok()?.split(' ');
        let value = Self { process: parts.next()?.parse().ok()?, number: parts.next()?.parse().ok()? };
        (value.encode() == bytes).then_some(value)
    }
}

impl Value {
    /// Only the two numbers, without filler.
    #[must_use]
    pub fn encode_short(self) -> Bytes {
        format!("{} {}", self.process, self.number).into()
    }

    /// The value of bytes made by [`encode_short`](Self::encode_short).
    #[must_use]
    pub fn decode_short(bytes: &[u8]) -> Option<Self> {
        let (process, number) = std::str::from_utf8(bytes).ok()?.split_once(' ')?;
        Some(Self { process: process.parse().ok()?, number: number.parse().ok()? })
    }
}

impl From<(u32, u64)> for Value {
    fn from((process, number): (u32, u64)) -> Self {
        Self { process, number }
    }
}

impl From<Value> for (u32, u64) {
    fn from(value: Value) -> Self {
        (value.process, value.number)
    }
}

impl Display for Value {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "record {} of process {}", self.number, self.process)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_comes_back_and_an_altered_one_does_not() {
        let value = Value { process: 3, number: 70_001 };
        let bytes = value.encode();
        assert_eq!(Value::decode(&bytes), Some(value));
        for at in 0..bytes.len() {
            let mut altered = bytes.to_vec();
            altered[at] ^= 1;
            assert_ne!(Value::decode(&altered), Some(value), "byte {at}");
        }
        assert_eq!(Value::decode(&bytes[..50]), None);
        assert_eq!(Value::long(3, 5).encode().len() as u64, Value::LONG_BYTES);
    }
}
