//! A map from keys to their last offsets, within a fixed amount of memory.
//!
//! It is a vector of key hashes that is sorted whenever it fills. If the keys do not fit, the map keeps those with the
//! lowest hashes, and the caller reads the records again for the others in a further *round*.

use std::hash::{BuildHasher, RandomState};

/// The number of slots at which the vector is first sorted. Few keys then need little memory, however many records
/// they have.
const FIRST_SLOTS: usize = 1 << 14;
/// The lowest number of slots.
const SLOTS_MIN: usize = 16;

/// A 128-bit hash of a key.
pub(super) type KeyHash = [u64; 2];

/// A record in the map. Slots are ordered by hash, and then by offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Slot {
    hash: KeyHash,
    /// Twice the offset, plus 1 for a tombstone.
    position: u64,
}

/// See the module.
#[derive(Debug)]
pub(super) struct KeyMap {
    /// SipHash with a random key, so that no producer can craft two keys with the same hash.
    hasher: RandomState,
    slots: Vec<Slot>,
    slots_max: usize,
    /// The length at which the vector is sorted next.
    sort_at: usize,
    /// The lowest hash of this round, and the lowest one of the next round.
    from: KeyHash,
    to: Option<KeyHash>,
}

impl KeyMap {
    /// Creates a map of at most `bytes_max` bytes, for at most `record_count` records.
    pub(super) fn new(bytes_max: usize, record_count: u64) -> Self {
        let wanted = usize::try_from(record_count).unwrap_or(usize::MAX).saturating_mul(2);
        let slots_max = (bytes_max / size_of::<Slot>()).min(wanted).max(SLOTS_MIN);
        let slots = Vec::with_capacity(slots_max);
        let sort_at = slots_max.min(FIRST_SLOTS);
        Self { hasher: RandomState::new(), slots, slots_max, sort_at, from: [0; 2], to: None }
    }

    /// Returns the hash of a key, if the key belongs to this round.
    pub(super) fn hash(&self, key: &[u8]) -> Option<KeyHash> {
        let hash = [0_u8, 1].map(|half| self.hasher.hash_one((half, key)));
        #[cfg(feature = "planted-bugs")]
        let hash = if quorate_planted_bugs::PlantedBug::ShortKeyHash.is_planted() { [hash[0] >> 58, 0] } else { hash };
        (hash >= self.from && self.to.is_none_or(|to| hash < to)).then_some(hash)
    }

    /// Adds a record. `superseded` gets the offset of each record that has a later one of its key, now or in a later
    /// call, unless that key moves to a later round.
    pub(super) fn insert(&mut self, hash: KeyHash, offset: u64, is_tombstone: bool, superseded: impl FnMut(u64)) {
        self.slots.push(Slot { hash, position: offset * 2 + u64::from(is_tombstone) });
        if self.slots.len() < self.sort_at {
            return;
        }
        self.sort(superseded);
        // A quarter stays free, so that the sorts cost at most four times as much as one sort of all records.
        let kept = self.slots_max - self.slots_max / 4;
        if let Some(first_left_out) = self.slots.get(kept) {
            self.to = Some(first_left_out.hash);
            self.slots.truncate(kept);
        }
        self.sort_at = self.sort_at.max(4 * self.slots.len()).min(self.slots_max);
    }

    /// Leaves the last record of each key. Must be called after the last insertion of a round.
    pub(super) fn sort(&mut self, mut superseded: impl FnMut(u64)) {
        self.slots.sort_unstable();
        self.slots.dedup_by(|later, kept| {
            let is_same_key = later.hash == kept.hash;
            if is_same_key {
                superseded(std::mem::replace(&mut kept.position, later.position) / 2);
            }
            is_same_key
        });
    }

    /// Returns the offset of the last record with this hash.
    pub(super) fn last_offset(&self, hash: KeyHash) -> Option<u64> {
        let at = self.slots.binary_search_by_key(&hash, |slot| slot.hash).ok()?;
        Some(self.slots[at].position / 2)
    }

    /// Returns true if the last record of any key is a tombstone.
    pub(super) fn has_tombstones(&self) -> bool {
        self.slots.iter().any(|slot| slot.position % 2 == 1)
    }

    /// Begins the next round. Returns false if all keys have been in a round.
    pub(super) fn next_round(&mut self) -> bool {
        self.slots.clear();
        let next = self.to.take();
        self.from = next.unwrap_or_default();
        next.is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_rounds_find_every_superseded_record_within_the_memory(
            keys in prop::collection::vec(0..200_u16, 0..600),
            slots in SLOTS_MIN..300,
        ) {
            let mut map = KeyMap::new(slots * size_of::<Slot>(), keys.len() as u64);
            let mut superseded = BTreeSet::new();
            let mut last = BTreeMap::new();
            loop {
                for (offset, key) in (0..).zip(&keys) {
                    if let Some(hash) = map.hash(&key.to_le_bytes()) {
                        map.insert(hash, offset, false, |offset| _ = superseded.insert(offset));
                    }
                }
                map.sort(|offset| _ = superseded.insert(offset));
                prop_assert!(map.slots.capacity() <= slots);
                last.extend(keys.iter().filter_map(|key| Some((*key, map.last_offset(map.hash(&key.to_le_bytes())?)))));
                if !map.next_round() {
                    break;
                }
            }
            let expected: BTreeMap<u16, Option<u64>> = keys.iter().copied().zip((0..).map(Some)).collect();
            let earlier = (0..).zip(&keys).filter(|(offset, key)| expected[key] != Some(*offset));
            prop_assert_eq!(superseded, earlier.map(|(offset, _)| offset).collect::<BTreeSet<u64>>());
            prop_assert_eq!(last, expected);
        }
    }
}
