//! The HTTP port: `/metrics` for Prometheus, `/livez` and `/readyz` for those who run the node, and for everybody else the interface of
//! the crate `quorate-http`.
//!
//! The port takes TLS as well: its first byte differs from that of a plain request.
//!
//! What comes first on a connection decides where it goes. Probes are answered by the threads that run the node, so they tell whether
//! those work, and they have places of their own. Everything else has threads of its own (`web.rs`). So neither followers nor slow clients
//! cost the probes anything, however many they are.
//!
//! * `probes.rs` answers `/livez`, `/readyz` and `/metrics`; `monitor.rs` decides who may see the metrics, and `caught_up.rs` when the next
//!   node may be restarted;
//! * `web.rs` serves the interface, on connections that `paced.rs` ends if the client stands still, with bodies that `arriving.rs` does not
//!   wait for too long;
//! * `host.rs` is what the interface knows of this node, and `dialer.rs` connects it to all nodes in the name of whoever asks.

mod caught_up;
mod dialer;
mod host;
mod metrics_auth;
mod probes;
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
    caller::{Caller, Channel},
};
use quorate_node_cluster::{
    budget::{Budget, Claim},
    log_limit,
    net::{Listener, Prefixed, Stream},
};
use quorate_protocol::tls::{ClientCertificate, is_tls};
use tokio::{io::AsyncReadExt, time::timeout};

use self::{probes::FIRST_BYTES, revocable::Ending};

pub(crate) use web::Web;
pub(crate) use web::WebGuard;

/// Connections that have not said yet what they want. After a restart of the node, all followers come at once.
const ENTERING_MAX: u64 = 1_024;
/// Connections of probes. One address cannot have all of them: probes of the others must get through.
const PROBES_MAX: u64 = 64;
/// How long a probe may take, its answer included.
const PROBE_MAX: Duration = Duration::from_secs(30);
/// How long the handshake of TLS and the header of a probe may take.
const HEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Bytes read ahead of a probe.
const BUFFER_BYTES: usize = 16 << 10;
/// After an error of `accept` (out of file descriptors, say).
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Answers until the node stops.
pub(crate) async fn serve(mut listener: Box<dyn Listener>, broker: Arc<Broker>, web: Arc<Web>) {
    let (entrance, probes) = (Budget::new(ENTERING_MAX), Budget::new(PROBES_MAX));
    loop {
        match listener.accept().await {
            Ok((stream, from)) => {
                let Some(entering) = entrance.of(from.into()).try_claim(1) else { continue };
                let (broker, web, probes) = (broker.clone(), web.clone(), probes.clone());
                tokio::spawn(async move {
                    let Ok(Ok((first, stream, caller))) = timeout(HEADER_TIMEOUT, begin(&broker, stream, from)).await
                    else {
                        return;
                    };
                    if !probes::begins(&first) {
                        return web.receive(stream, caller, entering).await;
                    }
                    if let Some(place) = probes.of(from.into()).try_claim(1) {
                        drop(entering);
                        probe(broker, stream, caller, place).await;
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

/// Shakes hands if the client wants TLS, and reads how its first request begins.
async fn begin(
    broker: &Broker,
    mut stream: Stream,
    from: SocketAddr,
) -> io::Result<([u8; FIRST_BYTES], Stream, Caller)> {
    let mut caller = Caller::anonymous(from);
    let mut first = [0; FIRST_BYTES];
    stream.read_exact(&mut first).await?;
    if is_tls(first[0]) {
        let (secured, binding) = broker.cluster.certificates().http_port.accept(Prefixed::new(first, stream)).await?;
        caller.channel = Channel::Tls { binding };
        let shown = ClientCertificate::of(&secured);
        stream = Box::new(secured);
        if let Some(shown) = shown
            && let Some(member) = broker.cluster.member()
        {
            caller.who = broker.logins.identify_certificate(member, from.ip(), &shown);
            // Beyond this connection only the name is known, which other certificates may have, too.
            if matches!(caller.who, Identity::Certified(_)) {
                let (member, key) = (member.clone(), shown.key());
                stream = Box::new(Ending::new(stream, async move { until_key_is_known(&member, key).await }));
            }
        }
        stream.read_exact(&mut first).await?;
    }
    Ok((first, Box::new(Prefixed::new(first, stream)), caller))
}

/// Answers one request for `/livez`, `/readyz` or `/metrics`. Whatever the client wants next comes by another connection.
async fn probe(broker: Arc<Broker>, stream: Stream, caller: Caller, _place: Claim) {
    let service = service_fn(move |request: Request<Incoming>| {
        let (head, _) = request.into_parts();
        let (broker, caller) = (broker.clone(), caller.clone());
        async move { Ok::<_, Infallible>(metrics_auth::answer(broker, &caller, &head).await) }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(BUFFER_BYTES)
        .keep_alive(false)
        .serve_connection(TokioIo::new(stream), service);
    // The client may disconnect at any time.
    drop(timeout(PROBE_MAX, connection).await);
}
