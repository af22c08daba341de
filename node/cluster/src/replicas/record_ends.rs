//! The offsets at which the committed records of partitions end, for the lag of consumer groups.
//!
//! Each is a range from there to the replica's high watermark, by which the caller recognizes a replica that lags.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::ready,
    ops::Range,
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream};
use quorate_cluster_config::PartitionId;
use quorate_raft::PartitionReplica;
use tokio::time::{sleep, timeout};

use crate::{JoinedNode, peers::within};

/// The first peer versions that report last stable offsets, and the ends of records.
const STABLE_ENDS_SINCE: u16 = 15;
const RECORD_ENDS_SINCE: u16 = 17;
/// The time for which a node searches its replicas. The next request continues the search.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(1);
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const CONCURRENT_SEARCHES: usize = 16;

impl JoinedNode {
    fn running_replica(&self, id: PartitionId) -> Option<Arc<PartitionReplica>> {
        let state = self.metadata.state();
        let placed = state.topic(id.topic)?.partitions.get(id.index as usize)?;
        placed.iter().find_map(|placed| self.replicas.running(placed.replica))
    }

    /// Returns the ends on this node's replicas. If a search fails or times out, the last stable offset is an upper
    /// bound.
    pub(crate) async fn own_record_ends(
        &self,
        partitions: &BTreeSet<PartitionId>,
    ) -> BTreeMap<PartitionId, Range<u64>> {
        let replicas: Vec<_> = partitions.iter().filter_map(|id| Some((*id, self.running_replica(*id)?))).collect();
        let mut ends: BTreeMap<_, _> =
            replicas.iter().map(|(id, replica)| (*id, replica.stable_end()..replica.high_watermark())).collect();
        let searches =
            stream::iter(replicas).map(|(id, replica)| async move { Some((id, replica.record_end().await.ok()?)) });
        let found = searches.buffer_unordered(CONCURRENT_SEARCHES).take_until(sleep(SEARCH_TIMEOUT));
        for (id, end) in found.filter_map(ready).collect::<Vec<_>>().await {
            ends.entry(id).and_modify(|gap| *gap = end..gap.end.max(end));
        }
        ends
    }

    /// Returns the ends on the most advanced replicas that respond, so the result does not depend on a leader.
    pub async fn record_ends(&self, partitions: BTreeSet<PartitionId>) -> BTreeMap<PartitionId, Range<u64>> {
        let is_led = |id| self.running_replica(id).is_some_and(|replica| replica.check_leader().is_ok());
        let others: &BTreeSet<_> = &partitions.iter().copied().filter(|id| !is_led(*id)).collect();
        let limit = self.delays.extended(PEER_TIMEOUT);
        let ask = |node| async move {
            let client = self.rpc.get(node).await.ok()?;
            match client.version {
                RECORD_ENDS_SINCE.. => client.record_ends(within(limit), others.clone()).await.ok(),
                STABLE_ENDS_SINCE.. => {
                    let ends = client.stable_ends(within(limit)).await.ok()?;
                    Some(ends.into_iter().map(|(id, end)| (id, end..u64::MAX)).collect())
                }
                _ => None,
            }
        };
        let mut nodes: Vec<_> = self.peer_statuses.up().into_keys().collect();
        nodes.retain(|node| *node != self.identity.node && !others.is_empty());
        let asked = join_all(nodes.into_iter().map(|node| timeout(limit, ask(node))));
        let (mut ends, responses) = tokio::join!(self.own_record_ends(&partitions), asked);
        for (id, gap) in responses.into_iter().filter_map(|response| response.ok()?).flatten() {
            if others.contains(&id) && ends.get(&id).is_none_or(|known| known.end < gap.end) {
                ends.insert(id, gap);
            }
        }
        ends
    }
}
