//! A broker's end of a connection. Like Kafka, it closes the connection on any request that it does not expect.

use std::{io, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_cluster_config::Address;
use quorate_kafka_client::{Dial, Stream};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode, Request, RequestHeader, decode_request, encode_response,
    messages::{
        FetchRequest, FetchResponse, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest,
        SaslHandshakeResponse,
    },
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex},
    time::{Instant, timeout_at},
};

use crate::{
    FakeKafka,
    apis::{self, FetchSession},
    cluster::Cluster,
};

const BUFFER_BYTES: usize = 256 << 10;
const REQUEST_BYTES_MAX: usize = 100 << 20;

/// The connection's task runs in the runtime of the caller.
impl Dial for FakeKafka {
    fn dial(&self, address: &Address) -> BoxFuture<'static, io::Result<Box<dyn Stream>>> {
        let kafka = self.clone();
        let broker = self.addresses().iter().position(|known| known == address);
        Box::pin(async move {
            let broker = broker.ok_or(io::ErrorKind::NotFound)?;
            let state = kafka.read(|cluster| cluster.brokers[broker].clone());
            if state.is_stopped {
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let (near, far) = duplex(BUFFER_BYTES);
            let session = FetchSession::default();
            tokio::spawn(Connection { kafka, broker, session, logged_in_at: None }.run(far, state.generation));
            Ok(Box::new(near) as Box<dyn Stream>)
        })
    }
}

struct Connection {
    kafka: FakeKafka,
    broker: usize,
    session: FetchSession,
    logged_in_at: Option<Instant>,
}

impl Connection {
    async fn run(mut self, mut stream: DuplexStream, generation: u64) {
        let kafka = self.kafka.clone();
        let broker = self.broker;
        let broken = async {
            loop {
                let changed = kafka.0.changed.notified();
                if kafka.read(|cluster| cluster.brokers[broker].generation != generation) {
                    return;
                }
                changed.await;
            }
        };
        tokio::select! {
            biased;
            () = broken => {}
            () = async { while self.exchange(&mut stream).await.is_some() {} } => {}
        }
    }

    async fn exchange(&mut self, stream: &mut DuplexStream) -> Option<()> {
        let size = stream.read_u32().await.ok().filter(|size| *size as usize <= REQUEST_BYTES_MAX)?;
        let mut frame = vec![0; size as usize];
        stream.read_exact(&mut frame).await.ok()?;
        let mut body = Bytes::from(frame);
        let header = RequestHeader::decode(&mut body).ok()?;
        self.admit(&header)?;
        let response = match header.api {
            ApiKey::Fetch => encode_response(&header, &self.fetch(decode(&header, body)?).await).ok()?,
            _ => self.respond(&header, body)?,
        };
        for part in response {
            stream.write_all(&part).await.ok()?;
        }
        Some(())
    }

    /// Counts a request, and checks its version and the login.
    fn admit(&self, header: &RequestHeader) -> Option<()> {
        let mut cluster = self.kafka.0.cluster.lock();
        *cluster.request_counts.entry(header.api).or_default() += 1;
        cluster.write_request_count += u64::from(!apis::is_served(header.api));
        let is_open = matches!(header.api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
        let is_logged_in = cluster.login.as_ref().is_none_or(|login| {
            self.logged_in_at.is_some_and(|at| login.lifetime.is_none_or(|lifetime| at.elapsed() < lifetime))
        });
        (header.version <= apis::version_max(&cluster, header.api)? && (is_open || is_logged_in)).then_some(())
    }

    fn respond(&mut self, header: &RequestHeader, body: Bytes) -> Option<Vec<Bytes>> {
        let kafka = self.kafka.clone();
        let cluster = &mut *kafka.0.cluster.lock();
        let broker = self.broker;
        macro_rules! respond {
            ($handler:expr) => {
                encode_response(header, &$handler(decode(header, body)?)).ok()
            };
        }
        match header.api {
            ApiKey::ApiVersions => encode_response(header, &apis::api_versions(cluster)).ok(),
            ApiKey::SaslHandshake => respond!(|request| handshake(cluster, &request)),
            ApiKey::SaslAuthenticate => respond!(|request| self.authenticate(cluster, &request)),
            ApiKey::Metadata => respond!(|request| apis::metadata(cluster, request)),
            ApiKey::DescribeConfigs => respond!(|request| apis::describe_configs(cluster, request)),
            ApiKey::ListOffsets => respond!(|request| apis::list_offsets(cluster, broker, request)),
            ApiKey::OffsetForLeaderEpoch => respond!(|request| apis::epoch_ends(cluster, broker, request)),
            ApiKey::FindCoordinator => respond!(|request| apis::find_coordinator(cluster, request)),
            ApiKey::ListGroups => encode_response(header, &apis::list_groups(cluster, broker)).ok(),
            ApiKey::OffsetFetch => respond!(|request| apis::offset_fetch(cluster, broker, request)),
            ApiKey::DescribeGroups => {
                respond!(|request| apis::describe_groups(cluster, broker, header.version, request))
            }
            ApiKey::ConsumerGroupDescribe => {
                respond!(|request| apis::describe_consumer_groups(cluster, broker, request))
            }
            _ => None,
        }
    }

    fn authenticate(&mut self, cluster: &Cluster, request: &SaslAuthenticateRequest) -> SaslAuthenticateResponse {
        let Some(login) = cluster.login.as_ref().filter(|login| login.message.as_bytes() == request.auth_bytes) else {
            let error_message = Some("Authentication failed: Invalid username or password".to_owned());
            let error_code = ErrorCode::SASL_AUTHENTICATION_FAILED;
            return SaslAuthenticateResponse { error_code, error_message, ..Default::default() };
        };
        self.logged_in_at = Some(Instant::now());
        let session_lifetime_ms = login.lifetime.unwrap_or_default().as_millis() as i64;
        SaslAuthenticateResponse { session_lifetime_ms, ..Default::default() }
    }

    /// Waits for records or an error. A change of offsets alone does not end the wait.
    async fn fetch(&mut self, request: FetchRequest) -> FetchResponse {
        let deadline = Instant::now() + Duration::from_millis(request.max_wait_ms.max(0) as u64);
        if let Some(early) = self.kafka.read(|cluster| self.session.begin(cluster, &request)) {
            return early;
        }
        loop {
            let changed = self.kafka.0.changed.notified();
            let is_ready = self.kafka.read(|cluster| self.session.is_ready(cluster, self.broker, &request));
            if is_ready || timeout_at(deadline, changed).await.is_err() {
                return self.kafka.read(|cluster| self.session.respond(cluster, self.broker, &request));
            }
        }
    }
}

fn decode<R: Request>(header: &RequestHeader, body: Bytes) -> Option<R> {
    decode_request(header, body, REQUEST_BYTES_MAX).ok()
}

fn handshake(cluster: &Cluster, request: &SaslHandshakeRequest) -> SaslHandshakeResponse {
    let mechanisms = Vec::from_iter(cluster.login.as_ref().map(|_| "PLAIN".to_owned()));
    let error_code = match mechanisms.first() {
        None => ErrorCode::ILLEGAL_SASL_STATE,
        Some(offered) if *offered != request.mechanism => ErrorCode::UNSUPPORTED_SASL_MECHANISM,
        Some(_) => ErrorCode::NONE,
    };
    SaslHandshakeResponse { error_code, mechanisms }
}
