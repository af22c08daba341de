//! Encodes and decodes frames: a header and a message.
//!
//! This module writes the 4-byte size prefix, but the caller reads it and decides whether it has memory for the frame.

use bytes::Bytes;

use crate::codec::{Format, Reader, Value, Writer};
use crate::{ApiKey, CodecError, Message, Problem, Request, Response};

/// The maximum total number of list elements in a request. Clients send far fewer, and responding to an element may
/// take much more memory and time than its size in the request suggests.
pub const REQUEST_ELEMENTS_MAX: usize = 50_000;

/// A request header. The response refers to it by the correlation id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestHeader {
    /// The API of the request.
    pub api: ApiKey,
    /// The version of the request and of its response. It may be unsupported: [`decode_request`] checks it.
    pub version: i16,
    /// The id by which the client matches the response to the request.
    pub correlation_id: i32,
    /// The client id.
    pub client_id: Option<String>,
}

impl RequestHeader {
    const NAME: &str = "RequestHeader";

    /// Takes the header off a frame, and leaves the body for [`decode_request`].
    ///
    /// # Errors
    ///
    /// If the header is malformed or the API unknown. Such a request cannot be answered: the version of its header is
    /// unknown, too.
    pub fn decode(frame: &mut Bytes) -> Result<Self, CodecError> {
        let mut from = Reader::new(frame.clone(), header_format(1, false), frame.len());
        let header = Self::read(&mut from).map_err(|problem| from.error(Self::NAME, problem))?;
        *frame = from.into_rest();
        Ok(header)
    }

    fn read(from: &mut Reader) -> Result<Self, Problem> {
        let key = i16::read(from)?;
        let api = ApiKey::from_key(key).ok_or(Problem::UnknownApi(key))?;
        let version = i16::read(from)?;
        let header = Self { api, version, correlation_id: i32::read(from)?, client_id: Option::read(from)? };
        // The client id has a classic length in both versions of the header.
        if api.is_flexible(version) {
            from.set_format(header_format(2, true));
            from.skip_tagged_fields()?;
        }
        Ok(header)
    }

    fn write(&self, to: &mut Writer) -> Result<(), Problem> {
        self.api.key().write(to)?;
        self.version.write(to)?;
        self.correlation_id.write(to)?;
        self.client_id.write(to)?;
        if self.api.is_flexible(self.version) {
            to.set_format(header_format(2, true));
            to.tag_count();
        }
        Ok(())
    }

    /// The format of the response header.
    pub(crate) fn response_header_format(&self) -> Format {
        // A client that asks for the versions cannot know yet whether the broker uses tagged fields.
        let is_flexible = self.api.is_flexible(self.version) && self.api != ApiKey::ApiVersions;
        header_format(is_flexible.into(), is_flexible)
    }

    /// The format of this message, if the header belongs to it.
    fn body_format<M: Message>(&self) -> Result<Format, CodecError> {
        let problem = if M::API != self.api {
            Problem::OtherApi(self.api)
        } else if !M::API.versions().contains(&self.version) {
            Problem::UnsupportedVersion
        } else {
            return Ok(Format { version: self.version, is_flexible: self.api.is_flexible(self.version) });
        };
        Err(CodecError { message: M::NAME, version: self.version, field: String::new(), problem })
    }
}

const fn header_format(version: i16, is_flexible: bool) -> Format {
    Format { version, is_flexible }
}

/// Decodes the body that [`RequestHeader::decode`] left in a frame.
///
/// The decoded request uses at most `memory_max` bytes. Strings and structs count; records and other byte strings do
/// not, because they share the memory of the frame. Copy those that outlive it. A legitimate request with one-letter
/// names, the worst case, uses about 16 times its encoded size.
///
/// Trailing bytes are ignored, as in Kafka: librdkafka 2.15 sends some after its request for all topics.
///
/// # Errors
///
/// If the version is unsupported, the request is malformed, or it would take more memory or has more elements than
/// allowed.
pub fn decode_request<R: Request>(header: &RequestHeader, body: Bytes, memory_max: usize) -> Result<R, CodecError> {
    let mut from = Reader::new(body, header.body_format::<R>()?, memory_max).with_elements_max(REQUEST_ELEMENTS_MAX);
    R::read(&mut from).map_err(|problem| from.error(R::NAME, problem))
}

/// Decodes the response to the request of this header; `memory_max` is as for [`decode_request`].
///
/// # Errors
///
/// If the response is malformed, belongs to another request, or would take more memory.
pub fn decode_response<R: Response>(header: &RequestHeader, frame: Bytes, memory_max: usize) -> Result<R, CodecError> {
    let format = header.body_format::<R>()?;
    let mut from = Reader::new(frame, header.response_header_format(), memory_max);
    let read = i32::read(&mut from).and_then(|found| {
        let expected = header.correlation_id;
        if found != expected {
            return Err(Problem::OtherCorrelation { expected, found });
        }
        from.skip_tagged_fields()
    });
    read.map_err(|problem| from.error("ResponseHeader", problem))?;
    from.set_format(format);
    decode(&mut from)
}

pub(crate) fn decode<M: Message>(from: &mut Reader) -> Result<M, CodecError> {
    let read = M::read(from).and_then(|message| from.end().map(|()| message));
    read.map_err(|problem| from.error(M::NAME, problem))
}

/// Encodes a request with its header and size. The parts make up the frame: records are parts of their own, so none is
/// copied.
///
/// # Errors
///
/// If the header is of another API or an unsupported version, or if something is too long for the protocol.
pub fn encode_request<R: Request>(header: &RequestHeader, request: &R) -> Result<Vec<Bytes>, CodecError> {
    let format = header.body_format::<R>()?;
    let mut to = Writer::new(header_format(1, false));
    header.write(&mut to).map_err(|problem| to.error(RequestHeader::NAME, problem))?;
    encode(to, format, request)
}

/// Encodes the response to the request of this header, with a header and its size, in parts as [`encode_request`] does.
///
/// Fields that the version lacks are left out, and null becomes empty where the version has no null.
///
/// # Errors
///
/// If the header is of another API or an unsupported version, or if something is too long for the protocol.
pub fn encode_response<R: Response>(header: &RequestHeader, response: &R) -> Result<Vec<Bytes>, CodecError> {
    let format = header.body_format::<R>()?;
    let mut to = Writer::new(header.response_header_format());
    to.raw(&header.correlation_id.to_be_bytes());
    to.tag_count();
    encode(to, format, response)
}

fn encode<M: Message>(mut to: Writer, format: Format, message: &M) -> Result<Vec<Bytes>, CodecError> {
    to.set_format(format);
    message.write(&mut to).map_err(|problem| to.error(M::NAME, problem))?;
    to.finish().map_err(|problem| CodecError {
        message: M::NAME,
        version: format.version,
        field: String::new(),
        problem,
    })
}
