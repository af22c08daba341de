//! The consumer group coordinators on this node.
//!
//! A coordinator is the leader of a partition of a system topic ([`TopicName::consumer_groups`]), which is placed,
//! reassigned and repaired like any other partition. Its records are rows (`quorate_coordinator::Row`). The coordinator
//! keeps the resulting state in memory and makes its decisions from it. It appends a decision only if the partition
//! still ends at the offset that it has read up to, so it never misses the decisions of another leader. Periodically,
//! it rewrites all rows and trims the older ones.
//!
//! The decision logic is in `quorate_coordinator`.

mod actor;
pub mod committed;
mod kafka;
mod mirrors;
pub(crate) mod rows;
mod sessions;
pub(crate) mod topics;

use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_cluster_config::{Name, PartitionId, PartitionIndex, TopicConfig, TopicId, TopicName, limits};
use quorate_coordinator::{CoordinatorState, KafkaRequest, Requester};
use quorate_metadata::{KafkaBatches, MetadataCommand, MetadataRefusal, MetadataReply};
use quorate_node_cluster::{JoinedNode, budget::Claim, replication_factor as system_replication_factor};
use quorate_protocol::{ApiError, CoordinatorRequest, ErrorCode, GroupRequest, GroupResponse, coordinator_of};
use tokio::{
    sync::{mpsc, oneshot, watch},
    task::AbortHandle,
    time::Instant,
};

use self::kafka::KafkaJob;
use crate::{
    access::{self, Access, GroupChange, PendingAudit},
    errors,
    locate::{find, find_led},
};

pub use committed::Committed;
pub(crate) use kafka::KafkaReply;

/// The maximum number of queued requests per coordinator.
const JOBS_MAX: usize = 1_024;
/// The segment size of a coordinator's log. Trimmed rows are deleted in whole segments.
const SEGMENT_BYTES: u64 = 4 << 20;

/// A handle to a client's connection. It can be upgraded while the connection is open; requests in progress do not keep
/// it alive.
pub type Connection = Weak<()>;

/// A unit of work for a coordinator.
enum Job {
    Native(NativeJob),
    Kafka(KafkaJob),
    Call(Call),
}

/// Other work on the state. It is given the time in milliseconds since 1970 and the time of the Kafka groups, and
/// returns the function that responds once the changes are durable.
type Call = Box<dyn FnOnce(&mut CoordinatorState, i64, Duration) -> Box<dyn FnOnce() + Send> + Send>;

/// Returns the next position in the order of the openings of connections and the arrivals of requests.
pub(crate) fn next_event() -> u64 {
    static EVENTS: AtomicU64 = AtomicU64::new(1);
    EVENTS.fetch_add(1, Relaxed)
}

/// A group and its committed offset in a partition.
pub(crate) type GroupOffset = (Name, PartitionId, u64);

/// A request of a Kafka client to a group coordinator.
#[derive(Debug)]
pub struct KafkaCall {
    /// The sender.
    pub by: Requester,
    /// The request.
    pub request: KafkaRequest,
}

/// A request in the native protocol and the channel for its response.
struct NativeJob {
    request: GroupRequest,
    by: Requester,
    connection: Connection,
    responder: oneshot::Sender<Result<GroupResponse, ApiError>>,
}

/// The coordinators on this node. Each is started by its first request.
#[derive(Debug, Default)]
pub struct Coordinators {
    running: Mutex<HashMap<PartitionIndex, Running>>,
}

/// The number of groups and members of a coordinator.
#[derive(Clone, Copy, Debug, Default)]
pub struct GroupCounts {
    /// The number of groups.
    pub groups: u64,
    /// The total number of members.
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
    /// Handles a request for a coordinator that this node must lead. Changes by clients that are not members of the
    /// group are audited.
    pub async fn coordinate(
        &self,
        joined: &Arc<JoinedNode>,
        access: &Access,
        request: CoordinatorRequest,
        connection: &Connection,
        deadline: Instant,
    ) -> Result<GroupResponse, ApiError> {
        let change = if access.audit().is_on() { GroupChange::of(&request.request) } else { None };
        let audit = change.map(|change| {
            PendingAudit::new(move |outcome| access.audit_group_change(&joined.metadata.state(), &change, outcome))
        });
        let response = self.submit(joined, access, request, connection.clone(), deadline).await;
        if let Some(audit) = audit {
            audit.finish(access::outcome(&response));
        }
        response
    }

    async fn submit(
        &self,
        joined: &Arc<JoinedNode>,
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
        if request.group().is_some_and(Name::is_free_form) {
            joined.metadata.state().free_form_groups().map_err(|not_yet| errors::below_level(&not_yet))?;
        }
        let by = request.group().map(|group| access.as_member(&joined.metadata.state(), group)).unwrap_or_default();
        let group = find(joined, coordinator)?;
        if joined.metadata.state().topic_named(&TopicName::consumer_groups()).map(|topic| topic.id)
            != Some(coordinator.topic)
        {
            let message = format!("topic {} is not the consumer groups topic", coordinator.topic);
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        group.check_leader().map_err(|error| errors::of_proposal(coordinator, &error))?;
        let (responder, receiver) = oneshot::channel();
        self.enqueue(joined, coordinator, Job::Native(NativeJob { request, by, connection, responder }))?;
        wait(receiver, deadline).await
    }

    /// Handles a Kafka request for a coordinator that this node must lead. `_understood` proves that all nodes can read
    /// the resulting rows. `claim` is held until the coordinator dequeues the request.
    pub async fn coordinate_kafka(
        &self,
        joined: &Arc<JoinedNode>,
        _understood: KafkaBatches,
        coordinator: PartitionId,
        call: KafkaCall,
        claim: Option<Claim>,
        deadline: Instant,
    ) -> KafkaReply {
        let KafkaCall { by, request } = call;
        let group = find(joined, coordinator)?;
        group.check_leader().map_err(|error| errors::of_proposal(coordinator, &error))?;
        let (responder, receiver) = oneshot::channel();
        self.enqueue(joined, coordinator, Job::Kafka(KafkaJob { by, request, responder, claim }))?;
        wait(receiver, deadline).await
    }

    /// Runs a function on the current state of a coordinator that this node must lead.
    pub(crate) async fn call<T: Send + 'static>(
        &self,
        joined: &Arc<JoinedNode>,
        coordinator: PartitionId,
        deadline: Instant,
        work: impl FnOnce(&mut CoordinatorState, i64, Duration) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        find_led(joined, coordinator)?;
        let (responder, receiver) = oneshot::channel();
        let call: Call = Box::new(move |state, now_ms, elapsed| {
            let result = work(state, now_ms, elapsed);
            Box::new(move || drop(responder.send(Ok(result))))
        });
        self.enqueue(joined, coordinator, Job::Call(call))?;
        wait(receiver, deadline).await
    }

    fn enqueue(&self, joined: &Arc<JoinedNode>, coordinator: PartitionId, job: Job) -> Result<(), ApiError> {
        self.jobs(joined, coordinator).try_send(job).map_err(|_| {
            ApiError::new(ErrorCode::Overloaded, format!("coordinator {} is overloaded; try again", coordinator.index))
        })
    }

    fn jobs(&self, joined: &Arc<JoinedNode>, partition: PartitionId) -> mpsc::Sender<Job> {
        let mut running = self.running.lock();
        let start = || {
            let (jobs, queue) = mpsc::channel(JOBS_MAX);
            let (counted, counts) = watch::channel(GroupCounts::default());
            let task = tokio::spawn(actor::run(Arc::downgrade(joined), partition, queue, counted)).abort_handle();
            Running { jobs, counts, task }
        };
        let current = running.entry(partition.index).or_insert_with(start);
        // Restart a coordinator that has exited because of a bug.
        if current.jobs.is_closed() {
            *current = start();
        }
        current.jobs.clone()
    }

    /// Counts the groups and members of all coordinators that this node leads.
    pub fn counts(&self, joined: &JoinedNode) -> GroupCounts {
        let state = joined.metadata.state();
        let Some(topic) = state.topic_named(&TopicName::consumer_groups()).map(|topic| topic.id) else {
            return GroupCounts::default();
        };
        let leads = |index: &PartitionIndex| {
            find(joined, PartitionId { topic, index: *index }).is_ok_and(|group| group.check_leader().is_ok())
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

pub(crate) async fn wait<T>(
    receiver: oneshot::Receiver<Result<T, ApiError>>,
    deadline: Instant,
) -> Result<T, ApiError> {
    match tokio::time::timeout_at(deadline, receiver).await {
        Ok(Ok(response)) => response,
        Ok(Err(_)) => Err(ApiError::new(
            ErrorCode::Unavailable,
            "the coordinator did not respond; the request may or may not have taken effect",
        )),
        Err(_) => Err(errors::timeout("the request to the coordinator")),
    }
}

/// Limits the size of a request, because many may be queued.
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
        let message = format!("the request lists {size} partitions, but at most {most} are allowed");
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    Ok(())
}

/// Returns the consumer groups topic, and creates it if it does not exist.
pub async fn topic(joined: &Arc<JoinedNode>, deadline: Instant) -> Result<TopicId, ApiError> {
    topic_named(joined, TopicName::consumer_groups(), deadline).await
}

/// Returns a topic of coordinators, and creates it if it does not exist.
pub(crate) async fn topic_named(
    joined: &Arc<JoinedNode>,
    name: TopicName,
    deadline: Instant,
) -> Result<TopicId, ApiError> {
    let known = || joined.metadata.state().topic_named(&name).map(|topic| topic.id);
    if let Some(topic) = known() {
        return Ok(topic);
    }
    let live = joined.nodes_for_new_partitions().await;
    let config = TopicConfig {
        partitions: limits::COORDINATOR_GROUPS,
        replication_factor: system_replication_factor(joined.metadata.state().staying()),
        segment_bytes: SEGMENT_BYTES,
        retention_time: None,
        retention_bytes: None,
    };
    let command = MetadataCommand::CreateTopic { name: name.clone(), config, live };
    let (reply, index) = joined.execute(&command, deadline).await.map_err(|error| errors::of_execution(&error))?;
    joined.metadata.wait_applied(index, limits::METADATA_WAIT_MAX).await;
    match reply {
        MetadataReply::TopicCreated { topic } => Ok(topic),
        MetadataReply::Refused(MetadataRefusal::TopicExists(_)) => known().ok_or_else(|| {
            ApiError::new(ErrorCode::NotReady, format!("topic {name} is not in this node's metadata yet"))
        }),
        MetadataReply::Refused(rejection) => Err(errors::of_refusal(&rejection)),
        reply => Err(ApiError::new(ErrorCode::Unavailable, format!("unexpected reply {reply:?}"))),
    }
}
