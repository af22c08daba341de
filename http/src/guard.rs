//! Pages of others: they can neither read nor write, although a browser would send their requests from inside of the network.
//!
//! * *Origin:* browsers name the page that asks whenever it could do harm. Only the node's own pages and the origins of the settings pass.
//! * *Host:* a page of `evil.example` may give its own name the address of this node (DNS rebinding). Then it is of the same origin, and
//!   only the name tells. An address is no name, so it always passes. A request with a login in its header passes, too: a browser does not
//!   send it for other names, and a page that makes one up is refused as a wrong login.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::{Request, State},
    http::{
        HeaderMap, HeaderName, HeaderValue, Method, StatusCode,
        header::{self, AUTHORIZATION, HOST, ORIGIN},
    },
    middleware::Next,
    response::{IntoResponse, Response},
};

use quorate_cluster_config::visible;

use crate::problem::Problem;

/// What pages of other origins may send and see.
const ALLOWED_HEADERS: &str = "authorization, content-encoding, content-type, last-event-id, if-match, idempotency-key";
const EXPOSED_HEADERS: &str = "etag, link, quorate-next, retry-after";
const ALLOWED_METHODS: &str = "GET, POST, PUT, PATCH, DELETE";

/// Who may be served to browsers.
#[derive(Debug)]
pub(crate) struct Guard {
    hosts: Vec<String>,
    origins: Vec<String>,
}

impl Guard {
    pub(crate) fn new(hosts: Vec<String>, origins: Vec<String>) -> Self {
        Self { hosts, origins }
    }

    /// The origin to allow in the answer; `None` for requests of the node's own pages, and of programs.
    fn judge(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>, Problem> {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        if !headers.contains_key(AUTHORIZATION) {
            check_host(&self.hosts, host).map_err(Problem::forbidden)?;
        }
        let Some(origin) = headers.get(ORIGIN) else { return Ok(None) };
        let text = origin.to_str().unwrap_or_default();
        if text.split_once("://").is_some_and(|(_, of)| of.eq_ignore_ascii_case(host)) {
            return Ok(None);
        }
        if self.origins.iter().any(|allowed| allowed.eq_ignore_ascii_case(text)) {
            return Ok(Some(origin.clone()));
        }
        let text = visible(text, "");
        Err(Problem::forbidden(format!(
            "pages of {text} may not use this node: add the origin to http.cors_origins in the settings of the node"
        )))
    }
}

/// Checks that the header `Host` has an address, `localhost` or one of the `names` of the node. The port does not matter: a page cannot
/// choose it for its own name.
///
/// # Errors
/// Says that the node does not go by this name, and what to do.
pub fn check_host(names: &[String], host: &str) -> Result<(), String> {
    let name = without_port(host);
    let is_address = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
    let is_local = name.eq_ignore_ascii_case("localhost") || name.to_ascii_lowercase().ends_with(".localhost");
    if is_address || is_local || names.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        return Ok(());
    }
    let name = visible(name, "");
    Err(format!(
        "this node does not go by the name {name}: use its address, or add the name to http.hosts in the settings of the node"
    ))
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    }
}

pub(crate) async fn check(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    let origin = match guard.judge(request.headers()) {
        Ok(origin) => origin,
        Err(problem) => return problem.into_response(),
    };
    let Some(origin) = origin else { return next.run(request).await };
    // The browser asks first whether the page may.
    let is_question = request.method() == Method::OPTIONS;
    let mut response = if is_question { StatusCode::NO_CONTENT.into_response() } else { next.run(request).await };
    let mut say = |name: HeaderName, value: HeaderValue| drop(response.headers_mut().insert(name, value));
    say(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    say(header::ACCESS_CONTROL_EXPOSE_HEADERS, HeaderValue::from_static(EXPOSED_HEADERS));
    if is_question {
        say(header::ACCESS_CONTROL_ALLOW_HEADERS, HeaderValue::from_static(ALLOWED_HEADERS));
        say(header::ACCESS_CONTROL_ALLOW_METHODS, HeaderValue::from_static(ALLOWED_METHODS));
    }
    response.headers_mut().append(header::VARY, HeaderValue::from_static("origin"));
    response
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn judged(headers: &[(HeaderName, &'static str)]) -> Result<Option<HeaderValue>, Problem> {
        let guard = Guard::new(vec!["log.shop.example".to_owned()], vec!["https://shop.example".to_owned()]);
        let headers = headers.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value)));
        guard.judge(&headers.collect())
    }

    #[test]
    fn the_node_has_its_addresses_and_the_names_of_the_settings() {
        for host in ["localhost:7301", "127.0.0.1:7301", "[::1]:7301", "[::1]", "10.0.0.1", "LOG.shop.example:7301"] {
            assert_eq!(judged(&[(HOST, host)]), Ok(None), "{host}");
        }
        for host in ["evil.example", "evil.example:7301", "localhost.evil.example", "shop.example", ""] {
            assert_eq!(judged(&[(HOST, host)]).unwrap_err().status, 403, "{host}");
        }
        assert_eq!(judged(&[(HOST, "forwarded.example"), (AUTHORIZATION, "Bearer anna:hush")]), Ok(None));
    }

    #[test]
    fn pages_of_others_need_an_entry() {
        let from = |origin| judged(&[(HOST, "localhost:7301"), (ORIGIN, origin)]);
        assert_eq!(from("http://localhost:7301"), Ok(None));
        assert_eq!(from("https://shop.example").unwrap().unwrap(), "https://shop.example");
        for origin in ["http://localhost:8080", "https://evil.example", "http://shop.example", "null", ""] {
            assert_eq!(from(origin).unwrap_err().status, 403, "{origin}");
        }
    }
}
