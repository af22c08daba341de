//! Joining an existing cluster: the new node's side, and the cluster's.
//!
//! A node without an identity asks any node of the cluster for one. The metadata group gives it a node id and the id of its
//! metadata replica. The new node saves a random token before it first asks, so it gets the same answer each time.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use quorate_cluster_config::{Address, NodeId};
use quorate_metadata::{Join, MetadataCommand, MetadataReply, NodePlace, PeersRow};
use tokio::time::Instant;

use super::{
    INVITATION_NEEDED, INVITATION_VOID,
    forming::{FormError, PAUSE, REPORT_EVERY},
    invited,
    rejections::TurnedAway,
};
use crate::{
    Cluster, Member,
    identity::{self, Identity, Origin},
    metadata::audited_command,
    peers::{ConnectError, Greeting, HandshakeError, Joined, PeerFailure, Purpose},
};

/// How long a node of the cluster may take to answer.
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// How much of [`CALL_TIMEOUT`] the metadata group may take.
const ADMIT_PATIENCE: Duration = Duration::from_secs(4);
/// How long an invited node may take to join.
const INVITATION_TIMEOUT: Duration = Duration::from_secs(15);

/// Why a node did not let this one into its cluster.
pub(super) enum NotJoined {
    /// For good; with the reason.
    Refused(String),
    /// It closes the connections of nodes that it does not know.
    TurnedAway,
    /// It may do so later.
    Later(String),
}

impl From<PeerFailure> for NotJoined {
    fn from(failure: PeerFailure) -> Self {
        match failure {
            PeerFailure::Refused(reason) => Self::Refused(reason),
            failure => Self::Later(failure.to_string()),
        }
    }
}

impl From<ConnectError> for NotJoined {
    fn from(error: ConnectError) -> Self {
        match error.source {
            HandshakeError::TurnedAway(..) => Self::TurnedAway,
            _ => Self::Later(error.to_string()),
        }
    }
}

/// Joins the cluster that these nodes are in. Returns once this node has an identity there.
pub(crate) async fn join(cluster: &Arc<Cluster>, nodes: &[Address]) -> Result<(), FormError> {
    let token = token(cluster).await?;
    let config = cluster.config();
    let place = NodePlace {
        client_address: config.advertised().clone(),
        peer_address: config.peer_advertised().clone(),
        rack: config.rack.clone(),
    };
    let (mut round, mut turned_away) = (0, TurnedAway::default());
    while cluster.identity().is_none() {
        let mut away = None;
        for node in nodes {
            match ask(cluster, node, Join { token, place: place.clone(), levels: cluster.levels() }).await {
                Ok((joined, peers)) => {
                    let Joined { cluster: of, node, metadata_replica, nodes } = joined;
                    let origin = Origin::Joined(nodes);
                    let identity = Identity { cluster: of, node, metadata_replica, origin };
                    cluster.take_identity(identity, peers).await?;
                    break;
                }
                Err(NotJoined::Refused(reason)) => {
                    return Err(FormError::JoinRefused { node: node.clone(), reason });
                }
                Err(NotJoined::TurnedAway) => away = Some(node),
                Err(NotJoined::Later(error)) if round % REPORT_EVERY == 0 => {
                    (cluster.report_progress)(format_args!("waits to join the cluster of {node}: {error}"));
                    tracing::info!(%node, %error, "waiting to join the cluster");
                }
                Err(NotJoined::Later(_)) => {}
            }
        }
        if cluster.identity().is_none() {
            if let Some(node) = turned_away.note(away, Instant::now()) {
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

/// Asks a node to let this one into its cluster. One that wants an invitation also tells what nodes know each other by.
async fn ask(cluster: &Arc<Cluster>, node: &Address, join: Join) -> Result<(Joined, Option<Arc<PeersRow>>), NotJoined> {
    let us = Greeting { cluster: None, node: None, ..cluster.greeting() };
    if let Some(invitation) = cluster.secrets.joining() {
        let (joined, peers) = invited::ask(cluster, node, us, join, invitation).await?;
        return Ok((joined, Some(peers)));
    }
    let (link, _) = crate::peers::connect(&cluster.net, node, us, None, Purpose::Rpc).await?;
    let call = crate::peers::client(link);
    let answer = call.join(crate::peers::within(CALL_TIMEOUT), join).await;
    Ok((answer.map_err(|error| NotJoined::Later(error.to_string()))??, None))
}

/// Returns once this node was invited to a cluster and has joined it.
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
    /// Takes an identity that a cluster gave this node, unless it has one by now. `peers` is what its nodes know each other by.
    async fn take_identity(&self, identity: Identity, peers: Option<Arc<PeersRow>>) -> Result<(), FormError> {
        let _one_at_a_time = self.accepting.lock().await;
        if self.identity().is_some() {
            return Ok(());
        }
        tracing::info!(cluster = %identity.cluster, node = %identity.node, "joins the cluster");
        let failed = |error: PeerFailure| FormError::Store(quorate_raft::KvError(error.to_string()));
        if let Some(peers) = peers {
            // Before the identity: with that alone, this node would speak with anybody.
            self.trust(PeersRow::clone(&peers)).await.map_err(failed)?;
        }
        self.become_durably(identity).await.map_err(failed)
    }

    /// Joins the cluster of these nodes if this node is on standby; returns its node id.
    pub(crate) async fn take_invitation(self: &Arc<Self>, nodes: &[Address]) -> Result<NodeId, PeerFailure> {
        if self.identity().is_none() {
            if !self.config().standby {
                let reason =
                    "it is about to form a cluster or to join one, as its own settings say; start it with --standby";
                return Err(PeerFailure::Refused(reason.to_owned()));
            }
            match tokio::time::timeout(INVITATION_TIMEOUT, join(self, nodes)).await {
                Ok(joined) => joined.map_err(|error| PeerFailure::Refused(error.to_string()))?,
                Err(_) => return Err(PeerFailure::Unknown("it could not join in time".to_owned())),
            }
        }
        self.identity().map(|identity| identity.node).ok_or(PeerFailure::NotReady)
    }

    /// Adds a node to the cluster and gives it its ids, unless the cluster is closed.
    pub(crate) async fn admit(&self, join: Join) -> Result<Joined, PeerFailure> {
        if self.is_sealed() {
            return Err(PeerFailure::Refused(INVITATION_NEEDED.to_owned()));
        }
        self.add(&MetadataCommand::AddNode(join)).await
    }

    /// Adds a node to the cluster with this command, and gives it its ids.
    pub(super) async fn add(&self, command: &MetadataCommand) -> Result<Joined, PeerFailure> {
        let member = self.member().ok_or(PeerFailure::NotReady)?;
        // No client asks for this, but the node itself.
        let command = audited_command::with_audit_record(member, (None, String::new()), command.clone());
        let executed = member.execute(&command, Instant::now() + ADMIT_PATIENCE).await;
        match executed.map_err(|error| PeerFailure::Unknown(error.to_string()))?.0 {
            MetadataReply::NodeAdded { node, metadata_replica } => {
                let mut nodes = member.identity.first_known().clone();
                let state = member.metadata.state();
                nodes.retain(|node, _| !state.is_shunned(*node));
                nodes.extend(state.nodes().map(|row| (row.id, row.place.peer_address.clone())));
                Ok(Joined { cluster: member.identity.cluster, node, metadata_replica, nodes })
            }
            MetadataReply::Refused(refusal) => Err(PeerFailure::Refused(refusal.to_string())),
            reply => Err(PeerFailure::Unknown(format!("unexpected reply {reply:?}"))),
        }
    }
}

/// Why a node was not added.
#[derive(Debug, thiserror::Error)]
pub enum InviteError {
    /// No node answers at the address.
    #[error("{0}; is the node started, with --standby, and is this its peer address?")]
    Unreachable(String),
    /// The node cannot or will not join.
    #[error("node at {address} was not added: {reason}")]
    Refused {
        /// The node.
        address: Address,
        /// Why.
        reason: String,
    },
    /// The node may or may not have joined.
    #[error("whether the node at {0} was added is unknown: {1}")]
    Unknown(Address, String),
}

/// Invites the node at a peer address to the cluster; returns its id.
pub async fn invite(member: &Member, address: &Address) -> Result<NodeId, InviteError> {
    let us = member.rpc.us();
    let refused = |reason: String| InviteError::Refused { address: address.clone(), reason };
    if member.keyring().trusted().is_sealed() {
        // Whoever answers there could be somebody else.
        return Err(refused(format!("the cluster is closed, and {INVITATION_NEEDED}")));
    }
    let (stream, them) = match crate::peers::connect(&member.net, address, us, None, Purpose::Rpc).await {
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
        // It is part of this cluster already.
        return Ok(node);
    }
    let live = member.live_nodes();
    let ours: BTreeMap<NodeId, Address> =
        live.into_iter().filter_map(|node| Some((node, member.directory.get(node)?))).collect();
    let client = crate::peers::client(stream);
    let deadline = crate::peers::within(INVITATION_TIMEOUT);
    match client.invite(deadline, ours.into_values().collect()).await {
        Ok(Ok(node)) => Ok(node),
        Ok(Err(PeerFailure::Refused(reason))) => Err(refused(reason)),
        Ok(Err(error)) => Err(InviteError::Unknown(address.clone(), error.to_string())),
        Err(error) => Err(InviteError::Unknown(address.clone(), error.to_string())),
    }
}
