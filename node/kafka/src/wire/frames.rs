//! Request framing. Memory for each request is claimed from the node's budget before the request is read.

use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use quorate_cluster_config::limits::CLIENT_FRAME_BYTES_MAX;
use quorate_kafka_protocol::{ApiKey, CodecError, Request, RequestHeader, decode_request};
use quorate_node_broker::limits::ClientMemory;
use quorate_node_cluster::budget::Claim;
use quorate_protocol::scram::SCRAM_MESSAGE_BYTES_MAX;
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader},
    time::{Instant, timeout, timeout_at},
};

use super::{api_versions::SUPPORTED_APIS, close_reason::CloseReason, oversized};

/// The minimum size of a request: its API key, API version and correlation id.
const SIZE_MIN: usize = 8;
/// The size of the read buffer, so that a small request takes one system call.
const READ_AHEAD: usize = 8 << 10;
/// The maximum time without data in the middle of a request.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum request size before authentication.
const UNAUTHENTICATED_BYTES_MAX: usize = 8 << 10;
/// The maximum size of a request other than Produce. It is enough to list all partitions of a large cluster.
const NON_PRODUCE_BYTES_MAX: usize = 2 << 20;
/// The memory for a few decoded partitions of a Produce request, which get an error response if they have no records.
const PRODUCE_OVERHEAD: usize = 1 << 10;
/// The maximum size of a Produce request that receives an error response instead of a closed connection. This is the
/// default of Kafka's `socket.request.max.bytes`.
const OVERSIZED_BYTES_MAX: usize = 100 << 20;
/// The time limit for receiving a request. Clients do not wait longer than this for the response.
const RECEIVE_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum memory of a decoded request, as a multiple of its encoded size.
const DECODED_RATIO: usize = 16;
/// The maximum memory of any decoded request, in addition to its encoded bytes.
const DECODED_MAX: usize = 16 << 20;
/// The memory that stays claimed after decoding, as a multiple of the encoded size.
const KEPT_RATIO: usize = 4;

/// Returns true if the first bytes of a connection are a valid size prefix of a Kafka request.
pub fn is_size(first: [u8; 4]) -> bool {
    // Larger sizes could be the first bytes of another protocol.
    size(first).is_ok_and(|size| size <= CLIENT_FRAME_BYTES_MAX)
}

fn size(prefix: [u8; 4]) -> Result<usize, CloseReason> {
    let size = i32::from_be_bytes(prefix);
    let valid = usize::try_from(size).ok().filter(|size| (SIZE_MIN..=OVERSIZED_BYTES_MAX).contains(size));
    valid.ok_or(CloseReason::Size { size, size_max: OVERSIZED_BYTES_MAX })
}

/// The size and API key of a request whose remainder has not been read yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RequestPrefix {
    pub(crate) api: ApiKey,
    size: usize,
}

impl RequestPrefix {
    pub(crate) fn is_produce(self) -> bool {
        self.api == ApiKey::Produce
    }

    /// Rejects a request that is larger than a client needs before authentication.
    pub(crate) fn check_unauthenticated(self) -> Result<Self, CloseReason> {
        if self.size > UNAUTHENTICATED_BYTES_MAX {
            let size = i32::try_from(self.size).unwrap_or(i32::MAX);
            return Err(CloseReason::Size { size, size_max: UNAUTHENTICATED_BYTES_MAX });
        }
        Ok(self)
    }

    /// Rejects an unsupported or oversized request without reading it.
    fn check(self) -> Result<Self, CloseReason> {
        if !SUPPORTED_APIS.contains(&self.api) {
            return Err(CloseReason::UnsupportedApi(self.api));
        }
        if !self.is_produce() && self.size > NON_PRODUCE_BYTES_MAX {
            let size = i32::try_from(self.size).unwrap_or(i32::MAX);
            return Err(CloseReason::Size { size, size_max: NON_PRODUCE_BYTES_MAX });
        }
        Ok(self)
    }
}

/// A complete request with its memory claim.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) header: RequestHeader,
    body: Bytes,
    claim: Claim,
    size: usize,
}

impl Frame {
    /// Returns the size of the request in bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Returns true for a Produce request that exceeds the frame limit. Only the headers of its batches were kept.
    pub(crate) fn is_oversized(&self) -> bool {
        self.size > CLIENT_FRAME_BYTES_MAX
    }

    /// Decodes the request. Keep the returned claim for as long as the request is in memory.
    pub(crate) fn decode<R: Request>(mut self) -> Result<(R, Claim), CodecError> {
        let is_produce = self.header.api == ApiKey::Produce;
        // A Produce request consists mostly of records, which are not copied.
        let memory_max = if is_produce { 2 * self.size + PRODUCE_OVERHEAD } else { decoded_max(self.size) };
        let request = decode_request(&self.header, self.body, memory_max)?;
        if !is_produce {
            drop(self.claim.split(self.claim.units().saturating_sub(KEPT_RATIO * self.size)));
        }
        Ok((request, self.claim))
    }
}

fn decoded_max(size: usize) -> usize {
    (DECODED_RATIO * size).min(DECODED_MAX)
}

/// The request reader of one connection.
#[derive(Debug)]
pub(crate) struct Frames<S> {
    from: BufReader<S>,
    /// The size prefix of the first request, which was read to detect the protocol.
    first: Option<[u8; 4]>,
    read_timeout: Duration,
}

impl<S: AsyncRead + Unpin> Frames<S> {
    pub(crate) fn new(from: S, first: [u8; 4]) -> Self {
        Self { from: BufReader::with_capacity(READ_AHEAD, from), first: Some(first), read_timeout: READ_TIMEOUT }
    }

    /// Waits for the prefix of the next request. Returns `None` if the client has closed the connection.
    pub(crate) async fn next_prefix(&mut self) -> Result<Option<RequestPrefix>, CloseReason> {
        let size_bytes = match self.first.take() {
            Some(first) => first,
            None if self.from.fill_buf().await?.is_empty() => return Ok(None),
            None => self.read_array().await?,
        };
        let size = size(size_bytes)?;
        let key = i16::from_be_bytes(self.read_array().await?);
        let api = ApiKey::from_key(key).ok_or(CloseReason::Unknown(key))?;
        RequestPrefix { api, size }.check().map(Some)
    }

    /// Reads the rest of a request once memory is available for it.
    pub(crate) async fn read(&mut self, prefix: RequestPrefix, memory: &ClientMemory) -> Result<Frame, CloseReason> {
        let RequestPrefix { api, size } = prefix;
        let (mut claim, mut body) = if prefix.is_produce() && size > CLIENT_FRAME_BYTES_MAX {
            let claim = memory.arriving(true, oversized::KEPT_BYTES_MAX).await?;
            let read = timeout(RECEIVE_TIMEOUT, oversized::read_without_records(&mut self.from, size)).await;
            (claim, read.map_err(|_| CloseReason::Slow(RECEIVE_TIMEOUT))??)
        } else {
            let claim = memory.arriving(prefix.is_produce(), size).await?;
            (claim, self.read_rest(api.key().to_be_bytes(), size).await?)
        };
        if !prefix.is_produce() {
            claim = memory.working(size + decoded_max(size)).await?;
        }
        let header = RequestHeader::decode(&mut body)?;
        Ok(Frame { header, body, claim, size })
    }

    /// Reads a SASL message that has no Kafka header.
    pub(crate) async fn read_sasl_message(&mut self) -> Result<Vec<u8>, CloseReason> {
        let size = i32::from_be_bytes(self.read_array().await?);
        let valid = usize::try_from(size).ok().filter(|size| *size <= SCRAM_MESSAGE_BYTES_MAX);
        let mut message = vec![0; valid.ok_or(CloseReason::Size { size, size_max: SCRAM_MESSAGE_BYTES_MAX })?];
        let read = timeout(self.read_timeout, self.from.read_exact(&mut message)).await;
        read.map_err(|_| CloseReason::Slow(self.read_timeout))??;
        Ok(message)
    }

    async fn read_array<const N: usize>(&mut self) -> Result<[u8; N], CloseReason> {
        let mut array = [0; N];
        let read = timeout(self.read_timeout, self.from.read_exact(&mut array)).await;
        read.map_err(|_| CloseReason::Slow(self.read_timeout))??;
        Ok(array)
    }

    async fn read_rest(&mut self, api_key: [u8; 2], size: usize) -> Result<Bytes, CloseReason> {
        let mut frame = BytesMut::with_capacity(size);
        frame.extend_from_slice(&api_key);
        let started = Instant::now();
        while frame.len() < size {
            let until = (started + RECEIVE_TIMEOUT).min(Instant::now() + self.read_timeout);
            let missing = size - frame.len();
            let mut unfilled = (&mut frame).limit(missing);
            let read = timeout_at(until, self.from.read_buf(&mut unfilled)).await;
            if read.map_err(|_| CloseReason::Slow(started.elapsed()))?? == 0 {
                return Err(std::io::Error::from(std::io::ErrorKind::UnexpectedEof).into());
            }
        }
        Ok(frame.freeze())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_kafka_protocol::messages::{MetadataRequest, ProduceRequest};
    use quorate_node_broker::limits::RequestMemory;
    use tokio::io::{AsyncWriteExt, DuplexStream, duplex};

    use super::*;
    use crate::testing::origin;

    /// Metadata in version 1, with correlation id 7, no client id and all topics.
    const METADATA: [u8; 18] = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

    fn frames(from: DuplexStream) -> Frames<DuplexStream> {
        let mut frames = Frames::new(from, [METADATA[0], METADATA[1], METADATA[2], METADATA[3]]);
        frames.read_timeout = Duration::from_millis(20);
        frames
    }

    async fn next(frames: &mut Frames<DuplexStream>, memory: &ClientMemory) -> Result<Option<Frame>, CloseReason> {
        match frames.next_prefix().await? {
            Some(prefix) => frames.read(prefix, memory).await.map(Some),
            None => Ok(None),
        }
    }

    #[tokio::test]
    async fn a_request_holds_memory_from_before_it_is_read_until_it_is_handled() {
        let (mut client, server) = duplex(1 << 10);
        let mut frames = frames(server);
        let all = RequestMemory::default();
        let memory = all.of(origin(1));
        let [_, requests, work] = all.free();
        client.write_all(&METADATA[4..]).await.unwrap();
        client.write_all(&METADATA).await.unwrap();
        let frame = next(&mut frames, &memory).await.unwrap().unwrap();
        assert_eq!((frame.header.correlation_id, all.free()[1..].to_vec()), (7, vec![requests, work - 17 * 14]));
        let (request, claim) = frame.decode::<MetadataRequest>().unwrap();
        assert_eq!((request.topics, all.free()[2]), (None, work - KEPT_RATIO * 14));
        drop(claim);
        assert_eq!(all.free()[2], work);
        let others = memory.arriving(false, requests).await.unwrap();
        let waiting = timeout(Duration::from_millis(50), next(&mut frames, &memory)).await;
        assert!(waiting.is_err(), "no memory is available");
        drop(others);
    }

    #[tokio::test]
    async fn a_partial_request_times_out_but_an_idle_connection_does_not() {
        let memory = RequestMemory::default().of(origin(1));
        for sent in 1..METADATA.len() - 4 {
            let (mut client, server) = duplex(1 << 10);
            client.write_all(&METADATA[4..4 + sent]).await.unwrap();
            let read = next(&mut frames(server), &memory).await;
            assert!(matches!(read, Err(CloseReason::Slow(_))), "{sent} {read:?}");
        }
        let (mut client, server) = duplex(1 << 10);
        let mut frames = frames(server);
        client.write_all(&METADATA[4..]).await.unwrap();
        assert!(next(&mut frames, &memory).await.unwrap().is_some());
        let silent = timeout(Duration::from_millis(50), next(&mut frames, &memory)).await;
        assert!(silent.is_err(), "it waits for the next request");
        drop(client);
        assert!(next(&mut frames, &memory).await.unwrap().is_none());
    }

    #[tokio::test]
    async fn produce_requests_have_a_separate_budget() {
        let (mut client, server) = duplex(1 << 10);
        let all = RequestMemory::default();
        let memory = all.of(origin(1));
        let [appends, requests, work] = all.free();
        let _others = (memory.arriving(false, requests).await.unwrap(), memory.working(work).await.unwrap());
        let mut produce = METADATA;
        produce[4..8].copy_from_slice(&[0, 0, 0, 3]);
        client.write_all(&produce[4..]).await.unwrap();
        let frame = next(&mut frames(server), &memory).await.unwrap().unwrap();
        assert_eq!(all.free()[0], appends - 14);
        assert!(frame.decode::<ProduceRequest>().is_err(), "it is truncated");
        assert_eq!(all.free()[0], appends);
    }

    #[tokio::test]
    async fn oversized_and_unknown_requests_are_rejected_by_their_prefix() {
        let checked_size = async |size: u32, key: i16| {
            let (mut client, server) = duplex(1 << 10);
            client.write_all(&key.to_be_bytes()).await.unwrap();
            Frames::new(server, size.to_be_bytes()).next_prefix().await.map(|prefix| prefix.unwrap().size)
        };
        let largest = NON_PRODUCE_BYTES_MAX as u32;
        let metadata = ApiKey::Metadata.key();
        assert_eq!(checked_size(largest, metadata).await.unwrap(), NON_PRODUCE_BYTES_MAX);
        assert!(matches!(checked_size(largest + 1, metadata).await, Err(CloseReason::Size { .. })));
        assert_eq!(checked_size(16 << 20, ApiKey::Produce.key()).await.unwrap(), 16 << 20);
        assert!(matches!(checked_size(20, 27).await, Err(CloseReason::Unknown(27))));
    }

    #[test]
    fn other_protocols_are_not_mistaken_for_kafka() {
        assert!(is_size([0, 0, 0, 20]) && is_size([1, 0, 0, 0]));
        for other in [*b"QRTC", *b"GET ", [0x16, 3, 1, 2], [0, 0, 0, 7], [1, 0, 0, 1], [0xff; 4]] {
            assert!(!is_size(other), "{other:?}");
        }
    }
}
