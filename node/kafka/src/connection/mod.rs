//! A Kafka client connection. Produce requests are processed concurrently, alongside at most one other request.
//! Responses are sent in request order.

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

use self::handshake::{Handshake, handshake};
use crate::{
    log,
    records::produce::{self, ProduceOrder},
    session::{Session, close_unauthenticated, request_kind},
    wire::{
        EncodedResponse,
        close_reason::CloseReason,
        frames::{Frames, RequestPrefix},
    },
};

/// The maximum number of slices in one vectored write.
const SLICES_MAX: usize = 64;

/// A request whose response has not been sent yet.
#[derive(Debug)]
struct InFlightRequest {
    task: JoinHandle<EncodedResponse>,
    /// True if the task is aborted when the connection closes. False for the requests that a client sends last, because
    /// some clients disconnect without reading the response, and for those that must not stop between two steps.
    abort_on_close: bool,
    /// Dropped once the response is sent.
    _unsent: Option<oneshot::Sender<()>>,
    _active: ActiveRequest,
}

impl Drop for InFlightRequest {
    fn drop(&mut self) {
        if self.abort_on_close {
            self.task.abort();
        }
    }
}

/// Serves a Kafka connection until it closes. `first` contains the bytes that have already been read from `stream`.
pub async fn serve(mut client: ClientSession, stream: Stream, first: [u8; 4]) {
    let (reader, mut writer) = split(stream);
    let mut frames = Frames::new(reader, first);
    let Handshake { next, expires, admission: _admission } =
        match handshake(&mut client, &mut frames, &mut writer).await {
            Ok(Some(completed)) => completed,
            Ok(None) => return,
            Err(reason) => return report(Err(reason), ""),
        };
    let _registration = client.begin(ClientProtocol::Kafka);
    let session = Arc::new(Session::new(client, expires));
    let (requests, in_flight) = mpsc::channel(REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX);
    let mut writing = pin!(write(writer, in_flight));
    let ended = tokio::select! {
        read = read(&session, frames, next, requests) => match read {
            // The client disconnected.
            Ok(()) | Err(CloseReason::Io(_)) => read,
            // Requests that preceded the offending one still get their responses.
            Err(reason) => writing.await.and(Err(reason)),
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

/// Reads requests and starts a task for each. Produce requests are queued here, in arrival order.
async fn read(
    session: &Arc<Session>,
    mut frames: Frames<impl AsyncRead + Unpin>,
    mut next: Option<RequestPrefix>,
    in_flight: mpsc::Sender<InFlightRequest>,
) -> Result<(), CloseReason> {
    let mut order = ProduceOrder::default();
    let mut last_non_produce: Option<oneshot::Receiver<()>> = None;
    let mut gate = Gate::new(session.client.account.clone());
    loop {
        // Backpressure: while too many requests are in flight, the next one is not read.
        let Ok(permit) = in_flight.reserve().await else { return Ok(()) };
        let prefix = match next.take() {
            Some(prefix) => Some(prefix),
            None => frames.next_prefix().await?,
        };
        let Some(prefix) = prefix else { return Ok(()) };
        if session.reauthentication.is_overdue()
            && !matches!(prefix.api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate)
        {
            return Err(CloseReason::LoginExpired);
        }
        if session.client.needs_login() {
            // The cluster now requires authentication. The request stays unread until the connection is closed.
            return Err(close_unauthenticated(prefix.api).await);
        }
        // Otherwise, responses of any size could pile up behind a fetch that is waiting or that the client is not
        // reading. Produce responses are small.
        if !prefix.is_produce()
            && let Some(sent) = last_non_produce.take()
        {
            drop(sent.await);
        }
        gate.pass(request_kind(prefix.api)).await;
        let active = session.client.activity.begin();
        let frame = frames.read(prefix, &session.memory().0).await?;
        if let Some(joined) = session.client.broker.cluster.joined() {
            let records = if prefix.is_produce() { frame.size() } else { 0 };
            session.client.account.charge_request(&joined.metadata.state(), records);
        }
        if let Some(client) = &frame.header.client_id {
            session.client_id.get_or_init(|| client_name(client));
        }
        permit.send(if prefix.is_produce() {
            let task = tokio::spawn(produce::begin(session, &mut order, frame).await?);
            InFlightRequest { task, abort_on_close: false, _unsent: None, _active: active }
        } else {
            let (unsent, sent) = oneshot::channel();
            last_non_produce = Some(sent);
            let last = [
                ApiKey::OffsetCommit,
                ApiKey::LeaveGroup,
                ApiKey::ConsumerGroupHeartbeat,
                ApiKey::TxnOffsetCommit,
                ApiKey::EndTxn,
            ];
            let stepwise = [ApiKey::CreateTopics, ApiKey::CreatePartitions, ApiKey::ElectLeaders];
            let abort_on_close = !last.contains(&prefix.api) && !stepwise.contains(&prefix.api);
            let session = session.clone();
            let queued = session.client.queue_request();
            let task = tokio::spawn(async move {
                session.client.in_turn(queued, pin!(dispatch::handle(session.clone(), frame))).await
            });
            InFlightRequest { task, abort_on_close, _unsent: Some(unsent), _active: active }
        });
        if let Some(sent) = last_non_produce.take_if(|_| prefix.api == ApiKey::SaslAuthenticate) {
            drop(sent.await);
            session.reauthentication.take_failure().map_or(Ok(()), Err)?;
        }
    }
}

/// Sends the responses in request order.
async fn write(
    mut to: impl AsyncWrite + Unpin,
    mut in_flight: mpsc::Receiver<InFlightRequest>,
) -> Result<(), CloseReason> {
    while let Some(mut next) = in_flight.recv().await {
        send(&mut to, (&mut next.task).await.map_err(|_| CloseReason::Failed)??).await?;
    }
    Ok(())
}

/// Sends a response. It holds memory that other requests may be waiting for, so a client that reads too slowly is
/// disconnected.
pub(super) async fn send(to: &mut (impl AsyncWrite + Unpin), mut parts: Vec<Bytes>) -> Result<(), CloseReason> {
    let mut pace = Pace::of_clients();
    let mut unsent = parts.as_mut_slice();
    while let Some(first) = unsent.first_mut() {
        if first.is_empty() {
            // Releases the memory claim of this part.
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
