//! Checks a compacted partition: `lost-key`, `resurrection`, `altered-record`, `stuck-reader`, `stale-table`,
//! `early-compaction`, `unbounded-log` and `unerased`.
//!
//! The producers retry until the cluster has healed, so nearly every write has a known offset. An offset may be missing
//! only because of a later record of its key, as an expired tombstone, or by retention or a trim.

mod writes;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{AnomalyKind, Findings, Report, replicas, view::View};
use crate::history::{FinalScan, Keyed, KeyedCall, KeyedRead, Operation, Outcome};
use writes::{Write, Writes, calls};

/// The activity on the compacted topic.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct CompactedCounts {
    /// Committed values and tombstones.
    pub writes: u64,
    /// Reads from the first record on.
    pub scans: u64,
    /// Those of them that found a gap.
    pub scans_with_gaps: u64,
    /// Reads of a table, counted once per partition.
    pub tables: u64,
    /// The number of times that the table has reloaded a partition.
    pub reloads: u64,
}

/// Checks a partition if it is compacted. Returns false if it is not.
pub(super) fn check(view: &View<'_>, operations: &[&Operation], report: &mut Report) -> bool {
    let Some((_, KeyedCall::Create { ages })) = calls(operations).next() else { return false };
    let counts = &mut report.counts.compacted;
    let findings = &mut report.findings;
    let writes = Writes::new(view, *ages, operations, findings);
    counts.writes += writes.by_offset.len() as u64;
    let mut has_final_scan = false;
    for (operation, call) in calls(operations) {
        let mut judge = Judge { writes: &writes, operation, findings };
        match call {
            KeyedCall::Scan { reads, position, last } => {
                counts.scans += 1;
                counts.scans_with_gaps += u64::from((reads.len() as u64) < *position);
                has_final_scan |= last.is_some();
                judge.scan(reads, *position, last.as_ref());
            }
            KeyedCall::Table { reloads, outcome: Outcome::Ok(entries) } => {
                counts.tables += 1;
                counts.reloads = counts.reloads.max(*reloads);
                judge.table(entries);
            }
            KeyedCall::Table { outcome: Outcome::Fail(why) | Outcome::Info(why), .. } => {
                judge.add(AnomalyKind::StuckReader, None, || format!("a table cannot be synced: {why}"));
            }
            KeyedCall::Pass { outcome: Outcome::Fail(why) | Outcome::Info(why) } => {
                judge.add(AnomalyKind::UnboundedLog, None, || why.clone());
            }
            KeyedCall::Found { file, numbers } => judge.file(file, numbers),
            KeyedCall::Create { .. } | KeyedCall::Write { .. } | KeyedCall::Pass { .. } => {}
        }
    }
    replicas::judge_compacted(view, findings);
    if !has_final_scan {
        report.inconclusive.push(format!("{} was not read at the end", view.partition));
    }
    true
}

/// Checks one operation.
struct Judge<'a> {
    writes: &'a Writes<'a>,
    operation: &'a Operation,
    findings: &'a mut Findings,
}

impl Judge<'_> {
    fn add(&mut self, kind: AnomalyKind, offset: Option<u64>, detail: impl FnOnce() -> String) {
        self.findings.add_of(self.operation.process, kind, (self.operation.partition, offset), detail);
    }

    /// Returns the records that are at the offsets at which they were written, and reports the others.
    fn intact(&mut self, reads: &[KeyedRead]) -> BTreeMap<u64, Keyed> {
        let mut intact = BTreeMap::new();
        for (offset, read) in reads.iter().copied() {
            let written = self.writes.by_offset.get(&offset).map(|write| write.record);
            match read.filter(|_| read == written) {
                Some(record) => _ = intact.insert(offset, record),
                None => self.add(AnomalyKind::AlteredRecord, Some(offset), || {
                    let read = read.map_or("bytes that were never sent".to_owned(), |read| read.to_string());
                    let written = written.map_or("nothing".to_owned(), |written| written.to_string());
                    format!("offset {offset} contains {read}, but {written} was written there")
                }),
            }
        }
        intact
    }

    fn scan(&mut self, reads: &[KeyedRead], position: u64, last: Option<&FinalScan>) {
        let writes = self.writes;
        let at_ns = self.operation.completed_ns;
        let intact = self.intact(reads);
        for (before, offset) in reads.windows(2).map(|pair| (pair[0].0, pair[1].0)).filter(|pair| pair.0 >= pair.1) {
            self.add(AnomalyKind::NonmonotonicPoll, Some(offset), || {
                format!("offset {offset} was read after {before}")
            });
        }
        let read = BTreeSet::from_iter(reads.iter().map(|read| read.0));
        let may_be_gone = writes.may_be_gone(at_ns);
        for (offset, write) in writes.by_offset.range(..position) {
            let Some((kind, why)) = reason_to_keep(writes, write, at_ns) else { continue };
            if !read.contains(offset) && !may_be_gone(*offset, write) {
                self.add(kind, Some(*offset), || format!("{} is missing at offset {offset}, {why}", write.record));
            }
        }
        if let Some(last) = last {
            self.final_scan(&intact, position, last);
        }
    }

    /// A final scan must return only the last value of each key.
    fn final_scan(&mut self, records: &BTreeMap<u64, Keyed>, position: u64, FinalScan { reader, end }: &FinalScan) {
        if position < *end {
            let detail = || format!("{reader} stays at offset {position}, but the end offset is {end}");
            self.add(AnomalyKind::StuckReader, Some(position), detail);
        }
        for (offset, record) in records {
            let Some((last_offset, last)) = self.writes.latest_first(record.key).next() else { continue };
            let (kind, last) = match (last_offset > *offset, last.record) {
                (true, last) if last_offset < position && !records.contains_key(&last_offset) => {
                    (AnomalyKind::Resurrection, format!("but not {last} at offset {last_offset}"))
                }
                (true, last) => (AnomalyKind::UnboundedLog, format!("which {last} superseded before a forced pass")),
                (false, last) if last.is_tombstone() && !self.writes.ages.has_clock_faults => {
                    (AnomalyKind::UnboundedLog, "which has expired".to_owned())
                }
                (false, _) => continue,
            };
            self.add(kind, Some(*offset), || format!("{reader} returned {record} at offset {offset}, {last}"));
        }
    }

    /// Each key of a table must reflect the last write that was acknowledged before the sync began, or a later one.
    fn table(&mut self, entries: &[KeyedRead]) {
        let writes = self.writes;
        let &Operation { invoked_ns, completed_ns, .. } = self.operation;
        let entries: BTreeMap<u64, (u64, Keyed)> =
            self.intact(entries).into_iter().map(|(offset, record)| (record.key, (offset, record))).collect();
        let may_be_gone = writes.may_be_gone(completed_ns);
        for key in writes.by_key.keys() {
            let required = writes.latest_first(*key).find(|(_, write)| write.acknowledged_ns < invoked_ns);
            let Some((required_offset, required)) = required else { continue };
            let mut possible = writes.latest_first(*key).take_while(|(offset, _)| *offset >= required_offset);
            let entry = entries.get(key);
            let is_current = match entry {
                Some((offset, record)) => *offset >= required_offset && !record.is_tombstone(),
                None => possible.any(|(offset, write)| {
                    write.invoked_ns <= completed_ns && (write.record.is_tombstone() || may_be_gone(offset, write))
                }),
            };
            if !is_current {
                self.add(AnomalyKind::StaleTable, Some(required_offset), || {
                    let entry = entry.map_or("nothing".to_owned(), |(_, record)| record.to_string());
                    format!("a table that was synced after {} has {entry} for that key", required.record)
                });
            }
        }
    }

    fn file(&mut self, file: &str, numbers: &[u64]) {
        let numbers = BTreeSet::from_iter(numbers);
        for (offset, write) in &self.writes.by_offset {
            if write.superseded_ns < self.operation.invoked_ns && numbers.contains(&write.record.number) {
                let detail = || format!("{file} still contains the value of {}", write.record);
                self.add(AnomalyKind::Unerased, Some(*offset), detail);
            }
        }
    }
}

/// Returns the anomaly that it would be if compaction had removed a record by that time, and the reason.
fn reason_to_keep(writes: &Writes<'_>, write: &Write, at_ns: u64) -> Option<(AnomalyKind, &'static str)> {
    let is_young = |age| !writes.ages.has_clock_faults && !write.may_be_older(age, at_ns);
    let is_last = write.superseded_ns > at_ns;
    if is_last && !write.record.is_tombstone() {
        Some((AnomalyKind::LostKey, "although it is the last one of its key"))
    } else if is_young(writes.ages.min_lag) {
        Some((AnomalyKind::EarlyCompaction, "although it is younger than min.compaction.lag.ms"))
    } else if is_last && is_young(writes.ages.delete_retention) {
        Some((AnomalyKind::EarlyCompaction, "although it is younger than delete.retention.ms"))
    } else {
        None
    }
}
