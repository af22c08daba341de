//! Builds the log of a new replica from archived entries, before Raft starts.
//!
//! All first replicas of a restored partition build the same log: the archived entries with their original terms and
//! log indexes, and then the same entries in a much later term. Equal logs let them elect a leader as usual. An
//! interrupted build leaves a prefix of that log, and continues from there.

use std::sync::mpsc;

use bytes::Bytes;
use quorate_archive::{Chain, Position};
use quorate_cluster_config::limits::RECOVERY_TERMS_SKIPPED;
use quorate_log_engine::{Completion, Frame, FrameKind, Log, LogStart, Vote};
use quorate_partition_state::{IdleProducer, PartitionState, ProducerEntry, Tracker, entries::encode_expiry};

use crate::{
    checkpoint::{Checkpoint, GroupState},
    codec,
    environment::Environment,
    open::open_log,
    partition::{Marker, PartitionRecovery},
    store::{CommittedMarks, ReplicaRecord},
    types::{Members, Membership, StoredMembership, log_id},
};

/// A log that is being restored. All methods block, and their errors are messages for the operator.
#[derive(Debug)]
pub struct LogRestore {
    log: Log,
    tracker: Tracker,
    membership: Membership,
    marks: CommittedMarks,
    record: ReplicaRecord,
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

/// Starts a write and waits until it is on stable storage.
fn durably<T>(write: impl FnOnce(Completion) -> T) -> Result<T, String> {
    let (done, written) = mpsc::channel();
    let result = write(Box::new(move |written| drop(done.send(written))));
    written.recv().map_err(text)?.map_err(text).map(|()| result)
}

/// The term and the log index of an entry.
#[derive(Clone, Copy, Debug)]
struct EntryId {
    term: u64,
    index: u64,
}

fn frame(kind: FrameKind, id: EntryId, payload: Bytes) -> Frame {
    let EntryId { term, index } = id;
    Frame { kind, term, index, leader_time_ms: 0, expected_end_offset: None, payload, stamp: None, next_offset: 0 }
}

impl LogRestore {
    /// Opens or creates the log. `last_term` is that of the last archived entry.
    ///
    /// # Errors
    /// If the log cannot be opened.
    pub fn open(
        environment: &Environment,
        record: &ReplicaRecord,
        members: Members,
        last_term: u64,
    ) -> Result<Self, String> {
        let mut recovery = PartitionRecovery::default();
        let log = open_log(environment, record, None, Some(&mut recovery)).map_err(text)?.log;
        if log.vote().is_none() {
            // No replica has the id 0.
            let vote = Vote { term: last_term + RECOVERY_TERMS_SKIPPED, voted_for: 0, committed: false };
            durably(|done| log.save_vote(vote, done))?;
        }
        let membership = Membership::new(vec![members.keys().copied().collect()], members).map_err(text)?;
        let marks = CommittedMarks(environment.store.clone());
        Ok(Self { log, tracker: recovery.into_tracker(), membership, marks, record: record.clone() })
    }

    /// The log index of the first entry that the log lacks.
    #[must_use]
    pub fn next_index(&self) -> u64 {
        self.log.next_index()
    }

    /// Begins a segment where the archived log had a checkpoint, so that retention works as it did there. An empty log
    /// begins with that state, and with `chain` in place of its own.
    ///
    /// # Errors
    /// If the checkpoint is malformed, or the log cannot be written.
    pub fn begin_segment(&mut self, start: Position, checkpoint: Bytes, chain: Chain) -> Result<(), String> {
        if self.next_index() == 0 {
            let GroupState::Partition(state) = Checkpoint::decode(checkpoint).map_err(text)?.state else {
                return Err("the archived checkpoint is not that of a partition".to_owned());
            };
            let start = LogStart { index: start.index, term: start.term, offset: start.offset };
            let state = state.with_chain(chain);
            durably(|done| self.log.restart_at(start, self.checkpoint(state.clone()), done))?;
            self.tracker = Tracker::new(state);
        } else if self.next_index() == start.index
            && let Some(base_index) = self.log.seal()
        {
            self.log.checkpoint(base_index, self.checkpoint(self.tracker.state().clone()));
        }
        Ok(())
    }

    /// Appends those of the archived entries that the log lacks.
    ///
    /// # Errors
    /// If they do not continue the log, or if the log cannot be written.
    pub fn append(&mut self, entries: Vec<Frame>) -> Result<(), String> {
        let restored = |archived: Frame| match archived.kind {
            _ if archived.index == 0 => self.first_entry(),
            FrameKind::Membership | FrameKind::Archived => {
                frame(FrameKind::Blank, EntryId { term: archived.term, index: archived.index }, Bytes::new())
            }
            _ => Frame { stamp: None, ..archived },
        };
        self.write(entries.into_iter().map(restored).collect())
    }

    /// Fills the log with batches that have no producer, in term 0, instead of archived entries.
    ///
    /// # Errors
    /// If the log cannot be written.
    pub fn fill(&mut self, batches: Vec<Bytes>) -> Result<(), String> {
        let batches =
            (1..).zip(batches).map(|(index, batch)| frame(FrameKind::Batch, EntryId { term: 0, index }, batch));
        self.write([self.first_entry()].into_iter().chain(batches).collect())
    }

    /// Returns true if the log lacks compacted records that its state retains.
    #[must_use]
    pub fn lacks_compacted(&self) -> bool {
        let compaction = self.tracker.state().compaction();
        let start = self.tracker.state().log_start_offset();
        compaction.copied_to() > start && !compaction.missing(start, self.log.start()).is_empty()
    }

    /// Aborts the open transactions and forgets all producers. The archived entries must have ended at `end`.
    ///
    /// # Errors
    /// If they ended elsewhere, or the log cannot be written.
    pub fn finish(&mut self, end: Position) -> Result<(), String> {
        let term = end.term + RECOVERY_TERMS_SKIPPED;
        let mut index = self.next_index();
        let last_term = index.checked_sub(1).and_then(|last| self.log.term_of(last)).unwrap_or(0);
        if last_term > term {
            // Raft has run on it.
            return Ok(());
        }
        if last_term < term && (index, last_term, self.log.end_offset()) != (end.index, end.term, end.offset) {
            return Err(format!("the archived entries end at log index {index} instead of {}", end.index));
        }
        let mut frames = Vec::new();
        for open in self.tracker.state().transactions().open() {
            let marker =
                Marker { number: open.number, producer_id: open.producer_id, epoch: open.epoch, commit: false };
            let abort = frame(FrameKind::Marker, EntryId { term, index }, marker.batch().map_err(text)?);
            frames.push(Frame { expected_end_offset: Some(open.number), ..abort });
            index += 1;
        }
        self.write(frames)?;
        let idle = |(producer_id, producer): (i64, &ProducerEntry)| {
            Some(IdleProducer { producer_id, last_index: producer.last()?.index })
        };
        let mut idle: Vec<_> = self.tracker.state().producers().iter().filter_map(idle).collect();
        idle.sort_unstable_by_key(|idle| idle.producer_id);
        if idle.is_empty() && self.log.term_of(index.saturating_sub(1)) == Some(term) {
            return Ok(());
        }
        self.write(vec![frame(FrameKind::ProducerExpiry, EntryId { term, index }, encode_expiry(&idle))])
    }

    /// Waits for all queued writes, so that the log can be opened again.
    pub fn close(self) {
        drop(durably(|done| self.log.barrier(move || done(Ok(())))));
    }

    fn first_entry(&self) -> Frame {
        frame(FrameKind::Membership, EntryId { term: 0, index: 0 }, codec::encode_membership(&self.membership))
    }

    fn checkpoint(&self, state: PartitionState) -> Bytes {
        let membership = StoredMembership::new(Some(log_id(0, 0)), self.membership.clone());
        Checkpoint { membership, state: GroupState::Partition(state) }.encode()
    }

    fn write(&mut self, mut frames: Vec<Frame>) -> Result<(), String> {
        let first_index = self.next_index();
        let mut term = first_index.checked_sub(1).and_then(|last| self.log.term_of(last)).unwrap_or(0);
        frames.retain(|frame| frame.index >= first_index);
        for (index, frame) in (first_index..).zip(&mut frames) {
            if frame.index != index || std::mem::replace(&mut term, frame.term) > frame.term {
                return Err(format!("the archive lacks the entry at log index {index}"));
            }
            self.tracker.append(frame)?;
        }
        let Some(last) = frames.last().map(|last| log_id(last.term, last.index)) else { return Ok(()) };
        for base_index in durably(|done| self.log.append(frames, done))? {
            self.log.checkpoint(base_index, self.checkpoint(self.tracker.state_before(base_index)));
        }
        // Every leader will have these entries. Without the mark, the replica would read and apply all of them again.
        self.tracker.skip_through(last.index);
        self.marks.set(self.record.replica, last).map_err(text)
    }
}
