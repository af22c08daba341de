//! Persistence of a coordinator's state, as rows that are read from and appended to its partition.

use bytes::{Bytes, BytesMut};
use quorate_cluster_config::PartitionId;
use quorate_coordinator::{CoordinatorState, Row, TransactionCoordinator, TransactionRow};
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::PartitionReplica;
use quorate_record::{BatchBuilder, Compression, DecodeLimits, Record, decode_batch};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::{Instant, timeout};

use crate::{
    locate::confirmed_end,
    system_topic::{self, MAJORITY_TIMEOUT},
};

/// The number of bytes per read.
const READ_BYTES: usize = 1 << 20;
/// The target size of a batch of rows. A single row may exceed it.
const BATCH_BYTES: usize = 1 << 20;
/// All rows are rewritten once the rows written since the last rewrite reach this multiple of its size, and at least
/// [`REWRITE_BYTES_MIN`].
const REWRITE_FACTOR: u64 = 4;
const REWRITE_BYTES_MIN: u64 = 1 << 20;

/// The state of a coordinator.
pub(crate) trait Stored: Default + Send {
    type Row: Serialize + DeserializeOwned + Send + Sync;

    fn load(&mut self, row: Self::Row);

    /// The key of a row's record, for people who inspect the log.
    fn key(row: &Self::Row) -> &str;
}

impl Stored for CoordinatorState {
    type Row = Row;

    fn load(&mut self, row: Row) {
        self.load(row);
    }

    fn key(row: &Row) -> &str {
        row.group().map_or("", |group| group.as_str())
    }
}

impl Stored for TransactionCoordinator {
    type Row = TransactionRow;

    fn load(&mut self, row: TransactionRow) {
        self.load(row);
    }

    fn key(row: &TransactionRow) -> &str {
        row.id().map_or("", |id| id.as_str())
    }
}

/// The state that results from the rows up to an offset.
#[derive(Debug, Default)]
pub(crate) struct Rows<S> {
    pub(crate) state: S,
    /// The offset of the next row; `None` if nothing was read, or decisions could not be written.
    end: Option<u64>,
    /// Bytes of rows since the last rewrite.
    written: u64,
    /// Bytes of the last rewrite.
    rewritten: u64,
}

impl<S: Stored> Rows<S> {
    /// Returns true if no row is missing, as far as this replica knows without asking a majority.
    pub(crate) fn seem_current(&self, group: &PartitionReplica) -> bool {
        self.end == Some(group.high_watermark())
    }

    /// Reads the rows that other leaders have written. Returns true if there were any.
    pub(crate) async fn catch_up(&mut self, group: &PartitionReplica, id: PartitionId) -> Result<bool, ApiError> {
        let end = confirmed_end(group, id, Instant::now() + MAJORITY_TIMEOUT).await?;
        let start = group.log_start_offset();
        let mut next = match self.end.filter(|next| (start..=end).contains(next)) {
            Some(next) if next == end => return Ok(false),
            Some(next) => next,
            None => {
                *self = Self::default();
                start
            }
        };
        // If reading fails halfway, all rows must be read again.
        self.end = None;
        while next < end {
            let frames =
                group.read(next, READ_BYTES).await.map_err(|error| unreadable(id, next, &error.to_string()))?;
            let before = next;
            for (head, rest) in frames.iter().filter_map(|frame| frame.stamped_batch()) {
                let mut batch = BytesMut::with_capacity(head.len() + rest.len());
                batch.extend_from_slice(&head);
                batch.extend_from_slice(&rest);
                self.written += batch.len() as u64;
                next = load(&mut self.state, batch.freeze(), next).map_err(|reason| unreadable(id, next, &reason))?;
            }
            if next == before {
                return Err(unreadable(id, next, "the read returned no records"));
            }
        }
        self.end = Some(next);
        Ok(true)
    }

    /// Rewrites all rows and trims the older ones, if enough have accumulated.
    ///
    /// # Errors
    /// If the rows cannot be written. If only the trim fails, the next rewrite also trims these rows.
    pub(crate) async fn rewrite(
        &mut self,
        group: &PartitionReplica,
        id: PartitionId,
        snapshot: impl FnOnce(&mut S) -> Vec<S::Row>,
        now_ms: i64,
    ) -> Result<(), ApiError> {
        let Some(start) = self.end.filter(|_| self.written >= REWRITE_BYTES_MIN.max(REWRITE_FACTOR * self.rewritten))
        else {
            return Ok(());
        };
        let rows = snapshot(&mut self.state);
        self.written = 0;
        self.append(group, id, &rows, now_ms).await?;
        self.rewritten = std::mem::take(&mut self.written);
        match timeout(MAJORITY_TIMEOUT, group.trim(start)).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => tracing::debug!(partition = %id, ?error, "cannot trim the old rows of a coordinator"),
            Err(_) => tracing::debug!(partition = %id, "the trim of the old rows of a coordinator timed out"),
        }
        Ok(())
    }

    /// Writes rows, unless another leader has written any. On failure, the caller must discard the state.
    pub(crate) async fn append(
        &mut self,
        group: &PartitionReplica,
        id: PartitionId,
        rows: &[S::Row],
        now_ms: i64,
    ) -> Result<(), ApiError> {
        let mut end = self
            .end
            .take()
            .ok_or_else(|| ApiError::new(ErrorCode::Unavailable, "the coordinator's state is not loaded"))?;
        for builder in batches::<S>(rows, now_ms)? {
            let count = builder.len() as u64;
            let appended = system_topic::append(group, id, builder, Some(end)).await;
            self.written += appended.map_err(|error| superseded(id, error))? as u64;
            end += count;
        }
        self.end = Some(end);
        Ok(())
    }
}

/// Puts rows into batches.
pub(crate) fn batches<S: Stored>(rows: &[S::Row], now_ms: i64) -> Result<Vec<BatchBuilder>, ApiError> {
    let mut rows = rows.iter().peekable();
    let mut batches = Vec::new();
    while rows.peek().is_some() {
        let mut builder = BatchBuilder::new(Compression::None);
        while builder.is_empty() || builder.estimated_size() < BATCH_BYTES {
            let Some(row) = rows.next() else { break };
            builder.push(&record::<S>(row, now_ms)?);
        }
        batches.push(builder);
    }
    Ok(batches)
}

fn record<S: Stored>(row: &S::Row, now_ms: i64) -> Result<Record, ApiError> {
    let value = quorate_protocol::encode(row).map_err(internal)?;
    Ok(Record::new(value, now_ms).with_key(Bytes::copy_from_slice(S::key(row).as_bytes())))
}

/// Loads the rows of a batch, starting at offset `next`. Returns the offset after them.
fn load(state: &mut impl Stored, batch: Bytes, mut next: u64) -> Result<u64, String> {
    let records = decode_batch(batch, &DecodeLimits::default()).map_err(|error| error.to_string())?;
    for record in records {
        let record = record.map_err(|error| error.to_string())?;
        let offset = u64::try_from(record.offset).unwrap_or(0);
        if offset < next {
            continue;
        }
        let value = record.record.value.unwrap_or_default();
        let row = quorate_protocol::decode(&value);
        state.load(row.map_err(|error| format!("{error}; it may have been written by a newer version"))?);
        next = offset + 1;
    }
    Ok(next)
}

/// Converts a failed conditional append: if the partition has other rows, another node has been the coordinator.
fn superseded(id: PartitionId, error: ApiError) -> ApiError {
    if error.code != ErrorCode::EndOffsetMismatch {
        return error;
    }
    ApiError::new(
        ErrorCode::NotLeader,
        format!("another node has become the coordinator of partition {}; try again", id.index),
    )
}

fn unreadable(id: PartitionId, offset: u64, reason: &str) -> ApiError {
    let message = format!("the state of coordinator {} cannot be read at offset {offset}: {reason}", id.index);
    ApiError::new(ErrorCode::Storage, message)
}

fn internal(error: impl std::fmt::Display) -> ApiError {
    ApiError::new(ErrorCode::InvalidRequest, format!("cannot encode the change: {error}"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_record::ProducerStamp;

    use super::*;

    #[test]
    fn a_row_of_a_newer_build_is_an_error_and_is_not_skipped() {
        let mut batch = BatchBuilder::new(Compression::None);
        batch.push(&Record::new(99_u32.to_le_bytes().to_vec(), 0));
        let batch = batch.build(ProducerStamp::NONE).unwrap();
        let groups = load(&mut CoordinatorState::default(), batch.clone(), 0);
        for loaded in [groups, load(&mut TransactionCoordinator::default(), batch, 0)] {
            assert!(loaded.unwrap_err().contains("newer version"));
        }
    }
}
