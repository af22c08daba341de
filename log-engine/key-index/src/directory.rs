//! The directory and the memory that the key indexes of a node share.

use std::{
    io,
    ops::Range,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use quorate_cluster_config::ReplicaId;
use quorate_log_engine::Vfs;

/// The memory of a row that is not in a file yet, with its share of the tree and of the copy that is being written.
const ROW_MEMORY_BYTES: u64 = 64;

/// The bounds of the number of such rows in one index. More rows would make inserts slower, and restarts longer.
const RECENT_ROWS_MIN: u64 = 16;
const RECENT_ROWS_MAX: u64 = 1 << 17;

/// The resources of all key indexes of a node.
#[derive(Debug)]
pub struct KeyIndexes {
    pub(crate) vfs: Arc<dyn Vfs>,
    pub(crate) directory: PathBuf,
    memory_bytes: u64,
    /// The number of indexes that share the memory.
    pub(crate) open: AtomicU64,
}

/// A file in the directory.
pub(crate) struct ListedFile {
    pub(crate) path: PathBuf,
    pub(crate) replica: ReplicaId,
    /// The offsets that it covers; `None` for a file that was not completed.
    pub(crate) offsets: Option<Range<u64>>,
}

impl KeyIndexes {
    /// The directory is created with the first file.
    pub fn new(vfs: Arc<dyn Vfs>, directory: PathBuf, memory_bytes: u64) -> Arc<Self> {
        Arc::new(Self { vfs, directory, memory_bytes, open: AtomicU64::new(0) })
    }

    /// Deletes the files of all replicas that are not `wanted`. Blocks.
    ///
    /// # Errors
    /// Any error from the file system.
    pub fn remove_unwanted(&self, wanted: impl Fn(ReplicaId) -> bool) -> io::Result<()> {
        self.list()?.iter().filter(|file| !wanted(file.replica)).try_for_each(|file| self.vfs.remove_file(&file.path))
    }

    /// Returns the number of rows that one index may keep in memory.
    pub(crate) fn recent_rows_max(&self) -> usize {
        let share = self.memory_bytes / self.open.load(Relaxed).max(1) / ROW_MEMORY_BYTES;
        share.clamp(RECENT_ROWS_MIN, RECENT_ROWS_MAX) as usize
    }

    pub(crate) fn path(&self, replica: ReplicaId, offsets: &Range<u64>) -> PathBuf {
        self.directory.join(format!("{replica}-{}-{}.keys", offsets.start, offsets.end))
    }

    /// Returns an unused path for a file that is being written.
    pub(crate) fn temporary_path(&self, replica: ReplicaId) -> PathBuf {
        self.directory.join(format!("{replica}-{:x}.tmp", rand::random::<u64>()))
    }

    pub(crate) fn list(&self) -> io::Result<Vec<ListedFile>> {
        let names = match self.vfs.list(&self.directory) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names?,
        };
        let parse = |name: &String| {
            let (replica, rest) = name.split_once('-')?;
            let offsets = match rest.strip_suffix(".keys").and_then(|rest| rest.split_once('-')) {
                Some((start, end)) => Some(start.parse().ok()?..end.parse().ok()?),
                None => rest.ends_with(".tmp").then_some(None)?,
            };
            Some(ListedFile { path: self.directory.join(name), replica: ReplicaId(replica.parse().ok()?), offsets })
        };
        Ok(names.iter().filter_map(parse).collect())
    }
}
