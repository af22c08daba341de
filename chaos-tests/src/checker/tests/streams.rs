//! Plants each anomaly of key streams into a small history.

use super::{AnomalyKind, AnomalyKind::*, kinds};
use crate::history::{Call, Expected, Operation, Outcome, PartitionKey, Read, StreamCall, Value};

fn at(process: u32, time: u64, call: StreamCall) -> Operation {
    let partition = PartitionKey { topic: 5, index: 0 };
    Operation { process, partition, invoked_ns: time, completed_ns: time + 5, call: Call::Stream(call) }
}

/// Process `n` writes offset `n`, at time `10 * n`.
fn record(process: u32) -> Read {
    (process.into(), Some(Value { process, number: 0 }))
}

fn append(process: u32, last_offset: Option<u64>, is_conflict: bool) -> Operation {
    let outcome = if is_conflict { Outcome::Fail(String::new()) } else { Outcome::Ok(process.into()) };
    let expected = Some(Expected { last_offset, is_conflict });
    at(process, 10 * u64::from(process), StreamCall::Append { key: 7, number: 0, count: 1, expected, outcome })
}

fn read(time: u64, from: Option<u64>, writers: &[u32], last_offset: Option<u64>) -> Operation {
    let reads = writers.iter().copied().map(record).collect();
    at(100, time, StreamCall::Read { key: 7, from, reads, last_offset })
}

/// Checks a history in which processes 1 and 3 succeed, with more operations and more records.
#[track_caller]
fn expect(more: &[Operation], writers: &[u32], expected: &[AnomalyKind]) {
    let reads = [1, 3].iter().chain(writers).map(|writer| (7, record(*writer))).collect();
    let mut history = vec![append(1, None, false), append(3, Some(1), false), at(100, 99, StreamCall::Log { reads })];
    history.extend_from_slice(more);
    assert_eq!(kinds(&history), expected.iter().copied().collect());
}

#[test]
fn conditions_are_judged_by_the_previous_record_of_the_key() {
    expect(&[append(2, None, true), append(4, Some(1), true), append(5, Some(3), false)], &[5], &[]);
    expect(&[append(4, Some(1), false)], &[4], &[LostUpdate]);
    expect(&[append(4, None, false)], &[4], &[LostUpdate]);
    expect(&[append(2, Some(1), true)], &[], &[FalseConflict]);
    expect(&[append(4, Some(3), true)], &[], &[FalseConflict]);
    expect(&[append(4, Some(3), true)], &[4], &[AbortedRead, FalseConflict]);
    expect(&[append(4, Some(3), false)], &[], &[LostWrite]);
}

#[test]
fn a_read_has_all_records_up_to_a_current_version() {
    let valid = [read(31, Some(0), &[1], Some(1)), read(40, Some(2), &[3], Some(3)), read(40, None, &[3], Some(3))];
    expect(&valid, &[], &[]);
    for wrong in [
        read(40, Some(0), &[1], Some(1)),
        read(40, Some(0), &[3], Some(3)),
        read(20, None, &[], None),
        read(20, Some(0), &[1], Some(2)),
    ] {
        expect(&[wrong], &[], &[KeyReadMismatch]);
    }
}
