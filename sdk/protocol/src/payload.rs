//! Payloads: byte strings that are sent after their message, without being encoded or copied.

use std::mem;

use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tarpc::{ClientMessage, Response, ServerError};

use crate::{ApiError, ErrorCode, InTransaction, QuorateApiRequest, QuorateApiResponse};

/// A byte string. It may be sent in several parts, and arrives in one.
#[derive(Clone, Debug, Default)]
pub struct Payload(Vec<Bytes>);

impl Payload {
    /// Its parts, in order.
    #[must_use]
    pub fn parts(&self) -> &[Bytes] {
        &self.0
    }

    /// Its size, bytes.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.iter().map(Bytes::len).sum()
    }

    /// Returns true if it has no bytes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.iter().all(Bytes::is_empty)
    }

    /// All of it in one piece; copied only if it is in parts.
    #[must_use]
    pub fn into_bytes(mut self) -> Bytes {
        match self.0.len() {
            0 => Bytes::new(),
            1 => self.0.swap_remove(0),
            _ => {
                let mut whole = BytesMut::with_capacity(self.len());
                self.0.iter().for_each(|part| whole.extend_from_slice(part));
                whole.freeze()
            }
        }
    }
}

impl From<Bytes> for Payload {
    fn from(bytes: Bytes) -> Self {
        Self(vec![bytes])
    }
}

impl From<Vec<Bytes>> for Payload {
    fn from(parts: Vec<Bytes>) -> Self {
        Self(parts)
    }
}

/// The same bytes, whatever the parts.
impl PartialEq for Payload {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.0.iter().flatten().eq(other.0.iter().flatten())
    }
}

impl Eq for Payload {}

impl Serialize for Payload {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.clone().into_bytes().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Payload {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Bytes::deserialize(deserializer).map(Self::from)
    }
}

/// A message that may own one long byte string.
pub trait Carrier {
    /// Takes the byte string out, leaving none behind.
    fn take(&mut self) -> Payload;

    /// Returns true if the encoded message is safe to decode: tarpc panics on a deadline that lies too far in the
    /// future.
    fn is_plausible(_encoded: &[u8]) -> bool {
        true
    }

    /// Puts it back where [`Carrier::take`] took it from. False if this message owns none.
    fn put(&mut self, payload: Bytes) -> bool;

    /// Replaces an oversized response with an error. Returns false if this message cannot carry an error.
    fn refuse(&mut self, _why: &str) -> bool {
        false
    }
}

impl Carrier for QuorateApiRequest {
    fn take(&mut self) -> Payload {
        match self {
            Self::Produce { request } | Self::ProduceInTransaction { request: InTransaction { request, .. } } => {
                mem::take(&mut request.batch).into()
            }
            Self::AppendMirrored { request } => mem::take(&mut request.batches).into(),
            _ => Payload::default(),
        }
    }

    fn put(&mut self, payload: Bytes) -> bool {
        match self {
            Self::Produce { request } | Self::ProduceInTransaction { request: InTransaction { request, .. } } => {
                request.batch = payload;
            }
            Self::AppendMirrored { request } => request.batches = payload,
            _ => return false,
        }
        true
    }
}

impl Carrier for QuorateApiResponse {
    fn take(&mut self) -> Payload {
        match self {
            Self::Fetch(Ok(response)) => mem::take(&mut response.batches),
            Self::FetchSparse(Ok(sparse)) | Self::FetchUncommitted(Ok(sparse)) => {
                mem::take(&mut sparse.response.batches)
            }
            Self::FetchAny(Ok(response)) => mem::take(&mut response.batches),
            _ => Payload::default(),
        }
    }

    fn put(&mut self, payload: Bytes) -> bool {
        match self {
            Self::Fetch(Ok(response)) => response.batches = payload.into(),
            Self::FetchSparse(Ok(sparse)) | Self::FetchUncommitted(Ok(sparse)) => {
                sparse.response.batches = payload.into()
            }
            Self::FetchAny(Ok(response)) => response.batches = payload.into(),
            _ => return false,
        }
        true
    }

    fn refuse(&mut self, why: &str) -> bool {
        // The calls of version 7, whose clients understand only the error inside a response, and the newer form of a
        // fetch. Newer clients also understand an error of the transport.
        macro_rules! refuse {
            ($($call:ident)*) => {
                match self {
                    Self::Topics(answer) => {
                        let why = format!("{why}, such as a single topic, or use a newer client, which lists topics \
                            in pages");
                        *answer = Err(ApiError::new(ErrorCode::TooLarge, why));
                    }
                    $(Self::$call(answer) => *answer = Err(ApiError::new(ErrorCode::TooLarge, why)),)*
                    _ => return false,
                }
            };
        }
        refuse!(
            ClusterInfo CreateTopic DeleteTopic AllocateProducerId Produce Fetch Offsets Trim Drain AddNode RemoveNode
            Rebalance CancelMoves Tasks AlterTopic Outlook RecoverPartition ConsumerGroupsTopic Coordinate FetchSparse
            FetchUncommitted Restore RestorePeriods
        );
        true
    }
}

/// The longest time to a deadline, in seconds: a week.
const DEADLINE_SECONDS_MAX: u64 = 7 * 24 * 3600;
/// A request begins with the number of its variant, 0, and the time to its deadline: whole seconds first.
const REQUEST: [u8; 4] = 0u32.to_le_bytes();

impl<T: Carrier> Carrier for ClientMessage<T> {
    fn is_plausible(encoded: &[u8]) -> bool {
        match encoded.strip_prefix(&REQUEST).and_then(<[u8]>::first_chunk) {
            Some(seconds) => u64::from_le_bytes(*seconds) <= DEADLINE_SECONDS_MAX,
            None => true,
        }
    }

    fn take(&mut self) -> Payload {
        match self {
            Self::Request(request) => request.message.take(),
            _ => Payload::default(),
        }
    }

    fn put(&mut self, payload: Bytes) -> bool {
        let Self::Request(request) = self else { return false };
        request.message.put(payload)
    }
}

impl<T: Carrier> Carrier for Response<T> {
    fn take(&mut self) -> Payload {
        self.message.as_mut().map_or_else(|_| Payload::default(), Carrier::take)
    }

    fn put(&mut self, payload: Bytes) -> bool {
        self.message.as_mut().is_ok_and(|message| message.put(payload))
    }

    fn refuse(&mut self, why: &str) -> bool {
        if !self.message.as_mut().is_ok_and(|message| message.refuse(why)) {
            self.message = Err(ServerError::new(std::io::ErrorKind::InvalidData, why.to_owned()));
        }
        true
    }
}
