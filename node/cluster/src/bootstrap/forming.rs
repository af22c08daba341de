//! Forming a cluster out of seeds.
//!
//! Once all seeds are reachable, without data and agree on the list of seeds, the first seed proposes the ids of the cluster and of
//! its nodes. Every seed saves that formation and accepts no other. Then the first seed begins the metadata group.
//!
//! With a secret, the cluster forms closed: the seeds prove that they know it, and the formation names the key of each.
//!
//! A node without data that finds an existing cluster never forms another: it joins as a new node. So does one that is none of the
//! seeds.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use quorate_cluster_config::{Address, ClusterId, NodeId};
use quorate_raft::KvError;
use tokio::time::Instant;

use super::{
    INVITATION_NEEDED, joining,
    rejections::TurnedAway,
    seed_auth::{Introduced, NotIntroduced, introduce, propose},
    seed_responses::{self, Answer, Next},
};
use crate::{
    Cluster,
    identity::{Formation, Identity},
    peers::{PeerFailure, Purpose, RpcPool},
    secrets::secret_file::SecretFileError,
};

pub(crate) const PAUSE: Duration = Duration::from_millis(200);
pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// Every so many tries, a wait is logged.
pub(crate) const REPORT_EVERY: u32 = 25;

/// Why this node cannot be part of the cluster its seeds are in.
#[derive(Debug, thiserror::Error)]
pub enum FormError {
    /// Everybody who reaches the new cluster could do everything.
    #[error(
        "others can reach {exposed}, and nobody would have to log in: make a secret with `quorate tls secret > FILE`, give it to all seeds with --cluster-secret-file, or say --open"
    )]
    OpenToOthers {
        /// The address.
        exposed: Address,
    },
    /// See [`SecretFileError`].
    #[error(transparent)]
    SecretFile(#[from] SecretFileError),
    /// The cluster does not take this node.
    #[error("the cluster that node {node} is in does not take this node: {reason}")]
    JoinRefused {
        /// The node that said so.
        node: Address,
        /// Why.
        reason: String,
    },
    /// The node was removed from its cluster.
    #[error(
        "this node, {node}, was removed from cluster {cluster}, as {by} says; to use the machine again, start it with an empty data directory and --join"
    )]
    Removed {
        /// The node.
        node: NodeId,
        /// The cluster.
        cluster: ClusterId,
        /// The node that said so.
        by: Address,
    },
    /// The node's join token could not be read or written.
    #[error("{0}; the store may be damaged: start this node with an empty data directory")]
    Store(KvError),
    /// The data directory is from another cluster than the configured nodes.
    #[error(
        "the data directory belongs to cluster {ours}, but {seed} is in cluster {theirs}; use the data directory of that cluster, or correct --seeds and --join"
    )]
    OtherCluster {
        /// The seed that said so.
        seed: Address,
        /// The data directory's cluster.
        ours: ClusterId,
        /// The seed's cluster.
        theirs: ClusterId,
    },
}

async fn ask(cluster: &Arc<Cluster>, seed: &Address) -> Answer {
    let link = match crate::peers::connect(&cluster.net, seed, cluster.greeting(), None, Purpose::Rpc).await {
        Ok((link, _)) => link,
        Err(error) => return error.into(),
    };
    let client = crate::peers::client(link);
    match client.hello(crate::peers::within(CALL_TIMEOUT)).await {
        Ok(hello) => Answer::Hello(hello, None),
        Err(error) => Answer::Silent(format!("{seed}: {error}")),
    }
}

/// Asks another seed, in the way of the cluster that is to form.
async fn ask_seed(cluster: &Arc<Cluster>, seed: &Address) -> Answer {
    if cluster.secrets.forming().is_none() {
        return ask(cluster, seed).await;
    }
    match introduce(cluster, seed).await {
        Ok(Introduced { hello, secured }) => Answer::Hello(hello, Some(secured.peer_key)),
        Err(NotIntroduced::Connect(error)) => error.into(),
        Err(NotIntroduced::Refused(_, PeerFailure::Refused(reason))) => Answer::Closed(reason),
        Err(error) => Answer::Silent(error.to_string()),
    }
}

fn others(cluster: &Cluster) -> Vec<Address> {
    let mut seeds = cluster.config().forming_seeds().to_vec();
    seeds.retain(|seed| seed != cluster.config().peer_advertised());
    seeds.sort();
    seeds
}

/// Refuses the start of a node with an identity if a configured node is in another cluster, or if known nodes say that this one was
/// removed. Nodes that do not answer are ignored. A single node is not believed if another one takes this node for a member: should it
/// be right, the node hears so from both soon after its start.
pub async fn check_seeds(cluster: &Arc<Cluster>) -> Result<(), FormError> {
    let Some(identity) = cluster.identity() else { return Ok(()) };
    let told_of = others(cluster).into_iter().chain(cluster.config().join.iter().cloned());
    let told_of: Vec<Address> = told_of.chain(identity.first_known().values().cloned()).collect();
    let us = cluster.config().peer_advertised();
    let asked: BTreeSet<&Address> = told_of.iter().filter(|address| *address != us).collect();
    let answers = futures::future::join_all(asked.iter().map(|address| ask(cluster, address))).await;
    let (mut removed_by, mut is_known) = (Vec::new(), false);
    for (address, answer) in asked.into_iter().zip(answers) {
        let (seed, ours) = (address.clone(), identity.cluster);
        // An address known since this node joined may belong to another cluster by now. Configured addresses must not.
        let configured = cluster.config().seeds.contains(address) || cluster.config().join.contains(address);
        match answer {
            Answer::OtherCluster(theirs) if configured => {
                return Err(FormError::OtherCluster { seed, ours, theirs });
            }
            Answer::Removed => removed_by.push(seed),
            // One that is starting itself has not asked the others yet, and may have been removed, too.
            Answer::Hello(hello, _) => is_known |= hello.cluster == Some(ours) && hello.initialized,
            Answer::OtherCluster(_) | Answer::Closed(_) | Answer::TurnedAway | Answer::Silent(_) => {}
        }
    }
    let is_doubtful = removed_by.len() == 1 && is_known;
    match removed_by.into_iter().next() {
        Some(by) if is_doubtful => {
            tracing::warn!(%by, "a node says that this one was removed from the cluster, but another one does not");
            Ok(())
        }
        Some(by) => Err(FormError::Removed { node: identity.node, cluster: identity.cluster, by }),
        None => Ok(()),
    }
}

/// Reads the secrets with which this node is to enter a cluster, before it listens.
pub fn read_secrets(cluster: &Cluster) -> Result<(), FormError> {
    Ok(cluster.secrets.read(cluster.config(), cluster.identity())?)
}

/// Returns once this node has an identity: one it proposed or accepted, or that of the cluster it joined.
pub async fn form(cluster: &Arc<Cluster>) -> Result<(), FormError> {
    let config = cluster.config();
    if cluster.identity().is_some() {
        return Ok(());
    }
    if config.standby {
        return joining::wait_for_invitation(cluster).await;
    }
    if !config.join.is_empty() {
        return joining::join(cluster, &config.join).await;
    }
    let others = others(cluster);
    if cluster.secrets.joining().is_some() {
        // The cluster of its seeds exists, and has invited it.
        return joining::join(cluster, &others).await;
    }
    let address = config.peer_advertised();
    let mut seeds = config.forming_seeds().to_vec();
    seeds.sort();
    if !seeds.contains(address) {
        // So all nodes may have the same settings, also those that come later.
        tracing::info!(%address, "this node is none of the seeds, so it joins their cluster; if it is one, correct --seeds or --peer-advertise");
        return joining::join(cluster, &others).await;
    }
    let (mut round, mut turned_away) = (0, TurnedAway::default());
    while cluster.identity().is_none() {
        let accepted = cluster.accepted.notified();
        let asked = others.iter().map(|seed| async move { (seed.clone(), ask_seed(cluster, seed).await) });
        let answers = futures::future::join_all(asked).await;
        if cluster.identity().is_some() {
            break;
        }
        let away = answers.iter().find(|(_, answer)| matches!(answer, Answer::TurnedAway)).map(|(seed, _)| seed);
        if let Some(node) = turned_away.note(away, Instant::now()) {
            return Err(FormError::JoinRefused { node, reason: INVITATION_NEEDED.to_owned() });
        }
        match seed_responses::next(config, &seeds, &answers) {
            Next::Propose => {
                let formation = Formation::new(ClusterId(rand::random()), &seeds);
                let own = (address, cluster.keyring().own());
                let keys = cluster.secrets.forming().map(|_| seed_responses::keys(&formation, own, &answers));
                if let Err(error) = cluster.accept_formation(formation, keys).await {
                    tracing::warn!(%error, "cannot accept this node's own formation");
                }
                continue;
            }
            // A node that lost its data also lost its votes, so it must not come back under its old id.
            Next::Join(seed, theirs) => {
                tracing::warn!(cluster = %theirs, %seed, "the data directory is empty, but the cluster exists: this node joins it under a new id; if it has lost its data, remove its old id: `quorate node remove N --dead`");
                return joining::join(cluster, &[seed]).await;
            }
            Next::Fail(error) => return Err(error),
            Next::Wait(Some(why)) if round % REPORT_EVERY == 0 => {
                let silent = answers.iter().filter(|(_, answer)| matches!(answer, Answer::Silent(_))).count();
                (cluster.report_progress)(format_args!("waits for {silent} of {} seeds: {why}", seeds.len()));
                tracing::info!(why, "waiting for the seeds to form a cluster");
            }
            Next::Wait(_) => {}
        }
        round += 1;
        drop(tokio::time::timeout(PAUSE, accepted).await);
    }
    Ok(())
}

/// Has another seed accept the formation of this one.
async fn propose_to(cluster: &Arc<Cluster>, rpc: &RpcPool, node: NodeId, formation: &Formation) -> Result<(), String> {
    if cluster.identity().is_some_and(Identity::is_formed_closed) {
        let seed = formation.nodes.get(&node).ok_or("it is no seed")?;
        let keys = &cluster.keyring().trusted().keys;
        return propose(cluster, seed, formation, keys).await.map_err(|error| error.to_string());
    }
    let client = rpc.get(node).await?;
    let answer = client.accept_formation(crate::peers::within(CALL_TIMEOUT), formation.clone()).await;
    let refused = match answer {
        Ok(Ok(())) => return Ok(()),
        Ok(Err(refused)) => refused.to_string(),
        Err(error) => error.to_string(),
    };
    rpc.forget(node).await;
    Err(refused)
}

/// For the first node of the formation: begins the metadata group once every seed has accepted.
pub(crate) async fn begin_metadata_group(cluster: Arc<Cluster>, rpc: Arc<RpcPool>) {
    let (Some(identity), Some(member)) = (cluster.identity(), cluster.member()) else { return };
    let Some(formation) = identity.formation() else { return };
    if formation.nodes.first_key_value().map(|(node, _)| *node) != Some(identity.node) {
        return;
    }
    let mut round = 0;
    while !member.metadata.raft().is_initialized().await.unwrap_or(true) {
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
            if let Err(error) = member.metadata.raft().initialize(&formation.metadata_members()).await {
                tracing::error!(%error, "cannot begin the metadata group");
                return;
            }
            tracing::info!(cluster = %identity.cluster, "the cluster has formed");
        } else {
            round += 1;
            tokio::time::sleep(PAUSE).await;
        }
    }
}
