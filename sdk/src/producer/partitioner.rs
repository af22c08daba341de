//! The partitioner, which is compatible with that of Kafka's Java client.

use std::sync::atomic::{AtomicU32, Ordering};

use quorate_cluster_config::PartitionIndex;
use quorate_record::Record;
pub use quorate_record::partition_of_key;

/// The partition chosen for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// To this partition and no other.
    Exactly(PartitionIndex),
    /// To this partition while its batch has space, otherwise to [`Partitioner::next_sticky`].
    Sticky(PartitionIndex),
}

/// Chooses partitions as Kafka's Java client does: by the hash of the key; without a key, one partition until its batch
/// is full, then the next.
#[derive(Debug)]
pub(super) struct Partitioner {
    partition_count: AtomicU32,
    sticky: AtomicU32,
}

impl Partitioner {
    /// `partition_count` is at least 1.
    pub(super) fn new(partition_count: u32) -> Self {
        // Many short-lived producers should not all begin with partition 0.
        let sticky = AtomicU32::new(rand::random_range(0..partition_count.max(1)));
        Self { partition_count: AtomicU32::new(partition_count), sticky }
    }

    pub(super) fn partition_count(&self) -> u32 {
        self.partition_count.load(Ordering::Acquire)
    }

    pub(super) fn grow(&self, partition_count: u32) {
        self.partition_count.fetch_max(partition_count, Ordering::AcqRel);
    }

    pub(super) fn choose(&self, key: Option<&[u8]>) -> Choice {
        match key {
            Some(key) => Choice::Exactly(partition_of_key(key, self.partition_count())),
            None => Choice::Sticky(self.sticky.load(Ordering::Relaxed)),
        }
    }

    /// Moves on from the partition `full` to the next one, unless another sender has done so already.
    pub(super) fn next_sticky(&self, full: PartitionIndex) -> PartitionIndex {
        let next = (full + 1) % self.partition_count().max(1);
        match self.sticky.compare_exchange(full, next, Ordering::Relaxed, Ordering::Relaxed) {
            Ok(_) => next,
            Err(current) => current,
        }
    }
}

/// The one partition to which all records with a key belong. `None` if no record has one.
///
/// # Errors
/// Fails if there are several, returns two of them.
pub(super) fn partition_of_all(
    records: &[Record],
    partition_count: u32,
) -> Result<Option<PartitionIndex>, [PartitionIndex; 2]> {
    let keys = records.iter().filter_map(|record| record.key.as_deref());
    let mut partitions = keys.map(|key| partition_of_key(key, partition_count));
    let Some(first) = partitions.next() else { return Ok(None) };
    partitions.find(|other| *other != first).map_or(Ok(Some(first)), |other| Err([first, other]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_always_goes_to_one_partition_within_the_topic() {
        for count in [1, 3, 1000] {
            assert_eq!(partition_of_key(b"foobar", count), (-790_332_482i32 as u32 & 0x7fff_ffff) % count);
        }
        assert_eq!(Partitioner::new(3).choose(Some(b"abc")), Choice::Exactly(479_470_107 % 3));
    }

    #[test]
    fn records_of_one_partition_are_told_from_others() {
        // Murmur2 of "abc" is 479470107, of "foobar" -790332482.
        let with = |keys: &[Option<&'static str>]| -> Vec<Record> {
            let record = |key: &Option<&'static str>| match key {
                Some(key) => Record::new("value", 0).with_key(*key),
                None => Record::new("value", 0),
            };
            keys.iter().map(record).collect()
        };
        assert_eq!(partition_of_all(&with(&[None, None]), 3), Ok(None));
        assert_eq!(partition_of_all(&with(&[None, Some("abc"), None, Some("abc")]), 3), Ok(Some(0)));
        assert_eq!(partition_of_all(&with(&[Some("abc"), Some("foobar")]), 1), Ok(Some(0)));
        assert_eq!(partition_of_all(&with(&[Some("abc"), None, Some("foobar")]), 4), Err([3, 2]));
    }

    #[test]
    fn without_a_key_the_partition_changes_with_the_batch_and_visits_all() {
        let partitioner = Partitioner::new(3);
        let Choice::Sticky(first) = partitioner.choose(None) else { panic!("a null key has no hash") };
        assert_eq!(partitioner.choose(None), Choice::Sticky(first));
        let second = partitioner.next_sticky(first);
        assert_eq!(partitioner.next_sticky(first), second, "another sender that saw the same batch must not skip");
        let third = partitioner.next_sticky(second);
        let mut visited = [first, second, third];
        visited.sort_unstable();
        assert_eq!(visited, [0, 1, 2]);
    }
}
