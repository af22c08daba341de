//! A read position that any node can resume from.

use std::{collections::BTreeMap, fmt, str::FromStr};

use quorate::{PartitionIndex, TopicId};

/// The maximum number of partitions per read, which keeps the cursor short enough to be the ID of each event.
pub(crate) const PARTITIONS_MAX: usize = 64;

/// The next offset of each partition, written as `0.42-1.17~5`: 42 of partition 0 and 17 of partition 1, in the topic
/// with the id 5.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    offsets: BTreeMap<PartitionIndex, u64>,
    /// The topic ID, so that offsets of a deleted topic do not skip records of a re-created one. Optional in
    /// handwritten cursors.
    pub(super) topic: Option<TopicId>,
    /// The ID of the topic's history. After a restore or a recovery it is not 0, and follows the topic ID:
    /// `0.42~5.9f3a`.
    pub(super) history: u64,
}

impl Cursor {
    pub(crate) fn get(&self, partition: PartitionIndex) -> Option<u64> {
        self.offsets.get(&partition).copied()
    }

    pub(super) fn set(&mut self, partition: PartitionIndex, next_offset: u64) {
        self.offsets.insert(partition, next_offset);
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = PartitionIndex> {
        self.offsets.keys().copied()
    }

    /// Returns the wrapping sum of all offsets.
    pub(super) fn sum(&self) -> u64 {
        self.offsets.values().fold(0, |sum, offset| sum.wrapping_add(*offset))
    }

    /// Returns the number of partitions.
    pub(super) fn len(&self) -> usize {
        self.offsets.len()
    }
}

impl FromIterator<(PartitionIndex, u64)> for Cursor {
    fn from_iter<I: IntoIterator<Item = (PartitionIndex, u64)>>(positions: I) -> Self {
        Self { offsets: positions.into_iter().collect(), ..Self::default() }
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (partition, next_offset)) in self.offsets.iter().enumerate() {
            let separator = if index == 0 { "" } else { "-" };
            write!(formatter, "{separator}{partition}.{next_offset}")?;
        }
        self.topic.map_or(Ok(()), |topic| write!(formatter, "~{topic}"))?;
        if self.history == 0 { Ok(()) } else { write!(formatter, ".{:x}", self.history) }
    }
}

impl FromStr for Cursor {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let read = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse::<u64>().ok());
        let (text, topic, history) = match text.split_once('~') {
            Some((text, topic)) => {
                let (topic, history) = topic.split_once('.').unwrap_or((topic, "0"));
                (text, Some(TopicId(read(topic).flatten().ok_or(())?)), u64::from_str_radix(history, 16).map_err(drop)?)
            }
            None => (text, None, 0),
        };
        let mut positions = BTreeMap::new();
        for position in text.split('-') {
            let (partition, next_offset) = position.split_once('.').ok_or(())?;
            let partition =
                read(partition).flatten().and_then(|index| PartitionIndex::try_from(index).ok()).ok_or(())?;
            let next_offset = read(next_offset).flatten().ok_or(())?;
            if positions.insert(partition, next_offset).is_some() || positions.len() > PARTITIONS_MAX {
                return Err(());
            }
        }
        Ok(Self { offsets: positions, topic, history })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_read_back_as_it_was_written() {
        for text in ["0.0", "0.42-1.17", "0.42-1.17~5", "0.42~5.9f3a", "7.18446744073709551615"] {
            assert_eq!(text.parse::<Cursor>().map(|cursor| cursor.to_string()).as_deref(), Ok(text));
        }
    }

    #[test]
    fn what_is_no_cursor_is_refused() {
        for text in [
            "",
            "42",
            "0.",
            ".1",
            "0.1-",
            "0.1-0.2",
            "0.+1",
            "4294967296.1",
            "0.18446744073709551616",
            "0.1 ",
            "0.1~",
            "~1",
            "0.1~1~1",
        ] {
            assert_eq!(text.parse::<Cursor>(), Err(()), "{text:?}");
        }
        let many: Vec<_> = (0..=PARTITIONS_MAX).map(|partition| format!("{partition}.1")).collect();
        assert!(many[1..].join("-").parse::<Cursor>().is_ok() && many.join("-").parse::<Cursor>().is_err());
    }
}
