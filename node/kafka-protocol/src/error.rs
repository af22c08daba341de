//! Encoding and decoding errors, with the path of the affected field.

use std::fmt;

use crate::ApiKey;

/// A message that could not be decoded or encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CodecError {
    /// The name of the message.
    pub message: &'static str,
    /// Its version.
    pub version: i16,
    /// The path to the field, such as `topics.partitions.records`. Empty if the error concerns the whole message.
    pub field: String,
    /// The cause.
    pub problem: Problem,
}

impl fmt::Display for CodecError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { message, version, field, problem } = self;
        write!(formatter, "{message} v{version}")?;
        if !field.is_empty() {
            write!(formatter, ", field {field}")?;
        }
        write!(formatter, ": {problem}")
    }
}

impl std::error::Error for CodecError {}

/// The cause of a [`CodecError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// No API of this key is known.
    #[error("there is no API {0}")]
    UnknownApi(i16),
    /// The version is older or newer than those of [`ApiKey::versions`].
    #[error("this version is not supported")]
    UnsupportedVersion,
    /// The header belongs to a message of another API.
    #[error("the header belongs to {0:?}")]
    OtherApi(ApiKey),
    /// The response belongs to another request.
    #[error("the response has the correlation id {found}, not {expected}")]
    OtherCorrelation {
        /// The id of the request.
        expected: i32,
        /// The id in the response.
        found: i32,
    },
    /// The message ends within the field.
    #[error("the message ends here")]
    Cut,
    /// More elements or bytes are claimed than the rest of the message can hold.
    #[error("a length of {claimed} is claimed, but only {left} bytes are left")]
    Claim {
        /// The claimed number of elements or bytes.
        claimed: usize,
        /// The bytes that are left.
        left: usize,
    },
    /// A length below -1, which stands for null.
    #[error("the length {0} is negative")]
    NegativeLength(i32),
    /// Null in a field that must have a value in this version.
    #[error("null is not allowed")]
    Null,
    /// A varint exceeds 32 bits.
    #[error("the number exceeds 32 bits")]
    LongNumber,
    /// Bytes follow after the end of the message or of a tagged field.
    #[error("{0} bytes are left over")]
    LeftOver(usize),
    /// The decoded message would take more memory than the caller allows.
    #[error("the decoded message would exceed the allowed memory")]
    Memory,
    /// The lists of a request have more than [`REQUEST_ELEMENTS_MAX`](crate::REQUEST_ELEMENTS_MAX) elements.
    #[error("its lists have more than {} elements in total", crate::REQUEST_ELEMENTS_MAX)]
    TooMany,
    /// A string, a byte string, an array or the whole message is longer than the protocol can express.
    #[error("a length of {0} exceeds the protocol's limit")]
    TooLong(usize),
}
