//! Admits a damaged node under new IDs, if the cluster can do without its data.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::{NodeId, NodeKey};
use quorate_metadata::{HealingChange, MetadataCommand, PeersRow};
use quorate_protocol::{PartitionInfo, ReplicaInfo, ReplicaRole};
use tokio::time::Instant;

use super::{controller::HELD, holds::Outlook};
use crate::{
    Cluster, JoinedNode,
    health::fitness::Action,
    peers::{Expulsion, Fitness, Joined, PeerFailure, Rejoin},
};

const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum time between two rejoins of a machine. A disk that keeps corrupting data must not fill up with copies.
const REJOIN_INTERVAL_MS: i64 = 24 * 3_600_000;

impl Cluster {
    /// Stops this node after it has found corruption that only a rejoin repairs. It cannot start again under its ID, so
    /// it keeps running while the cluster depends on it, or would refuse the rejoin.
    pub(crate) fn stop_to_rejoin(&self, joined: &JoinedNode, error: &impl std::fmt::Display) {
        let node = joined.identity.node;
        let is_leaving = joined.metadata.state().node(node).is_some_and(|row| row.leaving.is_some());
        if !joined.healing.is_withdrawn() || is_leaving {
            return;
        }
        let held = hold(joined, &Outlook::of(self, joined, &joined.metadata.state()), node);
        #[cfg(feature = "planted-bugs")]
        let held = held.filter(|_| !quorate_planted_bugs::PlantedBug::ExitForRefusedRejoin.is_planted());
        match held {
            // If its metadata replica has stopped, it does not learn that the hold has ended.
            Some(why) => joined.set_notice(
                HELD,
                Some(format!("{}; then restart this node if it is still running", describe_hold(&why))),
            ),
            None => {
                let reason =
                    format!("{error}; start the node again, and it sets its data aside and rejoins the cluster");
                joined.directory.expel(Expulsion::NotUnderstood(reason));
            }
        }
    }

    /// Handles a request to rejoin. `key` is the key that the caller has presented.
    pub(crate) async fn admit_successor(
        &self,
        request: Rejoin,
        key: Option<NodeKey>,
    ) -> Result<(Joined, PeersRow), PeerFailure> {
        let Rejoin { cluster, old, join } = request;
        let joined = self.joined().filter(|joined| joined.identity.cluster == cluster).ok_or(PeerFailure::NotReady)?;
        let current = async || match joined.refresh_metadata(REFRESH_TIMEOUT).await {
            true => Ok(joined.metadata.state()),
            false => Err(PeerFailure::NotLeader(None)),
        };
        let state = current().await?;
        let admitted = state.joined_with(join.token).map(|row| row.id);
        if self.keyring().trusted().is_sealed()
            && key.and_then(|key| state.peers().owner(key)) != Some(admitted.unwrap_or(old))
        {
            return Err(PeerFailure::Refused(format!("it does not have the key of node {old}")));
        }
        let outlook = Outlook::of(self, joined, &state);
        if admitted.is_none() {
            if state.node(old).is_none_or(|row| row.leaving.is_some()) {
                return Err(PeerFailure::Refused(format!(
                    "node {old} was removed; start it with an empty data directory and --join"
                )));
            }
            if let Some(why) = hold(joined, &outlook, old).or_else(|| may_be_running(joined, &outlook, old)) {
                let action = Action { node: old, kind: Some(HELD), message: describe_hold(&why) };
                joined.healing.rejoins.lock().insert(old, (Instant::now(), action));
                return Err(PeerFailure::Refused(why));
            }
        }
        let added =
            self.add(&MetadataCommand::Heal(HealingChange::Rejoin { old, join, now_ms: outlook.now_ms })).await?;
        tracing::warn!(%old, new = %added.node, "a node with corrupt data has rejoined under a new ID");
        joined.healing.rejoins.lock().remove(&old);
        joined.healing.counters.rejoins.fetch_add(admitted.is_none().into(), Relaxed);
        Ok((added, PeersRow::clone(current().await?.peers())))
    }
}

fn describe_hold(why: &str) -> String {
    format!("its data is corrupt, and it cannot rejoin yet, because {why}")
}

/// Returns a reason to wait unless node `old` is down: the damaged directory may be a copy.
fn may_be_running(joined: &JoinedNode, outlook: &Outlook<'_>, old: NodeId) -> Option<String> {
    let is_down = outlook.fitness(old) == Fitness::Down
        && joined.detector.suspects().contains(&old)
        && joined.detector.cut_off_from().is_none();
    (!is_down).then(|| format!("node {old} may still be running"))
}

/// Returns the reason why node `old` cannot be given up now.
fn hold(joined: &JoinedNode, outlook: &Outlook<'_>, old: NodeId) -> Option<String> {
    if joined.healing.config.rebuild_after.is_none() {
        return Some("healing.rebuild_after is off".to_owned());
    }
    if let Some(why) = outlook.maintenance(old).or_else(|| outlook.hold()) {
        return Some(why);
    }
    if outlook
        .state
        .healing()
        .rejoined
        .get(&old)
        .is_some_and(|at_ms| outlook.now_ms < at_ms.saturating_add(REJOIN_INTERVAL_MS))
    {
        return Some("it has already rejoined in the last 24 hours; replace its disk".to_owned());
    }
    let is_intact = |replica: &&ReplicaInfo| {
        matches!(replica.role, ReplicaRole::Leader | ReplicaRole::Follower)
            && replica.node != old
            && replica.detail.is_none()
            && outlook.fitness(replica.node).stores_records()
    };
    let ids = outlook.state.topics().map(|topic| topic.id);
    let (_, topics) = joined.look_at_topics(&Arc::new(outlook.state.clone()), ids);
    topics.iter().find_map(|topic| {
        let needs_it = |(partition, placed): &(&PartitionInfo, &Vec<_>)| {
            // A replica that is still being added follows those that are placed.
            let intact = partition.replicas.iter().take(placed.len()).filter(is_intact).count();
            partition.replicas.iter().any(|replica| replica.node == old)
                && (partition.leader.is_none() || 2 * intact <= placed.len())
        };
        let (partition, _) = topic.partitions.iter().zip(&outlook.state.topic(topic.id)?.partitions).find(needs_it)?;
        let index = partition.index;
        let name = &topic.name;
        Some(format!(
            "partition {index} of {name} has no intact majority without it; repair its other replicas, or recover or \
             delete the topic"
        ))
    })
}
