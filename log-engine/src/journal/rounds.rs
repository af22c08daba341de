//! The journal of one writer thread: rounds of writes, each with one sync.

mod old;
mod replace;

use std::{
    collections::HashSet,
    io::{self, IoSlice},
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::{Bytes, BytesMut};
use quorate_record::crc32c_append;

use super::{
    Admission, JournalOptions, WriteSizes, at,
    background_sync::{BackgroundSync, DirtySegment, JournalStatus, PendingRounds},
    format::{PAGE, PIECE_HEAD_SIZE, PieceHead, ROUND_HEAD_SIZE, RoundHead, encode_file_head},
    recent_logs::RecentLogs,
};
use crate::{
    Vfs, VfsFile,
    segment_file::SegmentFile,
    shared::Shared,
    write::{Counters, zeros_to_step},
};

/// Copying a smaller part of a round costs less than a checksum call and a slice of its own.
const COPIED_BELOW: usize = 4 << 10;

static ZEROS: [u8; PAGE as usize] = [0; PAGE as usize];

/// A contiguous byte range of one log, which its segment has already accepted.
pub(crate) struct Piece<'a> {
    pub(crate) log: &'a Arc<Shared>,
    pub(crate) file: &'a Arc<SegmentFile>,
    pub(crate) position: u64,
    pub(crate) bytes: u64,
    pub(crate) parts: &'a [Bytes],
}

/// The journal file of one writer thread: a ring of a few regions, to which the thread writes one round per sync.
///
/// Invariants:
///
/// 1. *The segment has space first.* Every write in the journal has already been accepted by its segment file, or is
///    buffered and ends in a block that the file has. A buffer that cannot be written stays in memory for the next
///    attempt. That poisons the log, unless a background sync has only found no space.
/// 2. *A region is reused only after a synced round has recorded that its rounds are no longer needed.* If no region is
///    free, all writes sync their own segments until one is. No write waits indefinitely.
/// 3. *Only the newest segment of a log depends on the journal.* The header of a new segment implies that the bytes
///    before it are durable, so a roll or a truncation within the newest segment first syncs that segment's own file.
///    Restarting a log after a snapshot, or a truncation that drops the newest segment, needs no such sync, because the
///    new header refers to none of the journaled bytes.
/// 4. *No log is open while the journal is read, and none is opened until the journal is empty.* A log with writes in
///    `refused` is not opened at all.
/// 5. *A write enters the journal only if all earlier writes of its log are durable, or in the same round.* Otherwise a
///    recovery could cut the log before it, and a later replay would overwrite the entries that have taken its place.
/// 6. *A journal file has one unsynced round at a time,* so that recovery can tell a torn round from a damaged one.
#[derive(Debug)]
pub(crate) struct Journal {
    admission: Admission,
    path: PathBuf,
    file: Arc<dyn VfsFile>,
    salt: u64,
    region_bytes: u64,
    /// For each region, the number of the last round in it; 0 if there is none.
    regions: Vec<u64>,
    /// The region that is being filled, and how many have been begun so far.
    region: usize,
    turn: u64,
    /// The position of the next round.
    position: u64,
    next: u64,
    /// The first round needed, as recorded in the last synced round.
    recorded_needed_from: u64,
    /// The last round that is not empty, and the last one whose segments were handed to the background sync thread.
    filled: u64,
    handed: u64,
    /// The byte position up to which the file's blocks are written.
    written_to: u64,
    /// The segments with bytes in the rounds since then.
    touched: Vec<DirtySegment>,
    background_sync: BackgroundSync,
    /// The time at which segments were last handed to the background sync thread.
    handed_at: Instant,
    recent_logs: RecentLogs,
    round_interval: Duration,
    settle_interval: Duration,
    /// The time of the next check for old rounds.
    look_at: Instant,
    /// The start of the running replacement of the file. The journal accepts no writes during one.
    draining_since: Option<Instant>,
    /// The earliest start of the next replacement.
    next_replacement: Instant,
}

/// Creates an empty journal file and syncs it, but not its directory entry.
fn create_file(vfs: &dyn Vfs, path: &Path, salt: u64) -> io::Result<Arc<dyn VfsFile>> {
    let file = vfs.create(path).map_err(at(path))?;
    let head = encode_file_head(salt);
    let written = file.write_all_at(&[IoSlice::new(&head), IoSlice::new(&ZEROS[head.len()..])], 0);
    written.and_then(|()| file.sync_data()).map_err(at(path))?;
    Ok(file)
}

impl Journal {
    /// Creates a journal's file and syncs it, but not its directory entry.
    pub(super) fn create(options: &JournalOptions, path: PathBuf, salt: u64) -> io::Result<Self> {
        let file = create_file(&*options.vfs, &path, salt)?;
        let regions = options.regions.max(2);
        let background_sync = BackgroundSync::start(options)?;
        Ok(Self {
            admission: Admission {
                vfs: options.vfs.clone(),
                root: options.directory.parent().unwrap_or(&options.directory).to_owned(),
                sizes: WriteSizes { small_below: options.small_write_bytes },
                status: background_sync.status().clone(),
            },
            path,
            file,
            salt,
            region_bytes: options.region_bytes.next_multiple_of(PAGE).max(2 * PAGE),
            regions: vec![0; regions],
            region: 0,
            turn: 1,
            position: PAGE,
            next: 1,
            recorded_needed_from: 1,
            filled: 0,
            handed: 0,
            written_to: PAGE,
            touched: Vec::new(),
            background_sync,
            handed_at: Instant::now(),
            recent_logs: RecentLogs::default(),
            round_interval: options.round_interval,
            settle_interval: options.settle_interval,
            look_at: Instant::now(),
            draining_since: None,
            next_replacement: Instant::now(),
        })
    }

    pub(crate) fn status(&self) -> &Arc<JournalStatus> {
        self.background_sync.status()
    }

    pub(crate) fn admission(&self) -> &Admission {
        &self.admission
    }

    pub(crate) fn round_interval(&self) -> Duration {
        self.round_interval
    }

    /// Returns true if the journal accepts no more writes because a write or sync of its own file has failed.
    fn has_failed(&self) -> bool {
        self.status().has_failed()
    }

    /// Returns the earliest start of the next round, given the start of the last one.
    pub(crate) fn next_round(&self, began: Instant) -> Instant {
        if self.recent_logs.can_skip_delay() { began } else { began + self.round_interval }
    }

    /// Writes the first few of these pieces in one round and syncs it. Returns the number of pieces written. Zero means
    /// that the logs have to sync their own files: the background syncs lag, a piece is too large, the file is being
    /// replaced, or the journal has failed.
    pub(crate) fn write(&mut self, pieces: &[Piece<'_>], counters: &Counters) -> usize {
        self.try_write(pieces, counters).unwrap_or_else(|error| {
            self.fail(&error);
            0
        })
    }

    fn fail(&mut self, error: &io::Error) {
        tracing::error!(path = %self.path.display(), %error, "the journal has failed: each log syncs its own file \
             until the node restarts");
        self.status().fail();
        self.hand_over();
    }

    fn try_write(&mut self, pieces: &[Piece<'_>], counters: &Counters) -> io::Result<usize> {
        let sizes: Vec<u64> = pieces.iter().map(|piece| self.size(piece)).collect();
        let Some(first) = sizes.first().filter(|_| !self.has_failed() && self.draining_since.is_none()) else {
            return Ok(0);
        };
        if !self.make_room(ROUND_HEAD_SIZE as u64 + first, counters)? {
            return Ok(0);
        }
        let mut left = self.last_page() - self.position - ROUND_HEAD_SIZE as u64;
        let fits = |size: &&u64| {
            let rest = left.checked_sub(**size);
            left = rest.unwrap_or(left);
            rest.is_some()
        };
        let count = sizes.iter().take_while(fits).count();
        let pieces = &pieces[..count];
        for Piece { log, file, .. } in pieces {
            // Set this before writing the round, so that the files also count as unsynced if the write fails.
            file.set_journaled();
            if file.joins(self.turn) {
                log.note_journaled(file);
                // A segment that has left the chain may have any entry.
                let first_index = log.lock().base_index_of(file.number).unwrap_or(0);
                self.status().contents().add(&log.directory, first_index);
                self.touched.push(DirtySegment { log: Arc::clone(log), file: Arc::clone(file), end: u64::MAX });
            }
        }
        self.recent_logs.note(pieces.iter().map(|piece| Arc::as_ptr(piece.log).addr()));
        self.write_round(pieces, counters)?;
        Ok(count)
    }

    /// Returns the size of a piece within a round.
    fn size(&self, piece: &Piece<'_>) -> u64 {
        (PIECE_HEAD_SIZE + self.admission.log_path(piece.log).unwrap_or_default().len()) as u64 + piece.bytes
    }

    /// The last page of the region, which is kept for an empty round. The first page of the file holds its head.
    fn last_page(&self) -> u64 {
        (self.region as u64 + 1) * self.region_bytes
    }

    /// Ensures that a round of this size fits, advancing to the next region if necessary. Returns false if that region
    /// is still needed.
    fn make_room(&mut self, size: u64, counters: &Counters) -> io::Result<bool> {
        if self.position + size <= self.last_page() {
            return Ok(true);
        }
        let next = (self.region + 1) % self.regions.len();
        let there = self.regions[next];
        if size > self.region_bytes - PAGE || self.status().needed_from() <= there {
            return Ok(false);
        }
        // A crash may leave the next region partly overwritten, so a synced round must first record that nothing in it
        // is needed.
        if self.recorded_needed_from <= there {
            self.position = self.last_page();
            self.write_round(&[], counters)?;
        }
        self.hand_over();
        self.region = next;
        self.turn += 1;
        self.position = PAGE + next as u64 * self.region_bytes;
        Ok(true)
    }

    /// Schedules a background sync of the segments of all rounds so far.
    fn hand_over(&mut self) {
        self.handed = self.next - 1;
        // The next region will probably take as long to fill as this one.
        let filled_in = std::mem::replace(&mut self.handed_at, Instant::now()).elapsed();
        let within = (filled_in * 3 / 4).min(self.settle_interval / 4);
        self.touched.iter_mut().for_each(|touched| touched.end = touched.file.end());
        self.background_sync.settle(PendingRounds {
            touched: std::mem::take(&mut self.touched),
            last: self.handed,
            within,
        });
    }

    fn write_round(&mut self, pieces: &[Piece<'_>], counters: &Counters) -> io::Result<()> {
        let body = self.encode(pieces);
        let bytes = body.iter().map(|part| part.len() as u32).sum();
        let checksum = body.iter().fold(0, |checksum, part| crc32c_append(checksum, part));
        let needed_from = self.status().needed_from();
        let round = RoundHead { salt: self.salt, number: self.next, needed_from, bytes, checksum };
        let head = round.encode();
        let mut slices = vec![IoSlice::new(&head)];
        slices.extend(body.iter().map(|part| IoSlice::new(part)));
        slices.push(IoSlice::new(&ZEROS[..(round.size() - ROUND_HEAD_SIZE as u64 - u64::from(bytes)) as usize]));
        let end = self.position + round.size();
        if end > self.written_to {
            // Write zeros ahead, as for segments: syncing blocks that already exist commits no metadata.
            let zeros = zeros_to_step(end, PAGE + self.regions.len() as u64 * self.region_bytes);
            slices.push(IoSlice::new(zeros));
            self.written_to = end + zeros.len() as u64;
        }
        self.file.write_all_at(&slices, self.position)?;
        counters.count_sync();
        let began = Instant::now();
        self.file.sync_data()?;
        counters.count_sync_time(began.elapsed());
        self.regions[self.region] = self.next;
        if !pieces.is_empty() {
            if self.recorded_needed_from > self.filled {
                self.look_at = began + self.settle_interval;
            }
            self.filled = self.next;
        }
        self.position = end;
        self.next += 1;
        self.recorded_needed_from = needed_from;
        Ok(())
    }

    fn encode(&self, pieces: &[Piece<'_>]) -> Vec<Bytes> {
        let capacity = pieces.iter().map(|piece| (self.size(piece) as usize).min(COPIED_BELOW)).sum();
        let mut body = Vec::new();
        let mut copied = BytesMut::with_capacity(capacity);
        for piece in pieces {
            let path = self.admission.log_path(piece.log).unwrap_or_default();
            let head = PieceHead {
                segment: piece.file.number,
                position: piece.position,
                path_bytes: path.len() as u32,
                bytes: piece.bytes as u32,
            };
            copied.extend_from_slice(&head.encode());
            copied.extend_from_slice(path);
            for part in piece.parts {
                match part.len() < COPIED_BELOW {
                    true => copied.extend_from_slice(part),
                    false => body.extend([copied.split().freeze(), part.clone()]),
                }
            }
        }
        body.push(copied.freeze());
        body
    }

    /// Schedules a sync of the segments of these closed logs. Otherwise their files would stay open until the region is
    /// full.
    pub(crate) fn settle_closed(&mut self, logs: &[Arc<Shared>]) {
        if logs.is_empty() {
            return;
        }
        let logs: HashSet<u64> = logs.iter().map(|log| log.id).collect();
        let is_closed = |touched: &mut DirtySegment| logs.contains(&touched.log.id);
        let closed: Vec<_> = self.touched.extract_if(.., is_closed).collect();
        if !closed.is_empty() {
            self.background_sync.close(closed);
        }
    }

    /// Syncs all segments that have bytes in the journal. Returns whether that has succeeded.
    pub(crate) fn finish(mut self) -> bool {
        self.hand_over();
        self.background_sync.finish() == self.next
    }
}
