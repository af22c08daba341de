//! The choice of what a point contains, on the metadata leader.
//!
//! Markers are held throughout, so no transaction is torn. Offsets are collected before the ends of the partitions, so
//! no group is ahead of the records that it has read or written. Neither depends on a clock.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex, TopicName};
use quorate_metadata::{Catalog, MetadataState};
use quorate_node_cluster::JoinedNode;
use quorate_raft::Cut;
use tokio::time::{Instant, sleep};

use super::{
    ArchiveService,
    calls::{CALL_TIMEOUT, Groups, Request, Response},
};

/// The time for which a cut waits for the first leaders of new partitions, and the first pause between its requests.
/// Markers are held meanwhile.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(1);
const ELECTION_PAUSE: Duration = Duration::from_millis(50);
/// Measured delays extend that time only up to this, because commits wait for the hold.
const ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(2);

/// A cut is repeated this often before the round settles for a partial point. An election takes less time.
const CUT_ATTEMPTS: u32 = 4;
const CUT_PAUSE: Duration = Duration::from_secs(1);

type Cuts = BTreeMap<PartitionId, (NodeId, Cut)>;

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

fn has_partition(state: &MetadataState, partition: PartitionId) -> bool {
    state.topic(partition.topic).is_some_and(|topic| (partition.index as usize) < topic.partitions.len())
}

async fn current_state(joined: &Arc<JoinedNode>) -> Result<Arc<MetadataState>, String> {
    let is_current = joined.refresh_metadata(CALL_TIMEOUT).await;
    is_current.then(|| joined.metadata.state()).ok_or_else(|| "the metadata group has no leader".to_owned())
}

impl ArchiveService {
    async fn offsets(self: &Arc<Self>, joined: &Arc<JoinedNode>, nodes: &[NodeId]) -> BTreeMap<PartitionIndex, Groups> {
        let mut groups = BTreeMap::new();
        for (_, response) in self.ask_all(joined, nodes, Request::Groups).await {
            if let Response::Groups(of_node) = response {
                groups.extend(of_node);
            }
        }
        groups
    }

    /// Collects the cuts of all leaders. Waits for the `new` partitions, unless they are deleted.
    async fn cuts(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        nodes: &[NodeId],
        mut new: Vec<PartitionId>,
        deadline: Instant,
    ) -> Cuts {
        let mut cuts = Cuts::new();
        let mut pause = ELECTION_PAUSE;
        loop {
            for (node, response) in self.ask_all(joined, nodes, Request::Cuts).await {
                if let Response::Cuts(of_node) = response {
                    cuts.extend(of_node.into_iter().map(|(partition, cut)| (partition, (node, cut))));
                }
            }
            new.retain(|partition| {
                !cuts.contains_key(partition) && has_partition(&joined.metadata.state(), *partition)
            });
            if new.is_empty() || Instant::now() + pause >= deadline {
                return cuts;
            }
            sleep(pause).await;
            pause *= 2;
        }
    }

    /// Returns the first cut without a flaw, or the last attempt. After a flaw, also that of the last round, markers
    /// are held only once all leaders respond again: otherwise commits would wait for the same timeouts in each
    /// attempt.
    pub(super) async fn cut(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        mut had_flaw: bool,
    ) -> Result<ClusterCut, String> {
        let earlier = joined.metadata.state();
        let mut attempts = 1..CUT_ATTEMPTS;
        loop {
            let mut cut = self.try_cut(joined, &earlier, !had_flaw).await?;
            if had_flaw && cut.flaw.is_none() {
                cut = self.try_cut(joined, &earlier, true).await?;
            }
            had_flaw = cut.flaw.is_some();
            if !had_flaw || attempts.next().is_none() {
                return Ok(cut);
            }
            sleep(CUT_PAUSE).await;
        }
    }

    /// `earlier` is the metadata before the first attempt of the round. Its partitions have had time to elect leaders.
    async fn try_cut(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        earlier: &MetadataState,
        holds: bool,
    ) -> Result<ClusterCut, String> {
        let nodes = joined.reachable_nodes();
        let id = rand::random();
        let before = joined.metadata.state();
        let transactions = before.topic_named(&TopicName::transactions()).map(|topic| topic.id);
        let holders = if transactions.is_some() && holds { &nodes[..] } else { &[] };
        let holding = self.ask_all(joined, holders, Request::Hold(id)).await;
        let deadline = Instant::now() + joined.delays.extended(ELECTION_TIMEOUT).min(ELECTION_TIMEOUT_MAX);

        let groups = self.offsets(joined, &nodes).await;
        // A partition that is created after this has none of the collected offsets and no marker, so it may count as
        // empty.
        let known = current_state(joined).await;
        let placed = known.iter().flat_map(|known| known.placed()).map(|placed| placed.partition);
        let new = placed
            .filter(|partition| {
                !has_partition(earlier, *partition) && before.topic_options(partition.topic).is_archived()
            })
            .collect();
        let mut cuts = self.cuts(joined, &nodes, new, deadline).await;
        #[cfg(feature = "planted-bugs")]
        let groups = match quorate_planted_bugs::PlantedBug::GroupsCutLast.is_planted() {
            true => self.offsets(joined, &nodes).await,
            false => groups,
        };
        let responding = cuts.keys().filter(|partition| !holds && Some(partition.topic) == transactions);
        let mut held: BTreeSet<_> = responding.map(|partition| partition.index).collect();
        for (node, response) in self.ask_all(joined, holders, Request::Release(id)).await {
            // A hold that was not confirmed may have begun after the offsets were collected.
            if let Response::Released(coordinators) = response
                && holding.iter().any(|(holder, _)| *holder == node)
            {
                held.extend(coordinators);
            }
        }

        let known = known?;
        let state = current_state(joined).await?;
        let catalog = state.catalog();
        let mut partitions = BTreeMap::new();
        let mut flaw = None;
        if held.len() < partition_count(&state, &TopicName::transactions()) {
            flaw = Some(
                "a transaction coordinator is unavailable, or cannot complete a transaction; see `quorate \
                 transaction list`"
                    .to_owned(),
            );
        }
        if groups.len() < partition_count(&state, &TopicName::consumer_groups()) {
            flaw = Some("a group coordinator is unavailable".to_owned());
        }
        // The point leaves these topics out, although their first partitions accept writes. Those of a restored cluster
        // keep their IDs.
        let is_in_use = |topic| cuts.keys().any(|partition| partition.topic == topic);
        if state.restores().any(|row| row.topic == row.archived_as || is_in_use(row.topic)) {
            flaw = Some("a restore is not complete".to_owned());
        }
        for topic in catalog.topics.iter().filter(|topic| topic.name != TopicName::consumer_groups()) {
            for partition in (0..topic.config.partitions).map(|index| PartitionId { topic: topic.id, index }) {
                let without_entries =
                    |(node, cut): (_, Cut)| (node, Cut { chain_changed_at: cut.chain_changed_at, ..Cut::default() });
                let cut = cuts
                    .remove(&partition)
                    // Its leader may not know yet that it is archived.
                    .filter(|(_, cut)| cut.end.index > 0 || !topic.options.is_archived())
                    .map(|found| if topic.options.is_archived() { found } else { without_entries(found) });
                // A restored partition is marked as moved, and was never empty.
                let is_new =
                    !has_partition(&known, partition) && state.topic(topic.id).is_some_and(|row| row.moved.is_empty());
                if partitions.entry(partition).or_insert(cut).is_none() && topic.options.is_archived() && !is_new {
                    flaw = Some(format!("partition {} of topic {} has no leader", partition.index, topic.name));
                }
            }
        }
        Ok(ClusterCut { catalog, partitions, groups, flaw })
    }
}
