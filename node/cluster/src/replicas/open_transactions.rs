//! The transactions that hold back the readers of partitions, for metrics.

use std::time::Duration;

use futures::future::join_all;
use quorate_cluster_config::{GroupId, PartitionId, TopicName};

use crate::{Member, peers::within};

/// The first peer version that reports last stable offsets.
const STABLE_ENDS_SINCE: u16 = 15;

/// A partition with at least one open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldPartition {
    /// The partition.
    pub partition: PartitionId,
    /// The number of its open transactions.
    pub open_count: usize,
    /// The time at which the oldest began, in milliseconds since the Unix epoch.
    pub oldest_started_at_ms: i64,
    /// The last stable offset.
    pub stable_end: u64,
    /// The high watermark.
    pub high_watermark: u64,
}

impl Member {
    /// Returns the partitions with open transactions that this node leads.
    pub fn held_partitions(&self) -> Vec<HeldPartition> {
        let replicas = self.replicas.all_running();
        let held = replicas.iter().filter_map(|replica| {
            let GroupId::Partition(partition) = replica.raft().group_id() else { return None };
            let open = replica.open_transactions();
            let oldest_started_at_ms = open.iter().map(|transaction| transaction.started_at_ms).min()?;
            replica.check_leader().ok()?;
            let (stable_end, high_watermark) = (replica.stable_end(), replica.high_watermark());
            Some(HeldPartition { partition, open_count: open.len(), oldest_started_at_ms, stable_end, high_watermark })
        });
        held.collect()
    }

    /// Returns the last stable offsets of the [held partitions](Self::held_partitions).
    pub(crate) fn own_stable_ends(&self) -> Vec<(PartitionId, u64)> {
        self.held_partitions().iter().map(|held| (held.partition, held.stable_end)).collect()
    }

    /// Returns the last stable offsets of the partitions with open transactions, from all nodes that respond in time.
    pub async fn stable_ends(&self, timeout: Duration) -> Vec<(PartitionId, u64)> {
        if self.metadata.state().topic_named(&TopicName::transactions()).is_none() {
            return Vec::new();
        }
        let ask = async |node| {
            let client = self.rpc.get(node).await.ok().filter(|client| client.version >= STABLE_ENDS_SINCE)?;
            client.stable_ends(within(timeout)).await.ok()
        };
        let peers = self.peer_statuses.up();
        let peers = peers.iter().filter(|peer| peer.node != self.identity.node);
        let responses = join_all(peers.map(|peer| tokio::time::timeout(timeout, ask(peer.node)))).await;
        responses.into_iter().filter_map(|response| response.ok()?).flatten().chain(self.own_stable_ends()).collect()
    }
}
