//! The operational endpoints.
//!
//! - `/livez`: the process is responsive.
//! - `/readyz`: this node is registered in the cluster, has opened its replicas, and can serve clients. It does not
//!   depend on other nodes: a node that is waiting for a majority is ready. `/readyz?caught-up` is for rolling
//!   restarts: see `caught_up.rs`. That variant passes on a full disk, because Kubernetes routes clients only to ready
//!   pods, volumes of equal size fill up together, and clients must still be able to read and to free space.
//! - `/metrics`: the Prometheus metrics.
//!
//! The first two require no authentication: they reveal nothing sensitive, and their callers have no credentials.

use std::{sync::Arc, time::Duration};

use http_body_util::Full;
use hyper::{
    HeaderMap, Method, Response, StatusCode,
    body::Bytes,
    header::{ALLOW, AUTHORIZATION, CONTENT_TYPE, HeaderName, HeaderValue, RETRY_AFTER, VARY, WWW_AUTHENTICATE},
    http::request::Parts,
};
use quorate_http::prefers;
use quorate_node_broker::{Broker, caller::Caller};

use super::{
    caught_up,
    metrics_auth::{self, AuthError},
};
use crate::metrics::{self, prometheus_text, requests::count_http_response};

/// The number of bytes needed to recognize a probe. No request is shorter.
pub(super) const FIRST_BYTES: usize = b"HEAD /metrics ".len();
const PATHS: [&str; 3] = ["/livez", "/readyz", "/metrics"];

pub(super) const TEXT: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
const PROMETHEUS_TEXT: &str = "text/plain; version=0.0.4; charset=utf-8";
/// The `WWW-Authenticate` challenge.
const CHALLENGE: &str = "Basic realm=\"Quorate\"";
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(1);

/// Returns true if a request that starts with these bytes is for one of [`PATHS`].
pub(super) fn is_probe(first: &[u8; FIRST_BYTES]) -> bool {
    let target = first.strip_prefix(b"GET ").or_else(|| first.strip_prefix(b"HEAD "));
    let after = |path: &str| target.and_then(|target| target.strip_prefix(path.as_bytes()));
    PATHS.into_iter().filter_map(after).any(|rest| rest.starts_with(b" ") || rest.starts_with(b"?"))
}

/// Returns true if this module serves the path.
pub(super) fn has(path: &str) -> bool {
    PATHS.contains(&path)
}

pub(super) async fn respond(broker: Arc<Broker>, caller: &Caller, request: &Parts) -> Response<Full<Bytes>> {
    let response = route(broker, caller, request).await;
    count_http_response(response.status().as_u16());
    response
}

async fn route(broker: Arc<Broker>, caller: &Caller, request: &Parts) -> Response<Full<Bytes>> {
    if request.method != Method::HEAD && request.method != Method::GET {
        let rejected = response(StatusCode::METHOD_NOT_ALLOWED, TEXT, "only GET and HEAD are allowed\n".to_owned());
        return with_header(rejected, ALLOW, HeaderValue::from_static("GET,HEAD"));
    }
    match request.uri.path() {
        "/livez" => response(StatusCode::OK, TEXT, "ok\n".to_owned()),
        "/readyz" => match not_ready(&broker, caught_up::is_requested(request.uri.query())).await {
            None => response(StatusCode::OK, TEXT, "ok\n".to_owned()),
            Some(why) => response(StatusCode::SERVICE_UNAVAILABLE, TEXT, format!("{why}\n")),
        },
        _ => match metrics_auth::check(&broker, caller, request.headers.get(AUTHORIZATION)).await {
            Ok(()) => render_metrics(broker, &request.headers).await,
            Err(error) => error_response(&error),
        },
    }
}

async fn render_metrics(broker: Arc<Broker>, headers: &HeaderMap) -> Response<Full<Bytes>> {
    let plain = "text/plain";
    let open = "application/openmetrics-text";
    let is_plain = prefers(headers, plain, open) && !prefers(headers, open, plain);
    let render = move || match metrics::render(&broker) {
        text if is_plain => (PROMETHEUS_TEXT, prometheus_text::from_open_metrics(&text)),
        text => (OPEN_METRICS, text),
    };
    // With many partitions this takes a while, so it runs on a blocking thread.
    match tokio::task::spawn_blocking(render).await {
        Ok((kind, text)) => with_header(response(StatusCode::OK, kind, text), VARY, HeaderValue::from_static("accept")),
        Err(error) => response(StatusCode::INTERNAL_SERVER_ERROR, TEXT, format!("{error}\n")),
    }
}

fn error_response(error: &AuthError) -> Response<Full<Bytes>> {
    let text = format!("{error}\n");
    match error {
        AuthError::Unauthenticated(_) => {
            let challenge = HeaderValue::from_static(CHALLENGE);
            with_header(response(StatusCode::UNAUTHORIZED, TEXT, text), WWW_AUTHENTICATE, challenge)
        }
        AuthError::TooManyTries(seconds) => {
            let later = HeaderValue::from(*seconds);
            with_header(response(StatusCode::TOO_MANY_REQUESTS, TEXT, text), RETRY_AFTER, later)
        }
        AuthError::Forbidden(_) => response(StatusCode::FORBIDDEN, TEXT, text),
    }
}

pub(super) fn response(status: StatusCode, content_type: &'static str, body: String) -> Response<Full<Bytes>> {
    let mut response = Response::new(Full::new(Bytes::from(body)));
    *response.status_mut() = status;
    with_header(response, CONTENT_TYPE, HeaderValue::from_static(content_type))
}

fn with_header(mut response: Response<Full<Bytes>>, name: HeaderName, value: HeaderValue) -> Response<Full<Bytes>> {
    response.headers_mut().insert(name, value);
    response
}

/// Repeats the probe for rolling restarts until it passes. Other nodes depend on its result, even if nobody requests it
/// here.
pub(crate) async fn watch_catch_up(broker: Arc<Broker>) {
    while not_ready(&broker, true).await.is_some() {
        tokio::time::sleep(CATCH_UP_INTERVAL).await;
    }
}

/// Returns the reason that the node is not ready for clients, if any.
async fn not_ready(broker: &Broker, must_catch_up: bool) -> Option<String> {
    let Some(joined) = broker.cluster.joined() else { return Some("the node is not part of a cluster yet".to_owned()) };
    if joined.metadata.state().node(joined.identity.node).is_none() {
        return Some("the node has not received the metadata of its cluster yet".to_owned());
    }
    if joined.awaits_restore() {
        return Some("the restore of the cluster has not begun yet".to_owned());
    }
    let of_node = |why: String| format!("node {}: {why}", joined.identity.node);
    // Later replicas do not count, or a new topic would take all nodes out of service at once.
    let starting = if joined.startup.has_caught_up() { 0 } else { joined.replicas.starting() };
    match starting {
        0 if must_catch_up => match joined.cannot_serve_readers() {
            Some(why) => Some(of_node(why)),
            None => caught_up::missing(joined).await,
        },
        0 => joined.cannot_serve().map(of_node),
        count => Some(format!("{count} replicas are still being opened")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_probe_is_known_by_its_first_bytes() {
        let is_probe = |request: &str| {
            let mut first = [0; FIRST_BYTES];
            first.copy_from_slice(&request.as_bytes()[..FIRST_BYTES]);
            is_probe(&first)
        };
        for probe in
            ["GET /livez HTTP/1.1", "HEAD /metrics HTTP/1.1", "GET /readyz?verbose HTTP/1.1", "GET /metrics HTTP/1.0"]
        {
            assert!(is_probe(probe), "{probe}");
        }
        for other in ["GET / HTTP/1.0", "GET /livezz HTTP/1.1", "POST /livez HTTP/1.1", "GET /metrics/ HTTP/1.1"] {
            assert!(!is_probe(other), "{other}");
        }
    }
}
