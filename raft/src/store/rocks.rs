//! The key-value store on RocksDB.
//!
//! After a failed write or sync, for example for lack of disk space, RocksDB rejects all writes until it is
//! reopened, and reopening loses unflushed writes. So this store also keeps all writes since the last flush in memory.
//! While RocksDB rejects writes, they go to memory only, and reads check memory first. Each flush then tries to reopen
//! RocksDB and to replay them. That writes new files, so nothing relies on the pages of a failed sync.

mod directory;
mod flushed;
mod recent;

use std::{
    fs::{self, File},
    io,
    path::Path,
};

use parking_lot::{Mutex, RwLock};
use rocksdb::{DB, DBRecoveryMode, IteratorMode, Options, WriteBatch};

use self::{directory::StoreDirectory, recent::Recent};
use super::{KvBatch, KvError, KvStore};

/// Maximum open files of RocksDB.
const OPEN_FILES_MAX: i32 = 64;
/// Bytes of one memtable.
const WRITE_BUFFER_BYTES: usize = 4 << 20;
/// RocksDB's own log files kept, and bytes of each.
const INFO_LOGS_MAX: usize = 2;
const INFO_LOG_BYTES_MAX: usize = 4 << 20;
/// Files and bytes that must be available before RocksDB is closed to reopen it: until then it can still be read.
const FILES_TO_OPEN: usize = 16;
const BYTES_TO_OPEN: usize = 4 * WRITE_BUFFER_BYTES;
/// The file that tests whether there is disk space.
const TRIAL: &str = "room.trial";

/// [`KvStore`] on disk.
///
/// Lock order: `flushing`, `db`, `recent`. Only while RocksDB accepts writes, a write locks `db` for reading with
/// `recent` held. `db` is locked for writing only while it rejects them.
///
/// The write-ahead log is flushed by hand. So a killed process loses unflushed writes exactly as a power cut would, and
/// killing it tests the same guarantee.
#[derive(Debug)]
pub struct RocksStore {
    /// `None` only between two tries to reopen it.
    db: RwLock<Option<DB>>,
    recent: Mutex<Recent>,
    /// Held by the one flush that is under way.
    flushing: Mutex<()>,
    /// Dropped last, because RocksDB uses its path while it closes.
    directory: StoreDirectory,
}

impl From<rocksdb::Error> for KvError {
    fn from(error: rocksdb::Error) -> Self {
        Self(error.into_string())
    }
}

fn open(directory: &Path, info_log_bytes_max: usize) -> Result<DB, KvError> {
    // A crash may have left it behind.
    fs::remove_file(directory.join(TRIAL)).ok();
    let mut options = Options::default();
    options.create_if_missing(true);
    options.set_manual_wal_flush(true);
    // Keep everything before the first damaged record: a power cut may have torn the last flush.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_max_open_files(OPEN_FILES_MAX);
    options.set_write_buffer_size(WRITE_BUFFER_BYTES);
    options.set_keep_log_file_num(INFO_LOGS_MAX);
    options.set_max_log_file_size(info_log_bytes_max);
    options.set_max_background_jobs(2);
    let db = DB::open(&options, directory)?;
    flushed::check(directory, db.latest_sequence_number())?;
    Ok(db)
}

fn writes(batch: &KvBatch) -> WriteBatch {
    let mut writes = WriteBatch::default();
    batch.puts.iter().for_each(|(key, value)| writes.put(key, value));
    batch.deletes.iter().for_each(|key| writes.delete(key));
    writes
}

impl RocksStore {
    /// Opens or creates the store in `directory`.
    ///
    /// # Errors
    /// When the directory is in use by another process, damaged or not writable.
    pub fn open(directory: &Path) -> Result<Self, KvError> {
        let directory = StoreDirectory::open(directory)?;
        let db = open(directory.path()?, INFO_LOG_BYTES_MAX).map_err(|error| directory.explain(error))?;
        Ok(Self { directory, db: RwLock::new(Some(db)), recent: Mutex::default(), flushing: Mutex::default() })
    }

    fn with<T>(&self, use_it: impl FnOnce(&DB) -> Result<T, rocksdb::Error>) -> Result<T, KvError> {
        match &*self.db.read() {
            Some(db) => use_it(db).map_err(|error| self.directory.explain(error.into())),
            None => Err(self.recent.lock().reason()),
        }
    }

    /// Reopens RocksDB and writes the rows that it had rejected. Called with `flushing` held.
    fn resume(&self, directory: &Path) -> Result<(), KvError> {
        // RocksDB would create an empty store if the files are gone.
        let current = directory.join("CURRENT");
        fs::metadata(&current).map_err(|error| KvError(format!("{}: {error}", current.display())))?;
        let is_open = self.db.read().is_some();
        if is_open {
            check_for_room(directory).map_err(|error| KvError(error.to_string()))?;
        }
        let mut db = self.db.write();
        // Close it first: it cannot be open twice.
        *db = None;
        let opened = open(directory, INFO_LOG_BYTES_MAX)?;
        // From here on writes wait, so that none is missed.
        let mut recent = self.recent.lock();
        opened.write(writes(&recent.as_batch()))?;
        opened.flush_wal(true)?;
        flushed::record(directory, opened.latest_sequence_number());
        *db = Some(opened);
        recent.clear();
        tracing::info!("the key-value store is accepting writes again");
        Ok(())
    }
}

/// Tests whether there are enough files and disk space to reopen the store.
fn check_for_room(directory: &Path) -> io::Result<()> {
    let _files = (0..FILES_TO_OPEN).map(|_| File::open(directory)).collect::<io::Result<Vec<_>>>()?;
    let trial = directory.join(TRIAL);
    let tried = fs::write(&trial, vec![0; BYTES_TO_OPEN]);
    fs::remove_file(&trial).ok();
    tried
}

impl KvStore for RocksStore {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, KvError> {
        let known = self.recent.lock().refused(key);
        match known {
            Some(value) => Ok(value),
            None => self.with(|db| db.get(key)),
        }
    }

    fn scan(&self, prefix: &[u8]) -> Result<Vec<(Vec<u8>, Vec<u8>)>, KvError> {
        self.with(|db| {
            let mut rows = Vec::new();
            for row in db.iterator(IteratorMode::From(prefix, rocksdb::Direction::Forward)) {
                let (key, value) = row?;
                if !key.starts_with(prefix) {
                    break;
                }
                rows.push((key.into_vec(), value.into_vec()));
            }
            // Merged while `db` is locked: a reopened RocksDB would already have these rows.
            Ok(self.recent.lock().over(prefix, rows))
        })
    }

    fn write(&self, batch: KvBatch) -> Result<(), KvError> {
        // Held throughout, so that `recent` and RocksDB get the writes in the same order.
        let mut recent = self.recent.lock();
        if !recent.is_refused()
            && let Err(error) = self.with(|db| db.write(writes(&batch)))
        {
            recent.refuse(&error);
        }
        recent.keep(batch);
        Ok(())
    }

    fn flush(&self) -> Result<(), KvError> {
        let _one = self.flushing.lock();
        let directory = self.directory.path()?;
        let mut recent = self.recent.lock();
        if recent.is_refused() {
            drop(recent);
            return self.resume(directory).map_err(|error| self.directory.explain(error));
        }
        if recent.is_empty() {
            // Nothing is left to write: another flush may have done it while this one waited.
            return Ok(());
        }
        let before = recent.begin_flush();
        drop(recent);
        let flushed = self.with(|db| {
            let sequence = db.latest_sequence_number();
            db.flush_wal(true).map(|()| flushed::record(directory, sequence))
        });
        let mut recent = self.recent.lock();
        if let Err(error) = &flushed {
            recent.take_back(before);
            recent.refuse(error);
        }
        flushed
    }
}

impl Drop for RocksStore {
    fn drop(&mut self) {
        if let Err(error) = self.flush() {
            tracing::error!(%error, "failed to flush the key-value store at shutdown");
        }
        if self.directory.is_lost() {
            // Closing would delete the files there that RocksDB does not know.
            std::mem::forget(self.db.get_mut().take());
        }
    }
}

#[cfg(test)]
mod tests;
