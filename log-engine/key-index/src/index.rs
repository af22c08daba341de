//! The rows of one replica: the recent ones in memory, and the others in files. It knows nothing of the log.

use std::{
    cmp::Reverse,
    collections::BTreeSet,
    io,
    ops::Range,
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{AcqRel, Acquire, Relaxed, Release},
        },
    },
};

use parking_lot::{Mutex, RwLock};
use quorate_cluster_config::ReplicaId;
use quorate_log_engine::Shortage;

use crate::{
    IndexFile, KeyHash, KeyIndexes, Row,
    index_file::{FileReader, FileWriter, Owner},
};

/// The bytes of records after which their rows are written, however few. A restart reads at most twice as much.
const RECENT_BYTES_MAX: u64 = 128 << 20;

/// The key index of a replica.
#[derive(Debug)]
pub struct KeyIndex {
    pub(crate) shared: Arc<KeyIndexes>,
    /// The properties that its files share.
    pub owner: Owner,
    /// The generation of the last compaction pass whose survivors it was compared with.
    pub swept_generation: AtomicU64,
    state: Mutex<State>,
    /// Held for reading while files are searched, and for writing while they are replaced. Only on blocking threads.
    files: RwLock<()>,
    /// Held while the recent rows are written.
    flushing: Mutex<()>,
    /// True once the index is damaged or no longer wanted. It then changes no file.
    is_retired: AtomicBool,
}

/// Invariant: the files cover the offsets from 0 on without a gap, and the recent rows cover the rest up to `end`.
#[derive(Debug, Default)]
struct State {
    index_files: Vec<IndexFile>,
    recent: BTreeSet<Row>,
    /// The size of the batches of the recent rows.
    recent_bytes: u64,
    /// The last record since the start whose key belongs to another partition.
    misplaced: Option<u64>,
    /// The first offset that is not indexed.
    end: u64,
}

impl State {
    fn files_end(&self) -> u64 {
        self.index_files.last().map_or(0, |index_file| index_file.offsets.end)
    }
}

/// The rows of consecutive batches.
#[derive(Debug, Default)]
pub struct Addition {
    /// The range of offsets.
    pub offsets: Range<u64>,
    /// One row for each record with a key.
    pub rows: Vec<Row>,
    /// The size of the batches.
    pub batch_bytes: u64,
    /// The last record whose key belongs to another partition.
    pub misplaced: Option<u64>,
}

/// A search for the rows of one key.
#[derive(Clone, Debug)]
pub struct Search {
    /// The hash of the key.
    pub hash: KeyHash,
    /// The range of offsets.
    pub offsets: Range<u64>,
    /// True to return the newest rows first.
    pub is_backward: bool,
    /// The maximum number of rows to return.
    pub rows_max: usize,
}

impl Search {
    fn rows(&self) -> Range<Row> {
        Row::at(self.hash, self.offsets.start)..Row::at(self.hash, self.offsets.end.max(self.offsets.start))
    }
}

impl KeyIndex {
    /// Opens the index with as many of its files as are usable, or with none if it is `rebuilt`. Deletes its other
    /// files. Blocks.
    pub fn open(shared: Arc<KeyIndexes>, replica: ReplicaId, partitions: u32, is_rebuilt: bool) -> io::Result<Self> {
        let mut files = shared.list()?;
        let mut state = State::default();
        let mut owner = None;
        files.retain(|file| file.replica == replica);
        // After a crash, the inputs of a merge may exist beside its result.
        files.sort_by_key(|file| file.offsets.as_ref().map(|offsets| (offsets.start, Reverse(offsets.end))));
        for file in files {
            let continues = |offsets: &Range<u64>| offsets.start == state.end && !offsets.is_empty();
            let is_next = !is_rebuilt && file.offsets.as_ref().is_some_and(continues);
            // The others are opened too, so that no file of a newer format is deleted.
            match file.offsets.map(|offsets| IndexFile::open(&shared, replica, offsets)) {
                Some(Ok((of, index_file)))
                    if is_next && of.partitions == partitions && *owner.get_or_insert(of) == of =>
                {
                    state.end = index_file.offsets.end;
                    state.index_files.push(index_file);
                    continue;
                }
                Some(Err(error)) if Shortage::of(&error).is_some() || error.kind() == io::ErrorKind::Unsupported => {
                    return Err(error);
                }
                Some(Err(error)) => {
                    tracing::warn!(%replica, %error, "a file of the key index is damaged; rebuilding from there on");
                }
                Some(Ok(_)) | None => {}
            }
            drop(shared.vfs.remove_file(&file.path));
        }
        let owner = owner.unwrap_or_else(|| Owner { replica, partitions, secret: rand::random() });
        shared.open.fetch_add(1, Relaxed);
        Ok(Self {
            shared,
            owner,
            swept_generation: Default::default(),
            state: Mutex::new(state),
            files: Default::default(),
            flushing: Default::default(),
            is_retired: Default::default(),
        })
    }

    /// The first offset that is not indexed.
    pub fn end(&self) -> u64 {
        self.state.lock().end
    }

    /// Returns its files, in offset order.
    pub fn index_files(&self) -> Vec<IndexFile> {
        self.state.lock().index_files.clone()
    }

    /// The last record whose key belongs to another partition.
    pub fn misplaced(&self) -> Option<u64> {
        let state = self.state.lock();
        state.index_files.iter().map(|index_file| index_file.misplaced).fold(state.misplaced, Option::max)
    }

    /// The first offset whose rows are in no file.
    #[must_use]
    pub fn files_end(&self) -> u64 {
        self.state.lock().files_end()
    }

    /// Returns true once the index is damaged or no longer wanted.
    pub fn is_retired(&self) -> bool {
        self.is_retired.load(Acquire)
    }

    /// Stops all further changes to its files.
    pub fn retire(&self) {
        self.is_retired.store(true, Release);
    }

    /// Retires the index if the error of a read means that a file is lost.
    pub fn note_read_error(&self, error: &io::Error) {
        if Shortage::of(error).is_none() && !self.is_retired.swap(true, AcqRel) {
            tracing::warn!(replica = %self.owner.replica, %error, "the key index is damaged; rebuilding it");
        }
    }

    /// Adds rows, unless another task has added those of the same offsets.
    pub fn add(&self, addition: Addition) {
        let mut state = self.state.lock();
        if state.end == addition.offsets.start {
            state.recent.extend(addition.rows);
            state.recent_bytes += addition.batch_bytes;
            state.misplaced = state.misplaced.max(addition.misplaced);
            state.end = addition.offsets.end;
        }
    }

    /// Returns true if the recent rows have reached this fraction of their limit.
    pub fn is_filled_to(&self, divisor: usize) -> bool {
        let state = self.state.lock();
        state.recent.len() * divisor >= self.shared.recent_rows_max()
            || state.recent_bytes * divisor as u64 >= 2 * RECENT_BYTES_MAX
    }

    /// Writes the recent rows as a file, if they have reached half their limit. Blocks.
    pub fn flush(&self) -> io::Result<()> {
        self.flush_to(0)
    }

    /// The same, and also if some of them are before `offset`.
    pub fn flush_to(&self, offset: u64) -> io::Result<()> {
        let _flushing = self.flushing.lock();
        if !self.is_filled_to(2) && self.files_end() >= offset.min(self.end()) {
            return Ok(());
        }
        let state = self.state.lock();
        let offsets = state.files_end()..state.end;
        let bytes = state.recent_bytes;
        let misplaced = state.misplaced;
        let rows = Vec::from_iter(state.recent.iter().copied());
        drop(state);
        let mut writer = FileWriter::new(&self.shared, &self.owner, offsets.clone())?;
        rows.iter().try_for_each(|row| writer.push(row))?;
        self.install(&mut writer, misplaced)?;
        let mut state = self.state.lock();
        state.recent = std::mem::take(&mut state.recent).into_iter().filter(|row| row.offset >= offsets.end).collect();
        state.recent_bytes -= bytes;
        Ok(())
    }

    /// Completes a file, and replaces the files that it covers.
    pub(crate) fn install(&self, writer: &mut FileWriter<'_>, misplaced: Option<u64>) -> io::Result<()> {
        let (index_file, written) = writer.finish(misplaced)?;
        let vfs = &self.shared.vfs;
        let path = |offsets| self.shared.path(self.owner.replica, offsets);
        let files = self.files.write();
        let offsets = index_file.offsets.clone();
        if self.is_retired() {
            return Err(io::Error::new(io::ErrorKind::Interrupted, "the key index is being rebuilt"));
        }
        vfs.rename(written, &path(&offsets))?;
        let mut state = self.state.lock();
        let [first, end] = [offsets.start, offsets.end]
            .map(|at| state.index_files.partition_point(|index_file| index_file.offsets.start < at));
        let replaced = Vec::from_iter(
            state.index_files.splice(first..end, [index_file]).filter(|index_file| index_file.offsets != offsets),
        );
        drop((state, files));
        // Otherwise a power cut could lose the new name, and with it rows whose files are removed or whose records are
        // only in the archive. A failure leaves the removals to the next start.
        if vfs.sync_directory(&self.shared.directory).is_ok() {
            replaced.iter().for_each(|index_file| drop(vfs.remove_file(&path(&index_file.offsets))));
        }
        Ok(())
    }

    /// Returns the first rows of a search if they are in memory. Otherwise only [`search`](Self::search) can tell.
    pub fn search_recent(&self, search: &Search) -> Option<Vec<Row>> {
        let state = self.state.lock();
        let found = recent_rows(&state, search);
        let is_first = search.offsets.start >= state.files_end() || search.is_backward && !found.is_empty();
        (is_first || search.offsets.is_empty()).then_some(found)
    }

    /// Returns the first rows of a search. Blocks.
    pub fn search(&self, search: &Search) -> io::Result<Vec<Row>> {
        let _files = self.files.read();
        let wanted = search.rows();
        let state = self.state.lock();
        // Rows stay in memory for a moment after they are written.
        let offsets = search.offsets.start.max(state.files_end())..search.offsets.end;
        let mut index_files = state.index_files.clone();
        let mut recent = recent_rows(&state, &Search { offsets, ..search.clone() });
        drop(state);
        index_files.retain(|index_file| {
            index_file.rows > 0
                && index_file.offsets.start < wanted.end.offset
                && wanted.start.offset < index_file.offsets.end
        });
        let mut found = Vec::new();
        if search.is_backward {
            index_files.reverse();
            found.append(&mut recent);
        }
        for index_file in &index_files {
            // The newest row usually decides a backward search.
            if found.len() >= if search.is_backward { 1 } else { search.rows_max } {
                break;
            }
            let mut reader = FileReader::new(&self.shared, &self.owner, index_file)?;
            let (mut position, step) = match search.is_backward {
                true => (reader.position_of(&wanted.end)?.wrapping_sub(1), -1),
                false => (reader.position_of(&wanted.start)?, 1),
            };
            while found.len() < search.rows_max
                && let Some(row) = reader.row(position)?.filter(|row| wanted.contains(row))
            {
                found.push(row);
                position = position.wrapping_add_signed(step);
            }
        }
        found.append(&mut recent);
        found.truncate(search.rows_max);
        Ok(found)
    }
}

fn recent_rows(state: &State, search: &Search) -> Vec<Row> {
    let rows = state.recent.range(search.rows()).copied();
    if search.is_backward { rows.rev().take(search.rows_max).collect() } else { rows.take(search.rows_max).collect() }
}

impl Drop for KeyIndex {
    fn drop(&mut self) {
        self.shared.open.fetch_sub(1, Relaxed);
    }
}
