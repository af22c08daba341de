//! The client listeners: accept connections, terminate TLS, and hand each connection to the native or the Kafka protocol.

use std::{sync::Arc, time::Duration};

use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker, access,
    caller::Channel as Protection,
    limits::ConnectionTable,
    session::{ClientListener, ClientSession},
};
use quorate_node_cluster::{
    budget::Claim,
    log_limit,
    net::{Listener, Prefixed, Stream},
};
use quorate_protocol::{
    HandshakeError,
    tls::{ClientCertificate, is_tls},
};
use tokio::{
    io::{AsyncReadExt, join, split},
    sync::Semaphore,
    time::{Instant, error::Elapsed, timeout_at},
};

use super::{
    handshake::greet,
    log,
    server::{self, LAST_ANSWERS_MAX},
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// Connections beyond the limit that get a refusal at the same time. Further ones are just closed.
const REFUSALS_MAX: usize = 64;
/// After an error of `accept` (out of file descriptors, say).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves all clients that come by a listener.
pub(crate) async fn run(broker: Arc<Broker>, by: ClientListener, mut listener: Box<dyn Listener>) {
    let connections = by.connections(&broker);
    let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                log_limit::CANNOT_ACCEPT.count(format_args!("client port: {error}"));
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let place = connections.try_reserve(from.into());
        let refusal = match &place {
            Some(_) => None,
            None => match refusals.clone().try_acquire_owned() {
                Ok(refusal) => Some(refusal),
                Err(_) => continue,
            },
        };
        let session = ClientSession::new(broker.clone(), by.clone(), by.caller(from));
        let connections = connections.clone();
        tokio::spawn(async move {
            let place = match place {
                Some(place) => Some(place),
                None => connections.evict_idle(from.into()).await,
            };
            // Those with a place are not refused.
            let _refusal = refusal.filter(|_| place.is_none());
            receive(session, stream, connections, place).await;
        });
    }
}

/// Serves a connection, unless it has to make room for another.
pub(super) async fn receive(
    mut session: ClientSession,
    stream: Stream,
    connections: Arc<ConnectionTable>,
    place: Option<Claim>,
) {
    let Some(place) = place else {
        // Administrators may still get in.
        session.has_slot = false;
        return answer(session, stream).await;
    };
    let Some(visit) = connections.admit(session.caller.from.into(), place).await else { return };
    session.activity = visit.activity.clone();
    tokio::select! {
        () = answer(session, stream) => {}
        () = visit.activity.evicted() => tracing::debug!("an idle client connection has made room for another"),
    }
}

async fn answer(session: ClientSession, stream: Stream) {
    if let Err(error) = connection(session, stream).await {
        log::refused_client(&error);
    }
}

/// Serves a connection. Its first four bytes tell the protocols apart: ours begins with a word, Kafka's with the size of a
/// message, and the word would be the size of a message of more than a GiB. TLS begins with a byte that neither has, and inside
/// of it are the same protocols.
async fn connection(mut session: ClientSession, mut stream: Stream) -> Result<(), HandshakeError> {
    let until = Instant::now() + HANDSHAKE_TIMEOUT;
    let first = first_bytes(&mut stream, until).await?;
    let mut is_certified = false;
    if is_tls(first[0]) {
        let accepting = session.broker.cluster.certificates().client_port.accept(Prefixed::new(first, stream));
        let (secured, binding) = timeout_at(until, accepting).await.map_err(late)??;
        session.caller.channel = Protection::Tls { binding };
        if let Some(shown) = ClientCertificate::of(&secured) {
            identify_certificate(&mut session, &shown)?;
            is_certified = session.caller.who != Identity::Anonymous;
        }
        stream = Box::new(secured);
    }
    // A certificate is watched from here on. Its client may put off the first request until another one has got the same name.
    let (cluster, access) = (session.broker.cluster.clone(), session.access.clone());
    let revoked = async {
        let why = access::until_revoked(&cluster, &access).await;
        tokio::time::sleep(LAST_ANSWERS_MAX).await;
        log::CLOSED_CLIENT.count(why);
    };
    tokio::select! {
        ended = speak(session, stream, first, until) => ended,
        () = revoked, if is_certified => Ok(()),
    }
}

/// Speaks the protocol that the client begins with, inside of TLS if `first` was the beginning of that.
async fn speak(
    mut session: ClientSession,
    mut stream: Stream,
    first: [u8; 4],
    until: Instant,
) -> Result<(), HandshakeError> {
    let first = if is_tls(first[0]) { first_bytes(&mut stream, until).await? } else { first };
    if quorate_node_kafka::is_size(first) {
        if !session.has_slot {
            return Err(HandshakeError::TooManyConnections);
        }
        quorate_node_kafka::serve(session, stream, first).await;
        return Ok(());
    }
    let (reader, writer) = split(stream);
    let mut whole = join(first.as_slice().chain(reader), writer);
    let greeted = timeout_at(until, greet(&mut session, &mut whole)).await;
    let (_stay, version) = greeted.map_err(late)??;
    let (reader, writer) = whole.into_inner();
    server::serve(session, version, reader.into_inner().1.unsplit(writer)).await;
    Ok(())
}

/// Notes who the client is by its certificate. A login may follow, and counts instead.
fn identify_certificate(session: &mut ClientSession, shown: &ClientCertificate) -> Result<(), HandshakeError> {
    if session.caller.who == Identity::Anonymous {
        // Without users nobody is known, and the client would stay a stranger.
        let member = session.member().map_err(|_| HandshakeError::NotReady)?;
        session.caller.who = session.broker.logins.identify_certificate(member, session.caller.from.ip(), shown);
        session.access.show(shown.key());
        session.access.follow(&session.caller.who);
    }
    Ok(())
}

async fn first_bytes(stream: &mut Stream, until: Instant) -> Result<[u8; 4], HandshakeError> {
    let mut first = [0; 4];
    timeout_at(until, stream.read_exact(&mut first)).await.map_err(late)??;
    Ok(first)
}

fn late(_: Elapsed) -> HandshakeError {
    HandshakeError::Timeout(HANDSHAKE_TIMEOUT)
}
