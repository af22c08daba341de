//! The client listeners: accept connections, terminate TLS, and dispatch to the native or the Kafka protocol.

pub(crate) mod forwarded;

use std::{sync::Arc, time::Duration};

use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker, access,
    auth::presented_certificate,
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

use crate::native::{
    handshake::handshake,
    log,
    server::{self, REVOCATION_GRACE},
};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of connections over the limit that are sent an error concurrently. Any others are closed without
/// a response.
const REJECTIONS_MAX: usize = 64;
/// The delay after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Accepts and serves the connections of one listener.
pub(crate) async fn run(broker: Arc<Broker>, kind: ClientListener, mut listener: Box<dyn Listener>) {
    let connections = kind.connections(&broker);
    let rejections = Arc::new(Semaphore::new(REJECTIONS_MAX));
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                log_limit::CANNOT_ACCEPT.count(format_args!("client port: {error}"));
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let slot = connections.try_reserve(from.into());
        let permit = match &slot {
            Some(_) => None,
            None => match rejections.clone().try_acquire_owned() {
                Ok(permit) => Some(permit),
                Err(_) => continue,
            },
        };
        let session = ClientSession::new(broker.clone(), kind.clone(), kind.caller(from));
        let connections = connections.clone();
        tokio::spawn(async move {
            let slot = match slot {
                Some(slot) => Some(slot),
                None => connections.evict_idle(from.into()).await,
            };
            // A connection that obtained a slot is not rejected, so it releases the permit.
            let _permit = permit.filter(|_| slot.is_none());
            receive(session, stream, connections, slot).await;
        });
    }
}

/// Serves a connection until it closes or is evicted to free its slot.
pub(super) async fn receive(
    mut session: ClientSession,
    stream: Stream,
    connections: Arc<ConnectionTable>,
    slot: Option<Claim>,
) {
    let Some(slot) = slot else {
        // Administrators may still be admitted.
        session.has_slot = false;
        return serve_and_log(session, stream).await;
    };
    let Some(registration) = connections.admit(session.caller.from.into(), slot).await else { return };
    session.activity = registration.activity.clone();
    tokio::select! {
        () = serve_and_log(session, stream) => {}
        () = registration.activity.evicted() => tracing::debug!("evicted an idle client connection to admit a new one"),
    }
}

async fn serve_and_log(session: ClientSession, stream: Stream) {
    let healing = session.broker.cluster.healing().clone();
    tokio::select! {
        ended = connection(session, stream) => ended.unwrap_or_else(|error| log::rejected_client(&error)),
        // Every client retries its open requests after a disconnect, and looks for the new leaders.
        () = healing.withdrawal() => {}
    }
}

/// Serves a connection, detecting the protocol from its first four bytes. The native protocol starts with a magic
/// number and Kafka's with a message size; as a size, the magic number would exceed 1 GiB. TLS starts with a byte that
/// neither uses, and carries the same two protocols.
async fn connection(mut session: ClientSession, mut stream: Stream) -> Result<(), HandshakeError> {
    let until = Instant::now() + HANDSHAKE_TIMEOUT;
    let first = first_bytes(&mut stream, until).await?;
    let mut is_certified = false;
    if is_tls(first[0]) {
        let accepting = session.broker.cluster.certificates().client_port.accept(Prefixed::new(first, stream));
        let (secured, binding) = timeout_at(until, accepting).await.map_err(timed_out)??;
        session.caller.channel = Protection::Tls { binding };
        if let Some(certificate) = presented_certificate(&secured, session.caller.from.ip()) {
            identify_certificate(&mut session, &certificate)?;
            is_certified = session.caller.who != Identity::Anonymous;
        }
        stream = Box::new(secured);
    }
    // Watch for revocation of the certificate from now on. The client could otherwise delay its first request until
    // another certificate has taken the same name.
    let cluster = session.broker.cluster.clone();
    let access = session.access.clone();
    let revoked = async {
        let why = access::until_revoked(&cluster, &access).await;
        tokio::time::sleep(REVOCATION_GRACE).await;
        log::CLOSED_CLIENT.count(why);
    };
    tokio::select! {
        ended = dispatch(session, stream, first, until) => ended,
        () = revoked, if is_certified => Ok(()),
    }
}

/// Detects and serves the client's protocol. If `first` started a TLS handshake, detection uses the first decrypted
/// bytes.
async fn dispatch(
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
        // The protocol has no error with which a node could send a client elsewhere for its metadata.
        if !session.broker.cluster.healing().is_withdrawn() {
            quorate_node_kafka::serve(session, stream, first).await;
        }
        return Ok(());
    }
    let (reader, writer) = split(stream);
    let mut whole = join(first.as_slice().chain(reader), writer);
    let negotiated = timeout_at(until, handshake(&mut session, &mut whole)).await;
    let (_admission, version) = negotiated.map_err(timed_out)??;
    let (reader, writer) = whole.into_inner();
    server::serve(session, version, reader.into_inner().1.unsplit(writer)).await;
    Ok(())
}

/// Identifies the client by its certificate. A later login overrides this identity.
fn identify_certificate(session: &mut ClientSession, certificate: &ClientCertificate) -> Result<(), HandshakeError> {
    if session.caller.who == Identity::Anonymous {
        // Until the users are loaded, the certificate cannot be recognized and the client would remain unauthenticated.
        let joined = session.joined().map_err(|_| HandshakeError::NotReady)?;
        session.caller.who = session.broker.logins.identify_certificate(joined, session.caller.from.ip(), certificate);
        session.access.show(certificate.key());
        session.access.follow(&session.caller.who);
    }
    Ok(())
}

async fn first_bytes(stream: &mut Stream, until: Instant) -> Result<[u8; 4], HandshakeError> {
    let mut first = [0; 4];
    timeout_at(until, stream.read_exact(&mut first)).await.map_err(timed_out)??;
    Ok(first)
}

fn timed_out(_: Elapsed) -> HandshakeError {
    HandshakeError::Timeout(HANDSHAKE_TIMEOUT)
}
