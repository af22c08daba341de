//! Finds indexed topics that have a key outside its partition, where a read of the key would miss it.
//!
//! Leaders reject such records, so only those from before the index matter. Each node asks all leaders before it first
//! uses the index, and then in the background. A partition without a leader keeps its last result, so that it does not
//! block the others.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::{join, join_all};
use quorate_cluster_config::{GroupId, PartitionId, TopicId, TopicOptions};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::{
    JoinedNode,
    peers::{KeyPlacement, within},
};

/// The first peer version that has the request.
const SINCE: u16 = 17;
const INDEX_TIMEOUT: Duration = Duration::from_millis(500);
const PEER_TIMEOUT: Duration = Duration::from_secs(1);
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);

impl JoinedNode {
    fn known_key_placement(&self, topic: TopicId) -> KeyPlacement {
        self.key_placements.get(&self.metadata.state(), topic).unwrap_or(KeyPlacement::Indexing)
    }

    /// Returns the placement of the keys in all partitions of an indexed topic.
    pub async fn key_placement(&self, topic: TopicId) -> KeyPlacement {
        if self.known_key_placement(topic) != KeyPlacement::Correct {
            Box::pin(self.refresh_key_placements(&[topic].into())).await;
        }
        self.known_key_placement(topic)
    }

    /// Returns the placement in those partitions of the topics that this node leads, unless their index has failed. The
    /// flag is false for a follower, which responds in a tiered topic, because a new leader may need hours for its
    /// index.
    pub(crate) async fn own_key_placements(
        &self,
        topics: &BTreeSet<TopicId>,
    ) -> Vec<(PartitionId, KeyPlacement, bool)> {
        let mut found = Vec::new();
        let deadline = Instant::now() + INDEX_TIMEOUT;
        for replica in self.replicas.all_running().iter() {
            let GroupId::Partition(id) = replica.raft().group_id() else { continue };
            let leads = || replica.check_leader().is_ok();
            let has_tiered_records = || matches!(replica.tiers(), (_, Some(_)));
            if !topics.contains(&id.topic) || !leads() && !has_tiered_records() {
                continue;
            }
            let check = async {
                let Some(partitions) = self.indexed_partitions(id) else { return Some(KeyPlacement::Indexing) };
                if replica.key_index_status(partitions).await.ok()?.needs_archive {
                    return Some(KeyPlacement::Indexing);
                }
                replica.index_keys_to(partitions, replica.high_watermark()).await.ok()?;
                let misplaced = replica.key_index_status(partitions).await.ok()?.misplaced;
                Some(
                    misplaced.map_or(KeyPlacement::Correct, |offset| KeyPlacement::Misplaced { partition: id, offset }),
                )
            };
            let placement = timeout_at(deadline, check).await.unwrap_or(Some(KeyPlacement::Indexing));
            found.extend(placement.map(|placement| (id, placement, leads())));
        }
        found
    }

    async fn refresh_key_placements(&self, topics: &BTreeSet<TopicId>) {
        let before = self.metadata.state();
        let limit = self.delays.extended(PEER_TIMEOUT);
        let ask = |node| async move {
            let peer = self.rpc.get(node).await.ok()?;
            if peer.version < SINCE {
                return Some(Vec::new());
            }
            peer.key_placements(within(limit), topics.clone()).await.ok()
        };
        let nodes: Vec<_> = self.peer_statuses.up().into_keys().collect();
        let asked = join_all(nodes.into_iter().map(|node| timeout(limit, ask(node))));
        let (mut found, responses) = join(self.own_key_placements(topics), asked).await;
        let has_all = responses.iter().all(|response| matches!(response, Ok(Some(_))));
        found.extend(responses.into_iter().flatten().flatten().flatten());
        found.sort_by_key(|(_, placement, leads)| (*placement != KeyPlacement::Indexing, *leads, *placement));
        let found: BTreeMap<_, _> = found.into_iter().map(|(id, placement, _)| (id, placement)).collect();
        for topic in topics.iter().copied() {
            let partitions = found.range(PartitionId { topic, index: 0 }..=PartitionId { topic, index: u32::MAX });
            let worst = partitions.map(|(_, placement)| *placement).max();
            self.key_placements.update(&before, topic, |earlier| match (worst, earlier) {
                (None | Some(KeyPlacement::Indexing), _) => None,
                // A node that has not responded may lead the partition with a misplaced key.
                (Some(KeyPlacement::Correct), None) if !has_all => None,
                (_, Some(KeyPlacement::Misplaced { partition, .. })) if !found.contains_key(&partition) => None,
                (Some(placement), _) => Some(placement),
            });
        }
    }
}

/// Refreshes the results for the topics of this node's replicas.
pub(super) async fn keep_current(joined: &Arc<JoinedNode>) {
    loop {
        sleep(REFRESH_INTERVAL).await;
        let state = joined.metadata.state();
        joined.key_placements.remove_outdated(&state);
        let indexed = state.topics_with(TopicOptions::has_key_index).filter(|topic| topic.config.partitions > 1);
        let here = indexed.filter(|topic| !joined.replicas.running_in([*topic].into_iter()).is_empty());
        let topics: BTreeSet<_> = here.map(|topic| topic.id).collect();
        if !topics.is_empty() {
            joined.refresh_key_placements(&topics).await;
        }
    }
}
