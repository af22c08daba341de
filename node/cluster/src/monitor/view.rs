//! Describes the cluster, its topics and its tasks to clients.

pub(crate) mod descriptions;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_cluster_config::{NodeId, PartitionId, TopicId, TopicName, TopicOptions, limits};
use quorate_metadata::{
    Assignment, Leaving, MetadataRecoveryRow, MetadataState, MoveRow, MoveStep, NodeRow, Placed, RecoveryRow, TopicRow,
};
use quorate_protocol::{
    ApiError, ClusterInfo, Departure, ErrorCode, LeavingInfo, MetadataRecoveryInfo, MoveInfo, MoveState, NodeInfo,
    NodeState, PartitionInfo, RecoveryInfo, ReplicaInfo, ReplicaRole, TasksResponse, TopicInfo, TopicOptionsRequest,
    TopicSelector, TopicsPage, TopicsPageRequest, TopicsRequest, TopicsResponse,
};

use crate::{
    JoinedNode,
    health::{
        cluster_view::ClusterView,
        counts::NodeTotals,
        partition_changes::{Changed, Reader},
    },
    peers::shortened,
    planner::plan,
};

/// The size limit of a page. Longer topic lists are split into several pages.
const PAGE_BYTES_MAX: u64 = 4 << 20;
/// The maximum length of the detail of a damaged replica, in bytes. A topic whose replicas are all damaged must fit
/// into a response.
const DETAIL_BYTES_MAX: usize = 1 << 10;

/// The known state of the replicas and of the metadata group at one point in time.
struct Snapshot {
    view: ClusterView,
    metadata_voters: Vec<NodeId>,
}

impl Snapshot {
    fn take(joined: &JoinedNode) -> Self {
        Self::with_metadata(joined, &joined.metadata.state())
    }

    fn with_metadata(joined: &JoinedNode, state: &Arc<MetadataState>) -> Self {
        let view = ClusterView { state: state.clone(), ..joined.view() };
        Self { view, metadata_voters: joined.metadata.raft().members().voters.into_values().collect() }
    }

    /// Describes a partition with its replicas, including one that a reassignment is adding.
    fn partition(&self, id: PartitionId) -> PartitionInfo {
        let hint = self.view.leader(id);
        let replica = |assignment: &Assignment| {
            let status = self.view.replica(assignment);
            // Two nodes may both report that they lead: the one with the older term has not learned of the new leader
            // yet.
            let role = status.map_or(ReplicaRole::Unknown, |status| match status.role {
                ReplicaRole::Leader if hint.node != Some(assignment.node) => ReplicaRole::Follower,
                role => role,
            });
            ReplicaInfo {
                id: assignment.replica,
                node: assignment.node,
                role,
                log_end_offset: status.map_or(0, |status| status.log_end_offset),
                log_start_offset: status.map_or(0, |status| status.log_start_offset),
                log_bytes: status.map_or(0, |status| status.log_bytes),
                detail: status.and_then(|status| status.failure.as_deref().map(|why| shortened(why, DETAIL_BYTES_MAX))),
            }
        };
        let replicas: Vec<ReplicaInfo> = self.view.state.assignments(id).map(replica).collect();
        let of_leader = self.view.state.assignments(id).find(|assignment| Some(assignment.node) == hint.node);
        let status = of_leader.and_then(|assignment| self.view.replica(assignment));
        let high_watermark = status.map_or(0, |status| status.high_watermark);
        PartitionInfo { index: id.index, leader: hint.node, leader_epoch: hint.epoch, high_watermark, replicas }
    }

    fn has_metadata_majority(&self) -> bool {
        self.metadata_voters.iter().filter(|voter| self.view.is_up(**voter)).count() * 2 > self.metadata_voters.len()
    }

    /// Describes a topic with these of its partitions.
    fn topic_with(&self, topic: &TopicRow, partitions: impl Iterator<Item = PartitionId>) -> TopicInfo {
        TopicInfo {
            id: topic.id,
            name: topic.name.clone(),
            config: topic.config.clone(),
            created_at: topic.created_at,
            partitions: partitions.map(|id| self.partition(id)).collect(),
            recoveries: self
                .view
                .state
                .recoveries()
                .filter(|row| row.decided.partition.topic == topic.id)
                .map(recovery)
                .collect(),
        }
    }

    fn topic(&self, topic: &TopicRow) -> TopicInfo {
        self.topic_with(topic, topic.partition_ids())
    }

    /// Returns one page of the topics visible to a client, sorted by name, starting after `after`.
    fn page(&self, metadata_index: u64, after: Option<&TopicName>, is_seen: impl Fn(&TopicRow) -> bool) -> TopicsPage {
        let mut rows =
            self.view.state.topics().filter(|row| after.is_none_or(|after| row.name > *after) && is_seen(row));
        let mut topics = Vec::new();
        let mut bytes = 0;
        let mut next = None;
        for topic in rows.by_ref().map(|row| self.topic(row)) {
            // A topic that cannot be encoded never gets into the metadata.
            bytes += quorate_protocol::encoded_size(&topic).unwrap_or(u64::MAX);
            if bytes > PAGE_BYTES_MAX && !topics.is_empty() {
                next = topics.last().map(|last: &TopicInfo| last.name.clone());
                break;
            }
            topics.push(topic);
        }
        let nodes = self.nodes(&totals(&topics));
        TopicsPage { found: TopicsResponse { metadata_index, nodes, topics }, next }
    }

    fn nodes(&self, totals: &BTreeMap<NodeId, NodeTotals>) -> Vec<NodeInfo> {
        let info = |node: &NodeRow| {
            let totals = totals.get(&node.id).copied().unwrap_or_default();
            NodeInfo {
                id: node.id,
                client_address: node.place.client_address.clone(),
                peer_address: node.place.peer_address.clone(),
                state: if self.view.is_up(node.id) { NodeState::Up } else { NodeState::Down },
                rack: node.place.rack.clone(),
                drained: node.drained,
                leaving: node.leaving.map(departure),
                metadata_voter: self.metadata_voters.contains(&node.id),
                replica_count: totals.replicas,
                leader_count: totals.leaders,
                failed_replica_count: totals.failed,
            }
        };
        self.view.state.nodes().map(info).collect()
    }
}

fn recovery(row: &RecoveryRow) -> RecoveryInfo {
    RecoveryInfo {
        partition: row.decided.partition.index,
        metadata_index: row.index,
        decided_at_ms: row.decided.decided_at_ms,
        node: row.to.node,
        log_end_offset: row.decided.log_end_offset,
        high_watermark: row.decided.high_watermark,
        lost: row.lost.iter().map(|gone| gone.node).collect(),
    }
}

fn metadata_recovery(row: &MetadataRecoveryRow) -> MetadataRecoveryInfo {
    MetadataRecoveryInfo {
        metadata_index: row.index,
        decided_at_ms: row.decided.decided_at_ms,
        node: row.decided.survivor,
        lost: row.decided.lost.clone(),
    }
}

fn departure(leaving: Leaving) -> Departure {
    match leaving {
        Leaving::Serving => Departure::Serving,
        Leaving::Dead => Departure::Dead,
    }
}

/// Counts the replicas of these topics on each node.
fn totals(topics: &[TopicInfo]) -> BTreeMap<NodeId, NodeTotals> {
    let mut nodes = BTreeMap::<NodeId, NodeTotals>::new();
    for partition in topics.iter().flat_map(|topic| &topic.partitions) {
        if let Some(leader) = partition.leader {
            nodes.entry(leader).or_default().leaders += 1;
        }
        for replica in &partition.replicas {
            let totals = nodes.entry(replica.node).or_default();
            totals.replicas += 1;
            totals.failed += u32::from(replica.role == ReplicaRole::Failed || replica.detail.is_some());
        }
    }
    nodes
}

impl JoinedNode {
    /// Describes the cluster as this node sees it. The topic and replica counts cover only topics that pass `is_seen`.
    pub fn cluster_info(&self, is_seen: impl Fn(&MetadataState, &TopicRow) -> bool) -> ClusterInfo {
        let mut counts = self.counts.lock();
        let changed = self.changed_partitions(Reader::Counts);
        let snapshot = Snapshot::take(self);
        let state = snapshot.view.state();
        counts.update(&snapshot.view, changed);
        let totals = counts.without(state.topics().filter(|topic| !is_seen(state, topic)).map(|topic| topic.id));
        drop(counts);
        // Immediately after a restart, the node only knows the previous leader.
        let metadata_is_led = self.startup.has_current_metadata() && snapshot.has_metadata_majority();
        let metadata_leader = match self.healing.is_withdrawn() {
            true => self.vitals().into_iter().find_map(|(node, vitals)| vitals.leads_metadata.then_some(node)),
            false => self.metadata.raft().status().leader_node,
        };
        ClusterInfo {
            cluster_id: self.identity.cluster,
            answered_by: self.identity.node,
            metadata_leader: metadata_leader.filter(|_| metadata_is_led),
            metadata_index: self.metadata.applied_end().borrow().saturating_sub(1),
            nodes: snapshot.nodes(&totals.nodes),
            topic_count: totals.topics,
            partition_count: totals.partitions,
            leaderless_partition_count: totals.leaderless,
            under_replicated_partition_count: totals.under_replicated,
            metadata_level: state.level(),
            metadata_recoveries: state.metadata_recoveries().map(metadata_recovery).collect(),
        }
    }

    /// Returns the partitions whose statuses have changed since the reader's last call.
    pub(crate) fn changed_partitions(&self, reader: Reader) -> Changed {
        // The changes of this node's replicas are found when their statuses are read.
        self.replicas.statuses();
        self.replicas.partition_changes.take(reader)
    }

    /// Like [`JoinedNode::tasks`], for a client that may wait for the tasks to finish. Fails while the metadata may be
    /// stale, since stale metadata could wrongly show no tasks.
    pub async fn current_tasks(
        &self,
        min_metadata_index: u64,
        is_seen: impl Fn(&MetadataState, &TopicRow) -> bool,
    ) -> Result<TasksResponse, ApiError> {
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::TasksFromStaleMetadata.is_planted() {
            return self.tasks(min_metadata_index, is_seen).await;
        }
        if self.startup.awaits_metadata() {
            let message =
                format!("node {} has not reached its cluster since it started; try another node", self.identity.node);
            return Err(ApiError::new(ErrorCode::Unavailable, message));
        }
        self.tasks(min_metadata_index, is_seen).await
    }

    /// Returns the background changes in progress: reassignments of topics visible to the client, leaving nodes, and
    /// rebalancing.
    pub async fn tasks(
        &self,
        min_metadata_index: u64,
        is_seen: impl Fn(&MetadataState, &TopicRow) -> bool,
    ) -> Result<TasksResponse, ApiError> {
        self.wait_for_metadata(min_metadata_index).await?;
        let state = self.metadata.state();
        let view = self.view();
        let bytes = |assignment: &Assignment| view.replica(assignment).map_or(0, |status| status.log_bytes);
        let info = |row: &MoveRow| {
            let topic = state.topic(row.partition.topic).filter(|topic| is_seen(&state, topic))?;
            let placed = topic.partitions.get(row.partition.index as usize)?;
            Some(MoveInfo {
                topic: topic.id,
                name: topic.name.clone(),
                partition: row.partition.index,
                state: match row.step {
                    MoveStep::Adding => MoveState::Adding,
                    MoveStep::CatchingUp => MoveState::CatchingUp,
                    MoveStep::Switching => MoveState::Switching,
                    MoveStep::TakingBack => MoveState::TakingBack,
                },
                to: row.add.map(|add| add.node),
                from: row.drop.map(|drop| drop.node),
                bytes_done: row.add.as_ref().map_or(0, bytes),
                bytes_total: placed.iter().map(bytes).max().unwrap_or(0),
            })
        };
        let leaves = |row: &NodeRow| {
            let departure = departure(row.leaving?);
            let replicas = state.replicas_of(row.id);
            Some(LeavingInfo { node: row.id, departure, replicas: u32::try_from(replicas).unwrap_or(u32::MAX) })
        };
        let evening = state.is_evening();
        Ok(TasksResponse {
            moves: state.moves().filter_map(info).collect(),
            leaving: state.nodes().filter_map(leaves).collect(),
            evening,
            awaited: if evening { plan::awaited(self, &state) } else { Vec::new() },
        })
    }

    /// Returns the options that are set on a topic.
    pub async fn topic_options(&self, request: TopicOptionsRequest) -> Result<TopicOptions, ApiError> {
        self.wait_for_metadata(request.min_metadata_index).await?;
        Ok(self.metadata.state().topic_options(request.topic).clone())
    }

    /// Waits until this node has applied the metadata that a client has seen. Fails if it applies no metadata at
    /// present.
    ///
    /// # Errors
    /// [`ErrorCode::Unavailable`], so that the client tries another node.
    pub async fn wait_for_metadata(&self, index: u64) -> Result<(), ApiError> {
        if self.healing.is_withdrawn() {
            return Err(ApiError::new(ErrorCode::Unavailable, crate::ExecuteError::Withdrawn.to_string()));
        }
        if index > 0 && !self.metadata.wait_applied(index, limits::METADATA_WAIT_MAX).await {
            let message =
                format!("node {} has older metadata than this client has seen; try another node", self.identity.node);
            return Err(ApiError::new(ErrorCode::Unavailable, message));
        }
        Ok(())
    }

    /// Sets the size of each partition to that of its largest replica.
    pub(crate) fn weighed(&self, mut partitions: Vec<Placed>) -> Vec<Placed> {
        let view = self.view();
        partitions.iter_mut().for_each(|placed| placed.bytes = view.bytes(placed.partition));
        partitions
    }

    /// Returns one page of the topics visible to a client, sorted by name.
    pub async fn topics_page(
        &self,
        request: &TopicsPageRequest,
        is_seen: impl Fn(&MetadataState, &TopicRow) -> bool,
    ) -> Result<TopicsPage, ApiError> {
        self.wait_for_metadata(request.min_metadata_index).await?;
        let metadata_index = self.metadata.applied_end().borrow().saturating_sub(1);
        let state = self.metadata.state();
        let is_seen = |topic: &TopicRow| is_seen(&state, topic);
        Ok(Snapshot::with_metadata(self, &state).page(metadata_index, request.after.as_ref(), is_seen))
    }

    /// Returns the requested topics that are visible to the client.
    pub async fn topics(
        &self,
        request: &TopicsRequest,
        is_seen: impl Fn(&MetadataState, &TopicRow) -> bool,
    ) -> Result<TopicsResponse, ApiError> {
        self.wait_for_metadata(request.min_metadata_index).await?;
        let metadata_index = self.metadata.applied_end().borrow().saturating_sub(1);
        let state = self.metadata.state();
        let is_seen = |topic: &&TopicRow| is_seen(&state, topic);
        let topic = match &request.selector {
            TopicSelector::All => None,
            TopicSelector::Name(name) => Some(state.topic_named(name).filter(is_seen).ok_or_else(|| {
                ApiError::new(ErrorCode::UnknownTopic, format!("topic {name} does not exist; see `quorate topic list`"))
            })?),
            TopicSelector::Id(id) => match state.topic(*id).filter(is_seen) {
                Some(topic) => Some(topic),
                None if state.was_deleted(*id) => {
                    return Err(ApiError::new(ErrorCode::TopicDeleted, format!("the topic with id {id} was deleted")));
                }
                None => {
                    return Err(ApiError::new(ErrorCode::UnknownTopic, format!("no topic has the id {id}")));
                }
            },
        };
        let (nodes, topics) = match topic {
            Some(topic) => self.look_at_topics(&state, [topic.id]),
            None => self.look_at_topics(&state, state.topics().filter(is_seen).map(|topic| topic.id)),
        };
        Ok(TopicsResponse { metadata_index, nodes, topics })
    }

    /// Returns all nodes, and the selected topics sorted by name.
    pub fn look_at_topics(
        &self,
        state: &Arc<MetadataState>,
        wanted: impl IntoIterator<Item = TopicId>,
    ) -> (Vec<NodeInfo>, Vec<TopicInfo>) {
        let snapshot = Snapshot::with_metadata(self, state);
        let mut rows = Vec::from_iter(wanted.into_iter().filter_map(|topic| state.topic(topic)));
        rows.sort_by_key(|topic| &topic.name);
        let topics = Vec::from_iter(rows.into_iter().map(|topic| snapshot.topic(topic)));
        (snapshot.nodes(&totals(&topics)), topics)
    }

    /// Returns all topics, each with only the partitions whose statuses have changed since the last call.
    pub fn look_at_changes(&self) -> Vec<TopicInfo> {
        let changed = self.changed_partitions(Reader::Rates);
        let snapshot = Snapshot::take(self);
        let describe = |topic: &TopicRow| match &changed {
            Changed::All => snapshot.topic(topic),
            Changed::Listed(changed) => snapshot.topic_with(topic, partitions_of(changed, topic)),
        };
        snapshot.view.state().topics().map(describe).collect()
    }
}

/// Returns those of the partitions that a topic has.
fn partitions_of(partitions: &BTreeSet<PartitionId>, topic: &TopicRow) -> impl Iterator<Item = PartitionId> {
    let at = |index| PartitionId { topic: topic.id, index };
    partitions.range(at(0)..at(topic.config.partitions)).copied()
}
