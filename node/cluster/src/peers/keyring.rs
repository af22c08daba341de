//! The key of this node, and the known keys of the other nodes.
//!
//! ```text
//! key 'n' 'p'   value bincode of PeersRow
//! ```
//! This is a copy of the row in the metadata. It is needed because the peer port opens before the metadata is loaded,
//! and because a node that joins a cluster with mutual TLS has no metadata yet.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::NodeKey;
use quorate_metadata::PeersRow;
use quorate_protocol::tls::PeerTls;
use quorate_raft::{FAMILY_NODE, KvBatch, KvError, KvStore};
use tokio::{sync::watch, time::Instant};

pub(crate) const KEY: &[u8] = &[FAMILY_NODE, b'p'];

/// The TLS identity of this node and the peer keys that it trusts.
#[derive(Debug)]
pub struct Keyring {
    tls: PeerTls,
    store: Arc<dyn KvStore>,
    trusted: watch::Sender<Arc<PeersRow>>,
    /// Held while the row is saved, so that the newest row is written last.
    saving: Mutex<()>,
}

impl Keyring {
    /// Loads the keys that this node trusted when it last stopped. Blocks.
    pub fn open(tls: PeerTls, store: Arc<dyn KvStore>) -> Result<Self, KvError> {
        let malformed = |error| KvError(format!("the keys of the other nodes are malformed: {error}"));
        let row = match store.get(KEY)? {
            Some(value) => bincode::deserialize(&value).map_err(malformed)?,
            None => PeersRow::default(),
        };
        Ok(Self { tls, store, trusted: watch::Sender::new(Arc::new(row)), saving: Mutex::default() })
    }

    pub(crate) fn tls(&self) -> &PeerTls {
        &self.tls
    }

    /// Returns the key that identifies this node to its peers.
    pub(crate) fn own(&self) -> NodeKey {
        self.tls.own_key()
    }

    /// Returns the newest set of keys known to this node.
    pub fn trusted(&self) -> Arc<PeersRow> {
        self.trusted.borrow().clone()
    }

    /// Subscribes to changes of the trusted keys.
    pub(crate) fn changes(&self) -> watch::Receiver<Arc<PeersRow>> {
        self.trusted.subscribe()
    }

    /// Replaces the trusted keys unconditionally and persists them, when this node enters a cluster with mutual TLS.
    /// Blocks.
    pub(crate) fn begin(&self, row: &PeersRow) -> Result<(), KvError> {
        self.trusted.send_replace(Arc::new(row.clone()));
        self.save()
    }

    /// Replaces the trusted keys and persists them, unless `row` is older than the current row. Blocks.
    pub(crate) fn adopt(&self, row: &PeersRow) -> Result<(), KvError> {
        let is_newer = self.trusted.send_if_modified(|trusted| match trusted.updated(row) {
            Some(newer) => {
                *trusted = Arc::new(newer);
                true
            }
            None => false,
        });
        if is_newer { self.save() } else { Ok(()) }
    }

    fn save(&self) -> Result<(), KvError> {
        let _one_at_a_time = self.saving.lock();
        let value = bincode::serialize(&*self.trusted()).map_err(|error| KvError(error.to_string()))?;
        self.store.write(KvBatch::default().put(KEY.to_vec(), value))?;
        self.store.flush()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
pub(super) mod tests {
    use quorate_cluster_config::NodeId;
    use quorate_metadata::PeerSecurity;
    use quorate_raft::MemoryStore;

    use super::*;

    fn open(directory: &tempfile::TempDir, store: &Arc<MemoryStore>) -> Keyring {
        let store = store.mount();
        let directory = quorate_log_engine::PinnedDirectory::open(directory.path()).unwrap();
        let tls = crate::node_key::open::<Box<dyn std::error::Error>>(&directory, &store).unwrap();
        Keyring::open(tls, store).unwrap()
    }

    /// Creates the keyring of a new node that trusts the given nodes.
    pub(in crate::peers) fn keyring(security: Option<PeerSecurity>, others: &[(NodeId, NodeKey)]) -> Arc<Keyring> {
        let keyring = open(&tempfile::tempdir().unwrap(), &Arc::default());
        keyring.adopt(&PeersRow { revision: 1, security, keys: others.iter().copied().collect() }).unwrap();
        Arc::new(keyring)
    }

    #[test]
    fn a_restarted_node_trusts_whom_it_trusted_before() {
        let directory = tempfile::tempdir().unwrap();
        let store = Arc::default();
        let keyring = open(&directory, &store);
        assert_eq!(*keyring.trusted(), PeersRow::default());
        let keys = [(NodeId(1), keyring.own())].into();
        let sealed = PeersRow { revision: 7, security: Some(PeerSecurity::Sealed), keys };
        keyring.adopt(&sealed).unwrap();
        keyring.adopt(&PeersRow { revision: 6, security: Some(PeerSecurity::Open), ..sealed.clone() }).unwrap();
        store.crash();
        assert_eq!(*open(&directory, &store).trusted(), sealed);
    }
}

/// The minimum interval between key lookups, which unauthenticated peers can trigger.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(500);

/// A rate limiter for key lookups: the time at which this node last asked its peers for keys.
#[derive(Debug, Default)]
pub(crate) struct KeyLookupLimiter(Mutex<Option<Instant>>);

impl KeyLookupLimiter {
    /// Returns true if a lookup is allowed now, and if so records it.
    pub(crate) fn is_due(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= LOOKUP_INTERVAL);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}
