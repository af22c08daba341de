//! The cluster as clients see it: the metadata, joined with what the nodes report of their replicas.

#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    sync::{Arc, atomic::Ordering::Acquire},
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
    Member,
    peers::{LeaderHint, NodeStatus, ReplicaStatus, shortened},
    planner::plan,
};

/// The size limit of a page. Longer topic lists are split into several pages.
const PAGE_BYTES_MAX: u64 = 4 << 20;
/// The maximum length of the detail of a damaged replica, in bytes. A topic whose replicas are all damaged must fit
/// into a response.
const DETAIL_BYTES_MAX: usize = 1 << 10;

/// The known state of the replicas at one point in time.
struct Snapshot {
    us: NodeId,
    statuses: Vec<Arc<NodeStatus>>,
    leaders: HashMap<PartitionId, LeaderHint>,
    up: Vec<NodeId>,
    metadata_voters: Vec<NodeId>,
}

impl Snapshot {
    fn take(member: &Member) -> Self {
        Self::of(member, |_| true)
    }

    /// Takes a snapshot of selected partitions. Clients poll a new topic until it has leaders, and the cost of that
    /// must not grow with the number of other topics.
    fn of(member: &Member, is_wanted: impl Fn(PartitionId) -> bool) -> Self {
        let mut statuses: Vec<Arc<NodeStatus>> = member.peer_statuses.up();
        statuses.push(Arc::new(member.status()));
        let up: Vec<NodeId> = statuses.iter().map(|status| status.node).collect();
        let mut leaders: HashMap<PartitionId, LeaderHint> = HashMap::new();
        for status in &statuses {
            for replica in status.replicas.iter().filter(|replica| is_wanted(replica.partition)) {
                // Followers may report a new leader before the leader's own next status arrives.
                let leads = (replica.role == ReplicaRole::Leader).then_some(status.node);
                if let Some(node) = leads.or(replica.leader).filter(|node| up.contains(node)) {
                    let newest = leaders.entry(replica.partition).or_default();
                    *newest = LeaderHint { epoch: replica.term, node: Some(node) }.max(*newest);
                }
            }
        }
        let metadata_voters = member.metadata.raft().members().voters.into_values().collect();
        Self { us: member.identity.node, statuses, leaders, up, metadata_voters }
    }

    fn replica(&self, assignment: &Assignment) -> Option<&ReplicaStatus> {
        self.statuses.iter().find(|status| status.node == assignment.node)?.replica(assignment.replica)
    }

    fn partition(&self, id: PartitionId, placed: &[Assignment]) -> PartitionInfo {
        let hint = self.leaders.get(&id).copied().unwrap_or_default();
        let replica = |assignment: &Assignment| {
            let status = self.replica(assignment);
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
        let replicas: Vec<ReplicaInfo> = placed.iter().map(replica).collect();
        let of_leader = placed.iter().find(|assignment| Some(assignment.node) == hint.node);
        let status = of_leader.and_then(|assignment| self.replica(assignment));
        let high_watermark = status.map_or(0, |status| status.high_watermark);
        PartitionInfo { index: id.index, leader: hint.node, leader_epoch: hint.epoch, high_watermark, replicas }
    }

    /// Returns true if the partition cannot commit. A leader that has lost its majority keeps its role, so that it
    /// still serves reads.
    fn is_leaderless(&self, partition: &PartitionInfo, placed: &[Assignment]) -> bool {
        partition.leader.is_none() || !partition.has_majority(placed.len(), |node| self.up.contains(&node))
    }

    fn has_metadata_majority(&self) -> bool {
        self.metadata_voters.iter().filter(|voter| self.up.contains(voter)).count() * 2 > self.metadata_voters.len()
    }

    /// Returns true if a replica of the partition is down, missing, failed, damaged, or behind an earlier high
    /// watermark.
    fn is_under_replicated(&self, placed: &[Assignment]) -> bool {
        let status = |assignment: &Assignment| self.replica(assignment);
        let settled = placed.iter().filter_map(status).map(|status| status.settled_offset).max().unwrap_or(0);
        placed.iter().map(status).any(|status| match status {
            None => true,
            Some(status) => {
                matches!(status.role, ReplicaRole::Unknown | ReplicaRole::Failed)
                    || status.failure.is_some()
                    || status.log_end_offset < settled
            }
        })
    }

    /// Describes a topic with its replicas, including those that a reassignment is adding.
    fn topic(&self, state: &MetadataState, topic: &TopicRow) -> TopicInfo {
        let with_joining = |(index, placed): (u32, &Vec<Assignment>)| {
            let id = PartitionId { topic: topic.id, index };
            let joining = state.move_of(id).and_then(|row| row.add);
            let replicas: Vec<Assignment> = placed.iter().copied().chain(joining).collect();
            self.partition(id, &replicas)
        };
        let partitions = (0..).zip(&topic.partitions);
        TopicInfo {
            id: topic.id,
            name: topic.name.clone(),
            config: topic.config.clone(),
            created_at: topic.created_at,
            partitions: partitions.map(with_joining).collect(),
            recoveries: state
                .recoveries()
                .filter(|row| row.decided.partition.topic == topic.id)
                .map(recovery)
                .collect(),
        }
    }

    /// Returns one page of the topics visible to a client, sorted by name, starting after `after`.
    fn page(
        &self,
        state: &MetadataState,
        metadata_index: u64,
        after: Option<&TopicName>,
        is_seen: impl Fn(&TopicRow) -> bool,
    ) -> TopicsPage {
        let mut rows = state.topics().filter(|row| after.is_none_or(|after| row.name > *after) && is_seen(row));
        let (mut topics, mut bytes, mut next) = (Vec::new(), 0, None);
        for topic in rows.by_ref().map(|row| self.topic(state, row)) {
            // A topic that cannot be encoded never gets into the metadata.
            bytes += quorate_protocol::encoded_size(&topic).unwrap_or(u64::MAX);
            if bytes > PAGE_BYTES_MAX && !topics.is_empty() {
                next = topics.last().map(|last: &TopicInfo| last.name.clone());
                break;
            }
            topics.push(topic);
        }
        let nodes = self.nodes(state, &topics);
        TopicsPage { found: TopicsResponse { metadata_index, nodes, topics }, next }
    }

    fn nodes(&self, state: &MetadataState, topics: &[TopicInfo]) -> Vec<NodeInfo> {
        let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
        let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let info = |node: &NodeRow| {
            let replicas = || partitions().flat_map(|p| &p.replicas).filter(|replica| replica.node == node.id);
            NodeInfo {
                id: node.id,
                client_address: node.place.client_address.clone(),
                peer_address: node.place.peer_address.clone(),
                state: if self.up.contains(&node.id) { NodeState::Up } else { NodeState::Down },
                rack: node.place.rack.clone(),
                drained: node.drained,
                leaving: node.leaving.map(departure),
                metadata_voter: self.metadata_voters.contains(&node.id),
                replica_count: count(replicas().count()),
                leader_count: count(partitions().filter(|partition| partition.leader == Some(node.id)).count()),
                failed_replica_count: count(replicas().filter(|r| is_failed(r)).count()),
            }
        };
        state.nodes().map(info).collect()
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

/// Returns true if a replica failed to start, has stopped or is damaged.
fn is_failed(replica: &ReplicaInfo) -> bool {
    replica.role == ReplicaRole::Failed || replica.detail.is_some()
}

impl Member {
    /// Describes the cluster as this node sees it. The topic and replica counts cover only topics that pass `is_seen`.
    pub fn cluster_info(&self, is_seen: impl Fn(&MetadataState, &TopicRow) -> bool) -> ClusterInfo {
        let state = self.metadata.state();
        let seen: Vec<&TopicRow> = state.topics().filter(|topic| is_seen(&state, topic)).collect();
        let snapshot = Snapshot::take(self);
        let topics: Vec<TopicInfo> = seen.iter().map(|topic| snapshot.topic(&state, topic)).collect();
        let partitions = || topics.iter().flat_map(|topic| &topic.partitions);
        let count = |n: usize| u32::try_from(n).unwrap_or(u32::MAX);
        let placed = seen.iter().flat_map(|topic| &topic.partitions);
        let leaderless = partitions().zip(placed.clone()).filter(|(p, placed)| snapshot.is_leaderless(p, placed));
        // Immediately after a restart, the node only knows the previous leader.
        let metadata_is_led = self.is_current.load(Acquire) && snapshot.has_metadata_majority();
        let under_replicated = placed.filter(|placed| snapshot.is_under_replicated(placed)).count();
        let metadata_leader = match self.healing.is_withdrawn() {
            true => self.vitals().into_iter().find_map(|(node, vitals)| vitals.leads_metadata.then_some(node)),
            false => self.metadata.raft().status().leader_node,
        };
        ClusterInfo {
            cluster_id: self.identity.cluster,
            answered_by: snapshot.us,
            metadata_leader: metadata_leader.filter(|_| metadata_is_led),
            metadata_index: self.metadata.applied_end().borrow().saturating_sub(1),
            nodes: snapshot.nodes(&state, &topics),
            topic_count: count(topics.len()),
            partition_count: count(partitions().count()),
            leaderless_partition_count: count(leaderless.count()),
            under_replicated_partition_count: count(under_replicated),
            metadata_level: state.level(),
            metadata_recoveries: state.metadata_recoveries().map(metadata_recovery).collect(),
        }
    }

    /// Like [`Member::tasks`], for a client that may wait for the tasks to finish. Fails while the metadata may be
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
        if self.awaits_metadata() {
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
        let snapshot = Snapshot::take(self);
        let bytes = |assignment: &Assignment| snapshot.replica(assignment).map_or(0, |status| status.log_bytes);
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
            let replicas = state.placed().iter().filter(|placed| placed.nodes.contains(&row.id)).count();
            let departure = departure(row.leaving?);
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

    /// Waits until this node has applied the metadata that a client has seen. Fails if it applies no metadata at present.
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
        let mut bytes: BTreeMap<PartitionId, u64> = BTreeMap::new();
        for replica in Snapshot::take(self).statuses.iter().flat_map(|status| status.replicas.iter()) {
            let largest = bytes.entry(replica.partition).or_default();
            *largest = replica.log_bytes.max(*largest);
        }
        for placed in &mut partitions {
            placed.bytes = bytes.get(&placed.partition).copied().unwrap_or(0);
        }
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
        Ok(Snapshot::take(self).page(&state, metadata_index, request.after.as_ref(), is_seen))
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
            Some(topic) => self.look_at_topics(&state, |id| id == topic.id),
            None => {
                let seen: HashSet<TopicId> = state.topics().filter(is_seen).map(|topic| topic.id).collect();
                self.look_at_topics(&state, |id| seen.contains(&id))
            }
        };
        Ok(TopicsResponse { metadata_index, nodes, topics })
    }

    /// Returns all nodes, and the selected topics sorted by name.
    pub fn look_at_topics(
        &self,
        state: &MetadataState,
        is_wanted: impl Fn(TopicId) -> bool,
    ) -> (Vec<NodeInfo>, Vec<TopicInfo>) {
        let snapshot = Snapshot::of(self, |partition| is_wanted(partition.topic));
        let wanted = state.topics().filter(|topic| is_wanted(topic.id));
        let topics: Vec<TopicInfo> = wanted.map(|topic| snapshot.topic(state, topic)).collect();
        (snapshot.nodes(state, &topics), topics)
    }
}
