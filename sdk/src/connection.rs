//! One tarpc connection to one node.

use std::{
    collections::HashMap,
    io::ErrorKind,
    ops::Deref,
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use quorate_cluster_config::{
    Address, TopicId, TransactionalId,
    limits::{CLIENT_FRAME_BYTES_MAX, REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX},
};
use quorate_protocol::{
    ApiError, COMPACTION_SINCE, ErrorCode, FetchRequest, IDENTITY_SINCE, InTransaction, Isolation, MessageTransport,
    NodeIdentity, ParkedFetch, ProduceRequest, ProduceResponse, QuorateApiClient, SparseFetchResponse,
    TRANSACTIONS_SINCE,
};
use tarpc::{
    client::{self, RpcError},
    context::Context,
};
use tokio::{sync::OnceCell, time::timeout_at};

use crate::{
    connector::Connector,
    routing::{Found, Parking},
    transaction::not_upgraded,
};

/// The maximum number of requests per connection that wait to be written. They hold batches, so this bounds memory.
const REQUESTS_PENDING_MAX: usize = 64;
/// The client waits this much longer than the node, because the node's error is more informative than a timeout.
pub(crate) const ANSWER_GRACE: Duration = Duration::from_millis(100);

/// The longest round trip that counts as distance.
const ROUND_TRIP_MAX: Duration = Duration::from_millis(500);
/// The round trips that are added to that: one to the node, and one for the majority that it waits for.
const GRACE_ROUND_TRIPS: u32 = 2;

/// The first version of the client protocol in which nodes keep parked fetches.
const PARKS_SINCE: u16 = 8;

/// The cause of a failed attempt.
#[derive(Clone, Debug)]
pub(crate) enum CallFailure {
    /// The node responded with an error.
    Refused(ApiError),
    /// No connection: the request was certainly not sent.
    Unreachable(String),
    /// The connection was lost or the node did not respond: the request may or may not have taken effect.
    Unknown(String),
}

impl CallFailure {
    /// Returns true if the request may have taken effect.
    pub(crate) fn may_have_effects(&self) -> bool {
        match self {
            Self::Refused(refusal) => !refusal.has_no_side_effects(),
            Self::Unreachable(_) => false,
            Self::Unknown(_) => true,
        }
    }

    /// Converts the failure of a check that precedes the caller's request, which was therefore not sent.
    pub(crate) fn before_sending(self) -> Self {
        if self.may_have_effects() { Self::Unreachable(self.reason().to_owned()) } else { self }
    }

    pub(crate) fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Refused(refusal) => Some(refusal.code),
            Self::Unreachable(_) | Self::Unknown(_) => None,
        }
    }

    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::Refused(refusal) => &refusal.message,
            Self::Unreachable(reason) | Self::Unknown(reason) => reason,
        }
    }
}

/// The RPC client for one node.
#[derive(Clone, Debug)]
pub(crate) struct NodeApi {
    calls: QuorateApiClient,
    /// The negotiated protocol version. Sending a request from a newer version would close the connection.
    pub(crate) version: u16,
}

impl NodeApi {
    /// Fetches batches, also from the compacted part of a partition. Nodes that run older builds have no such part.
    pub(crate) async fn fetch_across_gaps(
        self,
        context: Context,
        request: FetchRequest,
        isolation: Isolation,
    ) -> Result<Result<SparseFetchResponse, ApiError>, RpcError> {
        if isolation == Isolation::Uncommitted && self.version >= TRANSACTIONS_SINCE {
            return self.fetch_uncommitted(context, request).await;
        }
        if self.version >= COMPACTION_SINCE {
            let mut fetched = self.fetch_sparse(context, request).await?;
            // An older node reports 0 during the first pass, which now means that only transactions left the gaps.
            if let (Ok(SparseFetchResponse { compacted: Some(range), .. }), ..TRANSACTIONS_SINCE) =
                (&mut fetched, self.version)
            {
                range.clean_to = range.clean_to.max(1);
            }
            return Ok(fetched);
        }
        Ok(self.fetch(context, request).await?.map(|response| SparseFetchResponse { response, compacted: None }))
    }

    /// Appends a batch, in the open transaction of `id` if there is one.
    pub(crate) async fn produce_in(
        self,
        id: Option<TransactionalId>,
        context: Context,
        request: ProduceRequest,
    ) -> Result<Result<ProduceResponse, ApiError>, RpcError> {
        match id {
            None => self.produce(context, request).await,
            Some(_) if self.version < TRANSACTIONS_SINCE => Ok(Err(not_upgraded())),
            Some(id) => self.produce_in_transaction(context, InTransaction { id, request }).await,
        }
    }
}

impl Deref for NodeApi {
    type Target = QuorateApiClient;

    fn deref(&self) -> &QuorateApiClient {
        &self.calls
    }
}

/// A connection to one node; clones share it. Requests are written in the order in which their futures are first
/// polled.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    address: Address,
    api: NodeApi,
    health: Arc<Health>,
    /// Started by the first fetch that is parked.
    parking: Arc<OnceLock<Parking>>,
    /// At most one for each topic that the client knew when it connected.
    confirmations: Arc<Mutex<HashMap<TopicId, Arc<OnceCell<()>>>>>,
}

#[derive(Debug)]
struct Health {
    opened: Instant,
    closed: AtomicBool,
    /// Milliseconds from `opened` to the last response.
    last_answer_ms: AtomicU64,
    /// The shortest time that the handshake or a request has taken, in milliseconds.
    round_trip_ms: AtomicU64,
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl Connection {
    /// Connects and performs the handshake.
    pub(crate) async fn open(address: &Address, connector: &Connector, deadline: Instant) -> Result<Self, CallFailure> {
        let now = Instant::now();
        let (stream, version) = connector.connect(address, deadline).await?;

        let mut config = client::Config::default();
        config.max_in_flight_requests = REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX;
        config.pending_request_buffer = REQUESTS_PENDING_MAX;
        let new = QuorateApiClient::new(config, MessageTransport::new(stream, CLIENT_FRAME_BYTES_MAX));
        let health = Arc::new(Health {
            opened: now,
            closed: AtomicBool::new(false),
            last_answer_ms: AtomicU64::new(0),
            round_trip_ms: AtomicU64::new(millis(now.elapsed().min(ROUND_TRIP_MAX))),
        });
        let closing = Arc::clone(&health);
        let peer = address.clone();
        let dispatch = new.dispatch;
        tokio::spawn(async move {
            let ended = dispatch.await;
            closing.closed.store(true, Ordering::Release);
            match ended {
                Ok(()) => tracing::debug!(%peer, "connection closed"),
                Err(error) => tracing::debug!(%peer, %error, "connection lost"),
            }
        });
        let api = NodeApi { calls: new.client, version };
        Ok(Self { address: address.clone(), api, health, parking: Arc::default(), confirmations: Arc::default() })
    }

    /// Asks which node this is. A failure means that no request of the caller was sent.
    pub(crate) async fn identify(&self, deadline: Instant) -> Result<NodeIdentity, CallFailure> {
        let ask = |api: NodeApi, context| async move {
            match api.version {
                IDENTITY_SINCE.. => api.identity(context).await,
                _ => Ok(api.cluster_info(context).await?.map(NodeIdentity::from)),
            }
        };
        self.call(deadline, ask).await.map_err(CallFailure::before_sending)
    }

    pub(crate) fn address(&self) -> &Address {
        &self.address
    }

    pub(crate) fn opened(&self) -> Instant {
        self.health.opened
    }

    /// Returns the time after a request's deadline within which the node's response may still arrive.
    pub(crate) fn grace(&self) -> Duration {
        ANSWER_GRACE + Duration::from_millis(self.health.round_trip_ms.load(Ordering::Relaxed)) * GRACE_ROUND_TRIPS
    }

    pub(crate) fn has_confirmed(&self, topic: TopicId) -> bool {
        self.confirmations.lock().get(&topic).is_some_and(|cell| cell.initialized())
    }

    /// Returns the cell that is set once the node has confirmed the name of a topic.
    pub(crate) fn confirmation(&self, topic: TopicId) -> Arc<OnceCell<()>> {
        Arc::clone(self.confirmations.lock().entry(topic).or_default())
    }

    /// Returns true if calls on it can still succeed.
    pub(crate) fn is_usable(&self) -> bool {
        !self.health.closed.load(Ordering::Acquire)
    }

    /// Waits at the node until the partition has records. One request covers all parked fetches. Returns `None` if the
    /// caller must send a regular fetch.
    pub(crate) async fn park(&self, fetch: ParkedFetch) -> Option<Found> {
        if self.api.version < PARKS_SINCE {
            return None;
        }
        // The copy omits the parking handle, so that the connection can close while the parking task still holds it.
        let connection = || Self { parking: Arc::default(), ..self.clone() };
        self.parking.get_or_init(|| Parking::start(connection())).park(fetch).await
    }

    /// Sends one request. The node times out at `deadline`; no response by then is [`CallFailure::Unknown`].
    pub(crate) async fn call<T, F, Fut>(&self, deadline: Instant, request: F) -> Result<T, CallFailure>
    where
        F: FnOnce(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        self.call_in_turn(deadline, deadline, request).await
    }

    /// Sends a request that may be queued behind others. As long as the node responds to other requests, keeps waiting
    /// until `last`, because a node throttles the requests of a user who is over quota.
    pub(crate) async fn call_in_turn<T, F, Fut>(
        &self,
        deadline: Instant,
        last: Instant,
        request: F,
    ) -> Result<T, CallFailure>
    where
        F: FnOnce(NodeApi, Context) -> Fut,
        Fut: Future<Output = Result<Result<T, ApiError>, RpcError>>,
    {
        let started = Instant::now();
        let wait_max = deadline.saturating_duration_since(started);
        let mut context = Context::current();
        let grace = self.grace();
        context.deadline = last + grace;
        let mut asked = pin!(request(self.api.clone(), context));
        let mut since = started;
        let mut until = deadline;
        let answer = loop {
            // tarpc counts the deadline from the moment it writes the request; waiting to be written must count too.
            let answer = timeout_at((until + grace + ANSWER_GRACE).into(), &mut asked).await;
            if answer.is_ok() || until >= last || self.is_silent_since(since) {
                break answer;
            }
            since = Instant::now();
            until = last.min(until + wait_max);
        };
        match answer {
            Ok(Ok(answer)) => {
                let now = Instant::now();
                self.health.last_answer_ms.fetch_max(millis(now - self.health.opened), Ordering::AcqRel);
                self.health.round_trip_ms.fetch_min(millis(now - started), Ordering::Relaxed);
                answer.map_err(CallFailure::Refused)
            }
            Ok(Err(RpcError::DeadlineExceeded)) | Err(_) => {
                // A peer behind a network failure never closes the connection, and TCP is slow to notice that the
                // network is back. A new connection recovers immediately.
                if self.is_silent_since(since) {
                    self.health.closed.store(true, Ordering::Release);
                }
                let waited = started.elapsed();
                Err(CallFailure::Unknown(format!("{} did not respond within {waited:.1?}", self.address)))
            }
            // The node did not start this request: the connection already has its maximum of requests in progress.
            Ok(Err(RpcError::Server(error))) if error.kind == ErrorKind::WouldBlock => {
                let message = format!(
                    "{} is at its limit of {REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX} in-flight requests from this \
                     client; try again",
                    self.address
                );
                Err(CallFailure::Refused(ApiError::new(ErrorCode::Overloaded, message)))
            }
            // The response exceeds the message size limit. Only reads have such large responses, so the request changed
            // nothing.
            Ok(Err(RpcError::Server(error))) if error.kind == ErrorKind::InvalidData => {
                Err(CallFailure::Refused(ApiError::new(ErrorCode::TooLarge, error.detail)))
            }
            Ok(Err(RpcError::Server(error))) => Err(CallFailure::Unknown(format!("{}: {error}", self.address))),
            // The request is larger than a message may be, and was not sent.
            Ok(Err(RpcError::Send(error))) => {
                let message = format!("the request cannot be sent: {error}");
                Err(CallFailure::Refused(ApiError::new(ErrorCode::TooLarge, message)))
            }
            Ok(Err(error)) => {
                self.health.closed.store(true, Ordering::Release);
                Err(CallFailure::Unknown(format!("the connection to {} was lost: {error}", self.address)))
            }
        }
    }

    /// Returns true if no response has arrived since then.
    fn is_silent_since(&self, since: Instant) -> bool {
        let last_answer =
            self.health.opened + Duration::from_millis(self.health.last_answer_ms.load(Ordering::Acquire));
        last_answer <= since
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::NodeId;
    use quorate_protocol::{Condition, ProduceRequest, QuorateApiRequest, QuorateApiResponse, VERSION_MAX};

    use super::*;
    use crate::test_node;

    const TIMEOUT: Duration = Duration::from_secs(5);

    /// Connects to a node that runs at most `requests_max` requests concurrently and responds to each with 7.
    async fn connected(requests_max: usize) -> Connection {
        let address = test_node::start(VERSION_MAX, requests_max, |_| QuorateApiResponse::Rebalance(Ok(7)));
        Connection::open(&address, &Connector::default(), Instant::now() + TIMEOUT).await.unwrap()
    }

    async fn ask(connection: &Connection) -> Result<u64, CallFailure> {
        connection.call(Instant::now() + TIMEOUT, |api, context| async move { api.rebalance(context).await }).await
    }

    #[tokio::test]
    async fn a_request_beyond_the_limit_of_its_connection_had_no_effect_and_may_be_tried_again() {
        let connection = connected(0).await;
        let failure = ask(&connection).await.unwrap_err();
        assert!(!failure.may_have_effects(), "{failure:?}");
        assert!(matches!(&failure, CallFailure::Refused(refusal) if refusal.is_retryable()), "{failure:?}");
        assert!(connection.is_usable());
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn who_waits_behind_others_is_not_given_up_as_long_as_those_are_answered() {
        const WAIT_MAX: Duration = Duration::from_millis(1_500);
        // Serialized, as when a node throttles a user who is over quota.
        let turn = Arc::new(std::sync::Mutex::new(()));
        let address = test_node::start(VERSION_MAX, 64, move |_| {
            tokio::task::block_in_place(|| {
                let _turn = turn.lock().unwrap();
                std::thread::sleep(WAIT_MAX / 8);
            });
            QuorateApiResponse::Rebalance(Ok(7))
        });
        let connection = Connection::open(&address, &Connector::default(), Instant::now() + TIMEOUT).await.unwrap();
        let now = Instant::now();
        let calls = (0..12).map(|_| {
            connection.call_in_turn(now + WAIT_MAX, now + 10 * TIMEOUT, |api, context| async move {
                api.rebalance(context).await
            })
        });
        assert!(futures::future::join_all(calls).await.into_iter().all(|answer| answer.is_ok_and(|seven| seven == 7)));
    }

    #[tokio::test]
    async fn a_request_that_fits_into_no_message_fails_alone() {
        let connection = connected(8).await;
        let batch = vec![0; CLIENT_FRAME_BYTES_MAX].into();
        let request =
            ProduceRequest { topic: TopicId(1), partition: 0, batch, expected_end_offset: None, timeout: TIMEOUT };
        let produce = |api: NodeApi, context| async move { api.produce(context, request).await };
        let failure = connection.call(Instant::now() + TIMEOUT, produce).await.unwrap_err();
        assert_eq!((failure.code(), failure.may_have_effects()), (Some(ErrorCode::TooLarge), false), "{failure:?}");
        assert!(failure.reason().contains("exceed the message size limit of 16777216"), "{failure:?}");
        assert!(connection.is_usable());
        assert_eq!(ask(&connection).await.unwrap(), 7);
    }
    #[tokio::test]
    async fn an_answer_that_fits_into_no_message_fails_alone() {
        let loud = Condition {
            node: NodeId(1),
            kind: "loud".into(),
            unhealthy: false,
            message: "x".repeat(CLIENT_FRAME_BYTES_MAX),
        };
        let address = test_node::start(VERSION_MAX, 8, move |request| match request {
            QuorateApiRequest::Conditions {} => QuorateApiResponse::Conditions(Ok(vec![loud.clone()])),
            _ => QuorateApiResponse::Rebalance(Ok(7)),
        });
        let connection = Connection::open(&address, &Connector::default(), Instant::now() + TIMEOUT).await.unwrap();
        let conditions = |api: NodeApi, context| async move { api.conditions(context).await };
        let failure = connection.call(Instant::now() + TIMEOUT, conditions).await.unwrap_err();
        assert_eq!((failure.code(), failure.may_have_effects()), (Some(ErrorCode::TooLarge), false), "{failure:?}");
        assert_eq!(ask(&connection).await.unwrap(), 7);
    }
}
