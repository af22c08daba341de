//! Unsafe recovery of the metadata on a stopped node, after a majority of the metadata voters are permanently lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use quorate_cluster_config::{ClusterId, LogConfig, NodeConfig, NodeId};
use quorate_metadata::RecoverMetadata;
use quorate_node_cluster::{data_dir::DataDir, identity::Identity};
use quorate_raft::{
    BoxFuture, KvStore, Lane, MetadataRemains, PeerTransport, PeerUnreachable, ReplicaPhase, Route, Session,
    metadata_go_on_alone, metadata_remains,
};

use crate::{
    error::NodeError,
    journal,
    node::{environment, metadata_record},
    seams::Seams,
    store_format,
};

/// The state of the metadata on a stopped node, and the effect of recovering from it.
#[derive(Clone, Debug)]
pub struct MetadataRescue {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node.
    pub node: NodeId,
    /// The term and log index of the node's last metadata entry. The node with the highest value is the most up to
    /// date.
    pub last: Option<(u64, u64)>,
    /// The metadata voters, according to this node.
    pub voters: Vec<NodeId>,
    /// The other surviving nodes, which would copy the metadata from this node.
    pub left: Vec<NodeId>,
    /// The number of topics in this node's metadata.
    pub topics: usize,
    /// True if the metadata was recovered from this node.
    pub done: bool,
}

/// An error that prevents recovering the metadata from a node.
#[derive(Debug, thiserror::Error)]
pub enum RescueError {
    /// The node's data cannot be used.
    #[error(transparent)]
    Node(Box<NodeError>),
    /// The data directory has no identity.
    #[error("{}: not the data directory of a cluster node; check --data-dir", .0.display())]
    NoIdentity(std::path::PathBuf),
    /// The node had not finished joining, so it has no metadata.
    #[error("node {0} never received the metadata: recover from another node")]
    NoMetadata(NodeId),
    /// A node listed as lost is not in the cluster.
    #[error("node {0} is not in this cluster, whose nodes are {1}")]
    UnknownNode(NodeId, String),
    /// This node is listed as lost.
    #[error("node {0} is the node to recover from, so it cannot be listed in --lost")]
    Itself(NodeId),
    /// A majority of the voters have survived.
    #[error("nodes {left} are a majority of the metadata voters ({voters}): start them instead, which loses no data")]
    Majority {
        /// The surviving voters.
        left: String,
        /// All voters.
        voters: String,
    },
    /// The recovery task panicked or was canceled.
    #[error("the recovery was interrupted: {0}")]
    BrokenOff(String),
}

impl<E: Into<NodeError>> From<E> for RescueError {
    fn from(error: E) -> Self {
        Self::Node(Box::new(error.into()))
    }
}

/// Reads the metadata of the stopped node that `config` describes. With `accept_data_loss`, also recovers the metadata
/// from this node alone: the lost nodes are treated as dead, and the others copy the metadata from this node.
///
/// # Errors
/// See [`RescueError`]. Nothing is changed on error.
pub async fn recover_metadata(
    config: NodeConfig,
    seams: Seams,
    lost: BTreeSet<NodeId>,
    accept_data_loss: bool,
) -> Result<MetadataRescue, RescueError> {
    let work = move || run(&config, &seams, &lost, accept_data_loss);
    tokio::task::spawn_blocking(work).await.unwrap_or_else(|error| Err(RescueError::BrokenOff(error.to_string())))
}

fn run(
    config: &NodeConfig,
    seams: &Seams,
    lost: &BTreeSet<NodeId>,
    accept_data_loss: bool,
) -> Result<MetadataRescue, RescueError> {
    let data_dir = DataDir::open(&config.data_dir)?;
    let seams = &Seams { vfs: data_dir.pins().vfs(seams.vfs.clone()), ..seams.clone() };
    let store: Arc<dyn KvStore> = seams.store.open(&data_dir.store())?;
    data_dir.pins().check()?;
    store_format::check(&store, Identity::is_saved(&store)?)?;
    store_format::check_level(&*store, seams.build.levels)?;
    let identity = Identity::load(&store)?;
    let identity = identity.ok_or_else(|| RescueError::NoIdentity(config.data_dir.clone()))?;
    // Do not start a new journal, so that a dry run makes no significant change to the stopped node.
    let log = LogConfig { journal: false, ..config.log.clone() };
    let record = metadata_record(&store, &identity)?;
    let options = journal::options(seams, &data_dir, &record);
    journal::stamps(config, &options, &store, &identity, &record).verify(store_format::has_journal(&store)?)?;
    let engine = journal::start_engine(&log, options, &store)?;
    let environment =
        environment(config, seams, &data_dir, &store, identity.cluster, engine, Arc::new(OfflineTransport));
    if record.phase != ReplicaPhase::Created {
        return Err(RescueError::NoMetadata(identity.node));
    }
    let remains = metadata_remains(&environment, &record)?;
    check(&remains, identity.node, lost)?;
    let nodes: BTreeMap<_, _> = remains.voters.iter().chain(&remains.learners).collect();
    let left = nodes.values().copied().copied().filter(|node| !lost.contains(node) && *node != identity.node);
    let mut rescue = MetadataRescue {
        cluster: identity.cluster,
        node: identity.node,
        last: remains.last,
        voters: remains.voters.values().copied().collect(),
        left: left.collect(),
        topics: remains.state.topics().count(),
        done: false,
    };
    if accept_data_loss {
        let decided_at_ms = seams.clock.now_ms();
        let decided = RecoverMetadata { survivor: identity.node, lost: lost.iter().copied().collect(), decided_at_ms };
        metadata_go_on_alone(&environment, &record, &decided)?;
        rescue.done = true;
    }
    Ok(rescue)
}

/// The transport of a stopped node: every peer is unreachable.
#[derive(Debug)]
struct OfflineTransport;

impl PeerTransport for OfflineTransport {
    fn open_session(&self, _: Route, _: Lane) -> BoxFuture<'_, Result<Session, PeerUnreachable>> {
        Box::pin(async { Err(PeerUnreachable("this node is stopped".to_owned())) })
    }

    fn call(&self, _: Route, _: Bytes, _: Duration) -> BoxFuture<'_, Result<Bytes, PeerUnreachable>> {
        Box::pin(async { Err(PeerUnreachable("this node is stopped".to_owned())) })
    }
}

/// Checks that the majority is lost.
fn check(remains: &MetadataRemains, us: NodeId, lost: &BTreeSet<NodeId>) -> Result<(), RescueError> {
    let list = |nodes: &[NodeId]| nodes.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    if lost.contains(&us) {
        return Err(RescueError::Itself(us));
    }
    let known: BTreeSet<NodeId> = remains.state.nodes().map(|row| row.id).collect();
    if let Some(unknown) = lost.iter().find(|node| !known.contains(node)) {
        let known: Vec<NodeId> = known.into_iter().collect();
        return Err(RescueError::UnknownNode(*unknown, list(&known)));
    }
    let voters: Vec<NodeId> = remains.voters.values().copied().collect();
    let left: Vec<NodeId> = voters.iter().copied().filter(|node| !lost.contains(node)).collect();
    let has_majority =
        |quorum: &quorate_raft::Members| quorum.values().filter(|node| !lost.contains(node)).count() * 2 > quorum.len();
    if remains.quorums.iter().all(has_majority) {
        return Err(RescueError::Majority { left: list(&left), voters: list(&voters) });
    }
    Ok(())
}
