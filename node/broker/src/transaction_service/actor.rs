//! The task of one transaction coordinator. It works in turns: each turn decides a batch of requests and then appends
//! all of its decisions. Markers are sent outside the turns.

use std::{
    collections::HashMap,
    sync::{Arc, Weak, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::{PartitionId, TransactionalId};
use quorate_coordinator::{
    Arrival, Circumstances, Operation, Reply, Topics, TransactionCoordinator, TransactionRefusal,
};
use quorate_node_cluster::{JoinedNode, every};
use quorate_protocol::{ApiError, ErrorCode};
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
    time::Instant,
};

use super::TransactionService;
use crate::{
    coordinators::{next_event, rows::Rows, topics::KnownTopics},
    counters::COUNTERS,
    locate::find_led,
};

/// The interval between checks of timeouts and leadership.
const TICK: Duration = Duration::from_millis(250);

/// The interval between searches for expired ids.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(600);

/// The maximum number of requests decided in one turn.
const JOBS_PER_TURN_MAX: usize = 256;

type Decision = Result<Reply, TransactionRefusal>;
type Responder = oneshot::Sender<Result<Decision, ApiError>>;
type Query = Box<dyn FnOnce(Result<&TransactionCoordinator, &ApiError>) + Send>;

/// A unit of work for a coordinator.
pub(super) enum Job {
    Operate(Request, Responder),
    /// It is given the state once that is durable and known to be current.
    Query(Query),
}

/// A request about one id.
pub(super) struct Request {
    pub(super) id: TransactionalId,
    pub(super) operation: Operation,
    pub(super) arrival: Option<Arrival>,
    pub(super) unused_producer_id: Option<i64>,
}

struct Actor {
    partition: PartitionId,
    rows: Rows<TransactionCoordinator>,
    /// The term in which the rows were read.
    term: u64,
    /// One task for each decided transaction. It returns the number once all markers are committed.
    deliveries: JoinSet<u64>,
    /// The responses that wait for those tasks, by number.
    held: HashMap<u64, Vec<(Responder, Decision)>>,
    next_expiry: Instant,
}

/// Runs the coordinator until the node stops.
pub(super) async fn run(
    service: Weak<TransactionService>,
    joined: Weak<JoinedNode>,
    partition: PartitionId,
    mut queue: mpsc::Receiver<Job>,
) {
    let mut actor = Actor::new(partition);
    let mut ticks = every(TICK);
    let mut jobs = Vec::new();
    loop {
        let is_tick = tokio::select! {
            biased;
            Some(delivered) = actor.deliveries.join_next() => {
                // A task fails only because of a bug. The markers are sent again after the rows are read again.
                match delivered {
                    Ok(number) => actor.finish(number),
                    Err(_) => actor = Actor::new(partition),
                }
                continue;
            }
            _ = ticks.tick() => true,
            count = queue.recv_many(&mut jobs, JOBS_PER_TURN_MAX) => if count == 0 { return } else { false },
        };
        let Some((service, joined)) = service.upgrade().zip(joined.upgrade()) else { return };
        let mut requests = Vec::new();
        let mut responders = Vec::new();
        let mut queries = Vec::new();
        for job in jobs.drain(..) {
            match job {
                Job::Operate(request, responder) => {
                    requests.push(request);
                    responders.push(responder);
                }
                Job::Query(query) => queries.push(query),
            }
        }
        let turn = async {
            let decisions = actor.decide(&service, &joined, &requests, is_tick).await?;
            actor.send_markers(&service, &joined);
            for ((request, decision), responder) in requests.iter().zip(decisions).zip(responders.drain(..)) {
                actor.respond(&request.id, decision, responder);
            }
            queries.drain(..).for_each(|query| query(Ok(&actor.rows.state)));
            let now_ms = joined.replicas.environment().clock.now_ms();
            actor.rows.rewrite(&*find_led(&joined, partition)?, partition, |state| state.snapshot(), now_ms).await
        };
        if let Err(error) = turn.await {
            // A decision may have been written, so the error must not claim that nothing has changed.
            let unknown = ApiError { code: ErrorCode::Unavailable, ..error.clone() };
            let held = actor.held.drain().flat_map(|(_, held)| held).map(|(responder, _)| responder);
            held.for_each(|responder| drop(responder.send(Err(unknown.clone()))));
            responders.into_iter().for_each(|responder| drop(responder.send(Err(error.clone()))));
            queries.into_iter().for_each(|query| query(Err(&error)));
            actor = Actor::new(partition);
        }
    }
}

impl Actor {
    fn new(partition: PartitionId) -> Self {
        Self {
            partition,
            rows: Default::default(),
            term: 0,
            deliveries: Default::default(),
            held: Default::default(),
            next_expiry: Instant::now() + EXPIRY_INTERVAL,
        }
    }

    /// Returns the decisions once they are durable, and known to be based on all rows.
    async fn decide(
        &mut self,
        service: &Arc<TransactionService>,
        joined: &Arc<JoinedNode>,
        requests: &[Request],
        is_tick: bool,
    ) -> Result<Vec<Decision>, ApiError> {
        let coordinator = self.partition;
        let replica = find_led(joined, self.partition)?;
        let must_read = self.term != replica.term() || !self.rows.seem_current(&replica);
        if must_read {
            self.term = replica.term();
            service.gate.note_load();
            self.rows.catch_up(&replica, coordinator).await?;
            self.rows.state.connections.restart(next_event());
        }
        let state = &mut self.rows.state;
        let topics = KnownTopics::of(joined);
        if must_read && state.follow_recoveries(coordinator, &topics) {
            tracing::warn!(%coordinator, "a recovered transaction coordinator has fenced all its producers");
        }
        let overdue = if is_tick { state.abort_overdue(&topics) } else { Vec::new() };
        if is_tick && Instant::now() >= self.next_expiry {
            self.next_expiry = Instant::now() + EXPIRY_INTERVAL;
            state.expire_ids(topics.now_ms());
        }
        let decide = |Request { id, operation, arrival, unused_producer_id }: &Request| {
            let at = Circumstances {
                coordinator,
                topics: &topics,
                arrival: *arrival,
                unused_producer_id: *unused_producer_id,
            };
            state.handle(id, operation, &at)
        };
        let decisions = requests.iter().map(decide).collect();

        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::MarkerBeforeDecision.is_planted() {
            for decided in state.clone().take_decided() {
                service.clone().deliver(joined.clone(), decided).await;
            }
        }
        // A busy producer's next transaction saves the completion of its last one.
        let changes = state.take_changes(is_tick);
        if !changes.is_empty() {
            // The append is conditional, so it also proves that no row was missing.
            self.rows.append(&replica, coordinator, &changes, topics.now_ms()).await?;
        } else if !is_tick && !must_read && self.rows.catch_up(&replica, coordinator).await? {
            return Err(ApiError::new(
                ErrorCode::NotLeader,
                "another node has been the coordinator in the meantime; try again",
            ));
        }
        COUNTERS.transactions_timed_out.fetch_add(overdue.len() as u64, Relaxed);
        for id in overdue {
            tracing::info!(transactional_id = %id, "aborted a transaction after its timeout, or the recovery of a \
                 participant");
        }
        if is_tick {
            self.held.values_mut().for_each(|held| held.retain(|(responder, _)| !responder.is_closed()));
        }
        Ok(decisions)
    }

    fn send_markers(&mut self, service: &Arc<TransactionService>, joined: &Arc<JoinedNode>) {
        for decided in self.rows.state.take_decided() {
            self.deliveries.spawn(service.clone().deliver(joined.clone(), decided));
        }
    }

    /// Responds at once, or when the id's decided transaction has reached all participants. End offsets and committed
    /// offsets then include it, and the next transaction can begin.
    fn respond(&mut self, id: &TransactionalId, decision: Decision, responder: Responder) {
        match self.rows.state.decided_number(id) {
            #[cfg(feature = "planted-bugs")]
            Some(_)
                if quorate_planted_bugs::PlantedBug::AnswerBeforeMarkers.is_planted()
                    && matches!(decision, Ok(Reply::Producer(_))) =>
            {
                drop(responder.send(Ok(decision)))
            }
            Some(number) => self.held.entry(number).or_default().push((responder, decision)),
            None => drop(responder.send(Ok(decision))),
        }
    }

    fn finish(&mut self, number: u64) {
        self.rows.state.finish(number);
        for (responder, decision) in self.held.remove(&number).unwrap_or_default() {
            drop(responder.send(Ok(decision)));
        }
    }
}
