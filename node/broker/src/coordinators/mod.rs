//! The coordinators of consumer groups on this node.
//!
//! A coordinator is the leader of a partition of one of the cluster's own topics ([`TopicName::consumer_groups`]), which is placed,
//! moved and repaired like any other partition. Its records are rows (`quorate_coordinator::Row`). The coordinator keeps their
//! state in memory and decides from it. It appends a decision only if the partition still ends where it has read to, so it never
//! overlooks the decisions of another leader. From time to time it writes all rows anew and trims the older ones.
//!
//! Not here: the decisions (`quorate_coordinator`).

mod actor;
pub mod committed;
mod kafka;
mod rows;
mod sessions;
mod topics;

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicConfig, TopicId, TopicName, limits};
use quorate_coordinator::{KafkaRequest, Requester};
use quorate_metadata::{KafkaBatches, MetadataCommand, MetadataRefusal, MetadataReply};
use quorate_node_cluster::{Member, budget::Claim, replication_factor as own_replication_factor};
use quorate_protocol::{ApiError, CoordinatorRequest, ErrorCode, GroupRequest, GroupResponse, coordinator_of};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::AbortHandle,
    time::Instant,
};

use self::kafka::KafkaJob;
use crate::{
    access::{self, Access, GroupChange},
    errors,
    locate::find,
};

pub use committed::Committed;
pub(crate) use kafka::KafkaReply;

/// Requests that wait for their turn, per coordinator.
const JOBS_MAX: usize = 1_024;
/// Bytes of a segment of a coordinator's log: trimmed rows are deleted by whole segments.
const SEGMENT_BYTES: u64 = 4 << 20;

/// A client's connection. It can be upgraded while the connection is open; requests that still run do not keep it alive.
pub type Connection = Weak<()>;

/// What a coordinator has to do.
enum Job {
    Own(OwnJob),
    Kafka(KafkaJob),
    /// Tells the committed offsets of all groups.
    Offsets(oneshot::Sender<Vec<GroupOffset>>),
}

/// A group, and how far it has read a partition.
pub(crate) type GroupOffset = (Name, PartitionId, u64);

/// A request of our own protocol, and where its answer goes.
struct OwnJob {
    request: GroupRequest,
    by: Requester,
    connection: Connection,
    answer: oneshot::Sender<Result<GroupResponse, ApiError>>,
}

/// The coordinators on this node that have had a request.
#[derive(Debug, Default)]
pub struct Coordinators {
    running: Mutex<HashMap<PartitionIndex, Running>>,
}

/// How many groups and members a coordinator has.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupCounts {
    pub groups: u64,
    pub members: u64,
}

#[derive(Debug)]
struct Running {
    jobs: mpsc::Sender<Job>,
    counts: watch::Receiver<GroupCounts>,
    task: AbortHandle,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Coordinators {
    /// Answers a request to a coordinator, which this node must lead. A change from outside of the group has its record in the audit.
    pub async fn coordinate(
        &self,
        member: &Arc<Member>,
        access: &Access,
        request: CoordinatorRequest,
        connection: &Connection,
        deadline: Instant,
    ) -> Result<GroupResponse, ApiError> {
        let change = if access.audit().is_on() { GroupChange::of(&request.request) } else { None };
        let answer = self.ask(member, access, request, connection.clone(), deadline).await;
        if let (Some(change), Some(outcome)) = (change, access::outcome(&answer)) {
            access.audit_group_change(&member.metadata.state(), &change, outcome);
        }
        answer
    }

    async fn ask(
        &self,
        member: &Arc<Member>,
        access: &Access,
        request: CoordinatorRequest,
        connection: Connection,
        deadline: Instant,
    ) -> Result<GroupResponse, ApiError> {
        let CoordinatorRequest { coordinator, request } = request;
        if request.group().is_some_and(|group| coordinator_of(group) != coordinator.index) {
            let message = format!("coordinator {} does not coordinate this group", coordinator.index);
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        check_size(&request)?;
        let by = request.group().map(|group| access.as_member(&member.metadata.state(), group)).unwrap_or_default();
        let group = find(member, coordinator)?;
        if member.metadata.state().topic_named(&TopicName::consumer_groups()).map(|topic| topic.id)
            != Some(coordinator.topic)
        {
            let message = format!("topic {} does not hold the consumer groups", coordinator.topic);
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        group.check_leader().map_err(|error| errors::of_proposal(coordinator, &error))?;
        let (answer, answered) = oneshot::channel();
        self.enqueue(member, coordinator, Job::Own(OwnJob { request, by, connection, answer }))?;
        wait(answered, deadline).await
    }

    /// Answers a request of a Kafka client to a coordinator, which this node must lead. `_understood` proves that all nodes can read the
    /// rows that follow from it. `claim` is kept until the coordinator has the request.
    pub async fn coordinate_kafka(
        &self,
        member: &Arc<Member>,
        _understood: KafkaBatches,
        coordinator: PartitionId,
        (by, request): (Requester, KafkaRequest),
        claim: Option<Claim>,
        deadline: Instant,
    ) -> KafkaReply {
        let group = find(member, coordinator)?;
        group.check_leader().map_err(|error| errors::of_proposal(coordinator, &error))?;
        let (answer, answered) = oneshot::channel();
        self.enqueue(member, coordinator, Job::Kafka(KafkaJob { by, request, answer, claim }))?;
        wait(answered, deadline).await
    }

    fn enqueue(&self, member: &Arc<Member>, coordinator: PartitionId, job: Job) -> Result<(), ApiError> {
        self.jobs(member, coordinator).try_send(job).map_err(|_| {
            ApiError::new(
                ErrorCode::Overloaded,
                format!("coordinator {} has too much to do; try again", coordinator.index),
            )
        })
    }

    fn jobs(&self, member: &Arc<Member>, partition: PartitionId) -> mpsc::Sender<Job> {
        let mut running = self.running.lock();
        let start = || {
            let (jobs, queue) = mpsc::channel(JOBS_MAX);
            let (counted, counts) = watch::channel(GroupCounts::default());
            let task = tokio::spawn(actor::run(Arc::downgrade(member), partition, queue, counted)).abort_handle();
            Running { jobs, counts, task }
        };
        let current = running.entry(partition.index).or_insert_with(start);
        // A coordinator that has ended by a bug is started again.
        if current.jobs.is_closed() {
            *current = start();
        }
        current.jobs.clone()
    }

    /// The groups and members of all coordinators that lead here.
    pub fn counts(&self, member: &Member) -> GroupCounts {
        let state = member.metadata.state();
        let Some(topic) = state.topic_named(&TopicName::consumer_groups()).map(|topic| topic.id) else {
            return GroupCounts::default();
        };
        let leads = |index: &PartitionIndex| {
            find(member, PartitionId { topic, index: *index }).is_ok_and(|group| group.check_leader().is_ok())
        };
        let running = self.running.lock();
        let led = running.iter().filter(|(index, _)| leads(index)).map(|(_, running)| *running.counts.borrow());
        led.fold(GroupCounts::default(), |sum, counts| GroupCounts {
            groups: sum.groups + counts.groups,
            members: sum.members + counts.members,
        })
    }

    /// Stops all coordinators.
    pub fn stop(&self) {
        self.running.lock().clear();
    }
}

async fn wait<T>(answered: oneshot::Receiver<Result<T, ApiError>>, deadline: Instant) -> Result<T, ApiError> {
    match tokio::time::timeout_at(deadline, answered).await {
        Ok(Ok(answer)) => answer,
        Ok(Err(_)) => Err(ApiError::new(ErrorCode::Unavailable, "no answer came; whether it took effect is unknown")),
        Err(_) => Err(errors::timeout("the request to the coordinator")),
    }
}

/// Bounds the size of a request, since many may wait for their turn.
fn check_size(request: &GroupRequest) -> Result<(), ApiError> {
    let (size, most) = match request {
        GroupRequest::Heartbeat(heartbeat) => (heartbeat.owned.len(), limits::PARTITIONS_PER_GROUP_MAX),
        GroupRequest::Commit { offsets, .. } => (offsets.len(), limits::OFFSETS_PER_COMMIT_MAX),
        GroupRequest::Committed { partitions: Some(partitions), .. } => {
            (partitions.len(), limits::OFFSETS_PER_GROUP_MAX)
        }
        _ => return Ok(()),
    };
    if size > most {
        let message = format!("{size} partitions are named, at most {most} can be");
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

/// The topic of the consumer groups, created if there is none yet.
pub async fn topic(member: &Arc<Member>, deadline: Instant) -> Result<TopicId, ApiError> {
    let name = TopicName::consumer_groups();
    let known = || member.metadata.state().topic_named(&name).map(|topic| topic.id);
    if let Some(topic) = known() {
        return Ok(topic);
    }
    let live = member.nodes_for_new_partitions().await;
    let config = TopicConfig {
        partitions: limits::COORDINATOR_GROUPS,
        replication_factor: own_replication_factor(member.metadata.state().staying()),
        segment_bytes: SEGMENT_BYTES,
        retention_time: None,
        retention_bytes: None,
    };
    let command = MetadataCommand::CreateTopic { name: name.clone(), config, live };
    let (reply, index) = member.execute(&command, deadline).await.map_err(|error| errors::of_execution(&error))?;
    member.metadata.wait_applied(index, limits::METADATA_WAIT_MAX).await;
    match reply {
        MetadataReply::TopicCreated { topic } => Ok(topic),
        MetadataReply::Refused(MetadataRefusal::TopicExists(_)) => known()
            .ok_or_else(|| ApiError::new(ErrorCode::NotReady, "the node does not know the topic of the groups yet")),
        MetadataReply::Refused(refusal) => Err(errors::of_refusal(&refusal)),
        reply => Err(ApiError::new(ErrorCode::Unavailable, format!("unexpected reply {reply:?}"))),
    }
}
