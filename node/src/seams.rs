//! The node's replaceable dependencies. Tests run the real node and inject faults through them.

use std::{
    fmt::{self, Debug},
    path::Path,
    sync::Arc,
};

use quorate_archive::{Archives, Directory, Store};
use quorate_cluster_config::ArchiveConfig;
use quorate_log_engine::{RealVfs, Vfs};
use quorate_node_cluster::{
    Build,
    net::{Net, TcpNet},
};
use quorate_raft::{KvError, KvStore, RocksStore, SystemClock, WallClock};

use crate::NodeError;

/// A function that opens the key-value store in a directory.
#[derive(Clone)]
pub struct OpenStore(Arc<OpenStoreFn>);

type OpenStoreFn = dyn Fn(&Path) -> Result<Arc<dyn KvStore>, KvError> + Send + Sync;

impl OpenStore {
    /// Wraps a function that opens the store.
    pub fn new(open: impl Fn(&Path) -> Result<Arc<dyn KvStore>, KvError> + Send + Sync + 'static) -> Self {
        Self(Arc::new(open))
    }

    pub(crate) fn open(&self, directory: &Path) -> Result<Arc<dyn KvStore>, KvError> {
        (self.0)(directory)
    }
}

impl Debug for OpenStore {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("OpenStore")
    }
}

/// A function that returns the store of an archive with a URL.
#[derive(Clone)]
pub struct OpenArchive(Arc<OpenArchiveFn>);

type OpenArchiveFn = dyn Fn(&ArchiveConfig, &str) -> Arc<dyn Store> + Send + Sync;

impl OpenArchive {
    /// Wraps a function that returns the store without accessing it.
    pub fn new(open: impl Fn(&ArchiveConfig, &str) -> Arc<dyn Store> + Send + Sync + 'static) -> Self {
        Self(Arc::new(open))
    }

    /// Returns the stores that the settings name.
    ///
    /// # Errors
    /// If one is a bucket, and this build does not support those.
    pub fn open(&self, config: &ArchiveConfig) -> Result<Arc<Archives>, NodeError> {
        if !cfg!(feature = "s3")
            && [&config.url, &config.restore_from].into_iter().flatten().any(|url| url.starts_with("s3://"))
        {
            return Err(NodeError::WithoutS3);
        }
        Ok(Arc::new(Archives::new(config, |url| (self.0)(config, url))))
    }
}

impl Default for OpenArchive {
    fn default() -> Self {
        Self::new(|_config, url| {
            #[cfg(feature = "s3")]
            if url.starts_with("s3://") {
                return Arc::new(quorate_archive_s3::Bucket::new(_config, url));
            }
            Arc::new(Directory::new(url))
        })
    }
}

impl Debug for OpenArchive {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("OpenArchive")
    }
}

/// The size of a journal region. Each writer thread has four regions.
const JOURNAL_REGION_BYTES: u64 = 16 << 20;

/// The node's replaceable dependencies: file system, key-value store, network, clock and archive.
#[derive(Clone, Debug)]
pub struct Seams {
    /// The file system of the logs.
    pub vfs: Arc<dyn Vfs>,
    /// The key-value store.
    pub store: OpenStore,
    /// The network.
    pub net: Arc<dyn Net>,
    /// The wall clock.
    pub clock: Arc<dyn WallClock>,
    /// The stores of the archive.
    pub archive: OpenArchive,
    /// The versions that the node reports as supported. Only upgrade tests change this.
    pub build: Build,
    /// The size in bytes of a region of the shared journal. Only tests change this, because small regions are reused
    /// sooner.
    pub journal_region_bytes: u64,
}

impl Default for Seams {
    /// Uses the real disk, store, network and clock.
    fn default() -> Self {
        Self {
            vfs: Arc::new(RealVfs),
            store: OpenStore::new(|directory| Ok(Arc::new(RocksStore::open(directory)?))),
            net: Arc::new(TcpNet),
            clock: Arc::new(SystemClock),
            archive: OpenArchive::default(),
            build: Build::default(),
            journal_region_bytes: JOURNAL_REGION_BYTES,
        }
    }
}
