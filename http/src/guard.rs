//! Cross-origin protection. Pages from other sites can neither read nor write, even though the browser sends their
//! requests from inside the network.
//!
//! * *Origin:* browsers send this header with every request that could do harm. Only the node's own origin and those in
//!   `http.cors_origins` are allowed.
//! * *Host:* a page on `evil.example` can point its own host name at this node (DNS rebinding). Its requests are then
//!   same-origin, and only the host name reveals the attack. IP addresses cannot be rebound, so they are always
//!   allowed. So are requests with an `Authorization` header: a browser does not send stored credentials to other host
//!   names, and credentials that a page invents fail authentication.
//! * *X-Forwarded-Host:* behind a proxy, this is the host of the node's own origin. It must be a known name as well. It
//!   never replaces the check of `Host`, because a same-origin page can set it.
//!
//! A `CorsLayer` never rejects a request, so it only adds the response headers for origins that have passed these
//! checks.

use std::{net::IpAddr, sync::Arc};

use axum::{
    extract::{Request, State},
    http::{
        HeaderMap, HeaderName, HeaderValue, Method, StatusCode,
        header::{AUTHORIZATION, HOST, ORIGIN},
    },
    middleware::Next,
    response::{IntoResponse, Response},
};
use quorate_cluster_config::visible;
use tower::{Layer, ServiceExt};
use tower_http::cors::{AllowOrigin, CorsLayer};

use crate::{problem::Problem, proxy};

/// The request headers, response headers and methods available to allowed cross-origin pages.
const ALLOWED_HEADERS: [&str; 7] = [
    "authorization",
    "content-encoding",
    "content-type",
    "last-event-id",
    "if-match",
    "if-none-match",
    "idempotency-key",
];
const EXPOSED_HEADERS: [&str; 10] = [
    "etag",
    "link",
    "quorate-complete",
    "quorate-held-back",
    "quorate-misplaced-keys",
    "quorate-missing-fields",
    "quorate-next",
    "quorate-not-json",
    "quorate-searched-partition",
    "retry-after",
];
const ALLOWED_METHODS: [Method; 5] = [Method::GET, Method::POST, Method::PUT, Method::PATCH, Method::DELETE];

/// The host names and origins that browsers may use.
#[derive(Debug)]
pub(crate) struct Guard {
    hosts: Vec<String>,
    origins: Vec<String>,
    cors: CorsLayer,
}

impl Guard {
    pub(crate) fn new(hosts: Vec<String>, origins: Vec<String>) -> Self {
        let cors = CorsLayer::new()
            .allow_origin(AllowOrigin::mirror_request())
            // An `EventSource` cannot set a header, so it needs the session cookie.
            .allow_credentials(true)
            .allow_methods(ALLOWED_METHODS)
            .allow_headers(ALLOWED_HEADERS.map(HeaderName::from_static))
            .expose_headers(EXPOSED_HEADERS.map(HeaderName::from_static));
        Self { hosts, origins, cors }
    }

    /// Checks `Host` and `Origin`, and returns the origin to allow in the response. Returns `None` for same-origin
    /// requests and requests without an `Origin` header.
    fn allowed_origin(&self, headers: &HeaderMap) -> Result<Option<HeaderValue>, Problem> {
        let host = headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        let check_name = |host| match headers.contains_key(AUTHORIZATION) {
            true => Ok(()),
            false => check_host(&self.hosts, host).map_err(Problem::forbidden),
        };
        check_name(host)?;
        let Some(origin) = headers.get(ORIGIN) else { return Ok(None) };
        let text = origin.to_str().unwrap_or_default();
        let mut own_hosts = [host].into_iter().chain(proxy::forwarded_host(headers));
        if let Some(own) = own_hosts.find(|own| is_origin_of(text, own, proxy::is_https(headers))) {
            return check_name(own).map(|()| None);
        }
        if self.origins.iter().any(|allowed| allowed.eq_ignore_ascii_case(text)) {
            return Ok(Some(origin.clone()));
        }
        let text = visible(text, "");
        Err(Problem::forbidden(format!(
            "cross-origin requests from {text} are not allowed: add the origin to http.cors_origins in the node's \
             configuration"
        )))
    }
}

/// Returns true if an origin has this host and port. An `https` origin is accepted even if the request does not appear
/// encrypted, because a proxy may terminate TLS without saying so.
fn is_origin_of(origin: &str, host: &str, is_https: bool) -> bool {
    let (authority, default_port) = match origin.split_once("://") {
        Some(("https", authority)) => (authority, ":443"),
        Some(("http", authority)) if !is_https => (authority, ":80"),
        _ => return false,
    };
    authority.eq_ignore_ascii_case(host) || authority.eq_ignore_ascii_case(host.trim_end_matches(default_port))
}

/// Checks that the `Host` header is an IP address, `localhost` or one of the node's `names`. The port is ignored,
/// because only the name reveals DNS rebinding.
///
/// # Errors
/// Returns a message that names the rejected host and explains how to allow it.
pub fn check_host(names: &[String], host: &str) -> Result<(), String> {
    let name = without_port(host);
    let is_address = name.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>().is_ok();
    let is_local = name.eq_ignore_ascii_case("localhost") || name.to_ascii_lowercase().ends_with(".localhost");
    if is_address || is_local || names.iter().any(|known| known.eq_ignore_ascii_case(name)) {
        return Ok(());
    }
    let name = visible(name, "");
    Err(format!(
        "host name {name} is not allowed: use the node's IP address, or add the name to http.hosts in the node's \
         configuration"
    ))
}

fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|digit| digit.is_ascii_digit()) => name,
        _ => host,
    }
}

pub(crate) async fn check(State(guard): State<Arc<Guard>>, request: Request, next: Next) -> Response {
    match guard.allowed_origin(request.headers()) {
        Err(problem) => problem.into_response(),
        Ok(None) => next.run(request).await,
        Ok(Some(_)) => {
            let is_preflight = request.method() == Method::OPTIONS;
            let Ok(response) = guard.cors.layer(next).oneshot(request).await;
            if is_preflight { (StatusCode::NO_CONTENT, response).into_response() } else { response }
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn checked(headers: &[(HeaderName, &'static str)]) -> Result<Option<HeaderValue>, Problem> {
        let guard = Guard::new(vec!["log.shop.example".to_owned()], vec!["https://shop.example".to_owned()]);
        let headers = headers.iter().map(|(name, value)| (name.clone(), HeaderValue::from_static(value)));
        guard.allowed_origin(&headers.collect())
    }

    #[test]
    fn the_node_has_its_addresses_and_the_names_of_the_settings() {
        for host in ["localhost:7301", "127.0.0.1:7301", "[::1]:7301", "[::1]", "10.0.0.1", "LOG.shop.example:7301"] {
            assert_eq!(checked(&[(HOST, host)]), Ok(None), "{host}");
        }
        for host in ["evil.example", "evil.example:7301", "localhost.evil.example", "shop.example", ""] {
            assert_eq!(checked(&[(HOST, host)]).unwrap_err().status, 403, "{host}");
        }
        assert_eq!(checked(&[(HOST, "forwarded.example"), (AUTHORIZATION, "Bearer anna:hush")]), Ok(None));
    }

    #[test]
    fn other_origins_must_be_configured() {
        let from = |origin| checked(&[(HOST, "localhost:7301"), (ORIGIN, origin)]);
        assert_eq!(from("http://localhost:7301"), Ok(None));
        assert_eq!(from("https://shop.example").unwrap().unwrap(), "https://shop.example");
        for origin in ["http://localhost:8080", "https://evil.example", "http://shop.example", "null", ""] {
            assert_eq!(from(origin).unwrap_err().status, 403, "{origin}");
        }
    }

    #[test]
    fn a_proxy_names_the_own_origin_but_cannot_add_a_host() {
        let [name, scheme] = ["x-forwarded-host", "x-forwarded-proto"].map(HeaderName::from_static);
        for (host, forwarded, origin, is_allowed) in [
            ("127.0.0.1:7301", "log.shop.example", "https://log.shop.example", true),
            ("127.0.0.1:7301", "log.shop.example:443, inner", "https://log.shop.example", true),
            ("127.0.0.1:7301", "log.shop.example", "http://log.shop.example", false),
            ("127.0.0.1:7301", "log.shop.example", "https://log.shop.example:8443", false),
            ("127.0.0.1:7301", "log.shop.example", "https://evil.example", false),
            ("127.0.0.1:7301", "evil.example", "https://evil.example", false),
            ("evil.example", "log.shop.example", "https://log.shop.example", false),
        ] {
            let headers = [(HOST, host), (name.clone(), forwarded), (scheme.clone(), "https"), (ORIGIN, origin)];
            assert_eq!(checked(&headers).is_ok(), is_allowed, "{headers:?}");
        }
    }

    #[tokio::test]
    async fn an_allowed_origin_gets_cors_headers() {
        let guard = Arc::new(Guard::new(Vec::new(), vec!["https://shop.example".to_owned()]));
        let router = axum::Router::new().fallback(|| async { "records" });
        let router = router.layer(axum::middleware::from_fn_with_state(guard, check));
        let send = async |method, origin| {
            let request = Request::builder().method(method).header(HOST, "localhost").header(ORIGIN, origin);
            router.clone().oneshot(request.body(axum::body::Body::empty()).unwrap()).await.unwrap()
        };
        let preflight = send(Method::OPTIONS, "https://shop.example").await;
        assert_eq!(preflight.status(), StatusCode::NO_CONTENT);
        assert_eq!(preflight.headers()["access-control-allow-origin"], "https://shop.example");
        assert_eq!(preflight.headers()["access-control-allow-methods"], "GET,POST,PUT,PATCH,DELETE");
        assert_eq!(preflight.headers()["access-control-allow-headers"], ALLOWED_HEADERS.join(","));
        let read = send(Method::GET, "https://shop.example").await;
        assert_eq!(read.headers()["access-control-allow-credentials"], "true");
        assert_eq!(read.headers()["access-control-expose-headers"], EXPOSED_HEADERS.join(","));
        assert_eq!((read.status(), &read.headers()["vary"]), (StatusCode::OK, &HeaderValue::from_static("origin")));
        for (origin, status) in [("http://localhost", 200), ("https://evil.example", 403)] {
            let other = send(Method::GET, origin).await;
            assert_eq!((other.status().as_u16(), other.headers().get("access-control-allow-origin")), (status, None));
        }
    }
}
