//! Appends of records that keep the offsets which they have in another cluster.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use quorate_log_engine::FrameKind;
use quorate_metadata::Mirrors;
use quorate_partition_state::Mirrored;
use quorate_record::{
    BatchHeader,
    mirror::{SKIPPED_OFFSETS_MAX, skip, source_epoch},
};

use super::{AppendError, AppendTicket};
use crate::{
    partition::PartitionReplica,
    types::{Claim, Proposal},
};

/// The entries that continue a mirrored partition from some offset: its batches, and a skip for each gap.
#[derive(Debug)]
pub struct MirroredEntries {
    entries: Vec<MirroredEntry>,
    end_offset: u64,
}

#[derive(Debug)]
struct MirroredEntry {
    kind: FrameKind,
    base_offset: u64,
    payload: Bytes,
}

impl MirroredEntries {
    /// Begins at the end offset of the partition. `_supported` proves that all nodes can read such entries.
    #[must_use]
    pub fn new(end_offset: u64, _supported: Mirrors) -> Self {
        Self { entries: Vec::new(), end_offset }
    }

    /// Skips the offsets before `offset`, and deletes all earlier records in the same step. Readers then get an error
    /// for the missing records, instead of a gap.
    pub fn restart_at(&mut self, offset: u64) {
        self.push_skips(self.end_offset..offset, -1, true);
    }

    /// Skips the offsets before `offset`, if there are any.
    pub fn skip_to(&mut self, offset: u64, source_epoch: i32) {
        self.push_skips(self.end_offset..offset, source_epoch, false);
    }

    /// Adds a validated batch at the offset in its header, which must not be before the end of the other entries.
    pub fn push(&mut self, batch: Bytes, header: &BatchHeader) {
        let base_offset = header.base_offset.cast_unsigned();
        assert!(base_offset >= self.end_offset, "mirrored batches are in order");
        self.skip_to(base_offset, source_epoch(header));
        self.entries.push(MirroredEntry { kind: FrameKind::MirroredBatch, base_offset, payload: batch });
        self.end_offset = header.next_offset().cast_unsigned();
    }

    fn push_skips(&mut self, mut gap: Range<u64>, source_epoch: i32, moves_log_start: bool) {
        while !gap.is_empty() {
            let count = (gap.end - gap.start).min(SKIPPED_OFFSETS_MAX);
            let payload = skip(count, source_epoch, moves_log_start);
            self.entries.push(MirroredEntry { kind: FrameKind::Skip, base_offset: gap.start, payload });
            gap.start += count;
            self.end_offset = gap.start;
        }
    }
}

impl PartitionReplica {
    /// Returns the committed prefix that a mirror has written, and the high watermark at the same moment.
    #[must_use]
    pub fn mirrored(&self) -> (Mirrored, u64) {
        self.machine.inspect(|committed| (committed.mirrored, committed.high_watermark))
    }

    /// Appends entries, and waits until a majority has them. `claim` is as for [`append`](Self::append).
    ///
    /// Each entry is conditional on its own first offset. So whichever entries of several copiers are appended, and in
    /// whichever order they arrive, no record gets another offset.
    ///
    /// # Errors
    /// If an entry was rejected, or its outcome is unknown. Other entries may have been appended.
    pub async fn append_mirrored(
        &self,
        mirrored: MirroredEntries,
        claim: impl Send + Sync + 'static,
    ) -> Result<(), AppendError> {
        let Some(first) = mirrored.entries.first() else { return Ok(()) };
        // Rejected entries would take space in the log.
        let refusal = self.machine.tracker().state().refusal_of_mirrored(Some(first.base_offset));
        if let Some(refused) = refusal {
            self.check_leader()?;
            return Err(AppendError::Refused(refused));
        }
        let shared = Arc::new(claim);
        let term = self.term();
        let leader_time_ms = self.now_ms();
        let mut results = Vec::with_capacity(mirrored.entries.len());
        for MirroredEntry { kind, base_offset, payload } in mirrored.entries {
            let claim = Claim::new(shared.clone());
            let proposal = Proposal {
                kind,
                leader_time_ms,
                expected_end_offset: Some(base_offset),
                payload,
                queued: None,
                claim: Some(claim.clone()),
            };
            results.push(self.raft.propose_in(Some(term), proposal, claim).await?);
        }
        drop(shared);
        for result in results {
            AppendTicket::Pending(result).finish().await?;
        }
        Ok(())
    }
}
