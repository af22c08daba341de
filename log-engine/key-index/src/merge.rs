//! Merging of files. It keeps their number logarithmic, and removes the rows of deleted records.

use std::{
    hash::{BuildHasher, RandomState},
    io,
};

use crate::{
    IndexFile, KeyIndex, Row,
    index_file::{FileReader, FileWriter},
};

/// The maximum number of files in one merge.
const INPUTS_MAX: usize = 16;

/// The number of rows after which a merge checks whether it is still wanted.
const CHECK_INTERVAL_ROWS: u64 = 1 << 16;

/// The memory limit of [`Survivors`]. With more records, each merge removes a smaller share of the obsolete rows.
const SURVIVOR_BYTES_MAX: u64 = 32 << 20;

/// The records that are known to be deleted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Deleted<'a> {
    /// All records before this offset.
    pub log_start_offset: u64,
    /// All records before this offset but the last visible one of each key.
    pub clean_to: u64,
    /// All records before `clean_to` that are not among these, if they are known.
    pub survivors: Option<&'a Survivors>,
}

/// A superset of the offsets that compaction has kept: a Bloom filter with one hash function.
#[derive(Debug)]
pub struct Survivors {
    bits: Vec<u8>,
    hasher: RandomState,
}

impl Survivors {
    /// Creates an empty set for about `count` offsets.
    #[must_use]
    pub fn new(count: u64) -> Self {
        Self { bits: vec![0; count.clamp(1, SURVIVOR_BYTES_MAX) as usize], hasher: RandomState::new() }
    }

    fn position(&self, offset: u64) -> (usize, u8) {
        let hash = self.hasher.hash_one(offset);
        ((hash / 8 % self.bits.len() as u64) as usize, 1 << (hash % 8))
    }

    /// Adds an offset.
    pub fn insert(&mut self, offset: u64) {
        let (byte, bit) = self.position(offset);
        self.bits[byte] |= bit;
    }

    fn lacks(&self, offset: u64) -> bool {
        let (byte, bit) = self.position(offset);
        self.bits[byte] & bit == 0
    }
}

impl Deleted<'_> {
    fn includes(&self, row: &Row, next: Option<&Row>) -> bool {
        let supersedes = |next: &Row| next.hash == row.hash && !next.is_transactional && next.offset < self.clean_to;
        let is_removed = row.offset < self.clean_to && self.survivors.is_some_and(|kept| kept.lacks(row.offset));
        is_removed || row.offset < self.log_start_offset || next.is_some_and(supersedes)
    }
}

/// Returns the files to merge next, if any. Expired files become one without rows, so that the files still begin at
/// offset 0 and a lost file is noticed. Of the others, each must be more than twice as large as all later ones
/// together.
pub fn plan(index_files: &[IndexFile], log_start_offset: u64) -> Option<&[IndexFile]> {
    let (expired, live) =
        index_files.split_at(index_files.partition_point(|index_file| index_file.offsets.end <= log_start_offset));
    if expired.len() > 1 || expired.first().is_some_and(|index_file| index_file.rows > 0) {
        return Some(expired);
    }
    let mut later_bytes = 0;
    let mut first = None;
    for (position, index_file) in live.iter().enumerate().rev() {
        first = (index_file.file_bytes() <= 2 * later_bytes).then_some(position).or(first);
        later_bytes += index_file.file_bytes();
    }
    live[first?..].chunks(INPUTS_MAX).next()
}

impl KeyIndex {
    /// Replaces consecutive files by one. Only one merge may run at a time. Ends early unless it `is_wanted`. Blocks.
    pub fn merge(
        &self,
        index_files: &[IndexFile],
        deleted: Deleted<'_>,
        is_wanted: impl Fn() -> bool,
    ) -> io::Result<()> {
        let Some((first, last)) = index_files.first().zip(index_files.last()) else { return Ok(()) };
        let mut writer = FileWriter::new(&self.shared, &self.owner, first.offsets.start..last.offsets.end)?;
        let note = |error: &io::Error| self.note_read_error(error);
        // Each input has its next row, the position of that row, and its reader.
        let mut inputs = Vec::new();
        for index_file in index_files.iter().filter(|index_file| index_file.offsets.end > deleted.log_start_offset) {
            let mut reader = FileReader::new(&self.shared, &self.owner, index_file).inspect_err(note)?;
            inputs.push((reader.row(0).inspect_err(note)?, 0, reader));
        }
        let mut previous: Option<Row> = None;
        for count in 0_u64.. {
            if count.is_multiple_of(CHECK_INTERVAL_ROWS) && (!is_wanted() || self.is_retired()) {
                return Ok(());
            }
            let least = inputs.iter_mut().filter(|input| input.0.is_some()).min_by_key(|input| input.0);
            let next = least.as_ref().and_then(|input| input.0);
            if let Some(row) = previous.filter(|row| !deleted.includes(row, next.as_ref())) {
                writer.push(&row)?;
            }
            let Some((row, position, reader)) = least else { break };
            *position += 1;
            *row = reader.row(*position).inspect_err(note)?;
            previous = next;
        }
        self.install(&mut writer, index_files.iter().filter_map(|index_file| index_file.misplaced).max())
    }
}
