//! This node's part in transactions: the coordinators that it leads, and the exchange between coordinators and
//! participants.
//!
//! A coordinator is the leader of a partition of [`TopicName::transactions`], and keeps its rows like a consumer group
//! coordinator. The decision logic is in `quorate_coordinator`.

mod actor;
mod exchange;
pub(crate) mod hold;
mod resolver;

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex, TopicName, TransactionalId};
use quorate_coordinator::{Arrival, Operation, Reply, TransactionCoordinator, TransactionRefusal};
use quorate_node_cluster::{JoinedNode, every};
use quorate_protocol::{ApiError, ErrorCode, transaction_coordinator_of};
use tokio::{
    sync::{mpsc, oneshot},
    task::AbortHandle,
    time::Instant,
};

use self::actor::{Job, Request};
use crate::{
    coordinators::{Coordinators, wait},
    errors,
    locate::find_led,
};

/// The maximum number of queued requests per coordinator.
const JOBS_MAX: usize = 4_096;

/// The interval between checks whether this node has become a coordinator.
const START_INTERVAL: Duration = Duration::from_millis(500);

/// The transaction that a batch or an offset commit claims to belong to.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Writer {
    /// The transactional id of the producer.
    pub id: TransactionalId,
    /// True if the request adds its partition to the transaction, and may begin it (KIP-890).
    pub adds: bool,
}

/// This node's part in transactions.
#[derive(Debug)]
pub struct TransactionService {
    groups: Arc<Coordinators>,
    running: Mutex<HashMap<PartitionIndex, (mpsc::Sender<Job>, AbortHandle)>>,
    /// The nodes that led coordinators and participants when they were last asked.
    leaders: Mutex<HashMap<PartitionId, NodeId>>,
    gate: hold::Gate,
}

/// Returns a partition of the transactions topic.
pub(crate) fn coordinator(joined: &JoinedNode, index: PartitionIndex) -> Result<PartitionId, ApiError> {
    let state = joined.metadata.state();
    state.transactions().map_err(|not_yet| errors::below_level(&not_yet))?;
    let topic = state.topic_named(&TopicName::transactions());
    let topic = topic.ok_or_else(|| {
        ApiError::new(ErrorCode::NotReady, "this node knows no transaction coordinators yet; try again")
    })?;
    Ok(PartitionId { topic: topic.id, index })
}

impl TransactionService {
    pub(crate) fn new(groups: Arc<Coordinators>) -> Arc<Self> {
        Arc::new(Self { groups, running: Mutex::default(), leaders: Mutex::default(), gate: hold::Gate::default() })
    }

    /// Decides a request on the coordinator of its id, which this node must lead. Waits for the markers of a decided
    /// transaction.
    pub(crate) async fn operate(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        id: &TransactionalId,
        operation: Operation,
        arrival: Option<Arrival>,
        deadline: Instant,
    ) -> Result<Result<Reply, TransactionRefusal>, ApiError> {
        let mut unused_producer_id = None;
        loop {
            let (responder, receiver) = oneshot::channel();
            let request = Request { id: id.clone(), operation: operation.clone(), arrival, unused_producer_id };
            self.enqueue(joined, transaction_coordinator_of(id), Job::Operate(request, responder))?;
            match wait(receiver, deadline).await? {
                Ok(Reply::NeedsProducerId) => {
                    let allocated =
                        joined.allocate_producer_id(deadline).await.map_err(|error| errors::of_execution(&error))?;
                    unused_producer_id = Some(allocated.0.cast_signed());
                }
                // The response has waited until the previous transaction was finished.
                Err(TransactionRefusal::Busy) => {}
                decided => return Ok(decided),
            }
        }
    }

    /// Runs a query on the current state of a coordinator that this node must lead.
    pub(crate) async fn query<T: Send + 'static>(
        self: &Arc<Self>,
        joined: &Arc<JoinedNode>,
        index: PartitionIndex,
        deadline: Instant,
        query: impl FnOnce(&TransactionCoordinator) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let (responder, receiver) = oneshot::channel();
        let query = move |state: Result<&TransactionCoordinator, &ApiError>| {
            drop(responder.send(state.map(query).map_err(Clone::clone)))
        };
        self.enqueue(joined, index, Job::Query(Box::new(query)))?;
        wait(receiver, deadline).await
    }

    fn enqueue(self: &Arc<Self>, joined: &Arc<JoinedNode>, index: PartitionIndex, job: Job) -> Result<(), ApiError> {
        let overloaded = |_| {
            ApiError::new(ErrorCode::Overloaded, format!("transaction coordinator {index} is overloaded; try again"))
        };
        self.jobs(joined, index)?.try_send(job).map_err(overloaded)
    }

    /// Returns the queue of a coordinator that this node leads, and starts it if necessary.
    fn jobs(self: &Arc<Self>, joined: &Arc<JoinedNode>, index: PartitionIndex) -> Result<mpsc::Sender<Job>, ApiError> {
        let partition = coordinator(joined, index)?;
        find_led(joined, partition)?;
        let mut running = self.running.lock();
        // A coordinator exits only because of a bug.
        if let Some((jobs, _)) = running.get(&index).filter(|(jobs, _)| !jobs.is_closed()) {
            return Ok(jobs.clone());
        }
        let (jobs, queue) = mpsc::channel(JOBS_MAX);
        let task = tokio::spawn(actor::run(Arc::downgrade(self), Arc::downgrade(joined), partition, queue));
        running.insert(index, (jobs.clone(), task.abort_handle()));
        Ok(jobs)
    }

    /// Starts the coordinators that this node leads, so that they send markers and apply timeouts without any request.
    pub(crate) async fn start_led_coordinators(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(START_INTERVAL);
        loop {
            ticks.tick().await;
            let count = joined
                .metadata
                .state()
                .topic_named(&TopicName::transactions())
                .map_or(0, |topic| topic.config.partitions);
            for index in (0..count).filter(|index| !self.running.lock().contains_key(index)) {
                drop(self.jobs(&joined, index));
            }
        }
    }

    /// Stops all coordinators.
    pub fn stop(&self) {
        self.running.lock().drain().for_each(|(_, (_, task))| task.abort());
    }
}
