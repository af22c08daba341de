//! Who may see the metrics: everybody in an open cluster. In a closed one, programs on the same machine, and users with the right
//! `monitor`.
//!
//! Prometheus logs in as it does elsewhere, and so does curl: by `basic_auth` with the name and the secret, or by `authorization` with both
//! as `NAME:SECRET`. A certificate that the cluster knows is enough, too.
//!
//! A page in a browser on the same machine is no such program. It can give its own name the address of this node (DNS rebinding), and then
//! only that name tells.

use std::sync::Arc;

use http_body_util::Full;
use hyper::{
    Response, StatusCode,
    body::Bytes,
    header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue},
    http::request::Parts,
};
use quorate_cluster_config::ClusterRight;
use quorate_metadata::Identity;
use quorate_node_broker::{
    Broker,
    access::{Access, Requirement},
    caller::Caller,
};
use quorate_node_cluster::{Member, certificates::names};
use quorate_protocol::{ApiError, scram::ScramError};

use super::probes;
use crate::metrics::requests::answered_http;

/// Why somebody may not see the metrics.
#[derive(Debug, thiserror::Error)]
pub(super) enum Refused {
    /// A login is missing, or is not accepted.
    #[error("{0}")]
    NoLogin(String),
    /// After several wrong secrets, the next one counts in so many seconds.
    #[error("{}", ScramError::TooManyTries(*.0))]
    TooManyTries(u64),
    /// Another login, or none, would not help.
    #[error("{0}")]
    Forbidden(String),
}

impl From<ScramError> for Refused {
    fn from(error: ScramError) -> Self {
        match error {
            ScramError::TooManyTries(seconds) => Self::TooManyTries(seconds),
            other => Self::NoLogin(other.to_string()),
        }
    }
}

/// Answers a probe, unless it asks for the metrics too early or by the name of somebody else.
pub(super) async fn answer(broker: Arc<Broker>, caller: &Caller, request: &Parts) -> Response<Full<Bytes>> {
    let is_free = matches!(request.uri.path(), "/livez" | "/readyz");
    let admitted = if is_free { Ok(()) } else { admit(&broker, caller, request).await };
    let Err((status, why)) = admitted else { return probes::answer(broker, caller, request).await };
    answered_http(status.as_u16());
    let mut response = Response::new(Full::new(Bytes::from(format!("{why}\n"))));
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// Checks what [`check`] relies on: that the node knows its users, and that a client on the same machine is no page of others.
async fn admit(broker: &Broker, caller: &Caller, request: &Parts) -> Result<(), (StatusCode, String)> {
    let member = caller.member(&broker.cluster);
    if !caller.is_local() {
        // Until then, the metadata of a closed cluster may be those of an open one.
        let why = "the node is starting and does not know yet who may see the metrics; try again";
        return member.map(|_| ()).ok_or_else(|| (StatusCode::SERVICE_UNAVAILABLE, why.to_owned()));
    }
    // Browsers always name a host.
    let Some(host) = request.headers.get(HOST) else { return Ok(()) };
    let names = names(broker.cluster.config());
    let Err(unknown) = quorate_http::check_host(&names, host.to_str().unwrap_or_default()) else { return Ok(()) };
    // A page can make up a login, so only a right one counts.
    let has_right = match member {
        Some(member) => check_right(broker, member, caller, request.headers.get(AUTHORIZATION)).await.is_ok(),
        None => false,
    };
    if has_right { Ok(()) } else { Err((StatusCode::FORBIDDEN, unknown)) }
}

/// Checks whether a client may see the metrics, by its address or by what the header `Authorization` says.
pub(super) async fn check(
    broker: &Broker,
    caller: &Caller,
    authorization: Option<&HeaderValue>,
) -> Result<(), Refused> {
    // Before a node is a member of a cluster, it has no metrics.
    let Some(member) = broker.cluster.member().filter(|_| !caller.is_local()) else { return Ok(()) };
    check_right(broker, member, caller, authorization).await
}

/// Checks whether a client may see the metrics wherever it is.
async fn check_right(
    broker: &Broker,
    member: &Member,
    caller: &Caller,
    authorization: Option<&HeaderValue>,
) -> Result<(), Refused> {
    let from = caller.from.ip().to_canonical();
    let may_look = |who: &Identity| -> Result<(), ApiError> {
        let access = Access::default();
        access.follow(who);
        access.check(&member.metadata.state(), Requirement::Cluster(ClusterRight::Monitor))
    };
    let Err(needs_login) = may_look(&Identity::Anonymous) else { return Ok(()) };
    if !caller.may_log_in() {
        let message = "the metrics need a login, and everybody on the way could read it: ask by https://";
        return Err(Refused::Forbidden(message.to_owned()));
    }
    let Some((name, secret)) = authorization.and_then(quorate_http::credentials) else {
        return match &caller.who {
            Identity::Anonymous => Err(Refused::NoLogin(needs_login.message)),
            by_certificate => may_look(by_certificate).map_err(|refused| Refused::Forbidden(refused.message)),
        };
    };
    // As the mechanism PLAIN sends it, which is checked off the async threads.
    let login = format!("\0{name}\0{secret}");
    let user = broker.logins.check_plain(member, from, login.as_bytes()).await?;
    may_look(&Identity::User(user.login)).map_err(|refused| Refused::Forbidden(refused.message))
}
