//! Conditions: problems that an operator should know about or fix. Each node reports its own, and any node can list
//! those of all nodes.
//!
//! This file defines the conditions that prevent clients from writing or reading, and collects all others. Messages
//! contain no constantly changing figures, because each change is sent to every client that watches the cluster.

use quorate_cluster_config::PartitionId;
use quorate_metadata::MetadataState;
use quorate_protocol::Condition;

use super::{certificate_expiry, exposure};
use crate::{JoinedNode, health::node_status::ReplicaStatuses, open_files, peers::NodeReport, planner::removals};

/// The kind of condition under which a node rejects appends, but still serves reads and trims.
const DISK_FULL: &str = "disk_full";
const ALL_FAILED: &str = "all_replicas_failed";
const CONNECTIONS_FULL: &str = "client_connections_full";
/// The kinds of conditions that prevent a whole node from serving clients. Other nodes may still serve them.
const CANNOT_SERVE: [&str; 6] =
    [DISK_FULL, "disk_stalled", "storage_failed", "metadata_stopped", ALL_FAILED, CONNECTIONS_FULL];

/// The number of further client certificates below which a node warns.
const CLIENT_KEYS_WARNING: usize = 5_000;

impl JoinedNode {
    /// Builds this node's report for the other nodes.
    pub(crate) fn report(&self) -> NodeReport {
        let clock_ms = self.clock.own_ms();
        let shared_since_ms = self.clock.since_ms();
        NodeReport { clock_ms, shared_since_ms, conditions: self.own_conditions() }
    }

    /// Returns the conditions of all nodes that are up.
    pub fn conditions(&self) -> Vec<Condition> {
        let mut conditions = self.own_conditions();
        conditions
            .extend(self.peer_statuses.reports().values().flat_map(|reported| reported.report.conditions.clone()));
        conditions.sort();
        conditions
    }

    /// Returns the reason why clients should use another node; `None` if this node can serve them.
    pub fn cannot_serve(&self) -> Option<String> {
        self.obstacles().next().map(|condition| condition.message)
    }

    /// Like [`JoinedNode::cannot_serve`], without the limits that all nodes tend to reach together.
    pub fn cannot_serve_readers(&self) -> Option<String> {
        // Administrators must still reach a node to delete data, and new clients replace idle ones.
        let is_full = |kind: &str| {
            [DISK_FULL, CONNECTIONS_FULL].contains(&kind)
                || kind == ALL_FAILED && !self.replicas.out_of_space().is_empty()
        };
        self.obstacles().find(|condition| !is_full(&condition.kind)).map(|condition| condition.message)
    }

    fn obstacles(&self) -> impl Iterator<Item = Condition> {
        self.own_conditions().into_iter().filter(|condition| CANNOT_SERVE.contains(&condition.kind.as_str()))
    }

    /// Returns the current conditions of this node.
    pub fn own_conditions(&self) -> Vec<Condition> {
        let found = [
            self.disk_full(),
            self.metadata_stopped(),
            self.replicas_failed(),
            self.connections_full(),
            open_files::condition(self),
            self.journal_failed(),
            self.clock_wrong(),
            self.listener_missing(),
            self.copy_started(),
            self.client_keys_full(),
            removals::condition(self),
            exposure::condition(self),
            certificate_expiry::condition(self),
        ];
        found.into_iter().flatten().chain(self.task_conditions.all()).chain(self.healing.conditions()).collect()
    }

    pub(crate) fn unhealthy(&self, kind: &str, message: String) -> Condition {
        let message = message.split(['\n', '\r']).map(str::trim).collect::<Vec<_>>().join(" ");
        Condition { node: self.identity.node, kind: kind.to_owned(), unhealthy: true, message }
    }

    fn disk_full(&self) -> Option<Condition> {
        let message = match self.space.without_room() {
            _ if self.space.is_low() => {
                "its disk has less free space than log.reserve_bytes, so it rejects appends; free up space outside the \
                 data directory or enlarge the disk; otherwise reduce retention, which permanently deletes the oldest \
                 records"
                    .to_owned()
            }
            0 => return None,
            count => format!(
                "{count} of its replicas ran out of disk space, disk quota or file descriptors and will restart \
                 automatically once these are available; free up space, or raise the limit"
            ),
        };
        Some(self.unhealthy(DISK_FULL, message))
    }

    fn metadata_stopped(&self) -> Option<Condition> {
        let status = self.metadata.raft().status();
        // On a full disk it stops like other replicas, and restarts automatically.
        let failure = status.failure.filter(|_| !status.storage_full)?;
        let message =
            format!("its metadata replica has stopped: {failure}; it restarts automatically once the disk works");
        Some(self.unhealthy("metadata_stopped", message))
    }

    /// Reports that every log syncs its own file because the journal has failed.
    fn journal_failed(&self) -> Option<Condition> {
        let has_failed = self.replicas.environment().engine.stats().writers.journals_out_of_use > 0;
        let message = "its journal is disabled after a failed write or sync, so each log syncs separately and writes \
             are slower; check the disk, free up space if it is full, and then restart the node";
        has_failed.then(|| Condition { unhealthy: false, ..self.unhealthy("journal", message.to_owned()) })
    }

    fn clock_wrong(&self) -> Option<Condition> {
        let message = self.clock.warning()?;
        // The node is still healthy: retention ignores a wrong clock, and nothing else depends on it.
        Some(Condition { unhealthy: false, ..self.unhealthy("clock", message) })
    }

    fn listener_missing(&self) -> Option<Condition> {
        let (node, name) = self.lacking_listener()?;
        let message = format!(
            "it lacks the listener {name}, which node {node} has, so clients of that listener may not reach it; add it \
             to listeners and restart the node"
        );
        // Not unhealthy: this state is normal while a listener is added in a rolling restart.
        Some(Condition { unhealthy: false, ..self.unhealthy("listener_missing", message) })
    }

    fn copy_started(&self) -> Option<Condition> {
        let address = self.directory.recent_copy()?;
        let message = format!(
            "a second process, which advertises {address}, was started with a copy of its data directory and was \
             rejected; make sure that no other copy is started, because it would be accepted while this node is down"
        );
        // Not unhealthy: the copy takes no part in the cluster.
        Some(Condition { unhealthy: false, ..self.unhealthy("duplicate_node", message) })
    }

    fn client_keys_full(&self) -> Option<Condition> {
        let message = "the cluster is near or at its limit of registered and revoked certificates, at which \
             tls.client_ca authenticates nobody; register its certificates as tokens, and remove that setting";
        (self.config.tls.client_ca.is_some() && self.metadata.state().client_keys_left() < CLIENT_KEYS_WARNING)
            .then(|| Condition { unhealthy: false, ..self.unhealthy("client_keys", message.to_owned()) })
    }

    fn replicas_failed(&self) -> Option<Condition> {
        let state = self.metadata.state();
        let (failed, all) = failed(&self.replicas.statuses(), &state);
        let Failed { partition, reason, count } = failed?;
        let topic =
            state.topic(partition.topic).map_or_else(|| partition.topic.to_string(), |row| row.name.to_string());
        let which = format!("partition {} of {topic}: {reason}", partition.index);
        let (kind, message) = match (count, all) {
            (1, false) => ("replicas_failed", format!("one of its replicas has failed: {which}")),
            (_, false) => ("replicas_failed", format!("{count} of its replicas have failed, including {which}")),
            (_, true) => {
                (ALL_FAILED, format!("all of its replicas have failed (is its disk mounted?), including {which}"))
            }
        };
        Some(self.unhealthy(kind, message))
    }

    fn connections_full(&self) -> Option<Condition> {
        (self.client_slots.free() == 0).then(|| {
            let most = self.config.limits.client_connections;
            let message = format!(
                "it has reached its limit of {most} client connections and rejects new ones; close some, or raise \
                 limits.client_connections"
            );
            self.unhealthy(CONNECTIONS_FULL, message)
        })
    }
}

/// Replicas that are not served, or have lost a part of their logs.
#[derive(Debug, PartialEq, Eq)]
struct Failed {
    /// The partition of the first one.
    partition: PartitionId,
    reason: String,
    count: usize,
}

/// Returns the failed replicas, if any, and whether all replicas of the node have failed.
fn failed(statuses: &ReplicaStatuses, state: &MetadataState) -> (Option<Failed>, bool) {
    let failed = statuses.failed().filter_map(|replica| Some((replica.partition, replica.failure.as_ref()?)));
    // Those of a deleted topic are stopped on purpose.
    let mut failed = failed.filter(|(partition, _)| !state.was_deleted(partition.topic));
    let Some((partition, reason)) = failed.next() else { return (None, false) };
    let count = 1 + failed.count();
    (Some(Failed { partition, reason: reason.clone(), count }), count == statuses.count())
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{NodeId, ReplicaId, TopicConfig, TopicId, TopicName};
    use quorate_metadata::{LEVELS, MetadataCommand, NodePlace};

    use super::*;
    use crate::peers::{ReplicaStatus, status::tests::follower};

    #[test]
    fn the_stopped_replicas_of_a_deleted_topic_have_not_failed() {
        let mut state = MetadataState::default();
        let node = NodeId(1);
        let place =
            NodePlace { client_address: "a:1".parse().unwrap(), peer_address: "a:2".parse().unwrap(), rack: None };
        let name = TopicName::parse("orders").unwrap();
        let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
        state.apply(&MetadataCommand::RegisterNode { node, metadata_replica: ReplicaId(1), place, levels: LEVELS }, 1);
        state.apply(&MetadataCommand::CreateTopic { name: name.clone(), config, live: vec![node] }, 2);
        let mut statuses = ReplicaStatuses::default();
        statuses.insert(ReplicaStatus { failure: Some("stopped".to_owned()), ..follower(0) });
        assert!(matches!(failed(&statuses, &state), (Some(Failed { count: 1, .. }), true)));
        state.apply(&MetadataCommand::DeleteTopic { topic: TopicId(1), name }, 3);
        assert_eq!(failed(&statuses, &state), (None, false));
    }
}
