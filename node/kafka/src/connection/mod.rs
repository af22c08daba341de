//! A connection of a Kafka client. Appends are worked on side by side, and beside one other request at a time. The answers are sent in
//! the order of the requests.

mod dispatch;
mod handshake;

use std::{
    io::{self, IoSlice},
    pin::pin,
    sync::Arc,
};

use bytes::{Buf, Bytes};
use quorate_cluster_config::limits::REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX;
use quorate_coordinator::client_name;
use quorate_kafka_protocol::ApiKey;
use quorate_node_broker::{access::until_revoked, limits::ActiveRequest, quotas::Gate, session::ClientSession};
use quorate_node_cluster::net::Stream;
use quorate_protocol::{ClientProtocol, Pace};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt, split},
    sync::{mpsc, oneshot},
    task::JoinHandle,
    time::{Instant, timeout_at},
};

use self::handshake::{Greeted, greet};
use crate::{
    log,
    records::produce::{self, Order},
    session::{Session, shut_out},
    wire::{
        EncodedResponse,
        close_reason::CloseReason,
        frames::{Announced, Frames},
    },
};

/// Slices handed to one write.
const SLICES_MAX: usize = 64;

/// A request that is being answered.
#[derive(Debug)]
struct Running {
    task: JoinHandle<EncodedResponse>,
    /// Whether it ends with the connection. What a client does last does not, since some close the connection without reading the
    /// answer.
    ends: bool,
    /// Dropped once the answer is sent.
    _unsent: Option<oneshot::Sender<()>>,
    _busy: ActiveRequest,
}

impl Drop for Running {
    fn drop(&mut self) {
        if self.ends {
            self.task.abort();
        }
    }
}

/// Serves a connection until its end. `first` are the bytes that were read of it already.
pub async fn serve(mut client: ClientSession, stream: Stream, first: [u8; 4]) {
    let (reader, mut writer) = split(stream);
    let mut frames = Frames::new(reader, first);
    let Greeted { next, expires, stay: _stay } = match greet(&mut client, &mut frames, &mut writer).await {
        Ok(Some(greeted)) => greeted,
        Ok(None) => return,
        Err(closing) => return report(Err(closing), ""),
    };
    let _seen = client.begin(ClientProtocol::Kafka);
    let session = Arc::new(Session::new(client, expires));
    let (requests, running) = mpsc::channel(REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX);
    let mut writing = pin!(write(writer, running));
    let ended = tokio::select! {
        read = read(&session, frames, next, requests) => match read {
            // The client has gone.
            Ok(()) | Err(CloseReason::Io(_)) => read,
            // What came before the request at fault is answered still.
            Err(closing) => writing.await.and(Err(closing)),
        },
        written = &mut writing => written,
        why = until_revoked(&session.client.broker.cluster, &session.client.access) => Err(CloseReason::Revoked(why)),
    };
    report(ended, session.client_id.get().map_or("", String::as_str));
}

fn report(ended: Result<(), CloseReason>, client: &str) {
    match ended {
        Ok(()) => {}
        Err(CloseReason::Io(error)) => {
            tracing::debug!(target: log::TARGET, %error, client, "the connection of a Kafka client failed")
        }
        Err(reason) => log::CLOSED_KAFKA_CLIENT.count(format_args!("{reason} (client {client:?})")),
    }
}

/// Begins to answer requests as they come. Appends get their places here, in the order of arrival.
async fn read(
    session: &Arc<Session>,
    mut frames: Frames<impl AsyncRead + Unpin>,
    mut next: Option<Announced>,
    running: mpsc::Sender<Running>,
) -> Result<(), CloseReason> {
    let mut order = Order::default();
    let mut last_plain: Option<oneshot::Receiver<()>> = None;
    let mut gate = Gate::new(session.client.account.clone());
    loop {
        // With too many requests under way, the next one stays in the network.
        let Ok(room) = running.reserve().await else { return Ok(()) };
        let announced = match next.take() {
            Some(announced) => Some(announced),
            None => frames.announced().await?,
        };
        let Some(announced) = announced else { return Ok(()) };
        if session.reauth.is_overdue() && !matches!(announced.api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
            return Err(CloseReason::LoginExpired);
        }
        if session.client.needs_login() {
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
        let busy = session.client.activity.begin();
        let frame = frames.read(announced, &session.memory().0).await?;
        if let Some(member) = session.client.broker.cluster.member() {
            let records = if announced.is_append() { frame.size() } else { 0 };
            session.client.account.charge_request(&member.metadata.state(), records);
        }
        if let Some(client) = &frame.header.client_id {
            session.client_id.get_or_init(|| client_name(client));
        }
        room.send(if announced.is_append() {
            let task = tokio::spawn(produce::begin(session, &mut order, frame).await?);
            Running { task, ends: false, _unsent: None, _busy: busy }
        } else {
            let (unsent, sent) = oneshot::channel();
            last_plain = Some(sent);
            let last = [ApiKey::OffsetCommit, ApiKey::LeaveGroup, ApiKey::ConsumerGroupHeartbeat];
            let ends = !last.contains(&announced.api);
            let task = tokio::spawn(dispatch::answer(session.clone(), frame));
            Running { task, ends, _unsent: Some(unsent), _busy: busy }
        });
    }
}

/// Sends the answers in the order of the requests.
async fn write(mut to: impl AsyncWrite + Unpin, mut running: mpsc::Receiver<Running>) -> Result<(), CloseReason> {
    while let Some(mut next) = running.recv().await {
        send(&mut to, (&mut next.task).await.map_err(|_| CloseReason::Failed)??).await?;
    }
    Ok(())
}

/// Sends an answer. It holds memory that others wait for, so a client that takes it too slowly is given up.
pub(super) async fn send(to: &mut (impl AsyncWrite + Unpin), mut parts: Vec<Bytes>) -> Result<(), CloseReason> {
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
        let mut written = written.map_err(|_| CloseReason::Stalled)??;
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
    timeout_at(pace.wait(Instant::now), to.flush()).await.map_err(|_| CloseReason::Stalled)??;
    Ok(())
}
