//! The data directory: `lock`, `node.key`, `membership`, `store/` (RocksDB), `replicas/`, `key-index/`, `admin.sock`
//! and, if the journal is enabled, `journal/`. Only one process can use it at a time.
//!
//! Each of the directories may be a mount point or a symbolic link. Entries with other names are ignored.

mod pins;
mod stamps;

use std::{
    collections::BTreeSet,
    fs::{self, File, OpenOptions, Permissions},
    io,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    sync::Arc,
};

use quorate_log_engine::{PinnedDirectory, RealVfs, Vfs, create_directory};
use quorate_raft::is_log_directory;
use rustix::fs::{FlockOperation, flock};

pub(crate) use self::stamps::verify_owner;
pub use self::{
    pins::Pins,
    stamps::{StampError, Stamps, verify_journal_is_unused},
};
use crate::advice;

pub(crate) const STORE: &str = "store";
pub(crate) const REPLICAS: &str = "replicas";
pub(crate) const JOURNAL: &str = "journal";
/// The name of the socket that gives administrators access without a login.
pub const ADMIN_SOCKET: &str = "admin.sock";
const KEY_INDEX: &str = "key-index";
pub(crate) const NODE_KEY: &str = "node.key";
/// An empty file that marks the data as a copy of a running node's.
const REJECTED_COPY: &str = "rejected-copy";
/// The set-group-ID and sticky bits, which mark a directory that was prepared for sharing.
const SHARED: u32 = 0o3000;

/// A data directory that this process has locked.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    pins: Arc<Pins>,
    /// The locks are released when the files are closed, however the process exits.
    _locks: Vec<File>,
}

/// An error while opening a data directory.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Another process holds the lock.
    #[error("{path}: in use by another quorate-node; stop that process or choose another --data-dir", path = path.display())]
    InUse {
        /// The directory.
        path: PathBuf,
    },
    /// See [`DataDir::mark_as_copy`].
    #[error(
        "{path}: was rejected earlier because another process was running as the same node, so its data is out of \
         date; start with an empty data directory and --join, or delete the file {REJECTED_COPY} in it if the other \
         process never took part in the cluster",
        path = path.display()
    )]
    RejectedCopy {
        /// The directory.
        path: PathBuf,
    },
    /// A symbolic link leads nowhere.
    #[error(
        "{path}: is a symbolic link to {target}, which does not exist; mount its disk, or create that directory if \
         this node is new",
        path = path.display(),
        target = target.display()
    )]
    BrokenLink {
        /// The link.
        path: PathBuf,
        /// Its target.
        target: PathBuf,
    },
    /// A file system operation failed.
    #[error(
        "{path}: {source}; {advice}",
        path = path.display(),
        advice = advice::for_shortage(source, remedy(source))
    )]
    Io {
        /// The directory.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl DataDir {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// See [`DataDirError`].
    pub fn open(path: &Path) -> Result<Self, DataDirError> {
        if path.join(REJECTED_COPY).exists() {
            return Err(DataDirError::RejectedCopy { path: path.to_owned() });
        }
        Self::open_syncing(path, &mut sync_names)
    }

    /// Prevents any further use of a directory whose node is running elsewhere. A process that is restarted
    /// automatically would otherwise take that node's place, with stale data, as soon as the node is down.
    ///
    /// # Errors
    /// Fails if the marker cannot be written.
    pub fn mark_as_copy(path: &Path) -> io::Result<()> {
        File::create(path.join(REJECTED_COPY))?;
        sync_names(path)
    }

    /// Syncs the path to the directory first: without it, a crash would lose everything that was synced in the
    /// directory.
    fn open_syncing(path: &Path, sync: &mut dyn FnMut(&Path) -> io::Result<()>) -> Result<Self, DataDirError> {
        let failed = |source| DataDirError::Io { path: path.to_owned(), source };
        let parts = [STORE, REPLICAS, JOURNAL].map(|name| path.join(name));
        parts.iter().flat_map(|part| part.ancestors()).try_for_each(check_link)?;
        create_directory(&path.join(STORE), sync).map_err(failed)?;
        // The locks are taken between two checks, so they are those of the pinned directories.
        let pins = Arc::new(Pins::new(PinnedDirectory::open(path).map_err(failed)?));
        pins.check()?;
        let root = pins.root().stable_path();
        let lock_path = root.join("lock");
        if !lock_path.exists() && fs::metadata(root).is_ok_and(|found| found.mode() & SHARED == 0) {
            // Set only once, so that operators can change the mode. Some volumes do not allow changing it at all.
            let _ = fs::set_permissions(root, Permissions::from_mode(0o700));
        }
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(lock_path).map_err(failed)?;
        match flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {
                let locks = lock_parts(&parts)?.into_iter().chain([lock]).collect();
                pins.check()?;
                Ok(Self { path: path.to_owned(), pins, _locks: locks })
            }
            Err(rustix::io::Errno::WOULDBLOCK) => Err(DataDirError::InUse { path: path.to_owned() }),
            Err(error) => Err(failed(error.into())),
        }
    }

    /// Returns the open directories, through which the node must change its files.
    #[doc(hidden)]
    #[must_use]
    pub fn pins(&self) -> &Arc<Pins> {
        &self.pins
    }

    /// Returns the path of the key-value store.
    #[must_use]
    pub fn store(&self) -> PathBuf {
        self.path.join(STORE)
    }

    /// Returns the path of the key that identifies this node to its peers.
    #[must_use]
    pub fn node_key(&self) -> PathBuf {
        self.path.join(NODE_KEY)
    }

    /// Returns the path of the Unix socket that gives administrators access without a login.
    #[must_use]
    pub fn admin_socket(&self) -> PathBuf {
        self.path.join(ADMIN_SOCKET)
    }

    /// Returns true if the directory contains the log of any replica.
    #[must_use]
    pub fn has_replicas(&self) -> bool {
        RealVfs.list(&self.replicas()).is_ok_and(|names| names.iter().any(|name| is_log_directory(name)))
    }

    /// Returns the path of the directory that contains the key indexes, which may not exist.
    #[must_use]
    pub fn key_indexes(&self) -> PathBuf {
        self.path.join(KEY_INDEX)
    }

    /// Returns the path of the journal, which may not exist.
    #[must_use]
    pub fn journal(&self) -> PathBuf {
        self.path.join(JOURNAL)
    }

    /// Returns the path of the directory that contains the replica logs.
    #[must_use]
    pub fn replicas(&self) -> PathBuf {
        self.path.join(REPLICAS)
    }
}

/// Checks that a directory is on another file system than its parent. An empty path requires nothing.
///
/// # Errors
/// If it is not, or does not exist.
pub fn check_mounted(path: &Path) -> Result<(), DataDirError> {
    let [own, parent] = [path, &path.join("..")].map(|path| fs::metadata(path).ok().map(|found| found.dev()));
    if path.as_os_str().is_empty() || own.is_some() && own != parent {
        return Ok(());
    }
    Err(DataDirError::Io {
        path: path.to_owned(),
        source: io::Error::new(io::ErrorKind::NotConnected, "no file system is mounted there"),
    })
}

/// Returns the remedy for an I/O error that is not a shortage.
fn remedy(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::NotConnected => "mount it, or correct required_mount",
        io::ErrorKind::CrossesDevices => {
            "a disk was mounted or unmounted, or a directory was moved; check the mounts, and start the node again"
        }
        io::ErrorKind::InvalidData => {
            "nothing was changed; mount the disks with which this node last ran, or see \"The data directory\" in \
             docs/operations/operating.md"
        }
        io::ErrorKind::Unsupported => "use the build that wrote it",
        _ => "the data directory must be a directory that this user can write to",
    }
}

/// Fails for a link whose target is missing, as it is while its disk is not mounted.
fn check_link(path: &Path) -> Result<(), DataDirError> {
    match fs::read_link(path) {
        Ok(target) if matches!(path.try_exists(), Ok(false)) => {
            Err(DataDirError::BrokenLink { path: path.to_owned(), target })
        }
        _ => Ok(()),
    }
}

/// Locks the existing subdirectories: through links or mounts, two data directories may share one.
fn lock_parts(parts: &[PathBuf]) -> Result<Vec<File>, DataDirError> {
    let mut locks = Vec::new();
    let mut seen = BTreeSet::new();
    for part in parts {
        let Ok(directory) = File::open(part) else { continue };
        if !directory.metadata().is_ok_and(|found| seen.insert((found.dev(), found.ino()))) {
            continue;
        }
        // Other errors mean that the file system cannot lock directories.
        if flock(&directory, FlockOperation::NonBlockingLockExclusive) == Err(rustix::io::Errno::WOULDBLOCK) {
            return Err(DataDirError::InUse { path: part.clone() });
        }
        locks.push(directory);
    }
    Ok(locks)
}

/// Syncs the entries of a directory. Ignores the errors of read-only file systems, which have nothing to sync.
pub(crate) fn sync_names(directory: &Path) -> io::Result<()> {
    match RealVfs.sync_directory(directory) {
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::ReadOnlyFilesystem) => Ok(()),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_directory_has_one_owner_at_a_time() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data");
        let owner = DataDir::open(&path).unwrap();
        assert!(matches!(DataDir::open(&path), Err(DataDirError::InUse { .. })));
        drop(owner);
        DataDir::open(&path).unwrap();
    }

    #[test]
    fn nobody_else_can_read_a_new_directory_and_an_old_one_stays_as_it_is() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("data");
        let mode = || fs::metadata(&path).unwrap().permissions().mode() & 0o777;
        drop(DataDir::open(&path).unwrap());
        assert_eq!(mode(), 0o700);
        fs::set_permissions(&path, Permissions::from_mode(0o750)).unwrap();
        drop(DataDir::open(&path).unwrap());
        assert_eq!(mode(), 0o750);
    }

    #[test]
    fn a_directory_that_was_prepared_for_a_group_keeps_its_mode() {
        let directory = tempfile::tempdir().unwrap();
        fs::set_permissions(directory.path(), Permissions::from_mode(0o2770)).unwrap();
        drop(DataDir::open(directory.path()).unwrap());
        assert_eq!(fs::metadata(directory.path()).unwrap().mode() & 0o7777, 0o2770);
    }

    #[test]
    fn the_entries_of_a_new_volume_are_not_replicas() {
        let directory = tempfile::tempdir().unwrap();
        let data = DataDir::open(directory.path()).unwrap();
        for name in ["lost+found", ".snapshot", "..data", "replica-old"] {
            fs::create_dir_all(data.replicas().join(name)).unwrap();
        }
        assert!(!data.has_replicas());
        fs::create_dir(data.replicas().join("replica-7")).unwrap();
        assert!(data.has_replicas());
    }

    #[test]
    fn a_link_must_lead_to_a_directory_that_no_other_node_uses() {
        for part in [STORE, REPLICAS, JOURNAL] {
            let root = tempfile::tempdir().unwrap();
            let [one, other, disk] = ["one", "other", "disk"].map(|name| root.path().join(name));
            for data in [&one, &other] {
                fs::create_dir(data).unwrap();
                symlink(&disk, data.join(part)).unwrap();
            }
            assert!(matches!(DataDir::open(&one), Err(DataDirError::BrokenLink { target, .. }) if target == disk));
            assert_eq!(one.read_dir().unwrap().count(), 1, "nothing was created");
            fs::create_dir(&disk).unwrap();
            let _owner = DataDir::open(&one).unwrap();
            assert!(matches!(DataDir::open(&other), Err(DataDirError::InUse { path }) if path == other.join(part)));
        }
    }

    #[test]
    fn all_names_that_lead_to_the_store_are_on_stable_storage() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a/b/data");
        let mut synced = Vec::new();
        let mut sync = |names: &Path| {
            // Nothing is created in a directory before its own entry is durable.
            let made = names.read_dir().unwrap().filter_map(|entry| entry.unwrap().path().read_dir().ok());
            assert!(!names.starts_with(directory.path()) || made.flatten().count() == 0, "{}", names.display());
            synced.push(names.to_owned());
            Ok(())
        };
        DataDir::open_syncing(&path, &mut sync).unwrap();
        let made = [directory.path(), &directory.path().join("a"), &directory.path().join("a/b"), &path];
        assert!(synced.ends_with(&made.map(Path::to_owned)), "{synced:?}");
        // A previous process may have crashed before syncing them.
        let mut again = Vec::new();
        let mut sync = |names: &Path| {
            again.push(names.to_owned());
            Ok(())
        };
        DataDir::open_syncing(&path, &mut sync).unwrap();
        assert_eq!(again, [path]);
    }

    #[test]
    fn a_required_mount_is_neither_a_plain_directory_nor_missing() {
        let plain = tempfile::tempdir().unwrap();
        assert!(check_mounted(Path::new("/dev")).is_ok() && check_mounted(&plain.path().join("missing")).is_err());
        assert!(
            check_mounted(plain.path())
                .unwrap_err()
                .to_string()
                .ends_with("mounted there; mount it, or correct required_mount")
        );
    }
}
