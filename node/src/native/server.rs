//! Connections of clients.

use std::{pin::pin, sync::Arc, time::Duration};

use futures::StreamExt;
use quorate_cluster_config::{NodeId, ProducerId, TopicId, limits};
use quorate_metadata::{GroupAccess, MetadataState, TopicAccess, TopicRow};
use quorate_protocol::{
    AddNodeRequest, AlterTopicRequest, ApiError, AuthorityChange, AuthorityInfo, CertificateInfo, ClientProtocol,
    ClusterInfo, Condition, CoordinatorRequest, CreateTopicRequest, DeleteTopicRequest, DrainRequest, FetchAnyRequest,
    FetchAnyResponse, FetchRequest, FetchResponse, GroupResponse, HandshakeError, OffsetsRequest, OffsetsResponse,
    OutlookInfo, PartitionCountRequest, ProduceRequest, ProduceResponse, QuorateApi, QuorateApiRequest,
    QuorateApiResponse, RecoverRequest, ReleaseRequest, RemoveNodeRequest, SecurityRequest, SecurityResponse,
    TasksResponse, TopicInfo, TopicsPage, TopicsPageRequest, TopicsRequest, TopicsResponse, TrimRequest, TrimResponse,
    VERSION_MIN,
    tls::{ClientCertificate, is_tls},
};
use tarpc::{
    context::Context,
    server::{BaseChannel, Channel, serve},
};
use tokio::{
    io::{AsyncReadExt, join, split},
    sync::Semaphore,
    time::{Instant, error::Elapsed, timeout, timeout_at},
};

use super::{
    admin::{self, work_until},
    begun::Begun,
    budget::{Claim, ClientBudget},
    caller::{Caller, Channel as Protection, Who},
    certificates, errors, fetch,
    greeting::greet,
    guests::{Guest, Guests},
    listener::ClientListener,
    memory::ClientMemory,
    origin::Origin,
    parked::{self, Parked},
    partition_count,
    places::{Place, Places},
    produce, recovery, release, security, trim,
    usage::{Account, Gate},
    watched::{Watched, count_refusal},
};
use crate::{
    access::{self, Access, Need},
    cluster::{Cluster, Member},
    coordinators::{self, Connection},
    kafka,
    logins::recognise,
    net::{Listener, Stream},
    strangers,
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Connections beyond the limit that get a refusal at the same time. Further ones are just closed.
const REFUSALS_MAX: usize = 64;
/// How long a client whose login is gone still gets the answers to what it has asked before.
const LAST_ANSWERS_MAX: Duration = Duration::from_millis(500);
/// After an error of `accept` (out of file descriptors, say).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves the client port.
#[derive(Clone, Debug)]
pub(crate) struct ClientServer {
    pub(crate) cluster: Arc<Cluster>,
    /// The listener that the clients come by.
    pub(crate) listener: ClientListener,
    /// The client.
    pub(crate) caller: Caller,
    /// What the connection does, as far as others may have its place.
    pub(crate) guest: Arc<Guest>,
    /// What the client may do.
    pub(crate) access: Arc<Access>,
    /// What its user has used of this node.
    pub(crate) account: Arc<Account>,
    /// Whose the client is, as far as the memory of the node is shared out.
    pub(super) origin: Origin,
    /// Whether the connection has one of the places for all.
    pub(super) has_place: bool,
    /// The version of the client protocol that was agreed on.
    version: u16,
    /// The client's connection, once there is one.
    connection: Connection,
    /// The fetches that wait at the node for this connection.
    parked: Arc<Parked>,
}

impl ClientServer {
    pub(super) fn new(cluster: Arc<Cluster>, listener: ClientListener, caller: Caller) -> Self {
        let access = Arc::new(Access::of(cluster.audit().clone(), caller.from.ip()));
        Self {
            cluster,
            listener,
            origin: caller.from.into(),
            caller,
            guest: Arc::default(),
            access,
            account: Arc::default(),
            has_place: true,
            version: VERSION_MIN,
            connection: Connection::new(),
            parked: Arc::default(),
        }
    }

    /// What this client may claim of the node's memory for requests.
    pub(crate) fn memory(&self) -> ClientMemory {
        self.cluster.request_memory().of(self.origin)
    }

    /// What this client may claim of the bytes of appends in flight.
    pub(crate) fn append_budget(&self, member: &Member) -> ClientBudget {
        member.append_bytes.of(self.origin)
    }

    /// What this client may claim of the bytes of fetched records that wait to be sent.
    pub(crate) fn fetch_budget(&self, member: &Member) -> ClientBudget {
        member.fetch_bytes.of(self.origin)
    }

    /// Serves all clients that come by a listener.
    pub(crate) async fn run(cluster: Arc<Cluster>, by: ClientListener, mut listener: Box<dyn Listener>) {
        let guests = by.guests(&cluster);
        let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
        loop {
            let (stream, from) = match listener.accept().await {
                Ok(accepted) => accepted,
                Err(error) => {
                    strangers::CANNOT_ACCEPT.count(format_args!("client port: {error}"));
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let place = guests.find_place(from.into());
            let refusal = match &place {
                Some(_) => None,
                None => match refusals.clone().try_acquire_owned() {
                    Ok(refusal) => Some(refusal),
                    Err(_) => continue,
                },
            };
            let server = Self::new(cluster.clone(), by.clone(), by.caller(from));
            let guests = guests.clone();
            tokio::spawn(async move {
                let place = match place {
                    Some(place) => Some(place),
                    None => guests.make_room(from.into()).await,
                };
                // Those with a place are not refused.
                let _refusal = refusal.filter(|_| place.is_none());
                server.receive(stream, guests, place).await;
            });
        }
    }

    /// Serves a connection, unless it has to make room for another.
    pub(super) async fn receive(mut self, stream: Stream, guests: Arc<Guests>, place: Option<Claim>) {
        let Some(place) = place else {
            // Administrators may still get in.
            return Self { has_place: false, ..self }.answer(stream).await;
        };
        let Some(visit) = guests.admit(self.caller.from.into(), place).await else { return };
        self.guest = visit.guest.clone();
        tokio::select! {
            () = self.answer(stream) => {}
            () = visit.guest.sent_away() => tracing::debug!("an idle client connection has made room for another"),
        }
    }

    async fn answer(self, stream: Stream) {
        if let Err(error) = self.connection(stream).await {
            strangers::refused_client(&error);
        }
    }

    /// Serves a connection. Its first four bytes tell the protocols apart: ours begins with a word, Kafka's with the size of a
    /// message, and the word would be the size of a message of more than a GiB. TLS begins with a byte that neither has, and inside
    /// of it are the same protocols.
    async fn connection(mut self, mut stream: Stream) -> Result<(), HandshakeError> {
        let until = Instant::now() + HANDSHAKE_TIMEOUT;
        let first = first_bytes(&mut stream, until).await?;
        let mut is_certified = false;
        if is_tls(first[0]) {
            let accepting = self.cluster.certificates().client_port.accept(Begun::new(first, stream));
            let (secured, binding) = timeout_at(until, accepting).await.map_err(late)??;
            self.caller.channel = Protection::Tls { binding };
            if let Some(shown) = ClientCertificate::of(&secured) {
                self.recognise(&shown)?;
                is_certified = self.caller.who != Who::Anonymous;
            }
            stream = Box::new(secured);
        }
        // A certificate is watched from here on. Its client may put off the first request until another one has got the same name.
        let (cluster, access) = (self.cluster.clone(), self.access.clone());
        let revoked = async {
            let why = access::until_revoked(&cluster, &access).await;
            tokio::time::sleep(LAST_ANSWERS_MAX).await;
            strangers::CLOSED_CLIENT.count(why);
        };
        tokio::select! {
            ended = self.speak(stream, first, until) => ended,
            () = revoked, if is_certified => Ok(()),
        }
    }

    /// Speaks the protocol that the client begins with, inside of TLS if `first` was the beginning of that.
    async fn speak(mut self, mut stream: Stream, first: [u8; 4], until: Instant) -> Result<(), HandshakeError> {
        let first = if is_tls(first[0]) { first_bytes(&mut stream, until).await? } else { first };
        if kafka::is_size(first) {
            if !self.has_place {
                return Err(HandshakeError::TooManyConnections);
            }
            kafka::serve(self, stream, first).await;
            return Ok(());
        }
        let (reader, writer) = split(stream);
        let mut whole = join(first.as_slice().chain(reader), writer);
        let greeted = timeout_at(until, greet(&mut self, &mut whole)).await;
        let (_stay, version) = greeted.map_err(late)??;
        self.version = version;
        let (reader, writer) = whole.into_inner();
        self.serve_sdk(reader.into_inner().1.unsplit(writer)).await;
        Ok(())
    }

    /// Notes who the client is by its certificate. A login may follow, and counts instead.
    fn recognise(&mut self, shown: &ClientCertificate) -> Result<(), HandshakeError> {
        if self.caller.who == Who::Anonymous {
            // Without users nobody is known, and the client would stay a stranger.
            let member = self.member().map_err(|_| HandshakeError::NotReady)?;
            self.caller.who = recognise(member, self.caller.from.ip(), shown);
            self.access.show(shown.key());
            self.access.follow(&self.caller.who);
        }
        Ok(())
    }

    async fn serve_sdk(self, stream: Stream) {
        self.guest.enter();
        self.access.follow(&self.caller.who);
        let _visit = self.cluster.usage().anonymous.see(&self.caller, ClientProtocol::Quorate(self.version));
        let (cluster, access) = (self.cluster.clone(), self.access.clone());
        let mut answering = pin!(self.answer_all(stream));
        tokio::select! {
            () = &mut answering => {}
            why = access::until_revoked(&cluster, &access) => {
                strangers::CLOSED_CLIENT.count(why);
                // Administrators who replace their own password have to hear the new one.
                drop(timeout(LAST_ANSWERS_MAX, answering).await);
            }
        }
    }

    async fn answer_all(mut self, stream: Stream) {
        let alive = Arc::new(());
        self.connection = Arc::downgrade(&alive);
        let transport = quorate_protocol::MessageTransport::new(stream, limits::CLIENT_FRAME_BYTES_MAX);
        let transport = transport.for_clients(Arc::new(self.memory()));
        let transport =
            Watched { transport, gate: Gate::new(self.account.clone()), alive: Some(alive), look: count_refusal };
        let channel = BaseChannel::with_defaults(transport)
            .max_concurrent_requests(limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX);
        let mut requests = pin!(channel.requests());
        let mut places = Places::default();
        while let Some(request) = requests.next().await {
            let request = match request {
                Ok(request) => request,
                Err(error) => {
                    tracing::debug!(%error, "a client connection ended");
                    return;
                }
            };
            if let Err(refused) = self.allow(&request.get().message) {
                let answer = access::refused(&request.get().message, refused);
                tokio::spawn(request.execute(serve(move |_, _| async move { Ok(answer) })));
                continue;
            }
            let busy = self.guest.begin();
            // Appends get their places here, in arrival order; everything may complete in any order.
            if let QuorateApiRequest::Produce { request: append } = &request.get().message {
                let place = match self.check(append.clone()) {
                    Ok(checked) => places.take(checked.partition, checked.append()).await,
                    Err(refused) => Place::Taken(Err(refused)),
                };
                tokio::spawn(request.execute(serve(move |_, _| async move {
                    let answer = match place.taken().await {
                        Ok(admitted) => admitted.finish().await,
                        Err(refused) => Err(refused),
                    };
                    drop(busy);
                    Ok(QuorateApiResponse::Produce(answer))
                })));
            } else {
                let answering = request.execute(self.clone().serve());
                tokio::spawn(async move {
                    answering.await;
                    drop(busy);
                });
            }
        }
    }

    /// Refuses what the client may not do, before anything is done for it.
    fn allow(&self, call: &QuorateApiRequest) -> Result<(), ApiError> {
        // Whoever is registered knows all users of that time. Before, the metadata may know none, as those of an open cluster do.
        let state = self.member()?.metadata.state();
        let records = if let QuorateApiRequest::Produce { request } = call { request.batch.len() } else { 0 };
        self.account.ask(&state, records);
        let allowed = access::check(call, |need| self.access.check(&state, need));
        allowed.map_err(|refused| refused.for_version(self.version))
    }

    /// Which topics the client sees.
    fn seen(&self) -> impl Fn(&MetadataState, &TopicRow) -> bool + Send + Sync {
        |state, topic| self.access.sees(state, topic)
    }

    pub(crate) fn member(&self) -> Result<&Arc<Member>, ApiError> {
        self.caller.member(&self.cluster).ok_or_else(errors::not_ready)
    }

    fn check(&self, append: ProduceRequest) -> Result<produce::Checked, ApiError> {
        let member = self.member()?;
        Ok(produce::check(member, &self.append_budget(member), append, produce::Author::Sdk(self.version), None)?)
    }
}

async fn first_bytes(stream: &mut Stream, until: Instant) -> Result<[u8; 4], HandshakeError> {
    let mut first = [0; 4];
    timeout_at(until, stream.read_exact(&mut first)).await.map_err(late)??;
    Ok(first)
}

fn late(_: Elapsed) -> HandshakeError {
    HandshakeError::Timeout(HANDSHAKE_TIMEOUT)
}

impl QuorateApi for ClientServer {
    async fn cluster_info(self, _: Context) -> Result<ClusterInfo, ApiError> {
        let member = self.member()?;
        let mut info = member.cluster_info(self.seen());
        self.listener.readdress(member, &mut info.nodes).await;
        Ok(info)
    }

    async fn topics(self, _: Context, request: TopicsRequest) -> Result<TopicsResponse, ApiError> {
        let member = self.member()?;
        let mut found = member.topics(&request, self.seen()).await?;
        self.listener.readdress(member, &mut found.nodes).await;
        Ok(found)
    }

    async fn topics_page(self, _: Context, request: TopicsPageRequest) -> Result<TopicsPage, ApiError> {
        let member = self.member()?;
        let mut page = member.topics_page(&request, self.seen()).await?;
        self.listener.readdress(member, &mut page.found.nodes).await;
        Ok(page)
    }

    async fn create_topic(self, context: Context, request: CreateTopicRequest) -> Result<TopicInfo, ApiError> {
        admin::create_topic(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn delete_topic(self, context: Context, request: DeleteTopicRequest) -> Result<u64, ApiError> {
        admin::delete_topic(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn drain(self, context: Context, request: DrainRequest) -> Result<u64, ApiError> {
        admin::drain(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn add_node(self, context: Context, request: AddNodeRequest) -> Result<NodeId, ApiError> {
        admin::add_node(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn remove_node(self, context: Context, request: RemoveNodeRequest) -> Result<u64, ApiError> {
        admin::remove_node(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn alter_topic(self, context: Context, request: AlterTopicRequest) -> Result<u64, ApiError> {
        admin::alter_topic(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn outlook(self, _: Context, topic: TopicId) -> Result<Vec<OutlookInfo>, ApiError> {
        recovery::outlook(self.member()?, topic).await
    }

    async fn recover_partition(self, context: Context, request: RecoverRequest) -> Result<u64, ApiError> {
        recovery::recover(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn consumer_groups_topic(self, context: Context) -> Result<TopicId, ApiError> {
        coordinators::topic(self.member()?, work_until(context.deadline)).await
    }

    async fn coordinate(self, context: Context, request: CoordinatorRequest) -> Result<GroupResponse, ApiError> {
        let deadline = work_until(context.deadline);
        let member = self.member()?;
        let mut response = coordinators::coordinate(member, &self.access, request, &self.connection, deadline).await?;
        if let GroupResponse::Groups(groups) = &mut response {
            let state = member.metadata.state();
            groups.retain(|group| self.access.on_group(&state, &group.name) >= GroupAccess::See);
        }
        Ok(response)
    }

    async fn rebalance(self, context: Context) -> Result<u64, ApiError> {
        admin::rebalance(self.member()?, &self.access, work_until(context.deadline)).await
    }

    async fn cancel_moves(self, context: Context) -> Result<u32, ApiError> {
        admin::cancel_moves(self.member()?, &self.access, work_until(context.deadline)).await
    }

    async fn tasks(self, _: Context, min_metadata_index: u64) -> Result<TasksResponse, ApiError> {
        self.member()?.current_tasks(min_metadata_index, self.seen()).await
    }

    async fn allocate_producer_id(self, context: Context) -> Result<ProducerId, ApiError> {
        admin::allocate_producer_id(self.member()?, work_until(context.deadline)).await
    }

    async fn produce(self, _: Context, request: ProduceRequest) -> Result<ProduceResponse, ApiError> {
        self.check(request)?.append().await?.finish().await
    }

    async fn fetch(self, context: Context, request: FetchRequest) -> Result<FetchResponse, ApiError> {
        let member = self.member()?;
        let max_bytes = self.account.answer_max(request.max_bytes as usize);
        let request = FetchRequest { max_bytes: u32::try_from(max_bytes).unwrap_or(u32::MAX), ..request };
        let need = Need::Topic { id: request.topic, named: None, access: TopicAccess::Read };
        let fetched = fetch::fetch(member, &self.fetch_budget(member), request, work_until(context.deadline)).await?;
        // The right may have gone while the fetch has waited.
        self.access.check(&member.metadata.state(), need).map_err(|refused| refused.for_version(self.version))?;
        self.account.give(fetched.batches.len());
        Ok(fetched)
    }

    async fn fetch_any(self, context: Context, request: FetchAnyRequest) -> Result<FetchAnyResponse, ApiError> {
        let member = self.member()?;
        let budget = self.fetch_budget(member);
        let deadline = work_until(context.deadline);
        let fetched = parked::fetch_any(member, &budget, &self.access, &self.parked, request, deadline).await?;
        self.account.give(fetched.batches.len());
        Ok(fetched)
    }

    async fn trim(self, context: Context, request: TrimRequest) -> Result<TrimResponse, ApiError> {
        trim::trim(self.member()?, &self.access, request, work_until(context.deadline)).await
    }

    async fn partition_count(self, context: Context, request: PartitionCountRequest) -> Result<u32, ApiError> {
        partition_count::partition_count(self.member()?, request, work_until(context.deadline)).await
    }

    async fn conditions(self, _: Context) -> Result<Vec<Condition>, ApiError> {
        Ok(self.member()?.conditions())
    }

    async fn authority(self, _: Context) -> Result<AuthorityInfo, ApiError> {
        certificates::authority(self.member()?)
    }

    async fn certificate(self, _: Context) -> Result<CertificateInfo, ApiError> {
        certificates::certificate(self.member()?)
    }

    async fn change_authority(self, context: Context, change: AuthorityChange) -> Result<u64, ApiError> {
        certificates::change_authority(self.member()?, &self.access, change, work_until(context.deadline)).await
    }

    async fn release_producer(self, context: Context, request: ReleaseRequest) -> Result<(), ApiError> {
        release::release(self.member()?, request, work_until(context.deadline)).await
    }

    async fn security(self, context: Context, request: SecurityRequest) -> Result<SecurityResponse, ApiError> {
        security::answer(self.member()?, &self.access, &self.caller, request, work_until(context.deadline)).await
    }

    async fn offsets(self, context: Context, request: OffsetsRequest) -> Result<OffsetsResponse, ApiError> {
        fetch::offsets(self.member()?, request, work_until(context.deadline)).await
    }
}
