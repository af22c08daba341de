//! Compares the replicas, both as readers see them and by their logs: `replica-divergence`.

use super::{AnomalyKind, Findings, view::View};
use crate::history::{Digest, LogEntry};

pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    judge_reads(view, findings);
    judge_logs(view, findings);
}

/// Every replica must return exactly the records that the drain returned.
fn judge_reads(view: &View<'_>, findings: &mut Findings) {
    let Some(drain) = view.drain.map(Digest::of) else { return };
    for (node, read) in view.drains_of_nodes.iter().filter(|(_, read)| **read != drain) {
        findings.add(AnomalyKind::ReplicaDivergence, (view.partition, None), || {
            format!("node {node} returned {read:?}, but the leader returned {drain:?}")
        });
    }
}

/// Compares the logs entry by entry, up to the last committed entry that both have. Later entries may differ until the
/// next leader has settled them. Deleted entries may be gone from one replica and still exist on another.
fn judge_logs(view: &View<'_>, findings: &mut Findings) {
    let committed = view.known_end();
    let kept_from = view.kept_from(u64::MAX);
    judge_ends(view, committed, findings);
    compare_logs(view, findings, |one, other| {
        difference((one.0, settled(one.1, committed)), (other.0, settled(other.1, committed)), kept_from)
    });
}

/// Compacted logs may begin anywhere, and may end with many entries that take no offset. Two of them must be equal up
/// to the last entry that has the same term in both.
pub(super) fn judge_compacted(view: &View<'_>, findings: &mut Findings) {
    compare_logs(view, findings, |(one, theirs), (other, ours)| {
        let begin = theirs.first()?.index.max(ours.first()?.index);
        let [theirs, ours] = [theirs, ours].map(|log| &log[log.partition_point(|entry| entry.index < begin)..]);
        let last = theirs.iter().zip(ours).rposition(|(theirs, ours)| theirs.term == ours.term)?;
        difference((one, &theirs[..=last]), (other, &ours[..=last]), 0)
    });
}

/// The entries of the replica on a node.
type Log<'a> = (u64, &'a [LogEntry]);

/// Reports the logs that cannot be read, and the difference between each two of the others.
fn compare_logs(view: &View<'_>, findings: &mut Findings, difference: impl Fn(Log<'_>, Log<'_>) -> Option<String>) {
    let mut logs: Vec<Log<'_>> = Vec::new();
    for (node, log) in &view.replicas {
        match log {
            Ok(log) => logs.push((*node, log)),
            Err(why) => findings.add(AnomalyKind::ReplicaDivergence, (view.partition, None), || {
                format!("the log of the replica on node {node} cannot be read: {why}")
            }),
        }
    }
    for (at, one) in logs.iter().enumerate() {
        for other in &logs[..at] {
            if let Some(detail) = difference(*one, *other) {
                findings.add(AnomalyKind::ReplicaDivergence, (view.partition, None), || detail);
            }
        }
    }
}

/// The committed records must be in the files of a majority. A replica whose files were altered on purpose counts as
/// having them.
fn judge_ends(view: &View<'_>, committed: u64, findings: &mut Findings) {
    let reaches = |log: &&Result<&[LogEntry], &str>| {
        log.is_ok_and(|log| log.last().is_some_and(|entry| entry.end_offset >= committed))
    };
    let count = view.replicas.len() + view.altered_replicas;
    let whole = view.replicas.values().filter(reaches).count() + view.altered_replicas;
    if count > 0 && committed > view.kept_from(u64::MAX) && whole <= count / 2 {
        findings.add(AnomalyKind::ReplicaDivergence, (view.partition, committed - 1), || {
            format!("offset {} is committed, but only {whole} of {count} replica logs reach it", committed - 1)
        });
    }
}

/// The first difference between two logs, apart from deleted entries and their lengths.
fn difference(one: Log<'_>, other: Log<'_>, kept_from: u64) -> Option<String> {
    let begins = |log: &[LogEntry]| log.first().map(|entry| entry.index);
    let (early, late) = if begins(one.1) <= begins(other.1) { (one, other) } else { (other, one) };
    let begin = begins(late.1)?;
    let given_up = early.1.partition_point(|entry| entry.index < begin);
    if let Some(last) = early.1[..given_up].last()
        && last.end_offset > kept_from
    {
        let (early, _) = early;
        let (late, _) = late;
        return Some(format!("node {late} has nothing before log index {begin}, where node {early} has {last:?}"));
    }
    let differs = early.1[given_up..].iter().zip(late.1).find(|(theirs, ours)| theirs != ours);
    differs.map(|(theirs, ours)| format!("node {} has {theirs:?} where node {} has {ours:?}", early.0, late.0))
}

/// The entries up to the last one that ends at or below `committed`.
fn settled(log: &[LogEntry], committed: u64) -> &[LogEntry] {
    let within = log.partition_point(|entry| entry.end_offset <= committed);
    let end = log[..within].last().map_or(0, |entry| entry.end_offset);
    if end == 0 {
        return &[];
    }
    // Later entries without records, such as a new leader's blank entry, may be uncommitted.
    let first_at_end = log[..within].partition_point(|entry| entry.end_offset < end);
    &log[..within.min(first_at_end + 1)]
}
