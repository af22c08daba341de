//! Encodes and decodes the Kafka protocol messages that a broker needs.
//!
//! A broker reads the size of a frame and then the frame, takes off the header, and decodes the request by its API:
//!
//! ```
//! use bytes::Bytes;
//! use quorate_kafka_protocol::messages::{MetadataRequest, MetadataResponse};
//! use quorate_kafka_protocol::{ApiKey, CodecError, RequestHeader, decode_request, encode_response};
//!
//! fn respond(mut frame: Bytes) -> Result<Vec<Bytes>, CodecError> {
//!     let header = RequestHeader::decode(&mut frame)?;
//!     match header.api {
//!         ApiKey::Metadata => {
//!             let memory_max = 10 * frame.len() + 1024;
//!             let request: MetadataRequest = decode_request(&header, frame, memory_max)?;
//!             assert_eq!(request.topics, None);
//!             encode_response(&header, &MetadataResponse { controller_id: 1, ..Default::default() })
//!         }
//!         api => panic!("{api:?} is not served"),
//!     }
//! }
//!
//! // Version 1 of Metadata, with correlation id 7, no client id and all topics.
//! let request = [0, 3, 0, 1, 0, 0, 0, 7, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff];
//! let response = respond(Bytes::copy_from_slice(&request)).unwrap().concat();
//! assert_eq!(response, [0, 0, 0, 16, 0, 0, 0, 7, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0]);
//! ```
//!
//! [`encode_request`] and [`decode_response`] are the client's side. [`ApiKey`] has the table of all APIs and versions.
//!
//! Frames are untrusted input. A length or a count is trusted only if the frame has enough bytes for it, and the caller
//! limits the memory that a decoded message takes.
//!
//! Record batches are in `quorate-record`. The node handles connections and requests.

mod api;
mod codec;
mod error;
mod error_code;
mod float64;
mod frame;
pub mod messages;
mod records;
#[cfg(test)]
mod tests;

pub use api::{ApiKey, Message, Request, Response};
pub use error::{CodecError, Problem};
pub use error_code::ErrorCode;
pub use float64::Float64;
pub use frame::{
    REQUEST_ELEMENTS_MAX, RequestHeader, decode_request, decode_response, encode_request, encode_response,
};
pub use records::Records;
