//! The idempotency keys of a partition, which detect a batch that an application repeats hours later.
//!
//! The table stores a hash of each key and a hash of its records. A batch carries the first in its producer id field,
//! and the second in its epoch and sequence fields. Keys are independent of the producer table.

use alloc::collections::VecDeque;

use hashbrown::HashTable;
use quorate_cluster_config::limits::KEYS_PER_PARTITION_MAX;
use quorate_record::BatchHeader;

/// A batch that was appended with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyedBatch {
    /// The hash of the key.
    pub key: i64,
    /// The hash of its records.
    pub records: (i16, i32),
    /// The offset of its first record.
    pub base_offset: u64,
}

impl KeyedBatch {
    pub(crate) fn new(batch: &BatchHeader, base_offset: u64) -> Self {
        let BatchHeader { producer_id, producer_epoch, base_sequence, .. } = *batch;
        Self { key: producer_id, records: (producer_epoch, base_sequence), base_offset }
    }

    /// Returns true if a batch with the same key has the same records, too.
    pub fn is_same(&self, batch: &BatchHeader) -> bool {
        self.records == (batch.producer_epoch, batch.base_sequence)
    }
}

/// The last keys, first in, first out; at most [`KEYS_PER_PARTITION_MAX`]. Nothing is allocated before the first one.
#[derive(Clone, Debug, Default)]
pub struct KeyTable {
    /// Oldest first.
    batches: VecDeque<KeyedBatch>,
    /// The number of the oldest one. The others have the numbers after it, which wrap around.
    first: u16,
    /// All numbers, to be found by key.
    numbers: HashTable<u16>,
}

// Otherwise two batches could have the same number.
const _: () = assert!(KEYS_PER_PARTITION_MAX <= u16::MAX as usize);

impl PartialEq for KeyTable {
    fn eq(&self, other: &Self) -> bool {
        self.batches == other.batches
    }
}

impl Eq for KeyTable {}

impl KeyTable {
    /// The batch that was appended with a key.
    #[must_use]
    pub fn get(&self, key: i64) -> Option<&KeyedBatch> {
        let number = self.numbers.find(hash(key), |number| self.key_of(*number) == Some(key))?;
        self.batches.get(place(self.first, *number))
    }

    /// Returns true if the table is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    /// All batches, oldest first.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &KeyedBatch> {
        self.batches.iter()
    }

    /// Remembers a batch, whose key must be new. Returns the oldest one if it was evicted.
    pub(crate) fn remember(&mut self, batch: KeyedBatch) -> Option<KeyedBatch> {
        let forgotten = (self.batches.len() == KEYS_PER_PARTITION_MAX).then(|| self.forget_oldest()).flatten();
        let count = self.batches.len();
        if count == self.batches.capacity() {
            // Double the capacity, up to the maximum number of keys.
            self.batches.reserve_exact((2 * count).clamp(4, KEYS_PER_PARTITION_MAX) - count);
        }
        self.batches.push_back(batch);
        self.enter(self.first.wrapping_add(count as u16), batch.key);
        forgotten
    }

    /// Undoes the last [`remember`](Self::remember), which returned `forgotten`.
    pub(crate) fn undo(&mut self, forgotten: Option<KeyedBatch>) {
        if let Some(last) = self.batches.back().copied() {
            self.leave(last.key);
            self.batches.pop_back();
        }
        if let Some(oldest) = forgotten {
            self.first = self.first.wrapping_sub(1);
            self.batches.push_front(oldest);
            self.enter(self.first, oldest.key);
        }
    }

    fn forget_oldest(&mut self) -> Option<KeyedBatch> {
        let oldest = self.batches.front().copied()?;
        self.leave(oldest.key);
        self.first = self.first.wrapping_add(1);
        self.batches.pop_front()
    }

    /// Adds a batch that is already in `batches` to the index by key.
    fn enter(&mut self, number: u16, key: i64) {
        let Self { batches, first, numbers } = self;
        let hash_of = |number: &u16| batches.get(place(*first, *number)).map_or(0, |batch| hash(batch.key));
        numbers.insert_unique(hash(key), number, hash_of);
    }

    /// Undoes [`enter`](Self::enter), while the batch is still there.
    fn leave(&mut self, key: i64) {
        let Self { batches, first, numbers } = self;
        let is_it = |number: &u16| batches.get(place(*first, *number)).is_some_and(|batch| batch.key == key);
        if let Ok(entry) = numbers.find_entry(hash(key), is_it) {
            entry.remove();
        }
    }

    fn key_of(&self, number: u16) -> Option<i64> {
        self.batches.get(place(self.first, number)).map(|batch| batch.key)
    }
}

/// Returns the position of the batch with this number, given the number of the first batch.
fn place(first: u16, number: u16) -> usize {
    usize::from(number.wrapping_sub(first))
}

/// Keys are hashes already. This only spreads them over all bits, since they have the highest ones in common.
fn hash(key: i64) -> u64 {
    key.cast_unsigned().wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(key: i64) -> KeyedBatch {
        KeyedBatch { key, records: (1, 2), base_offset: key.cast_unsigned() }
    }

    fn keys(table: &KeyTable) -> Vec<i64> {
        table.iter().map(|batch| batch.key).collect()
    }

    #[test]
    fn a_full_table_forgets_the_oldest_key_and_undo_brings_it_back() {
        let mut table = KeyTable::default();
        let max = KEYS_PER_PARTITION_MAX as i64;
        // So many that the numbers wrap around several times.
        for key in 0..20 * max {
            assert_eq!(table.remember(batch(key)), (key >= max).then(|| batch(key - max)));
        }
        let last: Vec<i64> = (19 * max..20 * max).collect();
        assert_eq!(keys(&table), last);
        assert!(last.iter().all(|key| table.get(*key) == Some(&batch(*key))));
        assert_eq!((table.get(19 * max - 1), table.get(20 * max)), (None, None));
        let before = table.clone();
        let forgotten: Vec<_> = (0..50).map(|key| table.remember(batch(-1 - key))).collect();
        assert_eq!((table.get(19 * max + 49), table.get(-50)), (None, Some(&batch(-50))));
        forgotten.into_iter().rev().for_each(|forgotten| table.undo(forgotten));
        assert_eq!(table, before);
        assert!(last.iter().all(|key| table.get(*key) == Some(&batch(*key))) && table.get(-1).is_none());
    }

    #[test]
    fn a_partition_without_keys_has_no_memory_for_them_and_a_full_table_has_its_bound() {
        let bytes =
            |table: &KeyTable| table.batches.capacity() * size_of::<KeyedBatch>() + table.numbers.allocation_size();
        let mut table = KeyTable::default();
        assert_eq!(bytes(&table), 0);
        (0..2 * KEYS_PER_PARTITION_MAX as i64).for_each(|key| _ = table.remember(batch(key)));
        assert!(bytes(&table) <= 320_000, "{} bytes", bytes(&table));
    }
}
