//! Repairs a damaged log: fetches the unreadable entries from other replicas by log index, and restores them in place.
//! The segment log validates each fetched entry against the information that remains about the original.

use std::{io, ops::Range, time::Duration};

use bytes::Bytes;
use openraft::async_runtime::watch::WatchReceiver;
use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_log_engine::{Frame, ReadPlan, ReadStart};
use tokio::runtime::Handle;

use crate::{
    changes::Change,
    codec::{self, Call},
    environment::PAYLOAD_BYTES_MAX,
    log_store::OUTDATED_READS_MAX,
    replica::RaftReplica,
    transport::Route,
};

/// Maximum bytes of entries per request. A response of that size plus the longest entry fits in a peer message.
const ENTRIES_BYTES_MAX: u32 = 4 << 20;
/// Timeout for one response from a peer.
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a round of repair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RepairOutcome {
    /// Segments repaired.
    pub segments: u64,
    /// Entries fetched for them.
    pub entries: u64,
    /// Segments that are still damaged.
    pub left: u64,
}

impl RaftReplica {
    /// Committed entries for a peer that repairs its log.
    pub(crate) async fn committed_entries(&self, start: u64, end: u64, bytes_max: u32) -> io::Result<Bytes> {
        let log = self.store().log();
        let committed = self.store().committed().map_or(0, |id| id.index + 1);
        if start < log.start().index || end > committed {
            let reason = format!("entries {start} to {end} are not all here and committed");
            return Err(io::Error::new(io::ErrorKind::NotFound, reason));
        }
        let bytes_max = bytes_max.min(ENTRIES_BYTES_MAX) as usize;
        for _ in 0..OUTDATED_READS_MAX {
            let frames = match log.plan_read(ReadStart::Index(start), end, bytes_max) {
                ReadPlan::Ready(frames) => frames,
                ReadPlan::Cold(read) => match tokio::task::spawn_blocking(move || read.run()).await? {
                    Ok(frames) => frames,
                    Err(error) if error.is_outdated() => continue,
                    Err(error) => return Err(error.into()),
                },
            };
            return Ok(codec::encode_entries(&frames));
        }
        Err(io::Error::other("the log is changing faster than it can be read"))
    }

    /// Repairs all damaged segments, one after the other. If the active segment is damaged, it is only sealed: the next
    /// call repairs it. Blocks.
    ///
    /// `pace` gets the bytes of each fetch and blocks as long as they may take.
    pub fn repair_damage(&self, runtime: &Handle, pace: &mut dyn FnMut(u64)) -> RepairOutcome {
        let log = self.store().log();
        let mut repaired = RepairOutcome::default();
        let damaged = log.damaged_segments();
        if damaged.iter().any(|segment| !segment.finished) {
            self.store().seal();
        }
        for segment in damaged {
            let mut fetch = |indexes: Range<u64>| {
                let frames = runtime.block_on(self.fetch(indexes))?;
                pace(frames.iter().map(|frame| frame.payload.len() as u64).sum());
                Ok(frames)
            };
            let number = segment.number;
            match segment.finished.then(|| log.repair(number, &mut fetch)) {
                Some(Ok(report)) => {
                    repaired.segments += 1;
                    repaired.entries += report.entries;
                }
                Some(Err(error)) => {
                    tracing::warn!(
                        replica = %self.id(),
                        segment = number,
                        %error,
                        "a damaged segment could not be repaired yet"
                    );
                    repaired.left += 1;
                }
                None => repaired.left += 1,
            }
        }
        self.notes().note(Change::Role);
        repaired
    }

    /// Entries from `indexes.start` on, from the first peer that has them.
    async fn fetch(&self, indexes: Range<u64>) -> io::Result<Vec<Frame>> {
        let peers: Vec<(ReplicaId, NodeId)> = {
            let metrics = self.raft().metrics();
            let metrics = metrics.borrow_watched();
            let leader = metrics.current_leader;
            let members = metrics.membership_config.membership().nodes().map(|(replica, node)| (*replica, *node));
            let mut peers: Vec<_> = members.filter(|(replica, _)| *replica != self.id()).collect();
            // Ask the leader last: it is the busiest.
            peers.sort_by_key(|(replica, _)| Some(*replica) == leader);
            peers
        };
        let call = Call::Entries { start: indexes.start, end: indexes.end, bytes_max: ENTRIES_BYTES_MAX };
        let call = codec::encode_call(&call);
        let mut last = "there is no other replica".to_owned();
        for (to, node) in peers {
            let route = Route { kind: self.group_id().kind(), from: self.id(), to, node };
            let answer =
                self.transport().call(route, call.clone(), FETCH_TIMEOUT).await.map_err(|error| error.to_string());
            let decode = |answer| codec::decode_entries(answer, PAYLOAD_BYTES_MAX).map_err(|error| error.to_string());
            match answer.and_then(decode) {
                Ok(frames) if frames.first().is_some_and(|first| first.index == indexes.start) => return Ok(frames),
                Ok(_) => last = format!("replica {to} does not have it"),
                Err(error) => last = format!("replica {to}: {error}"),
            }
        }
        Err(io::Error::other(format!("no peer has entry {}: {last}", indexes.start)))
    }
}
