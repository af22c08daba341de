//! The seams between a node and the world. Tests run the same node and inject faults there.

use std::{
    fmt::{self, Debug},
    path::Path,
    sync::Arc,
};

use quorate_log_engine::{RealVfs, Vfs};
use quorate_node_cluster::{
    Build,
    net::{Net, TcpNet},
};
use quorate_raft::{KvError, KvStore, RocksStore, SystemClock, WallClock};

/// Opens the keyed store in a directory.
#[derive(Clone)]
pub struct OpenStore(Arc<OpenStoreFn>);

type OpenStoreFn = dyn Fn(&Path) -> Result<Arc<dyn KvStore>, KvError> + Send + Sync;

impl OpenStore {
    /// Opens the store with this function.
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

/// Bytes of a region of the logs' journal. There are four of them for each writer thread.
const JOURNAL_REGION_BYTES: u64 = 16 << 20;

/// The four seams between a node and the world.
#[derive(Clone, Debug)]
pub struct Seams {
    /// The file system of the logs.
    pub vfs: Arc<dyn Vfs>,
    /// The keyed store.
    pub store: OpenStore,
    /// The network.
    pub net: Arc<dyn Net>,
    /// The time of day.
    pub clock: Arc<dyn WallClock>,
    /// The versions that the node claims to understand. Only tests of upgrades change this.
    pub build: Build,
    /// Bytes of a region of the journal that all logs share. Only tests change this: a small one is soon written again.
    pub journal_region_bytes: u64,
}

impl Default for Seams {
    /// The real disk, store, network and clock.
    fn default() -> Self {
        Self {
            vfs: Arc::new(RealVfs),
            store: OpenStore::new(|directory| Ok(Arc::new(RocksStore::open(directory)?))),
            net: Arc::new(TcpNet),
            clock: Arc::new(SystemClock),
            build: Build::default(),
            journal_region_bytes: JOURNAL_REGION_BYTES,
        }
    }
}
