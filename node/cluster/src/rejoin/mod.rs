//! The return of a node whose metadata log, key-value store or journal is corrupt.
//!
//! It may have forgotten votes and entries, so it never uses its IDs again. The cluster gives it new ones, and only
//! then does it set its files aside. Each step is recorded in the file `membership`, so that a crash repeats at most
//! that step.

pub(crate) mod membership;
pub(crate) mod set_aside;

use std::{fmt::Arguments, io, sync::Arc, time::Duration};

use quorate_cluster_config::{Address, NodeConfig};
use quorate_log_engine::Vfs;
use quorate_metadata::{Join, PeersRow};
use quorate_raft::{KvStore, MemoryStore};

use self::membership::{Membership, Step, store_id};
use crate::{
    Build,
    data_dir::{DataDir, DataDirError, verify_owner},
    identity::{Identity, Origin},
    net::Net,
    node_key,
    peers::{
        self, Announcement, Dialer, Greeting, Joined, Keyring, PeerFailure, Purpose, Rejoin, vitals::HEALING_SINCE,
    },
    registration::own_place,
};

const CALL_TIMEOUT: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_secs(1);
/// The time after which a node that gets no new identity reads its data again.
const RECHECK_AFTER: Duration = Duration::from_secs(60);

/// A node's record of its membership, from which it can rejoin. The methods block, which is harmless while the node
/// serves nothing.
#[derive(Debug)]
pub struct Rejoiner(Membership);

impl Rejoiner {
    /// Returns `None` unless the data directory has such a record.
    ///
    /// # Errors
    /// If the record cannot be read.
    pub fn load(data_dir: &DataDir) -> io::Result<Option<Self>> {
        Ok(Membership::load(data_dir.pins().root().check()?)?.map(Self))
    }

    /// Returns true if the other nodes can have a majority, and the node still has its key.
    #[must_use]
    pub fn is_possible(&self, data_dir: &DataDir) -> bool {
        self.0.others.len() >= 2 && data_dir.node_key().exists()
    }

    /// Returns true if the node has asked to rejoin. The cluster may have given up its ID, although no response has
    /// arrived.
    #[must_use]
    pub fn has_asked(&self) -> bool {
        matches!(self.0.step, Step::Asking(_))
    }

    /// Returns true if the key-value store is the one that had the node's identity, and not one that was created on an
    /// empty mount point.
    #[must_use]
    pub fn has_same_store(&self, config: &NodeConfig) -> bool {
        self.0.store_id.is_some() && self.0.store_id == store_id(&config.data_dir)
    }

    /// Checks that the files that a rejoin would set aside are those of this node.
    ///
    /// # Errors
    /// If a directory belongs to another node, or cannot be listed.
    pub fn verify_owner(&self, config: &NodeConfig, vfs: &dyn Vfs) -> Result<(), DataDirError> {
        verify_owner(vfs, &config.data_dir, self.0.cluster, self.0.node)
    }

    /// Returns true if the cluster has granted a new identity, and the old files are not set aside yet.
    #[must_use]
    pub fn is_admitted(&self) -> bool {
        matches!(self.0.step, Step::Admitted(_))
    }

    fn record(&mut self, data_dir: &DataDir, step: Step) -> io::Result<()> {
        self.0.step = step;
        self.0.save(data_dir.pins().root().check()?)
    }

    /// Asks the other nodes for a new identity until they grant it, or until it is time to check whether the data is
    /// still corrupt.
    ///
    /// # Errors
    /// If the key of the node cannot be read, or the record cannot be written.
    pub async fn ask(
        &mut self,
        config: &NodeConfig,
        data_dir: &DataDir,
        net: Arc<dyn Net>,
        build: Build,
        report_progress: fn(Arguments<'_>),
    ) -> io::Result<()> {
        let token = if let Step::Asking(token) = self.0.step { token } else { rand::random::<u128>().max(1) };
        self.record(data_dir, Step::Asking(token))?;
        let keyring = Arc::new(self.keyring(data_dir, Arc::new(MemoryStore::default()).mount())?);
        let dialer = Dialer { net, keyring, announcement: Announcement::new(config.peer_advertised().clone()) };
        let join = Join { token, place: own_place(config), levels: build.levels };
        let request = Rejoin { cluster: self.0.cluster, old: self.0.node, join };
        let mut addresses = self.0.others.clone();
        addresses.extend(config.seeds.iter().chain(&config.join).cloned());
        addresses.remove(config.peer_advertised());
        let mut reported = String::new();
        let began = tokio::time::Instant::now();
        while began.elapsed() < RECHECK_AFTER {
            let mut why = String::new();
            for address in &addresses {
                match ask_one(&dialer, address, build, request.clone()).await {
                    Ok((Joined { cluster, node, metadata_replica, nodes }, peers)) => {
                        self.0.peers = self.0.peers.updated(&peers).unwrap_or(peers);
                        return self.record(
                            data_dir,
                            Step::Admitted(Identity { cluster, node, metadata_replica, origin: Origin::Joined(nodes) }),
                        );
                    }
                    Err(PeerFailure::Refused(reason)) => {
                        why = reason;
                        break;
                    }
                    Err(_) => why = "no node with a metadata majority responds".to_owned(),
                }
            }
            if why != reported {
                tracing::warn!(
                    why,
                    "waiting to rejoin the cluster; no data has been changed; do not stop other nodes meanwhile; to \
                     replace this node by hand, see docs/operations/operating.md"
                );
                report_progress(format_args!("waiting to rejoin the cluster: {why}"));
                reported = why;
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Sets the old files aside if the node has been admitted. Returns true if [`finish`](Self::finish) must follow.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn clear(&mut self, data_dir: &DataDir, vfs: &dyn Vfs) -> io::Result<bool> {
        if let Step::Admitted(identity) = self.0.step.clone() {
            set_aside::rename_all(data_dir, vfs, self.0.node)?;
            tracing::warn!(old = %self.0.node, new = %identity.node, "set the corrupt data aside; this node continues under a new ID");
            self.record(data_dir, Step::Cleared(identity))?;
        }
        Ok(matches!(self.0.step, Step::Cleared(_)))
    }

    /// Saves the new identity in an empty store. No replica may start before this returns, because a crash repeats it.
    ///
    /// # Errors
    /// If the store or the file system fails.
    pub fn finish(&mut self, data_dir: &DataDir, store: &Arc<dyn KvStore>) -> io::Result<()> {
        let Step::Cleared(identity) = self.0.step.clone() else { return Ok(()) };
        self.keyring(data_dir, store.clone())?;
        identity.save(store).map_err(io::Error::other)?;
        self.0.node = identity.node;
        self.record(data_dir, Step::Member)
    }

    /// Saves the key of the node and those of its peers in a store.
    fn keyring(&self, data_dir: &DataDir, store: Arc<dyn KvStore>) -> io::Result<Keyring> {
        let tls = node_key::open::<Box<dyn std::error::Error + Send + Sync>>(data_dir.pins().root(), &store);
        let keyring = Keyring::open(tls.map_err(io::Error::other)?, store).map_err(io::Error::other)?;
        keyring.begin(&self.0.peers).map_err(io::Error::other)?;
        Ok(keyring)
    }
}

async fn ask_one(
    dialer: &Dialer,
    address: &Address,
    build: Build,
    request: Rejoin,
) -> Result<(Joined, PeersRow), PeerFailure> {
    let us = Greeting { cluster: None, node: None, versions: build.peer_versions };
    let (link, them) =
        peers::connect(dialer, address, us, None, Purpose::Rpc).await.map_err(|_| PeerFailure::NotReady)?;
    if them.versions.max < HEALING_SINCE {
        return Err(PeerFailure::Refused(format!("the node at {address} runs an older build")));
    }
    peers::client(link).rejoin(peers::within(CALL_TIMEOUT), request).await.unwrap_or(Err(PeerFailure::NotReady))
}
