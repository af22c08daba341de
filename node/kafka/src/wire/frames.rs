//! Reads requests. The bytes of each are claimed from the node's memory before they are read.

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

use super::{api_versions::SERVED, close_reason::CloseReason};

/// The least size of a request: its API, its version and its correlation id.
const SIZE_MIN: usize = 8;
/// Small requests are read with one call.
const READ_AHEAD: usize = 8 << 10;
/// Silence within a request after which it is given up.
const SILENCE_MAX: Duration = Duration::from_secs(10);
/// The largest request of a client that has not logged in.
const STRANGERS_BYTES_MAX: usize = 8 << 10;
/// The largest request without records. One that names all partitions of a large cluster is smaller.
const PLAIN_BYTES_MAX: usize = 2 << 20;
/// How long a request may take to arrive. Clients do not wait longer for its answer.
const ARRIVAL_MAX: Duration = Duration::from_secs(30);
/// The most memory that a decoded request takes, as a multiple of its size.
const DECODED_RATIO: usize = 16;
/// The most that any decoded request may take, besides the bytes it came in.
const DECODED_MAX: usize = 16 << 20;
/// What is left of a large request after decoding takes so many times its size.
const KEPT_RATIO: usize = 4;

/// Whether the first bytes of a connection are the size of a Kafka request.
pub fn is_size(first: [u8; 4]) -> bool {
    size(first).is_ok()
}

fn size(prefix: [u8; 4]) -> Result<usize, CloseReason> {
    let size = i32::from_be_bytes(prefix);
    let valid = usize::try_from(size).ok().filter(|size| (SIZE_MIN..=CLIENT_FRAME_BYTES_MAX).contains(size));
    valid.ok_or(CloseReason::Size { size, size_max: CLIENT_FRAME_BYTES_MAX })
}

/// A request whose size and API have arrived.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Announced {
    pub(crate) api: ApiKey,
    size: usize,
}

impl Announced {
    pub(crate) fn is_append(self) -> bool {
        self.api == ApiKey::Produce
    }

    /// Refuses what a client has no reason to send before it has logged in.
    pub(crate) fn of_a_stranger(self) -> Result<Self, CloseReason> {
        if self.size > STRANGERS_BYTES_MAX {
            let size = i32::try_from(self.size).unwrap_or(i32::MAX);
            return Err(CloseReason::Size { size, size_max: STRANGERS_BYTES_MAX });
        }
        Ok(self)
    }

    /// Refuses what need not be read.
    fn check(self) -> Result<Self, CloseReason> {
        if !SERVED.contains(&self.api) {
            return Err(CloseReason::NotServed(self.api));
        }
        if !self.is_append() && self.size > PLAIN_BYTES_MAX {
            let size = i32::try_from(self.size).unwrap_or(i32::MAX);
            return Err(CloseReason::Size { size, size_max: PLAIN_BYTES_MAX });
        }
        Ok(self)
    }
}

/// A request that has arrived, with its claim on the node's memory.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) header: RequestHeader,
    body: Bytes,
    claim: Claim,
    size: usize,
}

impl Frame {
    /// Its size, bytes.
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// Decodes the request. The claim stands for as long as it is kept.
    pub(crate) fn decode<R: Request>(mut self) -> Result<(R, Claim), CodecError> {
        let is_append = self.header.api == ApiKey::Produce;
        // An append is mostly records, which stay where they are.
        let memory_max = if is_append { 2 * self.size + SIZE_MIN } else { decoded_max(self.size) };
        let request = decode_request(&self.header, self.body, memory_max)?;
        if !is_append {
            drop(self.claim.split(self.claim.units().saturating_sub(KEPT_RATIO * self.size)));
        }
        Ok((request, self.claim))
    }
}

fn decoded_max(size: usize) -> usize {
    (DECODED_RATIO * size).min(DECODED_MAX)
}

/// The requests of one connection.
#[derive(Debug)]
pub(crate) struct Frames<S> {
    from: BufReader<S>,
    /// The size of the first request, which was read to tell the protocols apart.
    first: Option<[u8; 4]>,
    silence_max: Duration,
}

impl<S: AsyncRead + Unpin> Frames<S> {
    pub(crate) fn new(from: S, first: [u8; 4]) -> Self {
        Self { from: BufReader::with_capacity(READ_AHEAD, from), first: Some(first), silence_max: SILENCE_MAX }
    }

    /// Waits for a request; `None` at the end of the connection.
    pub(crate) async fn announced(&mut self) -> Result<Option<Announced>, CloseReason> {
        let prefix = match self.first.take() {
            Some(prefix) => prefix,
            None if self.from.fill_buf().await?.is_empty() => return Ok(None),
            None => self.read_array().await?,
        };
        let size = size(prefix)?;
        let key = i16::from_be_bytes(self.read_array().await?);
        let api = ApiKey::from_key(key).ok_or(CloseReason::Unknown(key))?;
        Announced { api, size }.check().map(Some)
    }

    /// Reads the rest of a request once there is memory for it.
    pub(crate) async fn read(&mut self, announced: Announced, memory: &ClientMemory) -> Result<Frame, CloseReason> {
        let Announced { api, size } = announced;
        let mut claim = memory.arriving(announced.is_append(), size).await?;
        let mut body = self.read_rest(api.key().to_be_bytes(), size).await?;
        if !announced.is_append() {
            claim = memory.working(size + decoded_max(size)).await?;
        }
        let header = RequestHeader::decode(&mut body)?;
        Ok(Frame { header, body, claim, size })
    }

    /// Reads a message of a login that comes without a header.
    pub(crate) async fn message_of_login(&mut self) -> Result<Vec<u8>, CloseReason> {
        let size = i32::from_be_bytes(self.read_array().await?);
        let valid = usize::try_from(size).ok().filter(|size| *size <= SCRAM_MESSAGE_BYTES_MAX);
        let mut message = vec![0; valid.ok_or(CloseReason::Size { size, size_max: SCRAM_MESSAGE_BYTES_MAX })?];
        let read = timeout(self.silence_max, self.from.read_exact(&mut message)).await;
        read.map_err(|_| CloseReason::Slow(self.silence_max))??;
        Ok(message)
    }

    async fn read_array<const N: usize>(&mut self) -> Result<[u8; N], CloseReason> {
        let mut array = [0; N];
        let read = timeout(self.silence_max, self.from.read_exact(&mut array)).await;
        read.map_err(|_| CloseReason::Slow(self.silence_max))??;
        Ok(array)
    }

    async fn read_rest(&mut self, begun: [u8; 2], size: usize) -> Result<Bytes, CloseReason> {
        let mut frame = BytesMut::with_capacity(size);
        frame.extend_from_slice(&begun);
        let began = Instant::now();
        while frame.len() < size {
            let until = (began + ARRIVAL_MAX).min(Instant::now() + self.silence_max);
            let missing = size - frame.len();
            let mut room = (&mut frame).limit(missing);
            let read = timeout_at(until, self.from.read_buf(&mut room)).await;
            if read.map_err(|_| CloseReason::Slow(began.elapsed()))?? == 0 {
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

    fn origin(number: u8) -> quorate_node_cluster::budget::Origin {
        std::net::IpAddr::from([10, 0, 0, number]).into()
    }

    /// Metadata in version 1, with correlation id 7, no client id and all topics.
    const METADATA: [u8; 18] = [0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];

    fn frames(from: DuplexStream) -> Frames<DuplexStream> {
        let mut frames = Frames::new(from, [METADATA[0], METADATA[1], METADATA[2], METADATA[3]]);
        frames.silence_max = Duration::from_millis(20);
        frames
    }

    async fn next(frames: &mut Frames<DuplexStream>, memory: &ClientMemory) -> Result<Option<Frame>, CloseReason> {
        match frames.announced().await? {
            Some(announced) => frames.read(announced, memory).await.map(Some),
            None => Ok(None),
        }
    }

    #[tokio::test]
    async fn a_request_holds_its_memory_from_before_it_is_read_until_it_is_answered() {
        let (mut client, server) = duplex(1 << 10);
        let (mut frames, all) = (frames(server), RequestMemory::default());
        let (memory, [_, requests, work]) = (all.of(origin(1)), all.free());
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
        assert!(waiting.is_err(), "there is no room");
        drop(others);
    }

    #[tokio::test]
    async fn half_a_request_is_given_up_and_silence_between_requests_is_not() {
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
    async fn appends_have_memory_of_their_own() {
        let (mut client, server) = duplex(1 << 10);
        let all = RequestMemory::default();
        let (memory, [appends, requests, work]) = (all.of(origin(1)), all.free());
        let _others = (memory.arriving(false, requests).await.unwrap(), memory.working(work).await.unwrap());
        let mut produce = METADATA;
        produce[4..8].copy_from_slice(&[0, 0, 0, 3]);
        client.write_all(&produce[4..]).await.unwrap();
        let frame = next(&mut frames(server), &memory).await.unwrap().unwrap();
        assert_eq!(all.free()[0], appends - 14);
        assert!(frame.decode::<ProduceRequest>().is_err(), "it is cut short");
        assert_eq!(all.free()[0], appends);
    }

    #[tokio::test]
    async fn what_need_not_be_read_is_refused_by_its_first_bytes() {
        let announced = async |size: u32, key: i16| {
            let (mut client, server) = duplex(1 << 10);
            client.write_all(&key.to_be_bytes()).await.unwrap();
            Frames::new(server, size.to_be_bytes()).announced().await.map(|announced| announced.unwrap().size)
        };
        let (largest, metadata) = (PLAIN_BYTES_MAX as u32, ApiKey::Metadata.key());
        assert_eq!(announced(largest, metadata).await.unwrap(), PLAIN_BYTES_MAX);
        assert!(matches!(announced(largest + 1, metadata).await, Err(CloseReason::Size { .. })));
        assert_eq!(announced(16 << 20, ApiKey::Produce.key()).await.unwrap(), 16 << 20);
        assert!(matches!(announced(20, 24).await, Err(CloseReason::Unknown(24))));
    }

    #[test]
    fn the_protocols_are_told_apart() {
        assert!(is_size([0, 0, 0, 20]) && is_size([1, 0, 0, 0]));
        for other in [*b"QRTC", *b"GET ", [0x16, 3, 1, 2], [0, 0, 0, 7], [1, 0, 0, 1], [0xff; 4]] {
            assert!(!is_size(other), "{other:?}");
        }
    }
}
