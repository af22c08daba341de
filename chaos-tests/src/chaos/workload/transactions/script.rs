//! The plan of one transaction, and what has happened in it so far.

use std::time::Duration;

use quorate::{Record, TransactionalId};
use quorate_faulty_vfs::SplitMix64;

use super::Range;
use crate::{
    chaos::{
        nemesis::Aim,
        options::LEDGER_PARTITIONS,
        workload::{Process, producers::TIMESTAMP_MS},
    },
    history::{Read, Value, Written},
};

/// The duration of a stall, in which another member can take over the partitions of the stalled one.
pub(in crate::chaos::workload) const STALL: Duration = Duration::from_millis(2_500);
/// The time after which a client that restarts gives up its commit.
pub(in crate::chaos::workload) const GIVE_UP_AFTER: Duration = Duration::from_millis(500);
/// The longest time for which a transaction waits between its sends, and again before its end.
const WAIT_MS_MAX: u64 = 800;
/// One in this many transactions is aborted, abandoned, or stalls.
const ABORTED_ONCE_IN: u64 = 4;
const ABANDONED_ONCE_IN: u64 = 25;
const STALLED_ONCE_IN: u64 = 12;

/// A step of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::chaos::workload) enum Step {
    /// Sends a record to the partition with this index.
    Send(u32),
    /// Reads records as a member of the group.
    Poll,
    /// Adds the member's positions to the transaction.
    CommitPositions,
    /// Does nothing for [`STALL`]. A Kafka client leaves its group meanwhile.
    Stall,
    Wait(Duration),
}

#[derive(Debug)]
pub(in crate::chaos::workload) struct Script {
    process: Process,
    pub(in crate::chaos::workload) steps: Vec<Step>,
    /// False if the transaction is to be aborted.
    pub(super) commits: bool,
    /// True if the client neither commits nor aborts, and restarts.
    pub(in crate::chaos::workload) is_abandoned: bool,
    /// Present if a fault waits for the end of this transaction, which has this id.
    pub(super) aim: Option<(Aim, TransactionalId)>,
    pub(super) next_number: u64,
    /// The number of the last committed record of this client in each partition.
    pub(super) last_committed: [Option<u64>; LEDGER_PARTITIONS as usize],
    pub(in crate::chaos::workload) writes: Vec<Written>,
    pub(super) inputs: Vec<(u32, Read)>,
    pub(super) commit_invoked_ns: Option<u64>,
}

impl Script {
    pub(super) fn new(process: Process) -> Self {
        Self {
            process,
            steps: Vec::new(),
            commits: false,
            is_abandoned: false,
            aim: None,
            next_number: 0,
            last_committed: Default::default(),
            writes: Vec::new(),
            inputs: Vec::new(),
            commit_invoked_ns: None,
        }
    }

    /// Plans an ordinary transaction. It polls between its sends, so that a cycle of reads can arise.
    pub(super) fn plan(&mut self, random: &mut SplitMix64) {
        let [first, second, third] = [(); 3].map(|()| Step::Send(random.below(LEDGER_PARTITIONS.into()) as u32));
        let [early, late] = [(); 2].map(|()| Step::Wait(Duration::from_millis(random.below(WAIT_MS_MAX))));
        self.steps = vec![first, early, Step::Poll, second, Step::CommitPositions, late];
        if random.chance(1, 2) {
            self.steps.push(third);
        }
        if random.chance(1, STALLED_ONCE_IN) {
            // Just before or just after the positions are added.
            self.steps.insert(4 + random.below(2) as usize, Step::Stall);
        }
        self.commits = !random.chance(1, ABORTED_ONCE_IN);
        self.is_abandoned = random.chance(1, ABANDONED_ONCE_IN);
        self.aim = None;
    }

    /// Plans a transaction in all partitions, at whose end a fault is aimed.
    pub(super) fn plan_aimed(&mut self, aim: Aim, id: TransactionalId, commits: bool) {
        // The SDK sends in the background.
        self.steps = (0..LEDGER_PARTITIONS).map(Step::Send).chain([Step::Wait(GIVE_UP_AFTER / 2)]).collect();
        self.commits = commits;
        self.is_abandoned = false;
        self.aim = Some((aim, id));
    }

    /// Returns the next record for a partition. Keys are distinct, except that a transaction that is to be aborted
    /// repeats the key of a committed record, which compaction must keep.
    pub(in crate::chaos::workload) fn record(&mut self, index: u32) -> Record {
        let process = self.process.number;
        let number = self.next_number;
        self.next_number += 1;
        self.writes.push(Written { index, number, offset: None });
        let key = self.last_committed[index as usize].filter(|_| !self.commits).unwrap_or(number);
        let [key, value] = [key, number].map(|number| Some(Value { process, number }.encode_short()));
        Record { key, value, headers: Vec::new(), timestamp_ms: TIMESTAMP_MS }
    }

    /// Takes the records of a poll as inputs.
    pub(in crate::chaos::workload) fn process(&mut self, mut range: Range) {
        let index = range.index;
        self.inputs.extend(range.reads.iter().map(|read| (index, *read)));
        range.record(&self.process, None);
    }

    /// Waits for the fault that is aimed at the end, if any. Returns true if the client is to commit now.
    pub(in crate::chaos::workload) async fn reach_end(&mut self) -> bool {
        if let Some((aim, id)) = &self.aim {
            aim.arrive(id.clone()).await;
            if !self.commits {
                // The delayed marker of the previous transaction arrives meanwhile.
                tokio::time::sleep(GIVE_UP_AFTER).await;
            }
        }
        self.commit_invoked_ns = self.commits.then(|| self.process.recorder.now_ns());
        self.commits
    }

    /// Returns true if the client waits only [`GIVE_UP_AFTER`] for the commit, and then restarts.
    pub(in crate::chaos::workload) fn gives_up(&self) -> bool {
        self.aim.as_ref().is_some_and(|(aim, _)| aim.restarts)
    }
}
