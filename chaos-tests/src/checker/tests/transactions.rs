//! Plants each anomaly of transactions into a small history.

use super::{AnomalyKind, AnomalyKind::*, check, kinds};
use crate::history::{Call, Ending, LedgerCall, Operation, Outcome, PartitionKey, Read, Transacted, Value, Written};

/// The time of the final reads.
const LATE: u64 = 1_000;

fn at(process: u32, index: u32, time_ns: std::ops::RangeInclusive<u64>, call: LedgerCall) -> Operation {
    let (invoked_ns, completed_ns) = time_ns.into_inner();
    Operation {
        process,
        partition: PartitionKey { topic: 4, index },
        invoked_ns,
        completed_ns,
        call: Call::Ledger(call),
    }
}

/// The record of a process in a partition. Process `n` writes offset `n` of both partitions.
fn record(process: u32, index: u32) -> Read {
    (process.into(), Some(Value { process, number: index.into() }))
}

/// The only transaction of a process. It runs from `10 * process` for 8 ns, and reads these records of partition 0.
fn transaction(process: u32, inputs: &[u32], ending: Ending) -> Operation {
    let began = 10 * u64::from(process);
    let writes = [0, 1].map(|index| Written { index, number: index.into(), offset: Some(process.into()) }).to_vec();
    let inputs = inputs.iter().map(|writer| (0, record(*writer, 0))).collect();
    let commit_invoked_ns = (!matches!(ending, Ending::Aborted(_))).then_some(began + 5);
    let call = Transacted { id: process, inputs, writes, commit_invoked_ns, ending };
    at(process, 0, began..=began + 8, LedgerCall::Transaction(call))
}

fn range(index: u32, time: u64, is_committed: bool, writers: &[u32], position: u64) -> Operation {
    let reads = writers.iter().map(|writer| record(*writer, index)).collect();
    let end = (time == LATE).then_some(9);
    at(100, index, time..=time, LedgerCall::Range { is_committed, from: 0, reads, position, end })
}

/// Transactions 1 and 3 commit, 2 aborts, 4 is rejected, and 5 and 6 are unknown. The final reads return these.
fn history(visible: [&[u32]; 2], committed: u64) -> Vec<Operation> {
    let mut history: Vec<_> =
        (0..2).map(|index| at(0, index, 0..=0, LedgerCall::Create { is_compacted: false })).collect();
    history.extend([
        transaction(1, &[], Ending::Committed),
        transaction(2, &[1], Ending::Aborted(String::new())),
        transaction(3, &[1], Ending::Committed),
        transaction(4, &[], Ending::Rejected(String::new())),
        transaction(5, &[], Ending::Unknown(String::new())),
        transaction(6, &[], Ending::Unknown(String::new())),
        range(0, LATE, true, visible[0], 9),
        range(1, LATE, true, visible[1], 9),
        at(100, 0, LATE..=LATE, LedgerCall::Committed { offset: committed }),
    ]);
    history
}

const VISIBLE: [&[u32]; 2] = [&[1, 3, 5]; 2];

#[track_caller]
fn expect(mut history: Vec<Operation>, more: &[Operation], expected: &[AnomalyKind]) {
    history.extend_from_slice(more);
    assert_eq!(kinds(&history), expected.iter().copied().collect(), "{:#?}", check(&history).findings);
}

fn transacted(operation: &mut Operation) -> &mut Transacted {
    let Call::Ledger(LedgerCall::Transaction(call)) = &mut operation.call else { panic!("not a transaction") };
    call
}

#[test]
fn atomic_transactions_pass_and_come_back_from_a_file() {
    let history = history(VISIBLE, 3);
    let counts = check(&history).counts.transactions;
    assert_eq!((counts.committed, counts.aborted, counts.unknown, counts.inputs, counts.write_cycles), (2, 2, 2, 1, 0));
    let file = tempfile::NamedTempFile::new().unwrap();
    crate::history::write(file.path(), &history).unwrap();
    assert_eq!(crate::history::read(file.path()).unwrap(), history);
    expect(history, &[range(0, 16, true, &[1], 2), range(0, 32, false, &[1, 2, 3], 4)], &[]);
}

#[test]
fn reads_of_aborted_and_open_transactions_are_found() {
    expect(history(VISIBLE, 3), &[range(0, 99, true, &[1, 2], 3)], &[AbortedRead]);
    expect(history(VISIBLE, 3), &[range(0, 14, true, &[1], 2)], &[OpenRead]);
}

#[test]
fn a_reader_that_skips_a_record_or_stops_early_is_found() {
    expect(history(VISIBLE, 3), &[range(0, 99, true, &[1, 3], 6)], &[LostWrite]);
    expect(history(VISIBLE, 3), &[range(0, 99, false, &[1, 3], 4)], &[LostWrite]);
    expect(history(VISIBLE, 3), &[range(0, LATE, true, &[1], 2)], &[StuckReader]);
    let compacted = at(0, 0, 0..=0, LedgerCall::Create { is_compacted: true });
    expect([vec![compacted], history(VISIBLE, 3)].concat(), &[range(0, 99, false, &[1, 3], 4)], &[]);
}

#[test]
fn a_torn_transaction_is_found_whatever_its_client_knows() {
    expect(history([&[1, 3, 5], &[1, 3]], 3), &[], &[TornTransaction, LostWrite]);
    expect(history([&[1, 3, 5], &[1, 5]], 3), &[], &[TornTransaction, LostWrite]);
    expect(history([&[1, 3, 5], &[1, 2, 3, 5]], 3), &[], &[TornTransaction, AbortedRead]);
}

#[test]
fn a_false_outcome_is_found_unless_a_later_transaction_of_the_id_explains_it() {
    expect(history([&[1, 5]; 2], 3), &[], &[FalseOutcome, LostWrite]);
    expect(history([&[1, 3, 4, 5]; 2], 3), &[], &[FalseOutcome, AbortedRead]);
    let mut later = transaction(7, &[], Ending::Aborted(String::new()));
    later.invoked_ns = 46;
    transacted(&mut later).id = 4;
    expect(history([&[1, 3, 4, 5]; 2], 3), &[later], &[]);
}

#[test]
fn offsets_that_disagree_with_the_outputs_are_found() {
    expect(history(VISIBLE, 1), &[], &[NotExactlyOnce]);
    expect(history(VISIBLE, 4), &[], &[NotExactlyOnce]);
    expect(history([&[1, 3, 5, 7]; 2], 3), &[transaction(7, &[1], Ending::Unknown(String::new()))], &[NotExactlyOnce]);
}

#[test]
fn a_transaction_that_is_open_after_its_commit_or_at_the_end_is_found() {
    let open = |time, first_offsets: &[u64], stable, end| {
        [at(100, 0, time..=time, LedgerCall::Open { first_offsets: first_offsets.to_vec(), stable, end })]
    };
    expect(history(VISIBLE, 3), &open(37, &[3], 3, 4), &[]);
    expect(history(VISIBLE, 3), &open(39, &[3], 3, 4), &[StaleEnd]);
    expect(history(VISIBLE, 3), &open(39, &[], 3, 3), &[StaleEnd]);
    expect(history(VISIBLE, 3), &open(37, &[3], 4, 4), &[StaleEnd]);
    let hangs = at(100, 0, LATE..=LATE, LedgerCall::Settle { outcome: Outcome::Fail("open".to_owned()) });
    expect(history(VISIBLE, 3), &[hangs], &[HangingTransaction]);
}

#[test]
fn a_cycle_of_reads_is_found_and_one_of_writes_is_only_counted() {
    let aborted = |process, input| transaction(process, &[input], Ending::Aborted(String::new()));
    expect(history(VISIBLE, 3), &[aborted(7, 8), aborted(8, 7)], &[ReadCycle]);
    expect(history(VISIBLE, 3), &[aborted(7, 7)], &[ReadCycle]);
    let mut interleaved = [transaction(1, &[], Ending::Committed), transaction(3, &[], Ending::Committed)];
    transacted(&mut interleaved[0]).writes[1].offset = Some(4);
    let mut history = history(VISIBLE, 3)[..2].to_vec();
    history.extend(interleaved);
    let report = check(&history);
    assert_eq!((report.counts.transactions.write_cycles, report.findings.is_empty()), (2, true));
}
