//! Connections to brokers: framing, login and request timeouts.

use std::{
    collections::BTreeMap,
    fmt::Display,
    io::{self, ErrorKind},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use kafka_protocol::{
    ResponseError,
    messages::{
        ApiKey, ApiVersionsRequest, RequestHeader, ResponseHeader, SaslAuthenticateRequest, SaslHandshakeRequest,
    },
    protocol::{Decodable, Encodable, HeaderVersion, Request, StrBytes},
};
use quorate_testing::Credentials;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::timeout,
};

use super::error::{Error, check};
use crate::chaos::workload::{Process, TIMEOUT};

const RESPONSE_BYTES_MAX: u32 = 64 << 20;

/// Returns the version in which the client uses an API. All of these identify topics by name.
fn version<R: Request>() -> Result<i16, Error> {
    match ApiKey::try_from(R::KEY) {
        Ok(ApiKey::SaslHandshake) => Ok(1),
        Ok(ApiKey::ApiVersions | ApiKey::SaslAuthenticate) => Ok(2),
        Ok(ApiKey::FindCoordinator | ApiKey::AddPartitionsToTxn | ApiKey::AddOffsetsToTxn) => Ok(3),
        Ok(ApiKey::TxnOffsetCommit | ApiKey::EndTxn) => Ok(3),
        Ok(ApiKey::Heartbeat | ApiKey::InitProducerId) => Ok(4),
        Ok(ApiKey::LeaveGroup | ApiKey::SyncGroup) => Ok(5),
        Ok(ApiKey::ListOffsets | ApiKey::OffsetFetch) => Ok(7),
        Ok(ApiKey::JoinGroup | ApiKey::OffsetCommit | ApiKey::Produce) => Ok(9),
        Ok(ApiKey::Fetch | ApiKey::Metadata) => Ok(12),
        _ => Err(Error::Protocol(format!("the client has no version of API {}", R::KEY))),
    }
}

/// A request that is still on its way, although its client has given up on it.
pub(super) type Delayed = BoxFuture<'static, Result<(), Error>>;

/// A pool with at most one idle connection to each broker. Clones share it.
#[derive(Clone)]
pub(super) struct Connections {
    client_id: StrBytes,
    login: Option<Credentials>,
    /// True for a client that cannot raise its epoch, which brokers recognize by its version of InitProducerId.
    pub(super) is_old: bool,
    idle: Arc<Mutex<BTreeMap<String, Connection>>>,
}

impl Connections {
    pub(super) fn new(process: &Process) -> Self {
        let client_id = format!("chaos-{}", process.number).into();
        Self { client_id, login: process.kafka.login.clone(), is_old: false, idle: Arc::default() }
    }

    /// Sends a request that the broker answers without waiting.
    pub(super) async fn call<R: Request>(&self, broker: &str, request: R) -> Result<R::Response, Error> {
        self.call_waiting(broker, request, Duration::ZERO).await
    }

    /// Sends a request whose response the broker may hold back for `wait`.
    pub(super) async fn call_waiting<R: Request>(
        &self,
        broker: &str,
        request: R,
        wait: Duration,
    ) -> Result<R::Response, Error> {
        let mut responses = Vec::new();
        self.pipeline(broker, vec![request], wait, &mut responses).await?;
        responses.pop().ok_or_else(|| Error::protocol("a request has no response"))
    }

    /// Sends all requests before it reads the first response. `responses` also gets those that precede an error. An
    /// error or a cancellation closes the connection.
    pub(super) async fn pipeline<R: Request>(
        &self,
        broker: &str,
        requests: Vec<R>,
        wait: Duration,
        responses: &mut Vec<R::Response>,
    ) -> Result<(), Error> {
        let mut connection = self.take(broker).await?;
        let count = requests.len();
        for request in requests {
            within(TIMEOUT, connection.send(request)).await?;
        }
        for _ in 0..count {
            responses.push(within(wait + TIMEOUT, connection.receive::<R>()).await?);
        }
        self.idle().insert(broker.to_owned(), connection);
        Ok(())
    }

    /// Gives up a connection on which a request is delayed. The request arrives when the result is awaited.
    pub(super) async fn delay<R: Request + Send + 'static>(&self, broker: &str, request: R) -> Result<Delayed, Error> {
        let mut connection = self.take(broker).await?;
        Ok(Box::pin(async move { connection.call(request).await.map(drop) }))
    }

    async fn take(&self, broker: &str) -> Result<Connection, Error> {
        let idle = self.idle().remove(broker).filter(Connection::is_open);
        match idle {
            Some(connection) => Ok(connection),
            None => within(TIMEOUT, self.connect(broker)).await,
        }
    }

    async fn connect(&self, broker: &str) -> Result<Connection, Error> {
        let stream = TcpStream::connect(broker).await?;
        stream.set_nodelay(true)?;
        let mut connection =
            Connection { stream, client_id: self.client_id.clone(), is_old: self.is_old, sent: 0, received: 0 };
        check(connection.call(ApiVersionsRequest::default()).await?.error_code)?;
        if let Some(Credentials { login, secret, .. }) = &self.login {
            // Nodes accept this mechanism without TLS over loopback addresses only.
            check(connection.call(SaslHandshakeRequest::default().with_mechanism("PLAIN".into())).await?.error_code)?;
            let message = format!("\0{login}\0{}", secret.expose());
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.into());
            match check(connection.call(request).await?.error_code) {
                // The node limits logins or connections. The Java client connects again.
                Err(Error::Response(ResponseError::PolicyViolation)) => Err(io::Error::other("login refused"))?,
                other => other?,
            }
        }
        Ok(connection)
    }

    fn idle(&self) -> MutexGuard<'_, BTreeMap<String, Connection>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn within<T>(limit: Duration, step: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    timeout(limit, step).await.map_err(io::Error::from)?
}

struct Connection {
    stream: TcpStream,
    client_id: StrBytes,
    is_old: bool,
    /// The correlation IDs of the last request and the last response.
    sent: i32,
    received: i32,
}

impl Connection {
    /// Returns false if the broker has closed the connection while it was idle.
    fn is_open(&self) -> bool {
        self.stream.try_read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    fn version<R: Request>(&self) -> Result<i16, Error> {
        if self.is_old && R::KEY == ApiKey::InitProducerId as i16 { Ok(1) } else { version::<R>() }
    }

    async fn call<R: Request>(&mut self, request: R) -> Result<R::Response, Error> {
        self.send(request).await?;
        self.receive::<R>().await
    }

    async fn send<R: Request>(&mut self, request: R) -> Result<(), Error> {
        let version = self.version::<R>()?;
        self.sent += 1;
        let header = RequestHeader::default()
            .with_request_api_key(R::KEY)
            .with_request_api_version(version)
            .with_correlation_id(self.sent)
            .with_client_id(Some(self.client_id.clone()));
        let mut frame = vec![0; 4];
        header.encode(&mut frame, R::header_version(version)).map_err(Error::protocol)?;
        request.encode(&mut frame, version).map_err(Error::protocol)?;
        let size = frame.len() as u32 - 4;
        frame[..4].copy_from_slice(&size.to_be_bytes());
        Ok(self.stream.write_all(&frame).await?)
    }

    async fn receive<R: Request>(&mut self) -> Result<R::Response, Error> {
        let invalid = |why: &dyn Display| Error::Protocol(format!("invalid response to API {}: {why}", R::KEY));
        let version = self.version::<R>()?;
        let size = self.stream.read_u32().await?;
        if size > RESPONSE_BYTES_MAX {
            return Err(invalid(&format!("it has {size} bytes")));
        }
        let mut frame = vec![0; size as usize];
        self.stream.read_exact(&mut frame).await?;
        let mut frame = Bytes::from(frame);
        let header = ResponseHeader::decode(&mut frame, R::Response::header_version(version));
        let found = header.map_err(|error| invalid(&error))?.correlation_id;
        self.received += 1;
        if found != self.received {
            return Err(invalid(&format!("its correlation ID is {found} instead of {}", self.received)));
        }
        R::Response::decode(&mut frame, version).map_err(|error| invalid(&error))
    }
}
