//! Partition snapshots: the state at a segment boundary, which replaces all earlier entries. Metadata snapshots are
//! built on demand: see `state_machine`.
//!
//! A trim entry only marks records as deleted, and compaction only moves their readers to a copy.
//! Each replica then deletes whole segments independently. It selects its
//! newest committed checkpoint before which no retained record is read, and triggers a Raft snapshot there, after which
//! Raft purges the log up to that point. So a snapshot is small, and a new replica that installs one
//! receives the whole retained log after it.
//!
//! *Architecture invariant:* only entries that the current snapshot replaces are purged.

use bytes::Bytes;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use parking_lot::Mutex;
use quorate_log_engine::{Log, OpenError};

use crate::{
    checkpoint::Checkpoint,
    types::{LogId, TypeConfig, log_id},
};

/// Describes a snapshot: the last entry it replaces, and the last membership up to there.
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
/// A snapshot: its data is an encoded [`Checkpoint`].
pub(crate) type Snapshot = SnapshotOf<TypeConfig, Bytes>;

/// The snapshots of one replica.
#[derive(Debug, Default)]
pub(crate) struct Snapshots {
    /// The newest snapshot.
    current: Mutex<Option<Current>>,
    /// The snapshot that Raft builds next.
    next: Mutex<Option<Snapshot>>,
}

#[derive(Clone, Debug)]
enum Current {
    /// The log has a checkpoint at its end.
    OnDisk(SnapshotMeta),
    /// A leader sent it, and it ends within this log where no segment begins. A restart forgets it, and the log begins
    /// where it did before.
    InMemory(Snapshot),
}

fn last_of(current: Option<&Current>) -> Option<LogId> {
    match current? {
        Current::OnDisk(meta) | Current::InMemory(Snapshot { meta, .. }) => meta.last_log_id,
    }
}

fn meta_of(last_log_id: LogId, checkpoint: &Checkpoint) -> SnapshotMeta {
    SnapshotMeta { last_log_id: Some(last_log_id), last_membership: checkpoint.membership.clone() }
}

/// The newest checkpoint of a log at or before `next_index`, as a snapshot. Blocks.
pub(crate) fn of_checkpoint(log: &Log, next_index: u64) -> Option<Snapshot> {
    let (index, data) = log.last_checkpoint(next_index)?;
    decode(log, index, data)
}

/// Like [`of_checkpoint`], but fails if the checkpoint is unreadable, which does not prove that it is damaged.
pub(crate) fn try_of_checkpoint(log: &Log, next_index: u64) -> Result<Option<Snapshot>, OpenError> {
    Ok(log.checkpoints(next_index).next().transpose()?.and_then(|(index, data)| decode(log, index, data)))
}

fn decode(log: &Log, next_index: u64, data: bytes::Bytes) -> Option<Snapshot> {
    let last = next_index.checked_sub(1)?;
    let checkpoint = Checkpoint::decode(data.clone()).ok()?;
    let meta = meta_of(log_id(log.term_of(last)?, last), &checkpoint);
    Some(Snapshot { meta, snapshot: data })
}

impl Snapshots {
    /// Finds the snapshot of a trimmed log, right after an open: the checkpoint where the log starts or, if its file is
    /// damaged, the next one that skips no retained record. Returns `None` if there is none: this replica could never
    /// bring a new one up to date. Blocks.
    ///
    /// # Errors
    /// If only an unreadable checkpoint could serve.
    pub(crate) fn open(
        log: &Log,
        committed: Option<LogId>,
        may_start_at: impl Fn(u64, u64) -> bool,
    ) -> Result<Option<Self>, OpenError> {
        let start = log.start().index;
        if start == 0 {
            return Ok(Some(Self::default()));
        }
        let end = committed.map_or(0, |id| id.index + 1);
        let segments = log.segments();
        let could_be = segments.iter().filter(|segment| {
            let in_reach = segment.base_index >= start && segment.base_index <= end;
            in_reach && (segment.base_index == start || may_start_at(segment.base_index, segment.base_offset))
        });
        let mut otherwise = Ok(None);
        for segment in could_be {
            match try_of_checkpoint(log, segment.base_index) {
                Ok(Some(found)) if found.meta.last_log_id.is_some_and(|last| last.index + 1 == segment.base_index) => {
                    return Ok(Some(Self {
                        current: Mutex::new(Some(Current::OnDisk(found.meta))),
                        next: Mutex::default(),
                    }));
                }
                Ok(_) => {}
                Err(error) => otherwise = Err(error),
            }
        }
        otherwise
    }

    /// The newest snapshot. Blocks.
    ///
    /// # Errors
    /// If the checkpoint it is made of cannot be read any more.
    pub(crate) fn current(&self, log: &Log) -> Result<Option<Snapshot>, String> {
        let current = self.current.lock().clone();
        match current {
            None => Ok(None),
            Some(Current::InMemory(snapshot)) => Ok(Some(snapshot)),
            Some(Current::OnDisk(meta)) => {
                let next_index = meta.last_log_id.map_or(0, |last| last.index + 1);
                let found = of_checkpoint(log, next_index).filter(|found| found.meta == meta);
                found.map(Some).ok_or_else(|| format!("the checkpoint at {next_index} cannot be read"))
            }
        }
    }

    /// Offers a snapshot for Raft to build next, unless there is a newer one. Returns whether it was accepted.
    pub(crate) fn offer(&self, snapshot: Snapshot) -> bool {
        let current = self.current.lock();
        let newer = snapshot.meta.last_log_id > last_of(current.as_ref());
        if newer {
            *self.next.lock() = Some(snapshot);
        }
        newer
    }

    /// Takes the offered snapshot, which is the newest from now on.
    pub(crate) fn take_offered(&self) -> Option<Snapshot> {
        let mut current = self.current.lock();
        // A leader may have sent a newer one since the offer.
        let offered = self.next.lock().take().filter(|next| next.meta.last_log_id > last_of(current.as_ref()))?;
        *current = Some(Current::OnDisk(offered.meta.clone()));
        Some(offered)
    }

    /// Takes the snapshot that a leader sent; `on_disk` if the log now begins after it.
    pub(crate) fn install(&self, snapshot: Snapshot, on_disk: bool) {
        let current = if on_disk { Current::OnDisk(snapshot.meta) } else { Current::InMemory(snapshot) };
        *self.current.lock() = Some(current);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::StoredMembership;

    fn snapshot(last: u64) -> Snapshot {
        let meta = SnapshotMeta { last_log_id: Some(log_id(1, last)), last_membership: StoredMembership::default() };
        Snapshot { meta, snapshot: Bytes::new() }
    }

    fn last(snapshot: Option<Snapshot>) -> Option<u64> {
        Some(snapshot?.meta.last_log_id?.index)
    }

    #[test]
    fn an_offer_is_taken_once_and_an_older_one_is_none() {
        let snapshots = Snapshots::default();
        assert_eq!(last(snapshots.take_offered()), None);
        assert!(snapshots.offer(snapshot(5)));
        assert_eq!(last(snapshots.take_offered()), Some(5));
        assert_eq!(last(snapshots.take_offered()), None);
        assert!(!snapshots.offer(snapshot(5)) && !snapshots.offer(snapshot(3)));
    }

    #[test]
    fn what_a_leader_sent_since_is_not_given_up_for_an_older_offer() {
        for on_disk in [false, true] {
            let snapshots = Snapshots::default();
            assert!(snapshots.offer(snapshot(5)));
            snapshots.install(snapshot(9), on_disk);
            assert_eq!(last(snapshots.take_offered()), None);
            assert!(!snapshots.offer(snapshot(8)) && snapshots.offer(snapshot(10)));
            assert_eq!(last(snapshots.take_offered()), Some(10));
        }
    }
}
