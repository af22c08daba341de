//! A connection of a Kafka client. Appends are worked on side by side, and beside one other request at a time. The answers are sent in
//! the order of the requests.

use std::{
    io::{self, IoSlice},
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use bytes::{Buf, Bytes};
use quorate_cluster_config::limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX;
use quorate_coordinator::client_name;
use quorate_kafka_protocol::{ApiKey, RequestHeader, Response};
use quorate_protocol::{ApiError, ClientProtocol, Pace};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, split},
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{Instant, timeout_at},
};

use super::{
    closing::Closing,
    frames::{Announced, Frames},
    greeting::{Greeted, greet, is_welcome},
    names::Names,
    produce::{self, Order},
    renewal::Renewal,
    requests,
};
use crate::{
    access::{KAFKA_LEAVE_MAX, Need, leave, until_revoked},
    clients::{Busy, Caller, ClientMemory, ClientServer, usage::Gate},
    cluster::Member,
    net::Stream,
    strangers,
};

/// Slices handed to one write.
const SLICES_MAX: usize = 64;

/// What the requests of one connection share.
pub(super) struct Session {
    pub(super) server: ClientServer,
    /// What topics are called at the listener of the connection.
    pub(super) names: Names,
    memory: ClientMemory,
    /// The client's name for itself, for people.
    client: OnceLock<String>,
    /// The number of fetches so far.
    fetches: AtomicUsize,
    pub(super) renewal: Renewal,
}

impl Session {
    pub(super) fn memory(&self) -> &ClientMemory {
        &self.memory
    }

    /// Encodes a response, and claims its bytes until they are sent. The `records` in it have a claim already.
    pub(super) async fn encode<R: Response>(&self, header: &RequestHeader, response: R, records: usize) -> Answer {
        self.memory.encode(header, self.throttled(response), records).await
    }

    /// A response that tells for how long the client is held back.
    pub(super) fn throttled<R: Response>(&self, mut response: R) -> R {
        let delay = self.server.account.delay();
        response.throttle(i32::try_from(delay.as_millis()).unwrap_or(i32::MAX));
        response
    }

    /// The client's name for itself, empty if it has none.
    pub(super) fn client_name(&self) -> String {
        self.client.get().cloned().unwrap_or_default()
    }

    /// The client, as it has logged in last.
    pub(super) fn caller(&self) -> Caller {
        Caller { who: self.server.access.identity().into(), ..self.server.caller.clone() }
    }

    /// The node as a member of its cluster, if that serves this client at all.
    pub(super) fn allowed(&self) -> Result<&Arc<Member>, ApiError> {
        let member = self.server.member()?;
        self.server.access.check(&member.metadata.state(), Need::Known)?;
        Ok(member)
    }

    /// Counts the fetches, so that each begins with another partition.
    pub(super) fn next_fetch(&self) -> usize {
        self.fetches.fetch_add(1, Relaxed)
    }
}

/// The encoded answer to a request, in parts. Nothing if the client wants none.
pub(super) type Answer = Result<Vec<Bytes>, Closing>;

/// A request that is being answered.
#[derive(Debug)]
struct Running {
    task: JoinHandle<Answer>,
    /// Whether it ends with the connection. What a client does last does not, since some close the connection without reading the
    /// answer.
    ends: bool,
    /// Dropped once the answer is sent.
    _unsent: Option<oneshot::Sender<()>>,
    _busy: Busy,
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.ends {
            self.task.abort();
        }
    }
}

/// Waits until a client has to go that came before logins were needed.
pub(super) async fn shut_out(asked: ApiKey) -> Closing {
    leave(KAFKA_LEAVE_MAX).await;
    Closing::LoginNeeded(asked)
}

/// Serves a connection until its end. `first` are the bytes that were read of it already.
pub(crate) async fn serve(mut server: ClientServer, stream: Stream, first: [u8; 4]) {
    let (reader, mut writer) = split(stream);
    let mut frames = Frames::new(reader, first);
    let Greeted { next, expires, stay: _stay } = match greet(&mut server, &mut frames, &mut writer).await {
        Ok(Some(greeted)) => greeted,
        Ok(None) => return,
        Err(closing) => return report(Err(closing), ""),
    };
    server.guest.enter();
    server.access.follow(&server.caller.who);
    let _visit = server.cluster.usage().anonymous.see(&server.caller, ClientProtocol::Kafka);
    let names = Names::of(server.listener.stream().cloned()).used_by(server.access.clone());
    let (memory, renewal) = (server.memory(), Renewal::new(expires));
    let (client, fetches) = (OnceLock::new(), AtomicUsize::new(0));
    let session = Arc::new(Session { server, names, memory, client, fetches, renewal });
    let (requests, running) = mpsc::channel(REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX);
    let mut writing = pin!(write(writer, running));
    let ended = tokio::select! {
        read = read(&session, frames, next, requests) => match read {
            // The client has gone.
            Ok(()) | Err(Closing::Io(_)) => read,
            // What came before the request at fault is answered still.
            Err(closing) => writing.await.and(Err(closing)),
        },
        written = &mut writing => written,
        why = until_revoked(&session.server.cluster, &session.server.access) => Err(Closing::Revoked(why)),
    };
    report(ended, session.client.get().map_or("", String::as_str));
}

fn report(ended: Result<(), Closing>, client: &str) {
    match ended {
        Ok(()) => {}
        Err(Closing::Io(error)) => tracing::debug!(%error, client, "the connection of a Kafka client failed"),
        Err(reason) => strangers::CLOSED_KAFKA_CLIENT.count(format_args!("{reason} (client {client:?})")),
    }
}

/// Begins to answer requests as they come. Appends get their places here, in the order of arrival.
async fn read(
    session: &Arc<Session>,
    mut frames: Frames<impl AsyncRead + Unpin>,
    mut next: Option<Announced>,
    running: mpsc::Sender<Running>,
) -> Result<(), Closing> {
    let mut order = Order::default();
    let mut last_plain: Option<oneshot::Receiver<()>> = None;
    let mut gate = Gate::new(session.server.account.clone());
    loop {
        // With too many requests under way, the next one stays in the network.
        let Ok(room) = running.reserve().await else { return Ok(()) };
        let announced = match next.take() {
            Some(announced) => Some(announced),
            None => frames.announced().await?,
        };
        let Some(announced) = announced else { return Ok(()) };
        if session.renewal.is_overdue() && !matches!(announced.api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
            return Err(Closing::LoginExpired);
        }
        if !is_welcome(&session.server) {
            // It may do nothing from now on. What it asks stays in the network until it has to go.
            return Err(shut_out(announced.api).await);
        }
        // Answers of any size would pile up behind a fetch that waits, or that the client does not take. Those to appends are small.
        if !announced.is_append()
            && let Some(sent) = last_plain.take()
        {
            drop(sent.await);
        }
        gate.pass().await;
        let busy = session.server.guest.begin();
        let frame = frames.read(announced, session.memory()).await?;
        if let Some(member) = session.server.cluster.member() {
            let records = if announced.is_append() { frame.size() } else { 0 };
            session.server.account.ask(&member.metadata.state(), records);
        }
        if let Some(client) = &frame.header.client_id {
            session.client.get_or_init(|| client_name(client));
        }
        room.send(if announced.is_append() {
            let task = tokio::spawn(produce::begin(session, &mut order, frame).await?);
            Running { task, ends: false, _unsent: None, _busy: busy }
        } else {
            let (unsent, sent) = oneshot::channel();
            last_plain = Some(sent);
            let last = [ApiKey::OffsetCommit, ApiKey::LeaveGroup, ApiKey::ConsumerGroupHeartbeat];
            let ends = !last.contains(&announced.api);
            let task = tokio::spawn(requests::answer(session.clone(), frame));
            Running { task, ends, _unsent: Some(unsent), _busy: busy }
        });
    }
}

/// Sends the answers in the order of the requests.
async fn write(mut to: impl AsyncWrite + Unpin, mut running: mpsc::Receiver<Running>) -> Result<(), Closing> {
    while let Some(mut next) = running.recv().await {
        send(&mut to, (&mut next.task).await.map_err(|_| Closing::Failed)??).await?;
    }
    Ok(())
}

/// Sends an answer. It holds memory that others wait for, so a client that takes it too slowly is given up.
pub(super) async fn send(to: &mut (impl AsyncWrite + Unpin), mut parts: Vec<Bytes>) -> Result<(), Closing> {
    let mut pace = Pace::of_clients();
    let mut unsent = parts.as_mut_slice();
    while let Some(first) = unsent.first_mut() {
        if first.is_empty() {
            // Ends the claim on the memory that the part took.
            *first = Bytes::new();
            unsent = &mut unsent[1..];
            continue;
        }
        let mut slices = [IoSlice::new(&[]); SLICES_MAX];
        let count = unsent.len().min(SLICES_MAX);
        slices.iter_mut().zip(&*unsent).for_each(|(slice, part)| *slice = IoSlice::new(part));
        let written = timeout_at(pace.wait(Instant::now), to.write_vectored(&slices[..count])).await;
        let mut written = written.map_err(|_| Closing::Stalled)??;
        pace.moved(written, Instant::now);
        if written == 0 {
            return Err(io::Error::from(io::ErrorKind::WriteZero).into());
        }
        for part in unsent.iter_mut() {
            let sent = written.min(part.len());
            part.advance(sent);
            written -= sent;
            if written == 0 {
                break;
            }
        }
    }
    timeout_at(pace.wait(Instant::now), to.flush()).await.map_err(|_| Closing::Stalled)??;
    Ok(())
}
