//! The histories of a topic. After a restore or an unsafe recovery, new records get the offsets of lost ones.

use std::{collections::BTreeMap, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use crate::PartitionIndex;

/// The restores and unsafe recoveries through which a topic has passed. Each begins a history with a new ID; that of
/// the first history is 0.
///
/// Store the [`id`](Self::id) together with an offset, and check with [`contains`](Self::contains) that the offset
/// still means the same.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timeline {
    /// Oldest first.
    forks: Vec<Fork>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Fork {
    id: u64,
    /// The offsets up to which partitions have kept their records.
    ends: BTreeMap<PartitionIndex, u64>,
    /// The same for all other partitions.
    others: u64,
}

impl Fork {
    fn keeps(&self, partition: PartitionIndex, end_offset: u64) -> bool {
        end_offset <= self.ends.get(&partition).copied().unwrap_or(self.others)
    }
}

/// An offset, with the history to which it belongs. Its text is `41`, or `41~9f3a` if a lost history may have used that
/// offset too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Version {
    /// The offset.
    pub offset: u64,
    /// The ID of its history in the topic's [`Timeline`].
    pub history: u64,
}

impl fmt::Display for Version {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self { offset, history: 0 } => write!(formatter, "{offset}"),
            Self { offset, history } => write!(formatter, "{offset}~{history:x}"),
        }
    }
}

impl FromStr for Version {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (offset, history) = text.split_once('~').unwrap_or((text, "0"));
        let parsed = offset.parse().ok().zip(u64::from_str_radix(history, 16).ok());
        parsed.map(|(offset, history)| Self { offset, history }).ok_or("expected a version such as 41 or 41~9f3a")
    }
}

impl Timeline {
    /// Returns the version of the record that is now at an offset.
    #[must_use]
    pub fn version(&self, partition: PartitionIndex, offset: u64) -> Version {
        Version { offset, history: self.origin(partition, offset.saturating_add(1)) }
    }

    /// The ID of the current history.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.forks.last().map_or(0, |fork| fork.id)
    }

    /// Returns true if the records before `end_offset` are those that the partition had in the history `id`. For the
    /// version of a key, pass one more than its offset.
    #[must_use]
    pub fn contains(&self, id: u64, partition: PartitionIndex, end_offset: u64) -> bool {
        let is_known = id == 0 || end_offset == 0 || self.forks.iter().any(|fork| fork.id == id);
        is_known
            && self.forks.iter().rev().take_while(|fork| fork.id != id).all(|fork| fork.keeps(partition, end_offset))
    }

    /// Returns the oldest history that has the partition's records before `end_offset`.
    #[must_use]
    pub fn origin(&self, partition: PartitionIndex, end_offset: u64) -> u64 {
        self.forks.iter().rfind(|fork| !fork.keeps(partition, end_offset)).map_or(0, |fork| fork.id)
    }

    /// Begins a history in which the partitions continue at these offsets, and all others are empty.
    #[must_use]
    pub fn restored(mut self, id: u64, end_offsets: &[u64]) -> Self {
        self.forks.push(Fork { id: id.max(1), ends: (0..).zip(end_offsets.iter().copied()).collect(), others: 0 });
        self
    }

    /// Begins a history in which one partition continues at an offset.
    #[must_use]
    pub fn recovered(mut self, id: u64, partition: PartitionIndex, end_offset: u64) -> Self {
        self.forks.push(Fork { id: id.max(1), ends: [(partition, end_offset)].into(), others: u64::MAX });
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_is_valid_up_to_each_later_fork() {
        let timeline = Timeline::default().restored(7, &[100, 50]).recovered(8, 1, 40).restored(9, &[120, 60]);
        let last_valid = |id, partition| (0..=999).rfind(|end| timeline.contains(id, partition, *end));
        assert_eq!([0, 7, 8, 9, 5].map(|id| last_valid(id, 0)), [100, 120, 120, 999, 0].map(Some));
        assert_eq!([0, 7, 8].map(|id| last_valid(id, 1)), [40, 40, 60].map(Some));
        assert_eq!(last_valid(8, 2), Some(0), "the partition was added after the point");
        assert_eq!([100, 101, 121].map(|end| timeline.origin(0, end)), [0, 7, 9]);
    }
}
