//! The first half of a pass: it sets one bit for each record to remove. It writes nothing.

use std::ops::Range;

use quorate_partition_state::compaction::Run;
use quorate_record::for_each_key;

use super::{
    key_map::KeyMap,
    pass::{Pass, PassError, off_thread},
    scan::Scan,
};
use crate::partition::read::StoredBatch;

/// A set of the numbers in a range.
#[derive(Debug, Default)]
pub(super) struct Bits {
    numbers: Range<u64>,
    words: Vec<u64>,
}

impl Bits {
    fn new(numbers: Range<u64>) -> Self {
        Self { words: vec![0; numbers.end.saturating_sub(numbers.start).div_ceil(64) as usize], numbers }
    }

    fn place(&self, number: u64) -> Option<(usize, u64)> {
        let at = self.numbers.contains(&number).then(|| number - self.numbers.start)?;
        Some(((at / 64) as usize, 1 << (at % 64)))
    }

    /// Does nothing for a number outside the range.
    fn insert(&mut self, number: u64) {
        if let Some((word, bit)) = self.place(number) {
            self.words[word] |= bit;
        }
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.place(number).is_some_and(|(word, bit)| self.words[word] & bit != 0)
    }
}

/// The records to remove from one run, or from the original batches.
#[derive(Debug, Default)]
pub(super) struct Dead {
    /// Original records by their offsets. Those of a run by their positions in it, since its offsets may be sparse.
    pub(super) records: Bits,
    /// One past the last expired tombstone among them.
    pub(super) dropped_to: u64,
}

/// The offsets that decide which records are removed.
#[derive(Clone, Debug)]
pub(super) struct Rules {
    /// The records that supersede earlier ones with their keys.
    pub(super) dirty: Range<u64>,
    /// The offset below which tombstones have expired. It is not above the start of `dirty`.
    pub(super) expired_to: u64,
    /// The offset from which on no tombstone is removed: the last record, or an undecodable batch that may hold its
    /// key.
    pub(super) keeps_tombstones_from: u64,
}

/// Facts that a pass learns while it marks.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Findings {
    /// True if a tombstone remains that has not expired.
    pub(super) has_tombstones: bool,
    pub(super) undecodable_at: Option<u64>,
}

/// The state of marking. It moves to a blocking thread for each read.
#[derive(Debug)]
struct Marker {
    map: KeyMap,
    rules: Rules,
    originals: Dead,
    findings: Findings,
}

impl Marker {
    /// Calls `visit` with the position in the batch, the offset and the key of each record that has a key.
    fn keys(findings: &mut Findings, batch: &StoredBatch, mut visit: impl FnMut(u64, u64, &[u8], bool)) {
        let mut position = 0;
        let read = for_each_key(&batch.bytes, |offset, key, is_tombstone| {
            if let Some(key) = key {
                visit(position, offset.unsigned_abs(), key, is_tombstone);
            }
            position += 1;
        });
        if read.is_err() {
            findings.undecodable_at = Some(findings.undecodable_at.unwrap_or(u64::MAX).min(batch.next_offset() - 1));
        }
    }

    /// Adds dirty records to the map, which marks the original ones among them that are superseded.
    fn add(&mut self, batch: &StoredBatch) {
        let Self { map, rules, originals, findings } = self;
        Self::keys(findings, batch, |_, offset, key, is_tombstone| {
            #[cfg(feature = "planted-bugs")]
            if is_tombstone && quorate_planted_bugs::PlantedBug::TombstoneDroppedFirst.is_planted() {
                return originals.records.insert(offset);
            }
            if let Some(hash) = map.hash(key).filter(|_| rules.dirty.contains(&offset)) {
                map.insert(hash, offset, is_tombstone, |superseded| originals.records.insert(superseded));
            }
        });
    }

    /// Marks the records of a batch that begins at position `first` of its run.
    fn check(&mut self, batch: &StoredBatch, first: u64, dead: &mut Dead) {
        let Self { map, rules, findings, .. } = self;
        let mut has_tombstones = false;
        Self::keys(findings, batch, |position, offset, key, is_tombstone| {
            let Some(hash) = map.hash(key).filter(|_| offset < rules.dirty.end) else { return };
            if map.last_offset(hash).is_some_and(|last| last > offset) {
                dead.records.insert(first + position);
            } else if is_tombstone && offset >= rules.expired_to {
                has_tombstones = true;
            } else if is_tombstone && offset < rules.keeps_tombstones_from {
                dead.records.insert(first + position);
                dead.dropped_to = dead.dropped_to.max(offset + 1);
            }
        });
        findings.has_tombstones |= has_tombstones;
    }
}

impl Pass<'_> {
    /// Marks the records to remove from these original offsets, and from each of these runs.
    pub(super) async fn mark(&mut self, originals: Range<u64>, runs: &[&Run]) -> Result<(Dead, Vec<Dead>), PassError> {
        let rules = self.rules.clone();
        let dead = |numbers| Dead { records: Bits::new(numbers), dropped_to: 0 };
        let map = KeyMap::new(self.limits.map_bytes(), rules.dirty.end.saturating_sub(rules.dirty.start));
        let mut marker = Marker { map, rules, originals: dead(originals), findings: self.findings };
        let mut of_runs: Vec<Dead> = runs.iter().map(|run| dead(0..run.record_count)).collect();
        loop {
            let mut scan = Scan::of_offsets(self.rules.dirty.clone());
            while let Some(batches) = scan.next(self).await? {
                self.check_term()?;
                marker = off_thread(marker, move |marker| batches.iter().for_each(|batch| marker.add(batch))).await?;
            }
            marker = off_thread(marker, |Marker { map, originals, findings, .. }| {
                map.sort(|superseded| originals.records.insert(superseded));
                findings.has_tombstones |= map.has_tombstones();
            })
            .await?;
            for (run, dead) in runs.iter().zip(&mut of_runs) {
                let mut scan = Scan::of_run(run);
                let mut position = 0;
                while let Some(batches) = scan.next(self).await? {
                    self.check_term()?;
                    let state = (marker, std::mem::take(dead), position);
                    (marker, *dead, position) = off_thread(state, move |(marker, dead, position)| {
                        for batch in &batches {
                            marker.check(batch, *position, dead);
                            *position += batch.record_count();
                        }
                    })
                    .await?;
                }
            }
            if !marker.map.next_round() {
                self.findings = marker.findings;
                return Ok((marker.originals, of_runs));
            }
            self.summary.extra_rounds += 1;
        }
    }
}
