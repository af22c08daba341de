//! The choice of what a point contains, on the metadata leader.
//!
//! Markers are held throughout, so no transaction is torn. Offsets are collected before the ends of the partitions, so no
//! group is ahead of the records that it has read or written. Neither depends on a clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex, TopicName};
use quorate_metadata::{Catalog, MetadataState};
use quorate_node_cluster::Member;
use quorate_raft::Cut;

use super::{
    ArchiveService,
    calls::{CALL_TIMEOUT, Groups, Request, Response},
};

/// The state of the cluster at one moment, as far as its leaders have responded.
pub(super) struct ClusterCut {
    pub(super) catalog: Catalog,
    /// Each partition with its leader and its cut, which is empty unless its entries are archived.
    pub(super) partitions: BTreeMap<PartitionId, Option<(NodeId, Cut)>>,
    /// The offsets, by coordinator.
    pub(super) groups: BTreeMap<PartitionIndex, Groups>,
    /// The reason why the point will be partial.
    pub(super) flaw: Option<String>,
}

fn partition_count(state: &MetadataState, name: &TopicName) -> usize {
    state.topic_named(name).map_or(0, |topic| topic.partitions.len())
}

impl ArchiveService {
    async fn offsets(self: &Arc<Self>, member: &Arc<Member>, nodes: &[NodeId]) -> BTreeMap<PartitionIndex, Groups> {
        let mut groups = BTreeMap::new();
        for (_, response) in self.ask_all(member, nodes, Request::Groups).await {
            if let Response::Groups(of_node) = response {
                groups.extend(of_node);
            }
        }
        groups
    }

    pub(super) async fn cut(self: &Arc<Self>, member: &Arc<Member>) -> Result<ClusterCut, String> {
        let (nodes, id, before) = (member.reachable_nodes(), rand::random(), member.metadata.state());
        let has_transactions = partition_count(&before, &TopicName::transactions()) > 0;
        let holders = if has_transactions { &nodes[..] } else { &[] };
        let holding = self.ask_all(member, holders, Request::Hold(id)).await;

        let groups = self.offsets(member, &nodes).await;
        let mut cuts: BTreeMap<PartitionId, (NodeId, Cut)> = BTreeMap::new();
        for (node, response) in self.ask_all(member, &nodes, Request::Cuts).await {
            if let Response::Cuts(of_node) = response {
                cuts.extend(of_node.into_iter().map(|(partition, cut)| (partition, (node, cut))));
            }
        }
        #[cfg(feature = "planted-bugs")]
        let groups = match quorate_planted_bugs::PlantedBug::GroupsCutLast.is_planted() {
            true => self.offsets(member, &nodes).await,
            false => groups,
        };
        let mut held = BTreeSet::new();
        for (node, response) in self.ask_all(member, holders, Request::Release(id)).await {
            // A hold that was not confirmed may have begun after the offsets were collected.
            if let Response::Released(coordinators) = response
                && holding.iter().any(|(holder, _)| *holder == node)
            {
                held.extend(coordinators);
            }
        }

        if !member.refresh_metadata(CALL_TIMEOUT).await {
            return Err("the metadata group has no leader".to_owned());
        }
        let state = member.metadata.state();
        let (catalog, mut partitions, mut flaw) = (state.catalog(), BTreeMap::new(), None);
        if held.len() < partition_count(&state, &TopicName::transactions()) {
            flaw = Some("a transaction coordinator is unavailable, or cannot complete a transaction".to_owned());
        }
        if groups.len() < partition_count(&state, &TopicName::consumer_groups()) {
            flaw = Some("a group coordinator is unavailable".to_owned());
        }
        // The point leaves these topics out, although their first partitions accept writes.
        let is_in_use = |topic| cuts.keys().any(|partition| partition.topic == topic);
        if state.restores().any(|row| row.source.cluster != member.identity.cluster || is_in_use(row.topic)) {
            flaw = Some("a restore is not complete".to_owned());
        }
        for topic in catalog.topics.iter().filter(|topic| topic.name != TopicName::consumer_groups()) {
            for partition in (0..topic.config.partitions).map(|index| PartitionId { topic: topic.id, index }) {
                let without_entries =
                    |(node, cut): (_, Cut)| (node, Cut { chain_changed_at: cut.chain_changed_at, ..Cut::default() });
                let cut = cuts
                    .remove(&partition)
                    .map(|found| if topic.options.is_archived() { found } else { without_entries(found) });
                if partitions.entry(partition).or_insert(cut).is_none() && topic.options.is_archived() {
                    flaw = Some(format!("partition {} of topic {} has no leader", partition.index, topic.name));
                }
            }
        }
        Ok(ClusterCut { catalog, partitions, groups, flaw })
    }
}
