//! Arranges the writes to a compacted partition by offset and by key.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use super::super::{AnomalyKind, Findings, view::View};
use crate::history::{Ages, Call, Keyed, KeyedCall, KeyedRead, Operation, Outcome};

/// The amount by which the time of the cluster may differ from that of the history without a clock fault.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(1);

/// A write that is committed, because it was acknowledged or read.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) record: Keyed,
    pub(super) invoked_ns: u64,
    /// `u64::MAX` if its outcome is unknown.
    pub(super) acknowledged_ns: u64,
    /// The earliest time at which a later record of its key was sent, or `u64::MAX`.
    pub(super) superseded_ns: u64,
}

impl Write {
    /// Returns true if the record may have had this age at that time.
    pub(super) fn may_be_older(&self, age: Duration, at_ns: u64) -> bool {
        Duration::from_nanos(at_ns.saturating_sub(self.invoked_ns)) + CLOCK_TOLERANCE >= age
    }
}

/// The log of a partition as it would be without compaction.
#[derive(Debug)]
pub(super) struct Writes<'a> {
    pub(super) view: &'a View<'a>,
    pub(super) ages: Ages,
    pub(super) by_offset: BTreeMap<u64, Write>,
    /// The offsets of each key, ascending.
    pub(super) by_key: BTreeMap<u64, Vec<u64>>,
    /// The keys of writes with an unknown outcome that nobody has read. Any record of them may have been superseded.
    pub(super) uncertain_keys: BTreeSet<u64>,
}

fn reads_of(call: &KeyedCall) -> &[KeyedRead] {
    match call {
        KeyedCall::Scan { reads, .. } | KeyedCall::Table { outcome: Outcome::Ok(reads), .. } => reads,
        _ => &[],
    }
}

/// Returns the operations that are specific to compacted partitions.
pub(super) fn calls<'a>(operations: &[&'a Operation]) -> impl Iterator<Item = (&'a Operation, &'a KeyedCall)> {
    operations.iter().filter_map(|operation| match &operation.call {
        Call::Keyed(call) => Some((*operation, call)),
        _ => None,
    })
}

impl<'a> Writes<'a> {
    pub(super) fn new(view: &'a View<'a>, ages: Ages, operations: &[&Operation], findings: &mut Findings) -> Self {
        let mut by_offset = BTreeMap::new();
        let mut unknown = HashMap::new();
        for (operation, call) in calls(operations) {
            let KeyedCall::Write { record, outcome } = call else { continue };
            let invoked_ns = operation.invoked_ns;
            let never = u64::MAX;
            let write = Write { record: *record, invoked_ns, acknowledged_ns: never, superseded_ns: never };
            match outcome {
                Outcome::Ok(offset) => {
                    let write = Write { acknowledged_ns: operation.completed_ns, ..write };
                    if let Some(other) = by_offset.insert(*offset, write) {
                        findings.add(AnomalyKind::InconsistentOffsets, (view.partition, *offset), || {
                            format!("both {} and {record} were acknowledged at offset {offset}", other.record)
                        });
                    }
                }
                Outcome::Info(_) => _ = unknown.insert(record.number, write),
                Outcome::Fail(_) => {}
            }
        }
        for (offset, read) in calls(operations).flat_map(|(_, call)| reads_of(call)) {
            if let Some(write) = read.and_then(|read| unknown.remove(&read.number)) {
                by_offset.entry(*offset).or_insert(write);
            }
        }
        let mut by_key = BTreeMap::<u64, Vec<u64>>::new();
        let mut later_ns = HashMap::new();
        for (offset, write) in &by_offset {
            by_key.entry(write.record.key).or_default().push(*offset);
        }
        for write in by_offset.values_mut().rev() {
            let later_ns = later_ns.entry(write.record.key).or_insert(u64::MAX);
            write.superseded_ns = *later_ns;
            *later_ns = write.invoked_ns.min(*later_ns);
        }
        let uncertain_keys = unknown.values().map(|write| write.record.key).collect();
        Self { view, ages, by_offset, by_key, uncertain_keys }
    }

    /// Returns the writes of a key with their offsets, the last one first.
    pub(super) fn latest_first(&self, key: u64) -> impl Iterator<Item = (u64, &Write)> {
        self.by_key.get(&key).into_iter().flatten().rev().map(|offset| (*offset, &self.by_offset[offset]))
    }

    /// Returns a test of a write and its offset: true if its absence at that time proves nothing about compaction.
    pub(super) fn may_be_gone(&self, at_ns: u64) -> impl Fn(u64, &Write) -> bool {
        let kept_from = self.view.kept_from(at_ns);
        move |offset, write| {
            offset < kept_from
                || self.ages.retention.is_some_and(|retention| write.may_be_older(retention, at_ns))
                || self.uncertain_keys.contains(&write.record.key)
        }
    }
}
