//! The HTTP client of `object_store`: HTTP/1.1 with kept connections. It follows no redirects, and uses no proxy.

use std::{error::Error, path::Path, sync::Arc, time::Duration};

use async_trait::async_trait;
use http_body_util::{BodyExt, Limited};
use hyper::{
    Uri,
    client::conn::http1::{self, SendRequest},
    header::{HOST, HeaderValue},
};
use hyper_util::rt::TokioIo;
use object_store::{
    ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody, HttpResponse, HttpService,
    },
};
use parking_lot::Mutex;
use quorate_archive::OBJECT_BYTES_MAX;
use quorate_cluster_config::Address;
use quorate_protocol::tls::{Tls, TlsClient};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::{Instant, timeout},
};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which an idle connection is reused. Servers and load balancers drop them later, at times silently.
const IDLE_TIME_MAX: Duration = Duration::from_secs(15);

type Failure = Box<dyn Error + Send + Sync>;
type Connection = SendRequest<HttpRequestBody>;

/// The connections to one server. There are no more than the concurrent requests that the archive allows.
#[derive(Debug)]
pub(crate) struct Client {
    tls: Arc<TlsClient>,
    idle: Mutex<Vec<(Connection, Instant)>>,
}

impl Client {
    pub(crate) fn new(ca_file: Option<&Path>) -> Self {
        Self { tls: Arc::new(TlsClient::new(ca_file.map_or_else(Tls::system, Tls::ca_file))), idle: Mutex::default() }
    }

    async fn open(&self, uri: &Uri) -> Result<Connection, Failure> {
        let is_plain = uri.scheme_str() == Some("http");
        let port = uri.port_u16().unwrap_or(if is_plain { 80 } else { 443 });
        let address: Address = format!("{}:{port}", uri.host().unwrap_or_default()).parse()?;
        let stream = TcpStream::connect(address.to_string()).await?;
        stream.set_nodelay(true)?;
        if is_plain {
            return handshake(stream).await;
        }
        let secured = self.tls.connect(&address, stream).await;
        handshake(secured.map_err(|error| format!("{error} (the CA of the endpoint is archive.ca_file)"))?.0).await
    }

    async fn reuse(&self) -> Option<Connection> {
        loop {
            let (mut connection, since) = self.idle.lock().pop()?;
            if since.elapsed() < IDLE_TIME_MAX && connection.ready().await.is_ok() {
                return Some(connection);
            }
        }
    }
}

async fn handshake(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) -> Result<Connection, Failure> {
    let (connection, driver) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(driver);
    Ok(connection)
}

impl HttpConnector for Client {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Self { tls: self.tls.clone(), idle: Mutex::default() }))
    }
}

#[async_trait]
impl HttpService for Client {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let mut connection = match self.reuse().await {
            Some(connection) => connection,
            None => {
                let opened = timeout(CONNECT_TIMEOUT, self.open(&uri)).await.unwrap_or_else(|late| Err(late.into()));
                opened.map_err(|error| HttpError::new_boxed(HttpErrorKind::Connect, error))?
            }
        };
        let exchange = async {
            let host = HeaderValue::from_str(uri.authority().map_or("", |authority| authority.as_str()))?;
            request.headers_mut().entry(HOST).or_insert(host);
            *request.uri_mut() = uri.path_and_query().cloned().map(Uri::from).unwrap_or_default();
            let (head, body) = connection.send_request(request).await?.into_parts();
            let body = Limited::new(body, OBJECT_BYTES_MAX as usize).collect().await?.to_bytes();
            Ok::<_, Failure>(HttpResponse::from_parts(head, body.into()))
        };
        // All requests of the archive are idempotent, so they may be retried.
        let response = exchange.await.map_err(|error| HttpError::new_boxed(HttpErrorKind::Request, error))?;
        self.idle.lock().push((connection, Instant::now()));
        Ok(response)
    }
}
