//! Test support: a cluster behind the HTTP router, and requests without sockets.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    http::{HeaderMap, Request, StatusCode, header::HOST},
};
use quorate::{Client, LoginName};
use quorate_http::{BoxFuture, Host, LoginRefused, Settings, Sight, Visitor};
use quorate_testing::Cluster;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout_at};
use tower::ServiceExt;

/// The maximum response size that a test reads.
const ANSWER_BYTES_MAX: usize = 64 << 20;
/// A timeout much longer than any operation in these tests.
const WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Repeats an attempt until it succeeds, and returns its value. Panics after [`WAIT_MAX`], even during an attempt.
pub(crate) async fn until<T>(what: &str, mut attempt: impl AsyncFnMut() -> Result<T, String>) -> T {
    let deadline = Instant::now() + WAIT_MAX;
    let mut last = "none".to_owned();
    while Instant::now() < deadline {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return value,
            Ok(Err(found)) => last = found,
            Err(_) => break,
        }
        sleep(POLL_INTERVAL).await;
    }
    panic!("waited {WAIT_MAX:?} until {what}; last result: {last}");
}

/// A host on which all users have all permissions.
#[derive(Debug)]
struct Open(Client);

impl Host for Open {
    fn log_in<'a>(
        &'a self,
        _: &'a Visitor,
        name: &'a str,
        secret: &'a str,
    ) -> BoxFuture<'a, Result<LoginName, LoginRefused>> {
        Box::pin(async move {
            match (LoginName::parse(name), secret) {
                (Ok(login), "hush") => Ok(login),
                _ => Err(LoginRefused::Wrong("invalid user name or secret".to_owned())),
            }
        })
    }

    fn client(&self, _: Option<&LoginName>, _: &Visitor) -> Client {
        self.0.clone()
    }

    fn session_key(&self, login: &LoginName) -> Option<[u8; 32]> {
        (login.to_string() != "revoked").then_some([7; 32])
    }

    fn look(&self) -> BoxFuture<'_, Result<Sight, String>> {
        Box::pin(async { Sight::of(&self.0).await.map_err(|error| error.to_string()) })
    }
}

/// The interface of a cluster.
pub(crate) struct Api {
    pub(crate) cluster: Cluster,
    pub(crate) client: Client,
    pub(crate) router: Router,
}

/// A complete response.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

impl Answer {
    pub(crate) fn text(&self) -> &str {
        std::str::from_utf8(&self.body).unwrap()
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.text()))
    }

    pub(crate) fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

impl Api {
    pub(crate) async fn start(nodes: u16) -> Self {
        Self::of(Cluster::start(nodes).await.unwrap()).await
    }

    pub(crate) async fn of(cluster: Cluster) -> Self {
        let client = cluster.client().await.unwrap();
        let router = quorate_http::router(Arc::new(Open(client.clone())), Settings::default());
        Self { cluster, client, router }
    }

    /// Executes all further requests as this client's user.
    pub(crate) fn serve(&mut self, client: Client) {
        self.router = quorate_http::router(Arc::new(Open(client)), Settings::default());
    }

    /// Executes all further requests within this memory budget.
    pub(crate) fn limit_memory(&mut self, bytes_in_flight: usize) {
        let settings = Settings { bytes_in_flight, ..Settings::default() };
        self.router = quorate_http::router(Arc::new(Open(self.client.clone())), settings);
    }

    /// Sends a request and returns the response without reading its body, for streams.
    pub(crate) async fn begin(&self, mut request: Request<Body>) -> axum::response::Response {
        let from = SocketAddr::from(([127, 0, 0, 1], 50_000));
        request.extensions_mut().get_or_insert(Visitor { from, is_encrypted: false, certified: None });
        request.headers_mut().entry(HOST).or_insert("localhost:7301".parse().unwrap());
        self.router.clone().oneshot(request).await.unwrap()
    }

    pub(crate) async fn send(&self, request: Request<Body>) -> Answer {
        let (parts, body) = self.begin(request).await.into_parts();
        let body = to_bytes(body, ANSWER_BYTES_MAX).await.unwrap();
        Answer { status: parts.status, headers: parts.headers, body }
    }

    /// Sends a request with a body, and headers as `("if-match", "\"0\"")`.
    pub(crate) async fn call(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Answer {
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        self.send(request.body(body.into()).unwrap()).await
    }

    pub(crate) async fn get(&self, path: &str) -> Answer {
        self.call("GET", path, &[], Body::empty()).await
    }
}
