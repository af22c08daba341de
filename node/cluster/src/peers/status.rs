//! The messages in which a node reports the statuses of its replicas.

use quorate_cluster_config::{NodeId, PartitionId, ReplicaId};
use quorate_metadata::Levels;
use quorate_protocol::ReplicaRole;
use serde::{Deserialize, Serialize};

/// The size limit for all failure reasons in a message, so that it fits in a frame even in the largest cluster.
const REASONS_BYTES_MAX: usize = 16 << 20;
/// The size limit for one failure reason.
pub(crate) const REASON_BYTES_MAX: usize = 1 << 10;

/// The status of a replica, as reported by its node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaStatus {
    /// The replica.
    pub replica: ReplicaId,
    /// Its partition.
    pub partition: PartitionId,
    /// Its role.
    pub role: ReplicaRole,
    /// Its term.
    pub term: u64,
    /// The node of its leader, if known.
    pub leader: Option<NodeId>,
    /// The first offset that is not known to be committed.
    pub high_watermark: u64,
    /// The end of its log on stable storage.
    pub log_end_offset: u64,
    /// Its high watermark one or two seconds ago, which every replica that is keeping up has reached by now.
    pub settled_offset: u64,
    /// The first offset that is known to be retained.
    pub log_start_offset: u64,
    /// The size of its log on disk, in bytes.
    pub log_bytes: u64,
    /// The reason for its failure. If the role is not `Failed`, the part of its log that is damaged.
    pub failure: Option<String>,
    /// True if its log cannot be trusted. The replica is then not started and must be replaced by another one.
    pub in_doubt: bool,
}

impl ReplicaStatus {
    /// Returns true if the replica has failed to start, has stopped or is damaged.
    pub(crate) fn has_failed(&self) -> bool {
        self.role == ReplicaRole::Failed || self.failure.is_some()
    }

    /// Returns true if both differ at most in their offsets and sizes.
    pub(crate) fn has_same_state(&self, other: &Self) -> bool {
        self.role == other.role
            && self.term == other.term
            && self.leader == other.leader
            && self.failure == other.failure
            && self.in_doubt == other.in_doubt
    }
}

/// The status of a node, with some or all of its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatusMessage {
    pub node: NodeId,
    pub low_on_disk: bool,
    pub levels: Levels,
    /// Sorted by ID, if it has all replicas.
    pub replicas: Vec<ReplicaStatus>,
}

impl StatusMessage {
    /// Truncates the failure reasons: when a disk fails, every replica on it has a long one.
    pub(crate) fn shorten(&mut self) {
        let reasons = self.replicas.iter().filter(|replica| replica.failure.is_some()).count();
        let bytes_max = REASON_BYTES_MAX.min(REASONS_BYTES_MAX / reasons.max(1));
        for reason in self.replicas.iter_mut().filter_map(|replica| replica.failure.as_mut()) {
            *reason = shortened(reason, bytes_max);
        }
    }
}

/// Truncates a text to `bytes_max` bytes, marking the cut with an ellipsis.
pub fn shortened(text: &str, bytes_max: usize) -> String {
    const MORE: &str = "…";
    match text.len() <= bytes_max {
        true => text.to_owned(),
        false => format!("{}{MORE}", &text[..text.floor_char_boundary(bytes_max.saturating_sub(MORE.len()))]),
    }
}

/// The status of a node for a build before version 18 of the peer protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VersionedStatus {
    /// Never reused, not even after a restart.
    pub version: u64,
    /// All replicas. `None` if the caller already has this version.
    pub status: Option<StatusMessage>,
}

/// A request for the statuses that have changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatusRequest {
    /// The caller.
    pub from: NodeId,
    /// The version after which changes are wanted.
    pub known: Option<u64>,
    /// If false, a change of only offsets or sizes is omitted, unless the caller has a replica of the partition.
    pub with_offsets: bool,
    /// True if the caller's own state has changed since its last request, so that it should be polled soon.
    pub has_news: bool,
    /// True if clients have recently read from the caller's followers.
    pub has_follower_reads: bool,
}

/// The response to a [`StatusRequest`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StatusChanges {
    pub version: u64,
    /// The replicas that were added or have changed.
    pub status: StatusMessage,
    pub removed: Removed,
}

/// The replicas that a node no longer has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Removed {
    /// These, unless the message has them again.
    Listed(Vec<ReplicaId>),
    /// All that the message does not have. The caller's version was unknown or too old.
    AllOthers,
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
pub(crate) mod tests {
    use quorate_cluster_config::{TopicId, limits};
    use quorate_metadata::LEVELS;

    use super::*;

    /// Returns the status of a follower of the partition with the same number.
    pub(crate) fn follower(id: u32) -> ReplicaStatus {
        ReplicaStatus {
            replica: ReplicaId(id.into()),
            partition: PartitionId { topic: TopicId(1), index: id },
            role: ReplicaRole::Follower,
            term: 1,
            leader: Some(NodeId(1)),
            high_watermark: 0,
            log_end_offset: 0,
            settled_offset: 0,
            log_start_offset: 0,
            log_bytes: 0,
            failure: None,
            in_doubt: false,
        }
    }

    fn failed(replicas: usize, reason: &str) -> StatusMessage {
        let replicas =
            (0..replicas as u32).map(|id| ReplicaStatus { failure: Some(reason.to_owned()), ..follower(id) });
        StatusMessage { node: NodeId(1), low_on_disk: false, levels: LEVELS, replicas: replicas.collect() }
    }

    #[test]
    fn the_status_of_a_node_with_a_replica_of_each_partition_fits_into_a_message_even_if_all_have_failed() {
        let mut status = failed(limits::PARTITIONS_MAX, &"the disk is gone ".repeat(100));
        status.shorten();
        let size = quorate_protocol::encoded_size(&status).unwrap();
        assert!(size < limits::PEER_FRAME_BYTES_MAX as u64 - (1 << 20), "{size}");
    }

    #[test]
    fn a_reason_stays_as_it_is_unless_it_is_very_long_and_is_cut_between_characters() {
        let mut short = failed(3, "the disk is gone");
        short.shorten();
        assert_eq!(short, failed(3, "the disk is gone"));
        let mut long = failed(1, &"ä".repeat(REASON_BYTES_MAX));
        long.shorten();
        let reason = long.replicas[0].failure.clone().unwrap();
        assert!(reason.len() <= REASON_BYTES_MAX && reason.ends_with("ä…"), "{reason}");
        assert_eq!((shortened("abc", 3), shortened("abcd", 3)), ("abc".to_owned(), "…".to_owned()));
    }
}
