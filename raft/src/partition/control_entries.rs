//! Proposals of the entries that the leader writes itself: trims, expiries, markers, and steps of compaction and the
//! archive.

use quorate_log_engine::FrameKind;
use quorate_partition_state::Outcome;

use super::{AppendError, PartitionReplica};
use crate::{
    replica::ProposeError,
    types::{Applied, Proposal},
};

impl PartitionReplica {
    pub(super) async fn propose_own(&self, kind: FrameKind, payload: bytes::Bytes) -> Result<Outcome, AppendError> {
        self.propose_numbered(kind, None, payload).await
    }

    /// Proposes an entry that has the number of a transaction.
    pub(super) async fn propose_numbered(
        &self,
        kind: FrameKind,
        number: Option<u64>,
        payload: bytes::Bytes,
    ) -> Result<Outcome, AppendError> {
        let leader_time_ms = self.clock.now_ms();
        let proposal =
            Proposal { kind, leader_time_ms, expected_end_offset: number, payload, queued: None, claim: None };
        let answer = self.raft.propose(proposal, ()).await?.await;
        let proposed =
            answer.map_err(|_| ProposeError::Unknown("the replica stopped before it responded".to_owned()))??;
        match proposed.applied {
            Applied::Partition(outcome) => Ok(outcome),
            Applied::Nothing | Applied::Reply(_) => {
                Err(ProposeError::Unknown("the entry was not a partition entry".to_owned()).into())
            }
        }
    }
}
