//! Authorization for `/metrics`. Without authentication, anyone can read the metrics. In a cluster that requires
//! authentication, only local processes and users with the `monitor` permission can.
//!
//! Prometheus and curl log in as usual: with `basic_auth` (name and secret), or with `authorization` (both as
//! `NAME:SECRET`). A client certificate that the cluster recognizes is also sufficient.
//!
//! A web page in a local browser does not count as a local process. It can point its own host name at this node's
//! address (DNS rebinding), and then only the `Host` header reveals it. Such a page is rejected even if
//! `anonymous` has the permission. Monitoring systems may then use any host name.

use std::sync::Arc;

use http_body_util::Full;
use hyper::{
    Response, StatusCode,
    body::Bytes,
    header::{ACCEPT_LANGUAGE, AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue},
    http::request::Parts,
};
use quorate_cluster_config::{ClusterRight, Grant};
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    access::{Access, Requirement},
    caller::Caller,
};
use quorate_node_cluster::{JoinedNode, certificates::names};
use quorate_protocol::{ApiError, scram::ScramError};

use super::probes;
use crate::metrics::requests::count_http_response;

/// The reason that access to the metrics is denied.
#[derive(Debug, thiserror::Error)]
pub(super) enum AuthError {
    /// The credentials are missing or invalid.
    #[error("{0}")]
    Unauthenticated(String),
    /// There were too many failed logins. The next attempt is allowed after this many seconds.
    #[error("{}", ScramError::TooManyTries(*.0))]
    TooManyTries(u64),
    /// The request is forbidden, and asking the client to log in would not help.
    #[error("{0}")]
    Forbidden(String),
}

impl From<ScramError> for AuthError {
    fn from(error: ScramError) -> Self {
        match error {
            ScramError::TooManyTries(seconds) => Self::TooManyTries(seconds),
            other => Self::Unauthenticated(other.to_string()),
        }
    }
}

/// Responds to a probe. Rejects a metrics request that arrives too early in startup or has an unknown `Host`.
pub(super) async fn respond(broker: Arc<Broker>, caller: &Caller, request: &Parts) -> Response<Full<Bytes>> {
    let is_public = matches!(request.uri.path(), "/livez" | "/readyz");
    let admitted = if is_public { Ok(()) } else { admit(&broker, caller, request).await };
    let Err((status, why)) = admitted else { return probes::respond(broker, caller, request).await };
    count_http_response(status.as_u16());
    let mut response = Response::new(Full::new(Bytes::from(format!("{why}\n"))));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Checks the preconditions of [`check`]: the node has loaded its users, and the client is not a third-party web
/// page.
async fn admit(broker: &Broker, caller: &Caller, request: &Parts) -> Result<(), (StatusCode, String)> {
    let joined = caller.joined(&broker.cluster);
    // A page can change this header of its browser, but cannot remove it.
    let is_anonymous_browser = request.headers.contains_key(ACCEPT_LANGUAGE)
        && joined.is_some_and(|joined| {
            Access::default().holds(&joined.metadata.state(), &Grant::Cluster(ClusterRight::Monitor))
        });
    if !caller.is_local() && !is_anonymous_browser {
        // Until then, the local metadata may not show yet that the cluster requires authentication.
        let why = "the node is starting and cannot authorize access to the metrics yet; try again";
        return joined.map(|_| ()).ok_or_else(|| (StatusCode::SERVICE_UNAVAILABLE, why.to_owned()));
    }
    // Browsers always send a `Host` header.
    let Some(host) = request.headers.get(HOST) else { return Ok(()) };
    let names = names(broker.cluster.config());
    let Err(unknown) = quorate_http::check_host(&names, host.to_str().unwrap_or_default()) else { return Ok(()) };
    // A page can send arbitrary credentials, so they must be verified.
    let has_permission = match joined.filter(|_| !is_anonymous_browser) {
        Some(joined) => check_permission(broker, joined, caller, request.headers.get(AUTHORIZATION)).await.is_ok(),
        None => false,
    };
    if has_permission { Ok(()) } else { Err((StatusCode::FORBIDDEN, unknown)) }
}

/// Checks that a client may read the metrics, based on its address or its `Authorization` header.
pub(super) async fn check(
    broker: &Broker,
    caller: &Caller,
    authorization: Option<&HeaderValue>,
) -> Result<(), AuthError> {
    // A node has no metrics until it has joined a cluster.
    let Some(joined) = broker.cluster.joined().filter(|_| !caller.is_local()) else { return Ok(()) };
    check_permission(broker, joined, caller, authorization).await
}

/// Checks that a client may read the metrics, without the exemption for local clients.
async fn check_permission(
    broker: &Broker,
    joined: &JoinedNode,
    caller: &Caller,
    authorization: Option<&HeaderValue>,
) -> Result<(), AuthError> {
    let from = caller.from.ip().to_canonical();
    let authorize = |who: &Identity| -> Result<(), ApiError> {
        let access = Access::default();
        access.follow(who);
        access.check(&joined.metadata.state(), Requirement::Cluster(ClusterRight::Monitor))
    };
    let Err(needs_login) = authorize(&Identity::Anonymous) else { return Ok(()) };
    if !caller.may_log_in() {
        let message = "the metrics require authentication, and plain HTTP would expose the credentials: use https://";
        return Err(AuthError::Forbidden(message.to_owned()));
    }
    let Some((name, secret)) = authorization.and_then(quorate_http::credentials) else {
        return match &caller.who {
            Identity::Anonymous => Err(AuthError::Unauthenticated(needs_login.message)),
            by_certificate => authorize(by_certificate).map_err(|error| AuthError::Forbidden(error.message)),
        };
    };
    // Encode as a SASL PLAIN message, which is verified off the async threads.
    let login = format!("\0{name}\0{secret}");
    let user = broker.logins.check_plain(joined, from, login.as_bytes()).await?;
    authorize(&Identity::User(user.login)).map_err(|error| AuthError::Forbidden(error.message))
}
