//! The batches of mirrored topics, whose records keep the offsets that they have in another cluster.
//!
//! A [`SourceBatch`] is a batch as that cluster sends it. [`DenseBatches`] turns those into batches without gaps and
//! without a producer, and a [`skip`] stands for each gap between them. Both have the leader epoch of the source in
//! place of the base sequence, which the CRC covers and a recovery reads.

mod dense;
mod entries;
mod source_batch;
#[cfg(test)]
mod tests;

pub use dense::{Added, BATCH_COUNT_MAX, DenseBatches};
pub use entries::{SKIPPED_OFFSETS_MAX, moves_log_start, record_digest, skip, source_epoch, validate_mirrored};
pub use source_batch::SourceBatch;
