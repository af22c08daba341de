//! The answers for those who run the node.
//!
//! - `/livez`: the process works.
//! - `/readyz`: this node is registered in the cluster, has opened its replicas, and can serve clients. The other nodes do not
//!   matter: a node that waits for a majority is ready. `/readyz?caught-up` is for whoever restarts one node after the other: see
//!   `caught_up.rs`. It passes on a full disk: Kubernetes leads clients only to pods that pass, equal volumes fill together, and
//!   clients must still be able to read and to make room.
//! - `/metrics`: what Prometheus collects.
//!
//! The first two are free for all: they tell nothing, and those who ask have no login.

use std::sync::Arc;

use http_body_util::Full;
use hyper::{
    Method, Response, StatusCode,
    body::Bytes,
    header::{AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE},
    http::request::Parts,
};
use quorate_node_broker::{Broker, caller::Caller};

use super::{
    caught_up,
    metrics_auth::{self, Refused},
};
use crate::metrics::{self, requests::answered_http};

/// The bytes of a request that tell whether it is a probe. No request is shorter.
pub(super) const FIRST_BYTES: usize = b"HEAD /metrics ".len();
const PATHS: [&str; 3] = ["/livez", "/readyz", "/metrics"];

const TEXT: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// How clients are asked to log in.
const CHALLENGE: &str = "Basic realm=\"Quorate\"";

/// Whether a request that begins so is for one of these paths.
pub(super) fn begins(first: &[u8; FIRST_BYTES]) -> bool {
    let target = first.strip_prefix(b"GET ").or_else(|| first.strip_prefix(b"HEAD "));
    let after = |path: &str| target.and_then(|target| target.strip_prefix(path.as_bytes()));
    PATHS.into_iter().filter_map(after).any(|rest| rest.starts_with(b" ") || rest.starts_with(b"?"))
}

/// Whether this path is answered here.
pub(super) fn has(path: &str) -> bool {
    PATHS.contains(&path)
}

pub(super) async fn answer(broker: Arc<Broker>, caller: &Caller, request: &Parts) -> Response<Full<Bytes>> {
    let response = choose(broker, caller, request).await;
    answered_http(response.status().as_u16());
    response
}

async fn choose(broker: Arc<Broker>, caller: &Caller, request: &Parts) -> Response<Full<Bytes>> {
    if request.method != Method::HEAD && request.method != Method::GET {
        return response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET is answered here\n".to_owned());
    }
    match request.uri.path() {
        "/livez" => response(StatusCode::OK, TEXT, "ok\n".to_owned()),
        "/readyz" => match not_ready(&broker, request.uri.query()) {
            None => response(StatusCode::OK, TEXT, "ok\n".to_owned()),
            Some(why) => response(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
        },
        _ => match metrics_auth::check(&broker, caller, request.headers.get(AUTHORIZATION)).await {
            Ok(()) => measured(broker).await,
            Err(refused) => refusal(&refused),
        },
    }
}

async fn measured(broker: Arc<Broker>) -> Response<Full<Bytes>> {
    // With many partitions this takes a while, so it runs on a blocking thread.
    match tokio::task::spawn_blocking(move || metrics::render(&broker)).await {
        Ok(text) => response(StatusCode::OK, OPEN_METRICS, text),
        Err(error) => response(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
    }
}

fn refusal(refused: &Refused) -> Response<Full<Bytes>> {
    let text = format!("{refused}\n");
    match refused {
        Refused::NoLogin(_) => {
            let challenge = (WWW_AUTHENTICATE, HeaderValue::from_static(CHALLENGE));
            with_header(response(StatusCode::UNAUTHORIZED, TEXT, text), challenge)
        }
        Refused::TooManyTries(seconds) => {
            let later = (RETRY_AFTER, HeaderValue::from(*seconds));
            with_header(response(StatusCode::TOO_MANY_REQUESTS, TEXT, text), later)
        }
        Refused::Forbidden(_) => response(StatusCode::FORBIDDEN, TEXT, text),
    }
}

fn response(status: StatusCode, content_type: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    with_header(response, (CONTENT_TYPE, HeaderValue::from_static(content_type)))
}

fn with_header(mut response: Response<Full<Bytes>>, (name, value): (HeaderName, HeaderValue)) -> Response<Full<Bytes>> {
    response.headers_mut().insert(name, value);
    response
}

/// Why clients should not use this node yet, or no longer.
fn not_ready(broker: &Broker, query: Option<&str>) -> Option<String> {
    let Some(member) = broker.cluster.member() else { return Some("the node is not part of a cluster yet".to_owned()) };
    if member.metadata.state().node(member.identity.node).is_none() {
        return Some("the node has not received the metadata of its cluster yet".to_owned());
    }
    let of_node = |why: String| format!("node {}: {why}", member.identity.node);
    match member.replicas.starting() {
        0 if caught_up::is_asked(query) => {
            member.cannot_serve_readers().map(of_node).or_else(|| caught_up::missing(member))
        }
        0 => member.cannot_serve().map(of_node),
        count => Some(format!("{count} replicas are still being opened")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_known_by_its_first_bytes() {
        let begins = |request: &str| {
            let mut first = [0; FIRST_BYTES];
            first.copy_from_slice(&request.as_bytes()[..FIRST_BYTES]);
            begins(&first)
        };
        for probe in
            ["GET /livez HTTP/1.1", "HEAD /metrics HTTP/1.1", "GET /readyz?verbose HTTP/1.1", "GET /metrics HTTP/1.0"]
        {
            assert!(begins(probe), "{probe}");
        }
        for other in ["GET / HTTP/1.0", "GET /livezz HTTP/1.1", "POST /livez HTTP/1.1", "GET /metrics/ HTTP/1.1"] {
            assert!(!begins(other), "{other}");
        }
    }
}
