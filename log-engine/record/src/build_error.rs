use thiserror::Error;

use crate::{Compression, ProducerStamp};

/// An error building a batch.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BuildError {
    /// No record was pushed: a batch holds at least one.
    #[error("a batch needs at least one record")]
    NoRecords,
    /// The records, before compression, exceed the limit of the format.
    #[error("the batch is too large: {size} bytes before compression, the format allows {size_max}")]
    TooLarge {
        /// Size of the batch before compression, in bytes.
        size: usize,
        /// Maximum size of a batch, in bytes.
        size_max: usize,
    },
    /// The stamp must be [`ProducerStamp::NONE`] or have no negative field.
    #[error("invalid producer stamp {stamp:?}: expected all -1 or none negative")]
    InvalidProducer {
        /// The stamp.
        stamp: ProducerStamp,
    },
    /// The codec failed.
    #[error("cannot compress the records with {codec}: {reason}")]
    Compress {
        /// The codec.
        codec: Compression,
        /// The codec's error.
        reason: String,
    },
}
