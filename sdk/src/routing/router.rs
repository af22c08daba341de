//! Routes each request to a node that can serve it.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::{RwLock, RwLockReadGuard, RwLockWriteGuard};
use quorate_cluster_config::{
    Address, NodeId, PartitionId, PartitionIndex, Timeline, TopicId, TopicName,
    limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX,
};
use quorate_protocol::{ApiError, ErrorCode, TopicInfo};
use tarpc::{client::RpcError, context::Context};
use tokio::sync::{OnceCell, Semaphore};

use super::{Refreshed, ReplicaChoice, attempt_timeout, attempts::Attempts, recent::Recent};
use crate::{
    active_clock,
    connection::{CallFailure, Connection, NodeApi},
    connector::Connector,
    error::Error,
    place::Place,
    pool::Pool,
    topology::{Located, Topology},
};

/// An operation's description for error messages, and its total timeout.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    /// As in "create topic orders".
    pub(crate) action: String,
    /// The topic and partition of the call, for errors. By default, the partition that the call is sent to.
    pub(crate) place: Option<Box<Place>>,
    /// The timeout of all attempts together.
    pub(crate) timeout: Duration,
    /// The time that a node may hold the request, as for a fetch.
    pub(crate) wait: Duration,
}

impl Call {
    pub(crate) fn new(action: impl Into<String>, timeout: Duration) -> Self {
        Self { action: action.into(), place: None, timeout, wait: Duration::ZERO }
    }

    pub(crate) fn about(self, place: Box<Place>) -> Self {
        Self { place: Some(place), ..self }
    }

    /// Gives one attempt the whole timeout, for work that another attempt would begin again.
    pub(crate) fn held(self) -> Self {
        Self { wait: self.timeout, ..self }
    }
}

/// A response, and whether an earlier attempt of the same call may have taken effect before it.
pub(crate) type Routed<T> = Result<T, (Error, bool)>;

/// Connections, topology, and the choice between nodes.
#[derive(Debug)]
pub(crate) struct Router {
    seeds: Vec<Address>,
    pool: Pool,
    topology: RwLock<Topology>,
    /// The index of the node for requests that any node can serve. Advances when that node fails.
    current: AtomicUsize,
    coordinators: OnceCell<TopicId>,
    /// True once a heartbeat was late. Group requests then have their own connections, where no throttled request
    /// precedes them.
    pub(crate) separates_groups: AtomicBool,
    pub(super) refreshed: tokio::sync::Mutex<HashMap<TopicId, Instant>>,
    /// The permits for key reads that wait on a node. Other requests share the same connections.
    pub(crate) key_waits: Semaphore,
    pub(crate) recent_topics: Recent<TopicName, TopicInfo>,
    pub(crate) recent_timelines: Recent<TopicId, Timeline>,
    _watched: active_clock::Watched,
}

impl Router {
    pub(crate) fn new(seeds: Vec<Address>, connector: Connector) -> Self {
        Self {
            seeds,
            pool: Pool::new(connector),
            topology: RwLock::default(),
            current: AtomicUsize::new(0),
            coordinators: OnceCell::new(),
            separates_groups: AtomicBool::new(false),
            refreshed: tokio::sync::Mutex::default(),
            recent_topics: Recent::new(),
            recent_timelines: Recent::new(),
            key_waits: Semaphore::new(REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX / 4),
            _watched: active_clock::Watched::new(),
        }
    }

    /// The topic that holds the consumer groups, once it is known: it is never deleted.
    pub(crate) fn coordinators(&self) -> &OnceCell<TopicId> {
        &self.coordinators
    }

    pub(crate) fn pool(&self) -> &Pool {
        &self.pool
    }

    pub(crate) fn topology(&self) -> RwLockReadGuard<'_, Topology> {
        self.topology.read()
    }

    pub(crate) fn topology_mut(&self) -> RwLockWriteGuard<'_, Topology> {
        self.topology.write()
    }

    /// Sends a call to any node. Only for calls whose effects do not matter to the caller.
    pub(crate) async fn call_any<T, F, Fut>(&self, call: Call, request: F) -> Result<T, Error>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        self.call_any_tracked(call, request).await.map_err(|(error, _)| error.without_effects())
    }

    /// Sends a request to any node. An error includes whether an earlier attempt may have taken effect, because an
    /// error such as *topic exists* may then be the result of that attempt.
    pub(crate) async fn call_any_tracked<T, F, Fut>(&self, call: Call, request: F) -> Routed<T>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        let wait = call.wait;
        let mut attempts = Attempts::new(call);
        let mut named: Option<Address> = None;
        let mut refused_logins = 0;
        loop {
            let turn = self.current.load(Ordering::Relaxed);
            let address = named.take().unwrap_or_else(|| self.address_of_turn(turn));
            attempts.ask(self.topology().node_at(&address));
            let tried = match self.pool.get(&address, None, attempts.attempt_deadline(Duration::ZERO)).await {
                Ok(connection) => connection.call(attempts.attempt_deadline(wait), &request).await,
                Err(failure) => Err(failure),
            };
            let failure = match tried {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            if let CallFailure::Refused(ApiError { leader: Some(leader), .. }) = &failure {
                named = self.topology().address(*leader);
            }
            // Other calls may have moved on already; moving twice would skip a node.
            let _ = self.current.compare_exchange(turn, turn + 1, Ordering::Relaxed, Ordering::Relaxed);
            // A node that is cut off from the others does not know the newest logins.
            if failure.code() == Some(ErrorCode::NotAuthenticated) && refused_logins + 1 < self.addresses().len() {
                refused_logins += 1;
                continue;
            }
            let unknown_before = attempts.outcome_unknown();
            attempts.pause(&failure, || self.describe_addresses()).await.map_err(|error| (error, unknown_before))?;
        }
    }

    /// Sends a read-only call to one node and no other.
    pub(crate) async fn call_node<T, F, Fut>(&self, node: NodeId, call: Call, request: F) -> Result<T, Error>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        let address = self.topology().address(node);
        let mut attempts = Attempts::new(call);
        let Some(address) = address else {
            let message = format!("node {node} does not exist; list the nodes with `quorate node list`");
            return Err(attempts.refused(ApiError::new(ErrorCode::UnknownNode, message)));
        };
        // The admin socket would respond for any address.
        if self.pool.connector.socket.is_some() && self.topology().answered_by() != Some(node) {
            let message = "the admin socket reaches only its own node: use the other node's socket, or connect to a \
                client address and log in";
            return Err(attempts.refused(ApiError::new(ErrorCode::InvalidRequest, message)));
        }
        attempts.ask(Some(node));
        loop {
            let tried = match self.pool.get(&address, Some(node), attempts.attempt_deadline(Duration::ZERO)).await {
                Ok(connection) => connection.call(attempts.attempt_deadline(Duration::ZERO), &request).await,
                Err(failure) => Err(failure),
            };
            match tried {
                Ok(answer) => return Ok(answer),
                Err(failure) => {
                    attempts.pause(&failure, || address.to_string()).await.map_err(Error::without_effects)?;
                }
            }
        }
    }

    /// Sends a read-only call to the leader of a partition, and to the next leader if it changes meanwhile.
    pub(crate) async fn call_leader<T, F, Fut>(
        self: &Arc<Self>,
        topic: TopicId,
        partition: PartitionIndex,
        call: Call,
        request: F,
    ) -> Result<T, Error>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        self.change_at_leader(topic, partition, call, request).await.map_err(Error::without_effects)
    }

    /// Sends a change to the leader of a partition. The request may be sent several times, so it must be idempotent.
    pub(crate) async fn change_at_leader<T, F, Fut>(
        self: &Arc<Self>,
        topic: TopicId,
        partition: PartitionIndex,
        call: Call,
        request: F,
    ) -> Result<T, Error>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        self.call_partition(topic, partition, call, None, request).await
    }

    /// Sends a read-only call to a replica of a partition. `choice` picks the replica, and learns of its failures.
    pub(crate) async fn call_replica<T, F, Fut>(
        self: &Arc<Self>,
        topic: TopicId,
        partition: PartitionIndex,
        call: Call,
        choice: &mut ReplicaChoice,
        request: F,
    ) -> Result<T, Error>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        self.call_partition(topic, partition, call, Some(choice), request).await.map_err(Error::without_effects)
    }

    /// Asks the leader, or the replica that `choice` picks, until one responds.
    async fn call_partition<T, F, Fut>(
        self: &Arc<Self>,
        topic: TopicId,
        partition: PartitionIndex,
        call: Call,
        mut choice: Option<&mut ReplicaChoice>,
        request: F,
    ) -> Result<T, Error>
    where
        F: Fn(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        let wait = call.wait;
        let timeout = attempt_timeout(call.timeout);
        let mut call = call;
        call.place.get_or_insert_with(|| self.topology().place(PartitionId { topic, index: partition }));
        let mut attempts = Attempts::new(call);
        loop {
            let epoch = self.topology().leader_epoch(topic, partition);
            let asked = match &mut choice {
                Some(choice) => choice.pick(&self.topology().replicas(topic, partition), Instant::now()),
                None => self.topology().leader(topic, partition).map(|(node, address)| Located {
                    node,
                    address,
                    leads: true,
                }),
            };
            attempts.ask(asked.as_ref().map(|replica| replica.node));
            let tried = match &asked {
                Some(replica) => {
                    let deadline = attempts.attempt_deadline(Duration::ZERO);
                    match self.topic_connection(topic, replica.node, &replica.address, timeout, deadline).await {
                        Ok(connection) => connection.call(attempts.attempt_deadline(wait), &request).await,
                        Err(failure) => Err(failure),
                    }
                }
                None => Err(no_leader(partition)),
            };
            let failure = match tried {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let failure = match asked {
                Some(Located { node, leads: true, .. }) => self.note_failure(topic, partition, node, failure),
                _ => failure,
            };
            if let Some(choice) = &mut choice
                && may_pass_elsewhere(&failure)
            {
                choice.avoid_current(Instant::now());
            }
            let failure = match failure {
                // The node may not know the topic or partition yet. Only the metadata decides whether it exists.
                CallFailure::Refused(refusal) if must_verify(&refusal) => {
                    CallFailure::Refused(ApiError::new(ErrorCode::NotReady, refusal.message))
                }
                failure => failure,
            };
            let deadline = attempts.deadline();
            let pause = attempts.pause(&failure, || self.describe_addresses());
            let looked = self.look_for_leader(PartitionId { topic, index: partition }, epoch, deadline, pause).await?;
            if let Refreshed::Gone(refusal) = looked {
                return Err(attempts.refused(refusal));
            }
        }
    }

    /// Learns from a failed call to a supposed leader which node to try next.
    pub(crate) fn note_failure(
        &self,
        topic: TopicId,
        partition: PartitionIndex,
        node: NodeId,
        failure: CallFailure,
    ) -> CallFailure {
        let named = match &failure {
            CallFailure::Refused(ApiError { code: ErrorCode::NotLeader, leader: Some(leader), .. })
                if self.pool.connector.socket.is_some() =>
            {
                return out_of_reach(*leader);
            }
            CallFailure::Refused(refusal) if refusal.code == ErrorCode::NotLeader => refusal.leader,
            CallFailure::Refused(_) => return failure,
            CallFailure::Unreachable(_) | CallFailure::Unknown(_) => None,
        };
        self.topology_mut().suggest(topic, partition, node, named);
        failure
    }

    /// A connection to the leader. `timeout` is that of one attempt, so that time is left for another leader.
    pub(crate) async fn leader_connection(
        &self,
        topic: TopicId,
        partition: PartitionIndex,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<(NodeId, Connection), CallFailure> {
        let leader = self.topology().leader(topic, partition);
        let Some((node, address)) = leader else {
            return Err(no_leader(partition));
        };
        match self.topic_connection(topic, node, &address, timeout, deadline).await {
            Ok(connection) => Ok((node, connection)),
            Err(failure) => Err(self.note_failure(topic, partition, node, failure)),
        }
    }

    /// A connection to the replica that `choice` picks, if there is one. A request to the replica reports why there is
    /// none.
    pub(crate) async fn replica_connection(
        &self,
        topic: TopicId,
        partition: PartitionIndex,
        choice: &mut ReplicaChoice,
        timeout: Duration,
        deadline: Instant,
    ) -> Option<Connection> {
        let replica = choice.pick(&self.topology().replicas(topic, partition), Instant::now())?;
        self.topic_connection(topic, replica.node, &replica.address, timeout, deadline).await.ok()
    }

    /// The connection to a node for requests that name a topic by its ID.
    async fn topic_connection(
        &self,
        topic: TopicId,
        node: NodeId,
        address: &Address,
        timeout: Duration,
        deadline: Instant,
    ) -> Result<Connection, CallFailure> {
        let connection = match self.separates_groups.load(Ordering::Relaxed) && self.coordinators.get() == Some(&topic)
        {
            true => self.pool.get_second(address, node, deadline).await?,
            false => self.pool.get(address, Some(node), deadline).await?,
        };
        self.confirm_topic(connection, topic, timeout, deadline).await
    }

    pub(super) async fn connection(&self, address: &Address, deadline: Instant) -> Result<Connection, CallFailure> {
        self.pool.get(address, None, deadline).await
    }

    /// All addresses, those of registered nodes first: seeds may be out of date.
    pub(super) fn addresses(&self) -> Vec<Address> {
        let mut addresses: Vec<Address> = self.topology().addresses().cloned().collect();
        for seed in &self.seeds {
            if !addresses.contains(seed) {
                addresses.push(seed.clone());
            }
        }
        addresses
    }

    fn address_of_turn(&self, turn: usize) -> Address {
        // Try the seeds first, in the given order: a user who specifies a node expects that node.
        let mut addresses = self.seeds.clone();
        addresses.extend(self.topology().addresses().filter(|address| !self.seeds.contains(address)).cloned());
        let index = turn % addresses.len();
        addresses.swap_remove(index)
    }

    fn describe_addresses(&self) -> String {
        if let Some(path) = &self.pool.connector.socket {
            return path.display().to_string();
        }
        self.addresses().iter().map(Address::to_string).collect::<Vec<_>>().join(", ")
    }
}

fn no_leader(partition: PartitionIndex) -> CallFailure {
    CallFailure::Refused(ApiError::not_leader(format!("no node reports a leader for partition {partition}"), None))
}

/// Returns the error for a partition whose leader cannot be reached through the admin socket.
fn out_of_reach(leader: NodeId) -> CallFailure {
    let message = format!(
        "the leader is node {leader}, and the admin socket reaches only its own node: use the socket of node \
         {leader}, or connect to a client address and log in"
    );
    CallFailure::Refused(ApiError::new(ErrorCode::InvalidRequest, message))
}

/// Returns true if the call may succeed on another replica.
fn may_pass_elsewhere(failure: &CallFailure) -> bool {
    match failure {
        CallFailure::Refused(refusal) => refusal.is_retryable() || must_verify(refusal),
        CallFailure::Unreachable(_) | CallFailure::Unknown(_) => true,
    }
}

/// Rejections that only the metadata can confirm: a node may lag behind what the client knows.
pub(crate) fn must_verify(refusal: &ApiError) -> bool {
    matches!(refusal.code, ErrorCode::UnknownTopic | ErrorCode::UnknownPartition)
}
