//! The view of one replica and its replication state.

use std::fmt;

use quorate::{PartitionInfo, ReplicaInfo, ReplicaRole};
use serde::Serialize;
use utoipa::ToSchema;

/// A replica, as reported by its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReplicaView {
    /// The replica ID, which is never reused.
    pub id: u64,
    /// The node that hosts the replica.
    pub node: u64,
    /// `leader`, `follower`, `learner`, `candidate`, `unknown` or `failed`.
    pub role: &'static str,
    /// The replication state.
    #[serde(flatten)]
    pub state: ReplicaState,
    /// The first offset in the log of the replica.
    pub log_start_offset: u64,
    /// The end offset of the log on stable storage.
    pub log_end_offset: u64,
    /// The number of records between the end offset of the replica and the high watermark.
    pub lag_records: u64,
    /// The size of the log on disk.
    pub log_bytes: u64,
    /// The reason for the failure, or a description of the damage.
    pub failure: Option<String>,
}

/// The replication state of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(tag = "state", rename_all = "snake_case")]
pub enum ReplicaState {
    /// The replica has all committed records.
    InSync,
    /// The replica is missing some committed records.
    CatchingUp {
        /// The percentage of the partition's retained records that the replica has, rounded down.
        caught_up_percent: u8,
    },
    /// The replica failed to start, has stopped or is damaged.
    Failed,
    /// The node has not reported on the replica.
    Unknown,
}

impl ReplicaView {
    /// Creates the view of a replica of `partition`.
    #[must_use]
    pub fn new(partition: &PartitionInfo, info: &ReplicaInfo) -> Self {
        Self {
            id: info.id.0,
            node: info.node.0,
            role: match info.role {
                ReplicaRole::Leader => "leader",
                ReplicaRole::Follower => "follower",
                ReplicaRole::Learner => "learner",
                ReplicaRole::Candidate => "candidate",
                ReplicaRole::Unknown => "unknown",
                ReplicaRole::Failed => "failed",
            },
            state: ReplicaState::of(partition, info),
            log_start_offset: info.log_start_offset,
            log_end_offset: info.log_end_offset,
            lag_records: partition.high_watermark.saturating_sub(info.log_end_offset),
            log_bytes: info.log_bytes,
            failure: info.detail.clone(),
        }
    }
}

impl ReplicaState {
    fn of(partition: &PartitionInfo, replica: &ReplicaInfo) -> Self {
        let end = replica.log_end_offset;
        let high_watermark = partition.high_watermark;
        match replica.role {
            ReplicaRole::Failed => return Self::Failed,
            ReplicaRole::Unknown => return Self::Unknown,
            _ if end >= high_watermark => return Self::InSync,
            ReplicaRole::Leader | ReplicaRole::Follower | ReplicaRole::Learner | ReplicaRole::Candidate => {}
        }
        // Measured from the leader's log start: a new replica's own log may begin anywhere.
        let leader = partition.replicas.iter().find(|replica| replica.role == ReplicaRole::Leader);
        let start = leader.unwrap_or(replica).log_start_offset;
        let held = end.saturating_sub(start);
        let wanted = high_watermark.saturating_sub(start).max(1);
        // Below 100, because the replica's end is below the high watermark.
        let percent = u128::from(held) * 100 / u128::from(wanted);
        Self::CatchingUp { caught_up_percent: percent.min(99) as u8 }
    }
}

impl fmt::Display for ReplicaState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::InSync => formatter.write_str("in sync"),
            Self::CatchingUp { caught_up_percent } => write!(formatter, "catching up {caught_up_percent}%"),
            Self::Failed => formatter.write_str("failed"),
            Self::Unknown => formatter.write_str("unknown"),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate::{NodeId, ReplicaId};

    use super::*;

    fn replica(role: ReplicaRole, log_start_offset: u64, log_end_offset: u64) -> ReplicaInfo {
        let id = ReplicaId(1);
        let node = NodeId(1);
        ReplicaInfo { id, node, role, log_start_offset, log_end_offset, log_bytes: 7, detail: None }
    }

    /// The state of a replica in a partition whose leader's log starts at 1,000 and whose high watermark is 2,000.
    fn state(role: ReplicaRole, log_start_offset: u64, log_end_offset: u64) -> ReplicaState {
        let replica = replica(role, log_start_offset, log_end_offset);
        let partition = PartitionInfo {
            index: 0,
            leader: Some(NodeId(2)),
            leader_epoch: 1,
            high_watermark: 2_000,
            replicas: vec![self::replica(ReplicaRole::Leader, 1_000, 2_010), replica.clone()],
        };
        ReplicaState::of(&partition, &replica)
    }

    #[test]
    fn a_replica_that_catches_up_is_told_from_one_that_has_all() {
        let catching_up = |caught_up_percent| ReplicaState::CatchingUp { caught_up_percent };
        for (role, start, end, expected) in [
            (ReplicaRole::Follower, 1_000, 2_000, ReplicaState::InSync),
            (ReplicaRole::Follower, 1_000, 2_005, ReplicaState::InSync),
            (ReplicaRole::Follower, 1_000, 1_999, catching_up(99)),
            (ReplicaRole::Learner, 1_000, 1_639, catching_up(63)),
            (ReplicaRole::Learner, 0, 0, catching_up(0)),
            (ReplicaRole::Learner, 500, 900, catching_up(0)),
            (ReplicaRole::Failed, 0, 0, ReplicaState::Failed),
            (ReplicaRole::Unknown, 0, 0, ReplicaState::Unknown),
        ] {
            assert_eq!(state(role, start, end), expected, "{role:?} {start} {end}");
        }
    }
}
