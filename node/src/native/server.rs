//! Serves one connection of the native protocol: it authorizes requests, and keeps appends in order.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::StreamExt;
use quorate_cluster_config::{Name, TopicId, TransactionalId, limits};
use quorate_metadata::{MetadataState, TopicAccess, TopicRow};
use quorate_node_broker::{
    access,
    coordinators::Connection,
    partitions::{
        append,
        append_order::{AppendQueue, QueuedAppend},
    },
    quotas::{Gate, RequestKind},
    session::ClientSession,
    transactions::Writer,
};
use quorate_node_cluster::net::Stream;
use quorate_protocol::{
    ApiError, ClientProtocol, ConditionalProduce, ErrorCode, ProduceRequest, ProduceResponse, QuorateApi,
    QuorateApiRequest, QuorateApiResponse, has_key, with_private_key,
};
use tarpc::{
    ClientMessage,
    server::{BaseChannel, Channel, Serve, serve as serve_with},
};
use tokio::time::{Instant, timeout};

use super::{
    log,
    parked_fetches::Parked,
    permissions,
    transport::{ObservedTransport, ReadPause, ReadPauses, count_error},
};

/// The time for which a client whose login was revoked still receives responses to its earlier requests.
pub(crate) const REVOCATION_GRACE: Duration = Duration::from_millis(500);

/// The state of one connection. It is cloned for each request.
#[derive(Clone, Debug)]
pub(super) struct Server {
    pub(super) session: Arc<ClientSession>,
    /// The negotiated protocol version.
    pub(super) version: u16,
    /// Lets coordinators check whether the connection is still open.
    pub(super) connection: Connection,
    pub(super) parked: Arc<Parked>,
}

/// Serves a connection that has completed its handshake, until it closes or its credentials are revoked.
pub(crate) async fn serve(session: ClientSession, version: u16, stream: Stream) {
    let _seen = session.begin(ClientProtocol::Quorate(version));
    let session = Arc::new(session);
    let server = Server { session: session.clone(), version, connection: Connection::new(), parked: Arc::default() };
    let mut serving = Box::pin(server.serve_requests(stream));
    tokio::select! {
        () = &mut serving => {}
        why = access::until_revoked(&session.broker.cluster, &session.access) => {
            log::CLOSED_CLIENT.count(why);
            // An administrator who replaces their own password must still receive the new one.
            drop(timeout(REVOCATION_GRACE, serving).await);
        }
    }
}

impl Server {
    async fn serve_requests(mut self, stream: Stream) {
        let alive = Arc::new(());
        self.connection = Arc::downgrade(&alive);
        let transport = quorate_protocol::MessageTransport::new(stream, limits::CLIENT_FRAME_BYTES_MAX);
        let transport = transport.for_clients(Arc::new(self.session.memory()));
        let pauses = ReadPauses::default();
        let transport = ObservedTransport {
            transport,
            pauses: pauses.clone(),
            gate: Gate::new(self.session.account.clone()),
            kind_of,
            waiting: None,
            alive: Some(alive),
            on_response: count_error,
        };
        let channel = BaseChannel::with_defaults(transport)
            .max_concurrent_requests(limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX);
        let mut requests = pin!(channel.requests());
        let mut appends = AppendQueue::default();
        while let Some(request) = requests.next().await {
            let request = match request {
                Ok(request) => request,
                Err(error) => {
                    tracing::debug!(%error, "a client connection ended");
                    return;
                }
            };
            if let Err(error) = self.authorize(&request.get().message) {
                let response = permissions::error_response(&request.get().message, error);
                tokio::spawn(request.execute(serve_with(move |_, _| async move { Ok(response) })));
                continue;
            }
            let busy = self.session.activity.begin();
            // Appends are queued here, in arrival order. Requests may complete in any order.
            if let Some((append, id)) = append_of(&request.get().message) {
                let respond =
                    if id.is_some() { QuorateApiResponse::ProduceInTransaction } else { QuorateApiResponse::Produce };
                let queued = match self.check(append.clone(), id.cloned()) {
                    Ok(checked) => {
                        // Otherwise the connection's other requests are read, so that they can overtake its appends.
                        let must_pause = checked.is_waiting() && self.session.append_budget().is_scarce();
                        let pause = must_pause.then(|| pauses.begin());
                        appends.take(checked.partition, append_in_turn(checked, pause, self.connection.clone())).await
                    }
                    Err(error) => QueuedAppend::Taken(Err(error)),
                };
                tokio::spawn(request.execute(serve_with(move |_, _| async move {
                    let result = match queued.taken().await {
                        Ok(admitted) => admitted.finish().await,
                        Err(rejection) => Err(rejection.into()),
                    };
                    drop(busy);
                    Ok(respond(result))
                })));
            } else {
                let server = self.clone();
                let queued = self.session.queue_request();
                let serving = request.execute(serve_with(move |context, request| async move {
                    let session = server.session.clone();
                    session.in_turn(queued, pin!(server.serve().serve(context, request))).await
                }));
                tokio::spawn(async move {
                    serving.await;
                    drop(busy);
                });
            }
        }
    }

    /// Charges and authorizes a request before any work is done for it.
    fn authorize(&self, request: &QuorateApiRequest) -> Result<(), ApiError> {
        // A registered node has all users that existed when it registered. Before that, its metadata may contain no
        // users, like that of a cluster without authentication.
        let state = self.session.joined()?.metadata.state();
        let records = match request {
            QuorateApiRequest::ProduceIf { request } | QuorateApiRequest::ProduceIfFirstAttempt { request } => {
                request.request.batch.len()
            }
            QuorateApiRequest::AppendMirrored { request } => request.batches.len(),
            request => append_of(request).map_or(0, |(append, _)| append.batch.len()),
        };
        self.session.account.charge_request(&state, records);
        let allowed = permissions::check(request, |requirement| self.session.access.check(&state, requirement));
        allowed.map_err(|error| error.for_version(self.version))
    }

    /// Returns a filter for the topics that are visible to the client.
    pub(super) fn visible(&self) -> impl Fn(&MetadataState, &TopicRow) -> bool + Send + Sync {
        |state, topic| self.session.access.sees(state, topic)
    }

    pub(super) async fn append_if(
        &self,
        request: ConditionalProduce,
        may_be_retry: bool,
        deadline: Instant,
    ) -> Result<ProduceResponse, ApiError> {
        // The outcome reveals whether the key exists. A check that passes would be audited as a read.
        if self.lacks_read(request.request.topic)? {
            let read = access::Requirement::Topic { id: request.request.topic, named: None, access: TopicAccess::Read };
            self.session.access.check(&self.session.joined()?.metadata.state(), read)?;
        }
        let checked = self.check(request.request, None)?;
        // Boxed, to keep the future of all other requests small.
        Ok(Box::pin(checked.append_if(self.session.joined()?, request.last_offset, may_be_retry, deadline)).await?)
    }

    fn lacks_read(&self, topic: TopicId) -> Result<bool, ApiError> {
        let state = self.session.joined()?.metadata.state();
        Ok(state.topic(topic).is_some_and(|topic| self.session.access.on_topic(&state, topic) < TopicAccess::Read))
    }

    pub(super) fn check(
        &self,
        mut append: ProduceRequest,
        id: Option<TransactionalId>,
    ) -> Result<append::Checked, append::AppendRejection> {
        // With another writer's idempotency key, the response would confirm a guess of its records.
        if has_key(&append.batch) && self.lacks_read(append.topic)? {
            append.batch =
                with_private_key(append.batch, self.session.access.identity().user().map_or("", Name::as_str));
        }
        let writer = id.map(|id| Writer { id, adds: true });
        append::check(self.session.joined()?, &self.session, append, append::Author::Sdk(self.version), writer, None)
    }
}

/// Appends a batch, and ends the `pause` of its connection as soon as it has had its turn.
async fn append_in_turn(
    mut checked: append::Checked,
    pause: Option<ReadPause>,
    connection: Connection,
) -> Result<append::Admitted, append::AppendRejection> {
    let has_waited = checked.is_waiting();
    checked.wait_for_turn().await;
    drop(pause);
    if has_waited && connection.strong_count() == 0 {
        return Err(ApiError::new(ErrorCode::Overloaded, "the connection was closed while the batch waited").into());
    }
    checked.append().await
}

/// Returns the kind of a request, which selects the quotas that delay it.
fn kind_of(message: &ClientMessage<QuorateApiRequest>) -> RequestKind {
    use QuorateApiRequest as Call;
    let ClientMessage::Request(request) = message else { return RequestKind::Other };
    match request.message {
        Call::Produce { .. }
        | Call::ProduceInTransaction { .. }
        | Call::AppendMirrored { .. }
        | Call::ProduceIf { .. }
        | Call::ProduceIfFirstAttempt { .. } => RequestKind::Write,
        Call::Fetch { .. }
        | Call::FetchAny { .. }
        | Call::FetchSparse { .. }
        | Call::FetchUncommitted { .. }
        | Call::ReadKey { .. } => RequestKind::Read,
        _ => RequestKind::Other,
    }
}

/// Returns the append in a request, with its transactional id.
fn append_of(request: &QuorateApiRequest) -> Option<(&ProduceRequest, Option<&TransactionalId>)> {
    match request {
        QuorateApiRequest::Produce { request } => Some((request, None)),
        QuorateApiRequest::ProduceInTransaction { request } => Some((&request.request, Some(&request.id))),
        _ => None,
    }
}
