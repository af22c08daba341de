//! The HTTP client of `object_store`: HTTP/1.1 with kept connections. It follows no redirects, and uses no proxy.

use std::{
    error::Error,
    io::{self, ErrorKind},
    path::Path,
    sync::Arc,
    time::Duration,
};

use async_trait::async_trait;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::{
    Uri,
    body::Body,
    client::conn::http1::{self, SendRequest},
    header::{HOST, HeaderValue},
};
use hyper_util::rt::TokioIo;
use object_store::{
    ClientOptions,
    client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpRequestBody, HttpResponse, HttpService},
};
use parking_lot::Mutex;
use quorate_archive::OBJECT_BYTES_MAX;
use quorate_cluster_config::Address;
use quorate_protocol::{
    ConnectAttempt, await_addresses, connect_tcp,
    tls::{Tls, TlsClient},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    task::JoinSet,
    time::{Instant, timeout},
};

use crate::{
    error,
    stall::{Progress, Timeouts, Watched},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which the IP addresses of an endpoint without TLS are used while its name cannot be resolved.
const PLAIN_ADDRESS_AGE_MAX: Duration = Duration::from_secs(300);
/// The time for which an idle connection is reused. Servers and load balancers drop them later, at times silently.
const IDLE_TIME_MAX: Duration = Duration::from_secs(15);

#[derive(Debug)]
struct Connection {
    sender: SendRequest<HttpRequestBody>,
    progress: Progress,
    /// Aborted on drop, or a stalled upload would keep its socket and its body.
    _driver: JoinSet<hyper::Result<()>>,
}

impl Connection {
    async fn new(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static, progress: Progress) -> io::Result<Self> {
        let (sender, driver) = http1::handshake(TokioIo::new(stream)).await.map_err(io::Error::other)?;
        Ok(Self { sender, progress, _driver: JoinSet::from_iter([driver]) })
    }
}

/// The connections to one server. There are no more than the concurrent requests that the archive allows.
#[derive(Debug)]
pub(crate) struct Client {
    tls: Arc<TlsClient>,
    timeouts: Timeouts,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Client {
    pub(crate) fn new(ca_file: Option<&Path>, stall_timeout: Duration) -> Self {
        let tls = Arc::new(TlsClient::new(ca_file.map_or_else(Tls::system, Tls::ca_file)));
        Self { tls, timeouts: Timeouts::new(stall_timeout), idle: Mutex::default() }
    }

    async fn connection(&self, address: &Address, is_plain: bool) -> io::Result<Connection> {
        if let Some(connection) = self.reuse().await {
            return Ok(connection);
        }
        // Without TLS, nothing would notice that an old IP address now belongs to another server.
        if let Some(since) = std::time::Instant::now().checked_sub(PLAIN_ADDRESS_AGE_MAX).filter(|_| is_plain) {
            let found = await_addresses(address, since, CONNECT_TIMEOUT).await;
            found.map_err(|why| error::unreachable(ErrorKind::ConnectionRefused, address, why))?;
        }
        let stream = connect_tcp(address, CONNECT_TIMEOUT).await.map_err(|why| match why.kind() {
            ErrorKind::TimedOut => error::unreachable(ErrorKind::TimedOut, address, why),
            _ => error::unreachable(ErrorKind::ConnectionRefused, address, why),
        })?;
        stream.set_nodelay(true).map_err(|why| error::broken(address, &why))?;
        let progress = Progress::default();
        let stream = Watched(stream, progress.clone());
        if is_plain {
            return Connection::new(stream, progress).await;
        }
        let secured = self.tls.connect_external(address, stream).await;
        Connection::new(secured.map_err(|why| error::of_handshake(address, why))?, progress).await
    }

    async fn reuse(&self) -> Option<Connection> {
        loop {
            let (mut connection, since) = self.idle.lock().pop()?;
            if since.elapsed() < IDLE_TIME_MAX && connection.sender.ready().await.is_ok() {
                return Some(connection);
            }
        }
    }

    async fn send(&self, mut request: HttpRequest) -> io::Result<HttpResponse> {
        let uri = request.uri().clone();
        let limit = self.timeouts.of(&request);
        let has_body = !request.body().is_empty();
        let is_plain = uri.scheme_str() == Some("http");
        let port = uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
        let address: Address =
            format!("{}:{port}", uri.host().unwrap_or_default()).parse().map_err(io::Error::other)?;
        let host = HeaderValue::from_str(uri.authority().map_or("", |authority| authority.as_str()));
        request.headers_mut().entry(HOST).or_insert(host.map_err(io::Error::other)?);
        *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();

        let attempt = ConnectAttempt::begin(&address);
        let connection = timeout(CONNECT_TIMEOUT, self.connection(&address, is_plain)).await;
        let mut connection =
            connection.map_err(|_| error::unreachable(ErrorKind::TimedOut, &address, "timed out"))??;
        let exchange = async {
            let (head, body) = connection.sender.send_request(request).await?.into_parts();
            // Each frame is copied as it arrives, so that the connection reuses its buffer.
            let mut body = Limited::new(body, OBJECT_BYTES_MAX as usize);
            let mut bytes = Vec::with_capacity(body.size_hint().lower() as usize);
            while let Some(frame) = body.frame().await {
                bytes.extend_from_slice(&frame?.into_data().unwrap_or_default());
            }
            Ok::<_, Box<dyn Error + Send + Sync>>(HttpResponse::from_parts(head, bytes.into()))
        };
        let response = tokio::select! {
            biased;
            response = exchange => response,
            () = connection.progress.stalled(limit) => {
                self.timeouts.extend(uri.path());
                return Err(io::Error::new(ErrorKind::TimedOut, format!("{address} has not responded for {limit:?}")));
            }
        };
        let response = response.map_err(|why| {
            if why.is::<LengthLimitError>() { io::Error::other(why) } else { error::broken(&address, &*why) }
        })?;
        attempt.succeed();
        self.timeouts.reset(uri.path());
        // A server may reject an upload without reading all of it.
        if response.status().is_success() || !has_body {
            self.idle.lock().push((connection, Instant::now()));
        }
        Ok(response)
    }
}

impl HttpConnector for Client {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        let timeouts = Timeouts::new(self.timeouts.base);
        Ok(HttpClient::new(Self { tls: self.tls.clone(), timeouts, idle: Mutex::default() }))
    }
}

#[async_trait]
impl HttpService for Client {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.send(request).await.map_err(error::wrap)
    }
}
