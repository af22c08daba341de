//! A connection to one broker, with one request in flight at a time.
//!
//! A connection must be dropped after an error or a canceled request, because a response may still be on its way.

use std::{io, sync::Arc, time::Duration};

use bytes::{BufMut, Bytes, BytesMut};
use quorate_cluster_config::Address;
use quorate_kafka_protocol::{ApiKey, RequestHeader, decode_response, encode_request, messages::ApiVersionsRequest};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, sleep_until, timeout},
};

use crate::{
    ClientConfig, Dial, Error, Stream,
    dial::CONNECT_TIMEOUT,
    error::printable,
    login::log_in,
    requests::{ReadRequest, Versions, metadata_request},
};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// A large response gets one more second for each of these, so that a slow link still makes progress.
const BYTES_PER_SECOND_MIN: usize = 64 << 10;
const RESPONSE_BYTES_MAX: usize = 128 << 20;
/// The memory limit of a decoded response, apart from its records.
const DECODED_BYTES_MAX: usize = 256 << 20;
const THROTTLE_MAX: Duration = Duration::from_secs(300);

/// The address of a broker, and the cluster that it must belong to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Endpoint {
    pub(crate) address: Address,
    /// `None` for a bootstrap address, which defines the cluster.
    pub(crate) cluster_id: Option<String>,
}

impl Endpoint {
    /// Returns the endpoint that the broker at `self` has advertised.
    pub(crate) fn advertised(&self, host: &str, port: i32) -> Result<Self, Error> {
        let is_ipv6 = host.contains(':') && !host.starts_with('[');
        let text = if is_ipv6 { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let invalid = |_| Error::malformed(&self.address, format_args!("it advertises the invalid address {text}"));
        Ok(Self { address: Address::parse(&text).map_err(invalid)?, cluster_id: self.cluster_id.clone() })
    }
}

/// Opens connections that are ready for requests.
#[derive(Debug)]
pub(crate) struct Connector {
    pub(crate) config: ClientConfig,
    pub(crate) dial: Arc<dyn Dial>,
}

impl Connector {
    pub(crate) async fn connect(&self, endpoint: &Endpoint) -> Result<Connection, Error> {
        let address = &endpoint.address;
        let stream = timeout(CONNECT_TIMEOUT, self.dial.dial(address)).await.map_err(|_| Error::timeout(address))?;
        let stream = stream.map_err(|error| Error::network(address, error))?;
        let connection = timeout(CONNECT_TIMEOUT, Box::pin(self.handshake(address, stream))).await;
        let connection = connection.map_err(|_| Error::timeout(address))??;
        connection.check_cluster(endpoint)?;
        Ok(connection)
    }

    async fn handshake(&self, address: &Address, mut stream: Box<dyn Stream>) -> Result<Connection, Error> {
        if let Some(tls) = &self.config.tls {
            stream = Box::new(tls.connect(address, stream).await.map_err(|error| io_error(address, &error, true))?);
        }
        let mut connection = Connection {
            stream,
            address: address.clone(),
            cluster_id: String::new(),
            client_id: self.config.client_id().to_owned(),
            versions: Versions::initial(),
            correlation_id: 0,
            throttled_until: None,
            renew_at: None,
        };
        let offered = connection.send(&ApiVersionsRequest::default()).await?;
        connection.versions = Versions::negotiate(&offered.api_keys);
        if let Some(api) = connection.versions.missing() {
            return Err(connection.unsupported(api));
        }
        if let Some(login) = &self.config.login {
            let started = Instant::now();
            let lifetime = log_in(&mut connection, login).await?;
            connection.renew_at = lifetime.and_then(|lifetime| started.checked_add(lifetime / 4 * 3));
        }
        let metadata = connection.send(&metadata_request(Some(Vec::new()))).await?;
        connection.cluster_id = metadata.cluster_id.unwrap_or_default();
        Ok(connection)
    }
}

pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    pub(crate) address: Address,
    pub(crate) cluster_id: String,
    client_id: String,
    pub(crate) versions: Versions,
    correlation_id: i32,
    throttled_until: Option<Instant>,
    /// The time from which the login may expire before a request arrives.
    renew_at: Option<Instant>,
}

/// A response whose size has arrived.
pub(crate) struct Announced {
    header: RequestHeader,
    pub(crate) size: usize,
}

impl Connection {
    pub(crate) fn check_cluster(&self, endpoint: &Endpoint) -> Result<(), Error> {
        match &endpoint.cluster_id {
            Some(expected) if *expected != self.cluster_id => Err(Error::OtherCluster {
                address: self.address.clone(),
                expected: printable(expected),
                found: printable(&self.cluster_id),
            }),
            _ => Ok(()),
        }
    }

    /// Returns true if the connection must be replaced, because its login is about to expire.
    pub(crate) fn is_expiring(&self) -> bool {
        self.renew_at.is_some_and(|renew_at| Instant::now() >= renew_at)
    }

    /// Waits until the broker's quota allows the next request.
    pub(crate) async fn wait_for_quota(&mut self) {
        if let Some(until) = self.throttled_until.take() {
            sleep_until(until).await;
        }
    }

    pub(crate) async fn send<R: ReadRequest>(&mut self, request: &R) -> Result<R::Response, Error> {
        let announced = self.start(request).await?;
        self.finish::<R>(announced).await
    }

    /// Sends a request, and waits for the size of its response.
    pub(crate) async fn start<R: ReadRequest>(&mut self, request: &R) -> Result<Announced, Error> {
        let version = self.versions.get(R::API).ok_or_else(|| self.unsupported(R::API))?;
        self.correlation_id = self.correlation_id.checked_add(1).unwrap_or(2);
        let client_id = Some(self.client_id.clone());
        let header = RequestHeader { api: R::API, version, correlation_id: self.correlation_id, client_id };
        let frame = encode_request(&header, request).map_err(|error| Error::malformed(&self.address, error))?;
        let stream = &mut self.stream;
        let exchange = async {
            stream.write_all(&frame.concat()).await?;
            stream.flush().await?;
            stream.read_u32().await
        };
        let size = timeout(RESPONSE_TIMEOUT, exchange).await.map_err(|_| Error::timeout(&self.address))?;
        // With TLS 1.3, the rejection of a client certificate arrives in place of the first response.
        let is_first = R::API == ApiKey::ApiVersions;
        let size = size.map_err(|error| io_error(&self.address, &error, is_first))?;
        if let [0x15, 0x03, ..] = size.to_be_bytes() {
            return Err(Error::Tls { address: self.address.clone(), reason: "the broker requires TLS".to_owned() });
        }
        let size = size as usize;
        if size > RESPONSE_BYTES_MAX {
            let reason = format!("it has {size} bytes, and the limit is {RESPONSE_BYTES_MAX}");
            return Err(Error::malformed(&self.address, reason));
        }
        Ok(Announced { header, size })
    }

    /// Reads the response. Its deadline starts now, so the caller may wait for memory first.
    pub(crate) async fn finish<R: ReadRequest>(&mut self, announced: Announced) -> Result<R::Response, Error> {
        let Announced { header, size } = announced;
        let limit = RESPONSE_TIMEOUT + Duration::from_secs((size / BYTES_PER_SECOND_MIN) as u64);
        let frame = timeout(limit, read_frame(&mut self.stream, size)).await;
        let frame = frame.map_err(|_| Error::timeout(&self.address))?;
        let frame = frame.map_err(|error| io_error(&self.address, &error, false))?;
        let response = decode_response(&header, frame, DECODED_BYTES_MAX);
        let response = response.map_err(|error| Error::malformed(&self.address, error))?;
        let throttle = u64::try_from(R::throttle_time_ms(&response)).ok().filter(|ms| *ms > 0);
        self.throttled_until = throttle.map(|ms| Instant::now() + Duration::from_millis(ms).min(THROTTLE_MAX));
        Ok(response)
    }

    fn unsupported(&self, api: ApiKey) -> Error {
        Error::Unsupported { address: self.address.clone(), api: format!("{api:?}") }
    }
}

async fn read_frame(stream: &mut Box<dyn Stream>, size: usize) -> io::Result<Bytes> {
    let mut frame = BytesMut::with_capacity(size).limit(size);
    while frame.has_remaining_mut() {
        if stream.read_buf(&mut frame).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(frame.into_inner().freeze())
}

fn io_error(address: &Address, error: &io::Error, is_handshake: bool) -> Error {
    match error.kind() {
        io::ErrorKind::InvalidData if is_handshake => Error::Tls { address: address.clone(), reason: printable(error) },
        io::ErrorKind::UnexpectedEof => Error::network(address, "it closed the connection"),
        _ => Error::network(address, error),
    }
}
