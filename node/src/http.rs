//! The HTTP port: `/metrics` for Prometheus, the `/livez` and `/readyz` probes, and the API and console of
//! `quorate-http`.
//!
//! The port also accepts TLS, which it detects by the first byte.
//!
//! The first request on a connection determines how it is served. Probes run on the node's main runtime, so they show
//! whether that runtime is responsive, and they have reserved connection slots. All other requests run on a separate
//! runtime (`web.rs`), so that no number of subscribers or slow clients can starve the probes.
//!
//! * `probes.rs` serves `/livez`, `/readyz` and `/metrics`. `metrics_auth.rs` authorizes access to the metrics, and
//!   `caught_up.rs` decides when a rolling restart may continue.
//! * `web.rs` serves the API and console. `write_timeout.rs` and `request_body.rs` time out slow clients, and
//!   `revocable.rs` closes connections whose certificate no longer identifies the user. `linger.rs` closes
//!   connections without discarding a response.
//! * `host.rs` is the view that `quorate-http` has of this node, and `dialer.rs` connects it to any node on behalf of a
//!   client.

mod caught_up;
mod dialer;
mod host;
mod linger;
mod metrics_auth;
mod probes;
pub(crate) mod rejoining;
mod request_body;
mod revocable;
mod web;
mod write_timeout;

use std::{convert::Infallible, io, net::SocketAddr, sync::Arc, time::Duration};

use hyper::{Request, body::Incoming, server::conn::http1, service::service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    access::until_key_is_known,
    auth::presented_certificate,
    caller::{Caller, Channel},
};
use quorate_node_cluster::{
    budget::{Budget, Claim},
    log_limit,
    net::{Listener, Prefixed, Stream},
};
use quorate_protocol::tls::is_tls;
use tokio::{io::AsyncReadExt, time::timeout};

use self::{probes::FIRST_BYTES, revocable::RevocableStream, write_timeout::WriteTimeout};

pub(crate) use probes::watch_catch_up;
pub(crate) use web::{Web, WebGuard};

/// The maximum number of connections that have not been routed yet. After a node restart, all subscribers reconnect
/// simultaneously.
const PENDING_MAX: u64 = 1_024;
/// The maximum number of probe connections. One address cannot use them all, so probes from other addresses still
/// succeed.
const PROBES_MAX: u64 = 64;
/// The timeout for a probe, including its response.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
/// The timeout for the TLS handshake and for the request header of a probe or a rejected connection.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The size of the read buffer for a probe.
const BUFFER_BYTES: usize = 16 << 10;
/// The delay after `accept` fails, for example for lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Serves connections until the node stops.
pub(crate) async fn serve(mut listener: Box<dyn Listener>, broker: Arc<Broker>, web: Arc<Web>) {
    let pending_slots = Budget::new(PENDING_MAX);
    let probes = Budget::new(PROBES_MAX);
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                let Some(pending) = pending_slots.of(from.into()).try_claim(1) else { continue };
                let broker = broker.clone();
                let web = web.clone();
                let probes = probes.clone();
                tokio::spawn(async move {
                    let Ok(Ok((first, stream, caller))) =
                        timeout(HEADER_TIMEOUT, read_prefix(&broker, stream, from)).await
                    else {
                        return;
                    };
                    if !probes::is_probe(&first) {
                        return web.receive(stream, caller, pending).await;
                    }
                    if let Some(slot) = probes.of(from.into()).try_claim(1) {
                        drop(pending);
                        probe(broker, stream, caller, slot).await;
                    }
                });
            }
            Err(error) => {
                log_limit::CANNOT_ACCEPT.count(format_args!("HTTP port: {error}"));
                tokio::time::sleep(ACCEPT_PAUSE).await;
            }
        }
    }
}

/// Performs the TLS handshake if the client starts one, and reads the first bytes of the first request.
async fn read_prefix(
    broker: &Broker,
    mut stream: Stream,
    from: SocketAddr,
) -> io::Result<([u8; FIRST_BYTES], Stream, Caller)> {
    let mut caller = Caller::anonymous(from);
    let mut first = [0; FIRST_BYTES];
    stream.read_exact(&mut first).await?;
    if is_tls(first[0]) {
        let certificates = broker.cluster.certificates();
        let has_registered = broker.cluster.joined().is_some_and(|joined| joined.metadata.state().has_client_keys());
        let request = certificates.request_for_browsers(has_registered);
        let (secured, binding) = certificates.http_port.accept_with(Prefixed::new(first, stream), request).await?;
        caller.channel = Channel::Tls { binding };
        let certificate = presented_certificate(&secured, from.ip());
        stream = Box::new(secured);
        if let Some(certificate) = certificate
            && let Some(joined) = broker.cluster.joined()
        {
            caller.who = broker.logins.identify_certificate(joined, from.ip(), &certificate);
            // Later layers see only the user name, which other certificates may share, so watch the key here.
            if matches!(caller.who, Identity::Certified(_)) {
                let joined = joined.clone();
                let key = certificate.key();
                stream = Box::new(RevocableStream::new(stream, async move { until_key_is_known(&joined, key).await }));
            }
        }
        stream.read_exact(&mut first).await?;
    }
    Ok((first, Box::new(Prefixed::new(first, stream)), caller))
}

/// Serves one request for `/livez`, `/readyz` or `/metrics`, then closes the connection.
async fn probe(broker: Arc<Broker>, stream: Stream, caller: Caller, slot: Claim) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (head, _) = request.into_parts();
        let broker = broker.clone();
        let caller = caller.clone();
        async move { Ok::<_, Infallible>(metrics_auth::respond(broker, &caller, &head).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(BUFFER_BYTES)
        .keep_alive(false)
        .serve_connection(TokioIo::new(WriteTimeout::new(stream, slot)), service);
    // The client may disconnect at any time.
    drop(timeout(PROBE_TIMEOUT, connection).await);
}
