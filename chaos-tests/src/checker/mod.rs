//! Checks whether a replicated log could have produced a history. All checks are pure functions of the history.
//!
//! Each partition is checked independently, as a `View`, except for transactions. Names and definitions of the
//! anomalies follow Jepsen's workloads for Kafka and NATS; see [`AnomalyKind::definition`].
//!
//! Out of scope: timing, and whether faults were injected, which the run checks.

mod anomaly;
mod compaction;
mod ends;
mod groups;
mod kafka_groups;
mod linear;
mod loss;
mod order;
mod polls;
mod replicas;
mod streams;
mod transactions;
mod trims;
mod values;
mod view;

use std::collections::BTreeMap;

use serde::Serialize;

use crate::history::{Call, ClientKind, Operation, Outcome, PartitionKey, Value};

pub use anomaly::{Anomaly, AnomalyKind, Findings, Found};
pub use compaction::CompactedCounts;
pub use streams::StreamCounts;
pub use transactions::TransactionCounts;
use view::View;

/// A history with fewer acknowledged writes proves nothing.
pub const ACKNOWLEDGED_MIN: u64 = 1_000;

/// The result of checking a history.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Report {
    /// The number of operations of each kind.
    pub counts: Counts,
    /// The activity of each kind of client.
    pub clients: BTreeMap<ClientKind, Done>,
    /// The anomalies.
    pub findings: Findings,
    /// The reasons why the history proves little even without anomalies.
    pub inconclusive: Vec<String>,
}

/// The number of operations of each kind.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Counts {
    /// Acknowledged writes.
    pub acknowledged: u64,
    /// Acknowledged writes that had an expected offset as their condition.
    pub conditional: u64,
    /// Writes with an unknown outcome.
    pub unknown: u64,
    /// Writes that certainly failed.
    pub failed: u64,
    /// Polls that returned records.
    pub polls: u64,
    /// Records returned by polls.
    pub records_polled: u64,
    /// Linearizable reads of end offsets.
    pub end_offsets: u64,
    /// Linearizable reads of committed offsets of groups.
    pub committed_offsets: u64,
    /// Assignments of partitions to members of groups.
    pub assignments: u64,
    /// Completed trims.
    pub trims: u64,
    /// The number of times that a consumer learned that its next records had been deleted.
    pub overtaken: u64,
    /// Records returned by all drains.
    pub records_drained: u64,
    /// Replicas that were read through their nodes from start to end.
    pub replicas_read: u64,
    /// Replicas whose logs were read from their files.
    pub replicas: u64,
    /// The operations on the compacted topic.
    pub compacted: CompactedCounts,
    /// The transactions.
    pub transactions: TransactionCounts,
    /// The operations on the topic with a key index.
    pub streams: StreamCounts,
}

/// The activity of one kind of client.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Done {
    /// Acknowledged writes.
    pub acknowledged: u64,
    /// Records returned by polls.
    pub records_polled: u64,
    /// Assignments of partitions to members of groups.
    pub assignments: u64,
    /// Acknowledged commits of groups.
    pub commits: u64,
    /// Anomalies that concern one of these clients.
    pub anomalies: u64,
}

/// Checks a history.
#[must_use]
pub fn check(history: &[Operation]) -> Report {
    let mut report = Report { counts: count(history), clients: by_clients(history), ..Report::default() };
    for (partition, operations) in by_partition(history) {
        let view = View::new(partition, &operations);
        if compaction::check(&view, &operations, &mut report)
            || transactions::check_partition(&view, &operations, &mut report)
            || streams::check(&view, &operations, &mut report)
        {
            continue;
        }
        if view.drain.is_none() {
            report.inconclusive.push(format!("the final read of {partition} did not finish"));
        }
        judge(&view, &mut report.findings);
    }
    transactions::check(history, &mut report);
    for (kind, done) in &mut report.clients {
        done.anomalies = report.findings.of(*kind);
    }
    if report.counts.acknowledged < ACKNOWLEDGED_MIN {
        let acknowledged = report.counts.acknowledged;
        report.inconclusive.push(format!("{acknowledged} writes were acknowledged, fewer than {ACKNOWLEDGED_MIN}"));
    }
    report
}

fn by_partition(history: &[Operation]) -> BTreeMap<PartitionKey, Vec<&Operation>> {
    let mut partitions: BTreeMap<_, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        partitions.entry(operation.partition).or_default().push(operation);
    }
    partitions
}

/// An acknowledged record that is missing although no trim covers it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Missing {
    /// The partition to which it was sent.
    pub partition: PartitionKey,
    /// The offset at which it was acknowledged.
    pub offset: u64,
    /// The record.
    pub value: Value,
    /// The send time, in nanoseconds since the beginning of the history.
    pub sent_ns: u64,
}

/// The acknowledged records that the drains did not return. [`check`] reports them as lost or unseen.
#[must_use]
pub fn missing(history: &[Operation]) -> Vec<Missing> {
    let mut all = Vec::new();
    for (partition, operations) in by_partition(history) {
        let view = View::new(partition, &operations);
        let missing = loss::missing(&view);
        all.extend(missing.map(|(value, send, offset)| Missing { partition, offset, value, sent_ns: send.invoked_ns }));
    }
    all
}

fn judge(view: &View<'_>, findings: &mut Findings) {
    values::judge(view, findings);
    loss::judge(view, findings);
    order::judge(view, findings);
    polls::judge(view, findings);
    ends::judge(view, findings);
    replicas::judge(view, findings);
    groups::judge(view, findings);
    trims::judge(view, findings);
}

fn count(history: &[Operation]) -> Counts {
    let mut counts = Counts::default();
    for operation in history {
        match &operation.call {
            Call::Send { outcome, .. } | Call::Append { outcome, .. } => match outcome {
                Outcome::Ok(_) => {
                    counts.acknowledged += 1;
                    counts.conditional += u64::from(matches!(operation.call, Call::Append { .. }));
                }
                Outcome::Info(_) => counts.unknown += 1,
                Outcome::Fail(_) => counts.failed += 1,
            },
            Call::Poll { outcome: Outcome::Ok(reads) } => {
                counts.polls += 1;
                counts.records_polled += reads.len() as u64;
            }
            Call::EndOffset { outcome: Outcome::Ok(_) } => counts.end_offsets += 1,
            Call::Committed { outcome: Outcome::Ok(Some(_)), .. } => counts.committed_offsets += 1,
            Call::Assigned { .. } => counts.assignments += 1,
            Call::Trim { outcome: Outcome::Ok(_), .. } => counts.trims += 1,
            Call::Deleted { .. } => counts.overtaken += 1,
            Call::Drain { outcome: Outcome::Ok(reads) } => counts.records_drained += reads.len() as u64,
            Call::DrainOfNode { outcome: Outcome::Ok(_), .. } => counts.replicas_read += 1,
            Call::Replica { outcome: Outcome::Ok(_), .. } => counts.replicas += 1,
            _ => {}
        }
    }
    counts
}

fn by_clients(history: &[Operation]) -> BTreeMap<ClientKind, Done> {
    let mut clients: BTreeMap<ClientKind, Done> = ClientKind::ALL.map(|kind| (kind, Done::default())).into();
    for operation in history {
        let done = clients.entry(ClientKind::of(operation.process)).or_default();
        match &operation.call {
            Call::Send { outcome: Outcome::Ok(_), .. } | Call::Append { outcome: Outcome::Ok(_), .. } => {
                done.acknowledged += 1;
            }
            Call::Poll { outcome: Outcome::Ok(reads) } => done.records_polled += reads.len() as u64,
            Call::Assigned { .. } => done.assignments += 1,
            Call::Commit { outcome: Outcome::Ok(()), .. } => done.commits += 1,
            _ => {}
        }
    }
    clients
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
