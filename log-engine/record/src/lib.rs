//! The record batch format of Quorate: Kafka's RecordBatch v2, byte for byte.
//!
//! A batch keeps the same bytes end to end: the producer sends them, Raft replicates them, the disk stores them, and
//! the consumer gets them. This crate builds batches ([`BatchBuilder`]), checks them where they enter the system
//! ([`validate`], [`RecordsCheck`]), stamps their position into them ([`stamp`]) and decodes them ([`split_batches`],
//! [`decode_batch`]). A [`RecordReader`] decodes them incrementally, within a memory limit.
//!
//! A batch is a 61-byte big-endian header ([`layout`]), followed by the records, which may be compressed. The CRC-32C
//! covers everything from byte 21 on. The bytes before it ([`UNPROTECTED_SIZE`]) change when the leader assigns
//! offsets.
//!
//! Every decoder here is safe on untrusted input: it returns an error and never panics. It checks each length against
//! the remaining bytes, or against a limit, before it allocates.
//!
//! Quorate's own clients write batches with LZ4, Zstandard or no compression. [`validate_of_kafka`] also accepts
//! batches from Kafka clients, and [`decode_batch`] reads them.
//!
//! Compaction removes records from a batch ([`retain_records`]). The others keep their offsets, so such a batch may
//! have gaps. The decoders accept it, and [`validate`] does not.
//!
//! Framing on disk and on the wire is in `quorate-log-engine`. Quorate does not store control batches or Kafka's
//! older message formats.
//!
//! ```
//! use quorate_record::{BatchBuilder, Compression, DecodeLimits, ProducerStamp, Record, decode_batch};
//!
//! let mut builder = BatchBuilder::new(Compression::Zstd);
//! builder.push(&Record::new("the value", 1_700_000_000_000).with_key("the key"));
//! let batch = builder.build(ProducerStamp::NONE)?;
//!
//! for decoded in decode_batch(batch, &DecodeLimits::default())? {
//!     let decoded = decoded?;
//!     assert_eq!(decoded.offset, 0);
//!     assert_eq!(decoded.record.value.as_deref(), Some(&b"the value"[..]));
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod append_time;
mod attributes;
mod batch_builder;
mod batch_error;
mod batch_header;
mod batch_reader;
mod batches;
mod build_error;
mod checksum;
mod codec;
mod compaction;
mod compression;
mod cursor;
mod filler;
pub mod layout;
#[doc(hidden)]
pub mod mirror;
mod partitioning;
mod producer_stamp;
mod record;
mod record_decoding;
mod record_encoding;
mod record_error;
mod record_reader;
mod records_check;
mod records_iter;
mod stamp;
mod validate;
mod varint;

pub use append_time::{log_append_time, with_log_append_time, without_log_append_time};
pub use attributes::is_transactional;
pub use batch_builder::BatchBuilder;
pub use batch_error::BatchError;
pub use batch_header::{BatchHeader, HeaderOf, KnownBatchHeader};
pub use batch_reader::{BatchReader, RecordHead};
pub use batches::{Batches, split_batches};
pub use build_error::BuildError;
pub use checksum::{crc32c, crc32c_append};
pub use codec::Codec;
pub use compaction::{for_each_key, retain_records};
pub use compression::{Compression, ParseCompressionError};
pub use filler::filler;
pub use layout::{HEADER_SIZE, UNPROTECTED_SIZE};
pub use partitioning::{hash_of_key, partition_of_hash, partition_of_key};
pub use producer_stamp::{ProducerStamp, advance_sequence};
pub use record::{Header, Record};
pub use record_error::RecordError;
pub use record_reader::{ReadStep, RecordReader, Undecodable};
pub use records_check::RecordsCheck;
pub use records_iter::{DecodeLimits, DecodedRecord, RecordsIter, decode_batch};
pub use stamp::{UNSTAMPED_BASE_OFFSET, UNSTAMPED_LEADER_EPOCH, stamp};
pub use validate::{BatchLimits, validate, validate_of_kafka, validate_transactional, verify_crc};
