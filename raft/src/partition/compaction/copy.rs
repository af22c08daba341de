//! The second half of a pass: it appends the records that are not marked, and makes them a run.

use std::{collections::VecDeque, ops::Range, sync::Arc};

use bytes::BytesMut;
use quorate_cluster_config::limits::BATCH_BYTES_MAX;
use quorate_log_engine::FrameKind;
use quorate_partition_state::compaction::{Contents, Replace, Row, Run, Step};
use quorate_record::retain_records;

use super::{
    mark::Dead,
    pass::{Pass, PassError, off_thread},
    scan::Scan,
};
use crate::{
    partition::read::{ENTRY_BYTES_MAX, StoredBatch},
    replica::ProposalResult,
};

/// Assembles the entries of a run. It moves to a blocking thread for each read.
#[derive(Debug, Default)]
struct Packer {
    /// The entries that are not proposed yet. The last one is open.
    entries: VecDeque<(BytesMut, Contents)>,
    bytes: u64,
    record_count: u64,
    /// The number of the next record in the current [`Dead`] of a run. Original records are numbered by their offsets.
    position: Option<u64>,
    /// The last offset of the first batch that has marked records and cannot be rewritten.
    kept_whole_at: Option<u64>,
}

impl Packer {
    /// Adds the records of a batch that are neither marked nor below `start`.
    fn add(&mut self, batch: &StoredBatch, dead: &Dead, start: u64) {
        let first = self.position.unwrap_or(batch.first_offset());
        let count = batch.record_count();
        self.position = self.position.map(|position| position + count);
        let dead_count = (first..first + count).filter(|number| dead.records.contains(*number)).count() as u64;
        if dead_count == count || batch.next_offset() <= start {
            return;
        }
        if dead_count == 0 && batch.first_offset() >= start {
            return self.pack(batch);
        }
        let keep = |position, offset: i64| {
            offset.unsigned_abs() >= start && !dead.records.contains(first + u64::from(position))
        };
        let stored = |bytes| StoredBatch::new(batch.index, batch.leader_time_ms, bytes).ok();
        let rewritten = retain_records(&batch.bytes, keep).ok().and_then(|batches| {
            let fits = batches.iter().all(|batch| batch.len() <= BATCH_BYTES_MAX);
            #[cfg(feature = "planted-bugs")]
            let batches = batches.into_iter().map(|bytes| renumbered(bytes, batch));
            batches.into_iter().map(stored).collect::<Option<Vec<_>>>().filter(|_| fits)
        });
        match rewritten {
            Some(batches) => batches.iter().for_each(|batch| self.pack(batch)),
            None => {
                self.kept_whole_at.get_or_insert(batch.next_offset() - 1);
                self.pack(batch);
            }
        }
    }

    fn pack(&mut self, batch: &StoredBatch) {
        if self.entries.back().is_none_or(|(payload, _)| payload.len() + batch.size() > ENTRY_BYTES_MAX) {
            self.entries.push_back((BytesMut::with_capacity(ENTRY_BYTES_MAX), Contents::default()));
        }
        if let Some((payload, contents)) = self.entries.back_mut() {
            batch.put(payload);
            contents.extend(batch.contents());
        }
        self.bytes += batch.size() as u64;
        self.record_count += batch.record_count();
    }
}

#[cfg(feature = "planted-bugs")]
fn renumbered(bytes: bytes::Bytes, original: &StoredBatch) -> bytes::Bytes {
    if !quorate_planted_bugs::PlantedBug::SurvivorsRenumbered.is_planted() {
        return bytes;
    }
    let head = quorate_record::stamp(&bytes, original.header.base_offset, original.header.leader_epoch);
    [&head[..], &bytes[head.len()..]].concat().into()
}

/// A run that is being written.
#[derive(Default)]
struct NewRun {
    packer: Packer,
    /// The entry that is not committed yet. More than one would delay the appends of producers.
    in_flight: Option<(ProposalResult, Contents)>,
    table: Vec<Row>,
    read_bytes: usize,
    read_records: u64,
    dropped_to: u64,
}

impl Pass<'_> {
    /// Replaces adjacent runs with one run.
    pub(super) async fn copy_runs(&mut self, runs: Vec<(&Run, Dead)>) -> Result<(), PassError> {
        let Some(((first, _), (last, _))) = runs.first().zip(runs.last()) else { return Ok(()) };
        let offsets = first.offsets.start..last.offsets.end;
        let mut new = NewRun::default();
        for (run, dead) in runs {
            let dead = Arc::new(dead);
            let mut scan = Scan::of_run(run);
            new.packer.position = Some(0);
            new.dropped_to = new.dropped_to.max(dead.dropped_to);
            while let Some(batches) = scan.next(self).await? {
                self.copy(&mut new, batches, &dead).await?;
            }
        }
        self.replace(new, offsets).await
    }

    /// Replaces the first original batches in `offsets` with one run. Returns the offset of the next one.
    pub(super) async fn copy_originals(&mut self, offsets: Range<u64>, dead: &Arc<Dead>) -> Result<u64, PassError> {
        let mut new = NewRun::default();
        let mut scan = Scan::of_offsets(offsets.clone());
        while new.read_bytes < self.run_bytes
            && new.read_records < self.limits.run_records()
            && let Some(batches) = scan.next(self).await?
        {
            self.copy(&mut new, batches, dead).await?;
        }
        self.replace(new, offsets.start..scan.offsets.start).await?;
        Ok(scan.offsets.start)
    }

    async fn copy(&mut self, new: &mut NewRun, batches: Vec<StoredBatch>, dead: &Arc<Dead>) -> Result<(), PassError> {
        new.read_bytes += batches.iter().map(StoredBatch::size).sum::<usize>();
        new.read_records += batches.iter().map(StoredBatch::record_count).sum::<u64>();
        let dead = dead.clone();
        let start = self.replica.log_start_offset();
        let add = move |packer: &mut Packer| batches.iter().for_each(|batch| packer.add(batch, &dead, start));
        new.packer = off_thread(std::mem::take(&mut new.packer), add).await?;
        self.propose_entries(new, 1).await
    }

    /// Proposes all but the last `held` entries.
    async fn propose_entries(&self, new: &mut NewRun, held: usize) -> Result<(), PassError> {
        while new.packer.entries.len() > held
            && let Some((payload, contents)) = new.packer.entries.pop_front()
        {
            self.wait_for_entry(new).await?;
            self.reserve_space(payload.len() as u64)?;
            // The tail cache counts the length of a payload, not its capacity.
            let is_full = payload.len() > payload.capacity() / 2;
            let payload = if is_full { payload.freeze() } else { bytes::Bytes::copy_from_slice(&payload) };
            new.in_flight = Some((self.propose(FrameKind::Survivors, payload).await?, contents));
        }
        Ok(())
    }

    /// Waits until the entry in flight is committed, and adds it to the table.
    async fn wait_for_entry(&self, new: &mut NewRun) -> Result<(), PassError> {
        if let Some((result, contents)) = new.in_flight.take() {
            new.table.push(Row { index: self.committed(result).await?, contents });
        }
        Ok(())
    }

    async fn replace(&mut self, mut new: NewRun, offsets: Range<u64>) -> Result<(), PassError> {
        self.propose_entries(&mut new, 0).await?;
        self.wait_for_entry(&mut new).await?;
        let NewRun { packer: Packer { bytes, record_count, kept_whole_at, .. }, table, dropped_to, .. } = new;
        // Like an undecodable batch, it has older records of keys whose tombstones must stay.
        self.findings.undecodable_at = self.findings.undecodable_at.into_iter().chain(kept_whole_at).min();
        self.summary.read_bytes += new.read_bytes as u64;
        self.summary.written_bytes += bytes;
        self.summary.removed_records += new.read_records - record_count;
        let replace = Replace { generation: self.generation, offsets, table, bytes, record_count, dropped_to };
        self.take_step(&Step::Replace(replace)).await
    }
}
