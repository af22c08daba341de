//! Measures send latencies, and gaps between acknowledgments.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use serde::Serialize;

use super::{
    nemesis::{Entry, in_force},
    workload::is_lasting_producer,
};
use crate::history::{Call, Operation, PartitionKey};

/// The time after a fault during which the cluster does not count as fault-free yet.
const UNQUIET_NS: u64 = 2_000_000_000;

/// The 99th percentile of the latencies of acknowledged sends. Counts only producers that may have several batches in
/// flight and never crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Latencies {
    /// Of sends in calm times: without a fault then or in the two seconds before.
    #[serde(serialize_with = "super::verdict::seconds::serialize")]
    pub calm_p99: Duration,
    /// Of sends during a fault.
    #[serde(serialize_with = "super::verdict::seconds::serialize")]
    pub faults_p99: Duration,
}

/// The latencies of sends in a run with this journal.
pub(super) fn latencies(history: &[Operation], journal: &[Entry]) -> Latencies {
    let faults: Vec<(u64, u64)> = in_force(journal).map(|(entry, healed_ns)| (entry.at_ns, healed_ns)).collect();
    let unquiet = merged(faults.iter().map(|(from, to)| (*from, to.saturating_add(UNQUIET_NS))).collect());
    let faults = merged(faults);
    let mut calm = Vec::new();
    let mut under_faults = Vec::new();
    for (sent, took) in acknowledged(history) {
        if covers(&faults, sent) {
            under_faults.push(took);
        } else if !covers(&unquiet, sent) {
            calm.push(took);
        }
    }
    Latencies { calm_p99: p99(calm), faults_p99: p99(under_faults) }
}

/// The start and the latency of each acknowledged send of a lasting producer. Other producers also wait for their own
/// earlier sends, or for a partition's end.
fn acknowledged(history: &[Operation]) -> impl Iterator<Item = (u64, u64)> {
    let of_producers = history.iter().filter(|operation| is_lasting_producer(operation.process));
    let acknowledged = of_producers.filter(|operation| operation.call.acknowledged().is_some());
    acknowledged.map(|operation| (operation.invoked_ns, operation.completed_ns - operation.invoked_ns))
}

/// The ranges in order, with touching ones merged.
fn merged(mut ranges: Vec<(u64, u64)>) -> Vec<(u64, u64)> {
    ranges.sort_unstable();
    let mut merged: Vec<(u64, u64)> = Vec::new();
    for (from, to) in ranges {
        match merged.last_mut() {
            Some(last) if from <= last.1 => last.1 = last.1.max(to),
            _ => merged.push((from, to)),
        }
    }
    merged
}

fn covers(merged: &[(u64, u64)], at: u64) -> bool {
    let begun = merged.partition_point(|(from, _)| *from <= at);
    merged[..begun].last().is_some_and(|(_, to)| at < *to)
}

/// The 99th percentile of the latencies of acknowledged sends that began in the range `then`, and the number of these
/// sends.
pub(super) fn p99_between(history: &[Operation], then: Range<u64>) -> (Duration, usize) {
    let times: Vec<u64> = acknowledged(history).filter(|(sent, _)| then.contains(sent)).map(|(_, took)| took).collect();
    let count = times.len();
    (p99(times), count)
}

fn p99(mut times: Vec<u64>) -> Duration {
    times.sort_unstable();
    let rank = (times.len() * 99).div_ceil(100);
    Duration::from_nanos(rank.checked_sub(1).map_or(0, |at| times[at]))
}

/// The longest time without an acknowledged write on any partition, and the longest such time of a single partition.
/// Counts the time between the first and the last call of a send.
pub(super) fn longest_gaps(history: &[Operation]) -> (Duration, Duration) {
    let sends = history.iter().filter(|operation| matches!(operation.call, Call::Send { .. } | Call::Append { .. }));
    let invoked: Vec<u64> = sends.clone().map(|operation| operation.invoked_ns).collect();
    let (Some(first), Some(last)) = (invoked.iter().min(), invoked.iter().max()) else {
        return Default::default();
    };
    let mut all = vec![*first, *last];
    let mut by_partition: BTreeMap<PartitionKey, Vec<u64>> = BTreeMap::new();
    for operation in sends {
        let times = by_partition.entry(operation.partition).or_insert_with(|| vec![*first, *last]);
        if operation.call.acknowledged().is_some() && operation.completed_ns <= *last {
            times.push(operation.completed_ns);
            all.push(operation.completed_ns);
        }
    }
    let of_partitions = by_partition.into_values().map(gap).max().unwrap_or_default();
    (gap(all), of_partitions)
}

fn gap(mut times: Vec<u64>) -> Duration {
    times.sort_unstable();
    Duration::from_nanos(times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        chaos::nemesis::{NemesisKind, Role, State},
        history::Outcome,
    };

    fn send(index: u32, invoked_ns: u64, completed_ns: u64, acknowledged: bool) -> Operation {
        let outcome = if acknowledged { Outcome::Ok(1) } else { Outcome::Info(String::new()) };
        let call = Call::Send { number: 0, outcome };
        Operation { process: 0, partition: PartitionKey { topic: 0, index }, invoked_ns, completed_ns, call }
    }

    #[test]
    fn a_gap_lasts_from_one_acknowledgement_to_the_next() {
        let history = [
            send(0, 0, 10, true),
            send(1, 10, 50, true),
            // No acknowledgment: the outcome is unknown.
            send(1, 20, 60, false),
            send(0, 30, 70, true),
            send(1, 100, 110, true),
        ];
        assert_eq!(longest_gaps(&history), (Duration::from_nanos(40), Duration::from_nanos(60)));
        assert_eq!(longest_gaps(&[]), Default::default());
    }

    #[test]
    fn sends_are_told_apart_by_whether_there_was_a_fault() {
        let entry = |at_ns, state| Entry {
            at_ns,
            fault: 1,
            kind: NemesisKind::Kill,
            role: Role::All,
            state,
            detail: String::new(),
        };
        let journal = [entry(100, State::Installed), entry(200, State::Healed)];
        let history = [
            send(0, 0, 5, true),
            send(0, 150, 250, true),
            send(0, 160, 900, false),
            // Too soon after the fault.
            send(0, 300, 999, true),
            send(0, 200 + UNQUIET_NS, 207 + UNQUIET_NS, true),
            // A producer that waits for its own sends.
            Operation { process: 20, ..send(0, 201 + UNQUIET_NS, 999 + UNQUIET_NS, true) },
        ];
        let expected = Latencies { calm_p99: Duration::from_nanos(7), faults_p99: Duration::from_nanos(100) };
        assert_eq!(latencies(&history, &journal), expected);
        assert_eq!(latencies(&[], &[]), Latencies::default());
    }

    #[test]
    fn times_that_touch_are_one() {
        let merged = merged(vec![(10, 20), (0, 5), (15, 30), (30, 31), (40, 41)]);
        assert_eq!(merged, [(0, 5), (10, 31), (40, 41)]);
        let covered: Vec<u64> = (0..50).filter(|at| covers(&merged, *at)).collect();
        assert_eq!(covered, (0..5).chain(10..31).chain(40..41).collect::<Vec<_>>());
    }

    #[test]
    fn of_a_hundred_times_one_is_longer() {
        assert_eq!(p99((1..=100).rev().collect()), Duration::from_nanos(99));
        assert_eq!(p99(vec![7]), Duration::from_nanos(7));
        assert_eq!(p99(Vec::new()), Duration::ZERO);
    }
}
