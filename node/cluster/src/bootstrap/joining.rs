//! Joining an existing cluster: both the new node's side and the cluster's side.
//!
//! A node without an identity requests one from any cluster node. The metadata group assigns a node ID and a metadata
//! replica ID. The new node persists a random token before its first request, so every retry gets the same response.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_cluster_config::{Address, NodeId};
use quorate_metadata::{Join, MetadataCommand, MetadataReply, PeersRow};
use tokio::time::Instant;

use super::{
    INVITATION_NEEDED, INVITATION_VOID,
    forming::{FormError, PAUSE, REPORT_EVERY},
    invited,
    rejections::Rejections,
};
use crate::{
    Cluster, JoinedNode,
    identity::{self, Identity, Origin},
    metadata::audited_command::{self, AuditActor},
    peers::{ConnectError, Greeting, HandshakeError, Joined, PeerFailure, Purpose},
    registration::own_place,
};

/// The timeout for a join request.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// The part of [`CALL_TIMEOUT`] that is available to the metadata group.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(4);
/// The time that an invited node has to join.
const INVITATION_TIMEOUT: Duration = Duration::from_secs(15);

/// The reason why a join attempt failed.
pub(super) enum JoinError {
    /// The cluster rejected this node permanently, for the given reason.
    Refused(String),
    /// The peer closed the connection, as it does for unknown nodes.
    TurnedAway,
    /// A temporary failure; a later attempt may succeed.
    Later(String),
}

impl From<PeerFailure> for JoinError {
    fn from(failure: PeerFailure) -> Self {
        match failure {
            PeerFailure::Refused(reason) => Self::Refused(reason),
            failure => Self::Later(failure.to_string()),
        }
    }
}

impl From<ConnectError> for JoinError {
    fn from(error: ConnectError) -> Self {
        match error.source {
            HandshakeError::TurnedAway(..) => Self::TurnedAway,
            _ => Self::Later(error.to_string()),
        }
    }
}

/// Joins the cluster that these nodes belong to. Returns once this node has an identity in it.
pub(crate) async fn join(cluster: &Arc<Cluster>, nodes: &[Address]) -> Result<(), FormError> {
    let token = token(cluster).await?;
    let place = own_place(cluster.config());
    let mut round = 0;
    let mut rejections = Rejections::default();
    while cluster.identity().is_none() {
        let mut away = None;
        for node in nodes {
            match ask(cluster, node, Join { token, place: place.clone(), levels: cluster.levels() }).await {
                Ok((admitted, peers)) => {
                    let Joined { cluster: of, node, metadata_replica, nodes } = admitted;
                    let origin = Origin::Joined(nodes);
                    let identity = Identity { cluster: of, node, metadata_replica, origin };
                    cluster.take_identity(identity, peers).await?;
                    break;
                }
                Err(JoinError::Refused(reason)) => {
                    return Err(FormError::JoinRefused { node: node.clone(), reason });
                }
                Err(JoinError::TurnedAway) => away = Some(node),
                Err(JoinError::Later(error)) if round % REPORT_EVERY == 0 => {
                    (cluster.report_progress)(format_args!("waiting to join the cluster of {node}: {error}"));
                    tracing::info!(%node, %error, "waiting to join the cluster");
                }
                Err(JoinError::Later(_)) => {}
            }
        }
        if cluster.identity().is_none() {
            if let Some(node) = rejections.record(away, Instant::now()) {
                let reason = if cluster.secrets.joining().is_some() { INVITATION_VOID } else { INVITATION_NEEDED };
                return Err(FormError::JoinRefused { node, reason: reason.to_owned() });
            }
            round += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(())
}

async fn token(cluster: &Arc<Cluster>) -> Result<u128, FormError> {
    let store = cluster.store.clone();
    let token = tokio::task::spawn_blocking(move || identity::join_token(&store)).await;
    token.unwrap_or_else(|error| Err(quorate_raft::KvError(error.to_string()))).map_err(FormError::Store)
}

/// Asks a node to admit this node to its cluster. With an invitation, also returns the keys of the cluster's nodes.
async fn ask(cluster: &Arc<Cluster>, node: &Address, join: Join) -> Result<(Joined, Option<Arc<PeersRow>>), JoinError> {
    let us = Greeting { cluster: None, node: None, ..cluster.greeting() };
    if let Some(invitation) = cluster.secrets.joining() {
        let (admitted, peers) = invited::ask(cluster, node, us, join, invitation).await?;
        return Ok((admitted, Some(peers)));
    }
    let (link, _) = crate::peers::connect(&cluster.net, node, us, None, Purpose::Rpc).await?;
    let call = crate::peers::client(link);
    let response = call.join(crate::peers::within(CALL_TIMEOUT), join).await;
    Ok((response.map_err(|error| JoinError::Later(error.to_string()))??, None))
}

/// Waits until this standby node has been added to a cluster.
pub(crate) async fn wait_for_invitation(cluster: &Arc<Cluster>) -> Result<(), FormError> {
    let address = cluster.config().peer_advertised();
    tracing::info!("waiting to be added to a cluster: `quorate node add {address}`");
    loop {
        let accepted = cluster.accepted.notified();
        if cluster.identity().is_some() {
            return Ok(());
        }
        accepted.await;
    }
}

impl Cluster {
    /// Adopts the identity assigned by a cluster, unless this node already has one. `peers` holds the keys of the
    /// cluster's nodes.
    async fn take_identity(&self, identity: Identity, peers: Option<Arc<PeersRow>>) -> Result<(), FormError> {
        let _one_at_a_time = self.accepting.lock().await;
        if self.identity().is_some() {
            return Ok(());
        }
        tracing::info!(cluster = %identity.cluster, node = %identity.node, "joining the cluster");
        let failed = |error: PeerFailure| FormError::Store(quorate_raft::KvError(error.to_string()));
        if let Some(peers) = peers {
            // Persist the keys first: a node with an identity but no keys would accept any peer.
            self.trust(PeersRow::clone(&peers)).await.map_err(failed)?;
        }
        self.persist_identity(identity).await.map_err(failed)
    }

    /// Joins the cluster of these nodes if this node is on standby. Returns its node ID.
    pub(crate) async fn take_invitation(self: &Arc<Self>, nodes: &[Address]) -> Result<NodeId, PeerFailure> {
        if self.identity().is_none() {
            if !self.config().standby {
                let reason = "it is configured to form or join a cluster on its own; start it with --standby";
                return Err(PeerFailure::Refused(reason.to_owned()));
            }
            match tokio::time::timeout(INVITATION_TIMEOUT, join(self, nodes)).await {
                Ok(admitted) => admitted.map_err(|error| PeerFailure::Refused(error.to_string()))?,
                Err(_) => return Err(PeerFailure::Unknown("it timed out while joining".to_owned())),
            }
        }
        self.identity().map(|identity| identity.node).ok_or(PeerFailure::NotReady)
    }

    /// Adds a node to the cluster and assigns its IDs. Fails if the cluster enforces mutual TLS.
    pub(crate) async fn admit(&self, join: Join) -> Result<Joined, PeerFailure> {
        if self.is_sealed() {
            return Err(PeerFailure::Refused(INVITATION_NEEDED.to_owned()));
        }
        self.add(&MetadataCommand::AddNode(join)).await
    }

    /// Executes a command that adds a node to the cluster, and returns the assigned IDs.
    pub(crate) async fn add(&self, command: &MetadataCommand) -> Result<Joined, PeerFailure> {
        let joined = self.joined().ok_or(PeerFailure::NotReady)?;
        // The request comes from the joining node, so there is no client to record.
        let command = audited_command::with_audit_record(joined, AuditActor::CLUSTER, command.clone());
        let executed = joined.execute(&command, Instant::now() + ADMIT_TIMEOUT).await;
        match executed.map_err(|error| PeerFailure::Unknown(error.to_string()))?.0 {
            MetadataReply::NodeAdded { node, metadata_replica } => {
                let mut nodes = joined.identity.first_known().clone();
                let state = joined.metadata.state();
                nodes.retain(|node, _| !state.is_shunned(*node));
                nodes.extend(state.nodes().map(|row| (row.id, row.place.peer_address.clone())));
                Ok(Joined { cluster: joined.identity.cluster, node, metadata_replica, nodes })
            }
            MetadataReply::Refused(rejection) => Err(PeerFailure::Refused(rejection.to_string())),
            reply => Err(PeerFailure::Unknown(format!("unexpected reply {reply:?}"))),
        }
    }
}

/// An error while adding a standby node.
#[derive(Debug, thiserror::Error)]
pub enum InviteError {
    /// No node responds at the address.
    #[error("{0}; check that the node is running with --standby and that this is its peer address")]
    Unreachable(String),
    /// The node cannot join, or rejected the request.
    #[error("node at {address} was not added: {reason}")]
    Refused {
        /// The peer address of the node.
        address: Address,
        /// The reason for the failure.
        reason: String,
    },
    /// The node may or may not have joined.
    #[error("the node at {0} may or may not have been added: {1}")]
    Unknown(Address, String),
}

/// Asks the standby node at a peer address to join the cluster. Returns its node ID.
pub async fn invite(joined: &JoinedNode, address: &Address) -> Result<NodeId, InviteError> {
    let us = joined.rpc.us();
    let refused = |reason: String| InviteError::Refused { address: address.clone(), reason };
    if joined.keyring().trusted().is_sealed() {
        // Without an invitation, the node at that address cannot be authenticated.
        return Err(refused(format!("the cluster uses mutual TLS between nodes, and {INVITATION_NEEDED}")));
    }
    let (stream, them) = match crate::peers::connect(&joined.net, address, us, None, Purpose::Rpc).await {
        Ok(connected) => connected,
        Err(error) => match error.source {
            HandshakeError::OtherCluster { theirs, .. } => {
                let reason = format!("it is part of cluster {theirs}; start it with an empty data directory");
                return Err(refused(reason));
            }
            HandshakeError::Version { .. } | HandshakeError::Removed(_) => {
                return Err(refused(error.source.to_string()));
            }
            source => return Err(InviteError::Unreachable(format!("{address}: {source}"))),
        },
    };
    if let (Some(_), Some(node)) = (them.cluster, them.node) {
        // The node already belongs to this cluster.
        return Ok(node);
    }
    let live = joined.live_nodes();
    let ours: BTreeMap<NodeId, Address> =
        live.into_iter().filter_map(|node| Some((node, joined.directory.get(node)?))).collect();
    let client = crate::peers::client(stream);
    let deadline = crate::peers::within(INVITATION_TIMEOUT);
    match client.invite(deadline, ours.into_values().collect()).await {
        Ok(Ok(node)) => Ok(node),
        Ok(Err(PeerFailure::Refused(reason))) => Err(refused(reason)),
        Ok(Err(error)) => Err(InviteError::Unknown(address.clone(), error.to_string())),
        Err(error) => Err(InviteError::Unknown(address.clone(), error.to_string())),
    }
}
