//! Checks the topic with a key index: each conditional append and each read of a key against the final log.

use std::collections::BTreeMap;

use serde::Serialize;

use super::{AnomalyKind, Findings, Report, replicas, view::View};
use crate::history::{Call, Expected, Operation, Outcome, Read, StreamCall, Value};

/// The activity on the topic with a key index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct StreamCounts {
    /// Conditional appends that were acknowledged.
    pub appends: u64,
    /// Conditional appends that were rejected because of their condition.
    pub conflicts: u64,
    /// Reads of one key.
    pub reads: u64,
}

/// The final log, and the origin of its records.
#[derive(Default)]
struct Log<'a> {
    by_key: BTreeMap<u64, Vec<Read>>,
    offsets: BTreeMap<Value, u64>,
    appends: BTreeMap<Value, &'a Operation>,
}

/// Checks a partition if its topic has a key index. Returns false if it has none.
pub(super) fn check(view: &View<'_>, operations: &[&Operation], report: &mut Report) -> bool {
    let calls = operations.iter().filter_map(|operation| match &operation.call {
        Call::Stream(call) => Some((*operation, call)),
        _ => None,
    });
    let calls: Vec<_> = calls.collect();
    let Some((last, StreamCall::Log { reads })) = calls.iter().find(|of| matches!(of.1, StreamCall::Log { .. })) else {
        report
            .inconclusive
            .extend(calls.first().map(|_| "the final read of the key streams did not finish".to_owned()));
        return !calls.is_empty();
    };
    let mut log = Log::default();
    let counts = &mut report.counts.streams;
    let findings = &mut report.findings;
    replicas::judge_compacted(view, findings);
    for (operation, call) in &calls {
        if let StreamCall::Append { number, count, .. } = **call {
            let value = |number| (Value { process: operation.process, number }, *operation);
            log.appends.extend((number..number + count).map(value));
        }
    }
    for (key, (offset, value)) in reads.iter().copied() {
        log.by_key.entry(key).or_default().push((offset, value));
        let kind = match value.filter(|value| log.appends.contains_key(value)) {
            Some(value) => log.offsets.insert(value, offset).map(|_| AnomalyKind::Duplicate),
            None => Some(AnomalyKind::Unexpected),
        };
        kind.into_iter().for_each(|kind| findings.add(kind, (last.partition, offset), || format!("{value:?}")));
    }
    for (operation, call) in calls {
        match call {
            StreamCall::Append { key, number, count, expected, outcome } => {
                counts.appends += u64::from(expected.is_some() && outcome.ok().is_some());
                counts.conflicts += u64::from(expected.is_some_and(|expected| expected.is_conflict));
                let offset_of = |number| log.offsets.get(&Value { process: operation.process, number }).copied();
                let offsets: Vec<_> = (*number..number + count).map(offset_of).collect();
                let first = offset_of(*number);
                judge_outcome(operation, outcome, &offsets, findings);
                expected.iter().for_each(|expected| log.judge_condition(operation, *key, *expected, first, findings));
            }
            StreamCall::Read { key, from, reads, last_offset } => {
                counts.reads += 1;
                let expected = log.expected_read(*key, *from, *last_offset, operation.invoked_ns);
                if expected != Some(reads) {
                    findings.add(AnomalyKind::KeyReadMismatch, (operation.partition, *last_offset), || {
                        format!("{call:?}, but the log has {:?}", log.of(*key))
                    });
                }
            }
            StreamCall::Log { .. } => {}
        }
    }
    true
}

/// The records of an append are consecutive or missing, as its outcome says.
fn judge_outcome(operation: &Operation, outcome: &Outcome<u64>, offsets: &[Option<u64>], findings: &mut Findings) {
    let (kind, first) = match outcome {
        Outcome::Ok(offset) => (AnomalyKind::LostWrite, Some(*offset)),
        Outcome::Fail(_) => (AnomalyKind::AbortedRead, None),
        Outcome::Info(_) => (AnomalyKind::LostWrite, offsets.first().copied().flatten()),
    };
    if !(0..).zip(offsets).all(|(at, offset)| *offset == first.map(|first| first + at)) {
        let detail = || format!("{:?} has its records at {offsets:?}", operation.call);
        findings.add_of(operation.process, kind, (operation.partition, first), detail);
    }
}

impl Log<'_> {
    fn of(&self, key: u64) -> &[Read] {
        self.by_key.get(&key).map_or(&[], Vec::as_slice)
    }

    fn append_of(&self, (_, value): &Read) -> Option<&Operation> {
        self.appends.get(value.as_ref()?).copied()
    }

    /// `offset` is that of the append's first record, if it took effect.
    fn judge_condition(
        &self,
        operation: &Operation,
        key: u64,
        Expected { last_offset, is_conflict }: Expected,
        offset: Option<u64>,
        findings: &mut Findings,
    ) {
        let records = self.of(key);
        let place = (operation.partition, offset);
        let previous = offset.map(|offset| records.iter().map(|read| read.0).rfind(|earlier| *earlier < offset));
        if let Some(previous) = previous.filter(|previous| *previous != last_offset) {
            findings.add(AnomalyKind::LostUpdate, place, || format!("{:?} follows {previous:?}", operation.call));
        }
        let next = records.iter().find(|read| Some(read.0) > last_offset).and_then(|read| self.append_of(read));
        if is_conflict && (offset.is_some() || next.is_none_or(|next| next.invoked_ns > operation.completed_ns)) {
            findings.add(AnomalyKind::FalseConflict, place, || format!("{:?}; next: {next:?}", operation.call));
        }
    }

    /// Returns the records of a read that has found a version of the key. `None` if the key never had that version, or
    /// a later one was acknowledged before `known_ns`.
    fn expected_read(&self, key: u64, from: Option<u64>, version: Option<u64>, known_ns: u64) -> Option<&[Read]> {
        let records = self.of(key);
        let (seen, later) = records.split_at(records.partition_point(|read| Some(read.0) <= version));
        let is_known = |append: &Operation| append.call.acknowledged().is_some() && append.completed_ns < known_ns;
        let is_stale = later.iter().filter_map(|read| self.append_of(read)).any(is_known);
        let start = from.map_or(seen.len().saturating_sub(1), |from| seen.partition_point(|read| read.0 < from));
        (seen.last().map(|read| read.0) == version && !is_stale).then(|| &seen[start..])
    }
}
