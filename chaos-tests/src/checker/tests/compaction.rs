//! Each anomaly of a compacted partition, and the similar histories that are correct.

use std::time::Duration;

use super::super::{
    AnomalyKind::{self, *},
    check,
};
use crate::history::{Ages, Call, FinalScan, Keyed, KeyedCall, KeyedRead, LogEntry, Operation, Outcome, PartitionKey};

const AGES: Ages = Ages {
    min_lag: Duration::from_secs(5),
    delete_retention: Duration::from_secs(10),
    retention: None,
    has_clock_faults: false,
};
/// A time, in seconds, by which all of these ages have passed.
const LATE: u64 = 100;

/// The record at each offset, which is written at that second. Key 1 is overwritten, key 2 is deleted, and key 3 stays.
const LOG: [Keyed; 5] = [
    Keyed { key: 1, number: 0, padding: Some(1) },
    Keyed { key: 2, number: 1, padding: Some(1) },
    Keyed { key: 3, number: 2, padding: Some(1) },
    Keyed { key: 1, number: 3, padding: Some(1) },
    Keyed { key: 2, number: 4, padding: None },
];

fn at(second: u64, call: Call) -> Operation {
    let invoked_ns = second * 1_000_000_000;
    let partition = PartitionKey { topic: 3, index: 0 };
    Operation { process: 1, partition, invoked_ns, completed_ns: invoked_ns + 1_000, call }
}

fn keyed(second: u64, call: KeyedCall) -> Operation {
    at(second, Call::Keyed(call))
}

fn reads(offsets: &[u64]) -> Vec<KeyedRead> {
    offsets.iter().map(|offset| (*offset, Some(LOG[*offset as usize]))).collect()
}

fn scan(second: u64, offsets: &[u64]) -> Operation {
    keyed(second, KeyedCall::Scan { reads: reads(offsets), position: 5, last: None })
}

fn final_scan(offsets: &[u64], position: u64) -> Operation {
    let last = Some(FinalScan { reader: "a consumer".to_owned(), end: 5 });
    keyed(LATE, KeyedCall::Scan { reads: reads(offsets), position, last })
}

fn table(second: u64, offsets: &[u64]) -> Operation {
    keyed(second, KeyedCall::Table { reloads: 0, outcome: Outcome::Ok(reads(offsets)) })
}

/// A sixth write, which overwrites key 3.
fn overwrite(second: u64, outcome: Outcome<u64>) -> Operation {
    keyed(second, KeyedCall::Write { record: Keyed { number: 5, ..LOG[2] }, outcome })
}

fn history(ages: Ages, operations: &[Operation]) -> Vec<Operation> {
    let write = |(offset, record)| keyed(offset, KeyedCall::Write { record, outcome: Outcome::Ok(offset) });
    let created = [keyed(0, KeyedCall::Create { ages })].into_iter().chain((0..).zip(LOG).map(write));
    created.chain(operations.iter().cloned()).collect()
}

fn found_with(ages: Ages, operations: &[Operation]) -> Vec<AnomalyKind> {
    check(&history(ages, operations)).findings.kinds().collect()
}

fn found(operations: &[Operation]) -> Vec<AnomalyKind> {
    found_with(AGES, operations)
}

#[test]
fn every_stage_of_compaction_passes_also_when_read_from_a_file() {
    let stages = [scan(5, &[0, 1, 2, 3, 4]), scan(7, &[2, 3, 4]), table(8, &[2, 3]), final_scan(&[2, 3], 5)];
    let history = history(AGES, &stages);
    let report = check(&history);
    assert!(report.findings.is_empty(), "{:#?}", report.findings);
    let counts = report.counts.compacted;
    assert_eq!((counts.writes, counts.scans, counts.scans_with_gaps, counts.tables), (5, 3, 2, 1));
    let parsed: Vec<Operation> = serde_json::from_str(&serde_json::to_string(&history).unwrap()).unwrap();
    assert_eq!(parsed, history);
}

#[test]
fn a_history_without_a_final_scan_is_inconclusive() {
    let is_unread = |operation| check(&history(AGES, &[operation])).inconclusive[0].contains("not read at the end");
    assert_eq!([scan(LATE, &[2, 3]), final_scan(&[2, 3], 5)].map(is_unread), [true, false]);
}

#[test]
fn a_missing_last_value_is_a_lost_key_unless_a_later_record_may_be_committed() {
    let lost = scan(LATE, &[3]);
    let with = |write| found(&[write, lost.clone()]);
    assert_eq!(found(std::slice::from_ref(&lost)), [LostKey]);
    assert_eq!(with(overwrite(9, Outcome::Fail(String::new()))), [LostKey]);
    assert_eq!(with(overwrite(LATE + 1, Outcome::Ok(5))), [LostKey]);
    assert_eq!(with(overwrite(9, Outcome::Ok(5))), []);
    assert_eq!(with(overwrite(9, Outcome::unseen())), []);
}

#[test]
fn only_retention_and_trims_that_cover_a_record_excuse_its_absence() {
    let retention = |seconds| Ages { retention: Some(Duration::from_secs(seconds)), ..AGES };
    assert_eq!(found_with(retention(50), &[scan(LATE, &[]), table(LATE, &[])]), []);
    assert_eq!(found_with(retention(500), &[scan(LATE, &[]), table(LATE, &[])]), [LostKey, StaleTable]);
    let trim = |before| at(9, Call::Trim { before, outcome: Outcome::Ok(before) });
    assert_eq!(found(&[trim(3), scan(LATE, &[3])]), []);
    assert_eq!(found(&[trim(2), scan(LATE, &[3])]), [LostKey]);
}

#[test]
fn a_value_without_its_tombstone_is_a_resurrection_unless_the_reader_was_overtaken() {
    assert_eq!(found(&[final_scan(&[1, 2, 3], 5)]), [Resurrection]);
    assert_eq!(found(&[final_scan(&[0, 2], 5)]), [LostKey, Resurrection]);
    assert_eq!(found(&[scan(LATE, &[1, 2, 3])]), []);
}

#[test]
fn a_record_with_another_offset_or_other_bytes_is_altered() {
    let with_first = |first| {
        let reads = [vec![first], reads(&[2, 3])].concat();
        found(&[keyed(LATE, KeyedCall::Scan { reads, position: 5, last: None })])
    };
    assert_eq!(with_first((0, Some(LOG[1]))), [AlteredRecord]);
    assert_eq!(with_first((0, None)), [AlteredRecord]);
    assert_eq!(with_first((3, Some(LOG[3]))), [NonmonotonicPoll]);
}

#[test]
fn a_write_with_an_unknown_outcome_may_be_read_but_a_failed_one_may_not() {
    let reads = vec![(3, Some(LOG[3])), (5, Some(Keyed { number: 5, ..LOG[2] }))];
    let scan = keyed(LATE, KeyedCall::Scan { reads, position: 6, last: None });
    assert_eq!(found(&[overwrite(9, Outcome::unseen()), scan.clone()]), []);
    assert_eq!(found(&[overwrite(9, Outcome::Fail(String::new())), scan]), [LostKey, AlteredRecord]);
}

#[test]
fn a_reader_that_stays_before_a_final_gap_is_stuck() {
    assert_eq!(found(&[final_scan(&[2, 3], 4)]), [StuckReader]);
    let failed = KeyedCall::Table { reloads: 0, outcome: Outcome::Fail("timed out".to_owned()) };
    assert_eq!(found(&[keyed(LATE, failed)]), [StuckReader]);
}

#[test]
fn a_table_is_stale_if_it_lacks_a_write_from_before_its_sync() {
    for entries in [&[1, 2, 3][..], &[0, 2], &[3], &[2, 3, 4]] {
        assert_eq!(found(&[table(LATE, entries)]), [StaleTable], "{entries:?}");
    }
    assert_eq!(found(&[table(4, &[1, 2, 3]), table(4, &[2, 3])]), [], "the delete is concurrent");
}

#[test]
fn removing_a_young_record_or_tombstone_is_early_unless_clocks_jump() {
    for early in [scan(4, &[0, 2, 3, 4]), scan(9, &[2, 3])] {
        assert_eq!(found(std::slice::from_ref(&early)), [EarlyCompaction]);
        assert_eq!(found_with(Ages { has_clock_faults: true, ..AGES }, &[early]), []);
    }
}

#[test]
fn a_log_is_unbounded_if_a_pass_does_not_end_or_leaves_obsolete_records() {
    assert_eq!(found(&[keyed(LATE, KeyedCall::Pass { outcome: Outcome::Fail(String::new()) })]), [UnboundedLog]);
    assert_eq!(found(&[final_scan(&[0, 2, 3], 5)]), [UnboundedLog]);
    assert_eq!(found(&[final_scan(&[2, 3, 4], 5)]), [UnboundedLog]);
    assert_eq!(found_with(Ages { has_clock_faults: true, ..AGES }, &[final_scan(&[2, 3, 4], 5)]), []);
}

#[test]
fn a_deleted_value_in_a_file_is_unerased() {
    let file = |numbers| keyed(LATE, KeyedCall::Found { file: "journal".to_owned(), numbers });
    assert_eq!(found(&[file(vec![2, 3])]), []);
    assert_eq!(found(&[file(vec![1, 2])]), [Unerased]);
}

#[test]
fn compacted_logs_may_begin_anywhere_but_must_agree_up_to_their_last_common_entry() {
    let log = |node, entries: &[(u64, u64, u64)]| {
        let entry = |&(index, term, hash): &_| LogEntry { index, term, end_offset: 5, hash };
        at(LATE, Call::Replica { node, outcome: Outcome::Ok(entries.iter().map(entry).collect()) })
    };
    let with = |other| found(&[log(1, &[(7, 1, 70), (8, 1, 80), (9, 2, 90), (10, 2, 100)]), log(2, other)]);
    assert_eq!(with(&[(8, 1, 80), (9, 2, 90), (10, 3, 0)]), []);
    assert_eq!(with(&[(8, 1, 81), (9, 2, 90)]), [ReplicaDivergence]);
    assert_eq!(with(&[(8, 2, 80), (9, 2, 90)]), [ReplicaDivergence]);
}
