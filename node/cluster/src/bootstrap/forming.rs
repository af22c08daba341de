//! Formation of a new cluster from its seeds.
//!
//! Once all seeds are reachable, have no data and agree on the seed list, the first seed proposes the cluster ID and
//! the node IDs. Every seed persists that formation and accepts no other. The first seed then initializes the metadata
//! group.
//!
//! With a cluster secret, the new cluster requires authentication and uses mutual TLS: the seeds prove that they know
//! the secret, and the formation includes the key of each seed.
//!
//! A node without data that finds an existing cluster never forms another one; it joins as a new node. So does a node
//! that is not a seed.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::{Address, ClusterId, NodeId};
use quorate_raft::KvError;
use tokio::time::Instant;

use super::{
    INVITATION_NEEDED, joining,
    rejections::Rejections,
    seed_auth::{AuthenticatedSeed, SeedAuthError, introduce, propose},
    seed_responses::{self, Next, SeedResponse},
};
use crate::{
    Cluster, advice,
    identity::{Formation, Identity},
    peers::{PeerFailure, Purpose, RpcPool},
    private_only,
    secrets::secret_file::SecretFileError,
};

pub(crate) const PAUSE: Duration = Duration::from_millis(200);
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// The number of attempts between two log lines about waiting.
pub(crate) const REPORT_EVERY: u32 = 25;

/// An error that prevents this node from forming, joining or rejoining a cluster.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// See [`SecretFileError`].
    #[error(transparent)]
    SecretFile(#[from] SecretFileError),
    /// The cluster rejected this node.
    #[error("the cluster at {node} rejected this node: {reason}")]
    JoinRefused {
        /// The node that rejected the request.
        node: Address,
        /// The reason for the rejection.
        reason: String,
    },
    /// The node was removed from its cluster.
    #[error(
        "this node, {node}, was removed from cluster {cluster}, according to {by}; to reuse the machine, start the \
         node with an empty data directory and --join"
    )]
    Removed {
        /// The node.
        node: NodeId,
        /// The cluster.
        cluster: ClusterId,
        /// The node that reported the removal.
        by: Address,
    },
    /// Another process is running under the ID of this node.
    #[error(
        "another process is already running as node {node} at {running_at}, so this data directory or that one is a \
         copy; to add this machine as a new node, start it with an empty data directory and --join; to move a node, \
         stop it before you copy its data directory"
    )]
    Duplicate {
        /// The node.
        node: NodeId,
        /// The peer address of the other process.
        running_at: Address,
    },
    /// The node's join token could not be read or written.
    #[error(
        "{0}; {advice}",
        advice = advice::for_shortage(.0, "check the disk; this node has no data yet, so it can start with an empty \
             data directory")
    )]
    Store(KvError),
    /// The data directory belongs to a different cluster than the configured nodes.
    #[error(
        "the data directory belongs to cluster {ours}, but {seed} is in cluster {theirs}; use the data directory of \
         that cluster, or correct --seeds and --join"
    )]
    OtherCluster {
        /// The seed that reported a different cluster.
        seed: Address,
        /// The data directory's cluster.
        ours: ClusterId,
        /// The seed's cluster.
        theirs: ClusterId,
    },
}

async fn ask(cluster: &Arc<Cluster>, seed: &Address) -> SeedResponse {
    let link = match crate::peers::connect(&cluster.net, seed, cluster.greeting(), None, Purpose::Rpc).await {
        Ok((link, _)) => link,
        Err(error) => return error.into(),
    };
    let client = crate::peers::client(link);
    match client.hello(crate::peers::within(CALL_TIMEOUT)).await {
        Ok(hello) => SeedResponse::Hello(hello, None),
        Err(error) => SeedResponse::Silent(format!("{seed}: {error}")),
    }
}

/// Queries another seed, authenticating with the cluster secret if there is one.
async fn ask_seed(cluster: &Arc<Cluster>, seed: &Address) -> SeedResponse {
    if cluster.secrets.forming().is_none() {
        return ask(cluster, seed).await;
    }
    match introduce(cluster, seed).await {
        Ok(AuthenticatedSeed { hello, secured }) => SeedResponse::Hello(hello, Some(secured.peer_key)),
        Err(SeedAuthError::Connect(error)) => error.into(),
        Err(SeedAuthError::Refused(_, PeerFailure::Refused(reason))) => SeedResponse::Closed(reason),
        Err(error) => SeedResponse::Silent(error.to_string()),
    }
}

fn others(cluster: &Cluster) -> Vec<Address> {
    let mut seeds = cluster.config().forming_seeds().to_vec();
    seeds.retain(|seed| seed != cluster.config().peer_advertised());
    seeds.sort();
    seeds
}

/// Checks that a node that already has an identity may start.
///
/// Fails if a configured node belongs to another cluster, if another process is running as this node, or if known nodes
/// report that this node was removed. No replica is open yet, so a rejected process has not voted or acknowledged
/// anything.
///
/// Nodes that do not respond are ignored. A single removal report is also ignored if another node still accepts
/// this one: if the report is correct, both nodes will report the removal soon after startup.
pub async fn check_seeds(cluster: &Arc<Cluster>) -> Result<(), FormError> {
    let Some(identity) = cluster.identity() else { return Ok(()) };
    let known = others(cluster).into_iter().chain(cluster.config().join.iter().cloned());
    // The directory also has the last address of this node. If this process is a copy, the original responds there.
    let directory = cluster.directory();
    let asked: BTreeSet<_> =
        known.chain(directory.nodes().into_iter().filter_map(|node| directory.get(node))).collect();
    let responses = futures::future::join_all(asked.iter().map(|address| ask(cluster, address))).await;
    let mut removed_by = Vec::new();
    let mut is_known = false;
    for (address, response) in asked.into_iter().zip(responses) {
        let seed = address.clone();
        let ours = identity.cluster;
        // An address learned at join time may have been reused by another cluster. For a configured address, that is an
        // error.
        let configured = cluster.config().seeds.contains(&address) || cluster.config().join.contains(&address);
        match response {
            SeedResponse::OtherCluster(theirs) if configured => {
                return Err(FormError::OtherCluster { seed, ours, theirs });
            }
            SeedResponse::Duplicate(running_at) => {
                return Err(FormError::Duplicate { node: identity.node, running_at });
            }
            SeedResponse::Removed => removed_by.push(seed),
            // A node that is still starting has not checked with the others yet, and may also have been removed.
            SeedResponse::Hello(hello, _) => is_known |= hello.cluster == Some(ours) && hello.initialized,
            SeedResponse::OtherCluster(_)
            | SeedResponse::Closed(_)
            | SeedResponse::TurnedAway
            | SeedResponse::Silent(_) => {}
        }
    }
    let is_doubtful = removed_by.len() == 1 && is_known;
    match removed_by.into_iter().next() {
        Some(by) if is_doubtful => {
            tracing::warn!(%by, "one peer reports this node as removed from the cluster, but another peer still \
                 accepts it");
            Ok(())
        }
        Some(by) => Err(FormError::Removed { node: identity.node, cluster: identity.cluster, by }),
        None => Ok(()),
    }
}

/// Reads the cluster secret and the invitation, if configured. Must be called before the node starts listening.
pub fn read_secrets(cluster: &Cluster) -> Result<(), FormError> {
    Ok(cluster.secrets.read(cluster.config(), cluster.identity())?)
}

/// Forms or joins a cluster, and returns once this node has an identity. A seed that finds no cluster to join runs
/// `check` first.
pub async fn form<E: From<FormError>>(
    cluster: &Arc<Cluster>,
    check: impl Future<Output = Result<(), E>>,
) -> Result<(), E> {
    let config = cluster.config();
    if cluster.identity().is_some() {
        return Ok(());
    }
    if config.standby {
        return Ok(joining::wait_for_invitation(cluster).await?);
    }
    if !config.join.is_empty() {
        return Ok(joining::join(cluster, &config.join).await?);
    }
    let others = others(cluster);
    if cluster.secrets.joining().is_some() {
        // An invitation means that the seeds have already formed their cluster.
        return Ok(joining::join(cluster, &others).await?);
    }
    let address = config.peer_advertised();
    let mut seeds = config.forming_seeds().to_vec();
    seeds.sort();
    if !seeds.contains(address) {
        // This lets all nodes share one configuration, including nodes that are added later.
        tracing::info!(%address, "this node is not a seed, so it is joining the seeds' cluster; if it should be a \
             seed, correct --seeds or --peer-advertise");
        return Ok(joining::join(cluster, &others).await?);
    }
    let mut round = 0;
    let mut rejections = Rejections::default();
    let mut check = Some(check);
    while cluster.identity().is_none() {
        let accepted = cluster.accepted.notified();
        let asked = others.iter().map(|seed| async move { (seed.clone(), ask_seed(cluster, seed).await) });
        let responses = futures::future::join_all(asked).await;
        if cluster.identity().is_some() {
            break;
        }
        let away =
            responses.iter().find(|(_, response)| matches!(response, SeedResponse::TurnedAway)).map(|(seed, _)| seed);
        if let Some(node) = rejections.record(away, Instant::now()) {
            return Err(FormError::JoinRefused { node, reason: INVITATION_NEEDED.to_owned() }.into());
        }
        let next = seed_responses::next(config, &seeds, &responses);
        if let Some(check) = check.take_if(|_| matches!(next, Next::Propose | Next::Wait(_))) {
            check.await?;
        }
        match next {
            Next::Propose => {
                let formation = Formation::new(private_only::new_cluster_id(config), &seeds);
                let own = cluster.keyring().own();
                let keys =
                    cluster.secrets.forming().map(|_| seed_responses::keys(&formation, address, own, &responses));
                if let Err(error) = cluster.accept_formation(formation, keys).await {
                    tracing::warn!(%error, "cannot accept this node's own formation");
                }
                continue;
            }
            // A node that lost its data also lost its votes, so it must not come back under its old id.
            Next::Join(seed, theirs) => {
                tracing::warn!(cluster = %theirs, %seed, "the data directory is empty, but the cluster exists: this \
                     node is joining it under a new ID; if its disk is only not mounted, stop it and mount the disk; \
                     only if its data is permanently lost, remove its old ID with `quorate node remove N --dead`");
                return Ok(joining::join(cluster, &[seed]).await?);
            }
            Next::Fail(error) => return Err(error.into()),
            Next::Wait(Some(why)) if round % REPORT_EVERY == 0 => {
                let silent =
                    responses.iter().filter(|(_, response)| matches!(response, SeedResponse::Silent(_))).count();
                (cluster.report_progress)(format_args!("waiting for {silent} of {} seeds: {why}", seeds.len()));
                tracing::info!(why, "waiting for the seeds to form a cluster");
            }
            Next::Wait(_) => {}
        }
        round += 1;
        drop(tokio::time::timeout(PAUSE, accepted).await);
    }
    Ok(())
}

/// Asks another seed to accept this node's formation.
async fn propose_to(cluster: &Arc<Cluster>, rpc: &RpcPool, node: NodeId, formation: &Formation) -> Result<(), String> {
    if cluster.identity().is_some_and(Identity::was_formed_with_authentication) {
        let seed = formation.nodes.get(&node).ok_or("it is not a seed")?;
        let keys = &cluster.keyring().trusted().keys;
        return propose(cluster, seed, formation, keys).await.map_err(|error| error.to_string());
    }
    let client = rpc.get(node).await?;
    let response = client.accept_formation(crate::peers::within(CALL_TIMEOUT), formation.clone()).await;
    let refused = match response {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(refused)) => refused.to_string(),
        Err(error) => error.to_string(),
    };
    client.discard();
    Err(refused)
}

/// Initializes the metadata group once every seed has accepted the formation. Runs only on the first seed.
pub(crate) async fn begin_metadata_group(cluster: Arc<Cluster>, rpc: Arc<RpcPool>) {
    let (Some(identity), Some(joined)) = (cluster.identity(), cluster.joined()) else { return };
    let Some(formation) = identity.formation() else { return };
    if formation.nodes.first_key_value().map(|(node, _)| *node) != Some(identity.node) {
        return;
    }
    let mut round = 0;
    while !joined.metadata.raft().is_initialized().await.unwrap_or(true) {
        let others = formation.nodes.keys().filter(|node| **node != identity.node);
        let mut accepted = true;
        for node in others {
            if let Err(error) = propose_to(&cluster, &rpc, *node, formation).await {
                accepted = false;
                if round % REPORT_EVERY == 0 {
                    tracing::info!(%node, %error, "a seed has not accepted the formation yet");
                }
            }
        }
        if accepted {
            if let Err(error) = joined.metadata.raft().initialize(&formation.metadata_members()).await {
                tracing::error!(%error, "cannot initialize the metadata group");
                return;
            }
            tracing::info!(cluster = %identity.cluster, "the cluster has formed");
        } else {
            round += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }
}
