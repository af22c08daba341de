//! Conditions: what an operator should know or fix. Each node reports its own, and any node can list those of all nodes.
//!
//! This file has the conditions that keep clients from writing or reading. Their messages contain no figures that change all the
//! time, since each change is reported to everyone who watches the cluster.

use quorate_cluster_config::PartitionId;
use quorate_protocol::Condition;

use super::{certificate_expiry, exposure};
use crate::{
    Member, open_files,
    peers::{NodeReport, NodeStatus},
    planner::removals,
};

/// The kind of condition under which a node takes no records, but still serves reads and trims.
const DISK_FULL: &str = "disk_full";
/// The kinds of conditions that keep a whole node from serving clients. Other nodes may serve them meanwhile.
const CANNOT_SERVE: [&str; 4] = [DISK_FULL, "metadata_stopped", "all_replicas_failed", "client_connections_full"];

impl Member {
    /// This node's report to the others.
    pub(crate) fn report(&self) -> NodeReport {
        let (clock_ms, shared_since_ms) = (self.clock.own_ms(), self.clock.since_ms());
        NodeReport { clock_ms, shared_since_ms, conditions: self.own_conditions() }
    }

    /// The conditions of all nodes that are up.
    pub fn conditions(&self) -> Vec<Condition> {
        let mut conditions = self.own_conditions();
        conditions
            .extend(self.peer_statuses.reports().values().flat_map(|reported| reported.report.conditions.clone()));
        conditions.sort();
        conditions
    }

    /// Why clients should use another node; `None` if this one can serve them.
    pub fn cannot_serve(&self) -> Option<String> {
        self.obstacles().next().map(|condition| condition.message)
    }

    /// Why even clients that only read and trim should use another node; `None` if this one can serve them.
    pub fn cannot_serve_readers(&self) -> Option<String> {
        self.obstacles().find(|condition| condition.kind != DISK_FULL).map(|condition| condition.message)
    }

    fn obstacles(&self) -> impl Iterator<Item = Condition> {
        self.own_conditions().into_iter().filter(|condition| CANNOT_SERVE.contains(&condition.kind.as_str()))
    }

    /// The current conditions of this node.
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
            removals::condition(self),
            exposure::condition(self),
            certificate_expiry::condition(self),
        ];
        found.into_iter().flatten().chain(self.noted.all()).collect()
    }

    fn unhealthy(&self, kind: &str, message: String) -> Condition {
        let message = message.split(['\n', '\r']).map(str::trim).collect::<Vec<_>>().join(" ");
        Condition { node: self.identity.node, kind: kind.to_owned(), unhealthy: true, message }
    }

    fn disk_full(&self) -> Option<Condition> {
        let message = match self.space.without_room() {
            _ if self.space.is_low() => {
                "its disk has less room than log.reserve_bytes, so it takes no records; make room, or lower retention"
                    .to_owned()
            }
            0 => return None,
            count => format!(
                "{count} of its replicas stopped for want of disk room, quota or open files: they go on by themselves once there are some; make room, or raise the limit"
            ),
        };
        Some(self.unhealthy(DISK_FULL, message))
    }

    fn metadata_stopped(&self) -> Option<Condition> {
        let status = self.metadata.raft().status();
        // On a full disk it stops like other replicas, and starts again by itself.
        let failure = status.failure.filter(|_| !status.storage_full)?;
        let message = format!("its replica of the metadata has stopped: {failure}; restart the node");
        Some(self.unhealthy("metadata_stopped", message))
    }

    /// Reports that every log syncs its own file because the journal has failed.
    fn journal_failed(&self) -> Option<Condition> {
        let has_failed = self.replicas.environment().engine.stats().writers.journals_out_of_use > 0;
        let message = "after a failed write or sync, its logs cannot share their syncs any more, so writes take longer; check its disk and restart it";
        has_failed.then(|| Condition { unhealthy: false, ..self.unhealthy("journal", message.to_owned()) })
    }

    fn clock_wrong(&self) -> Option<Condition> {
        let message = self.clock.complaint()?;
        // The node is healthy all the same: retention ignores a wrong clock, and nothing else depends on it.
        Some(Condition { unhealthy: false, ..self.unhealthy("clock", message) })
    }

    fn listener_missing(&self) -> Option<Condition> {
        let (node, name) = self.lacking_listener()?;
        let message = format!(
            "it lacks the listener {name}, which node {node} has, so clients of that listener may not reach it; add it to listeners and restart the node"
        );
        // Every cluster passes through this while it gets a listener, one node after the other.
        Some(Condition { unhealthy: false, ..self.unhealthy("listener_missing", message) })
    }

    fn replicas_failed(&self) -> Option<Condition> {
        let (failed, all) = self.look_at_status(failed)?;
        let Failed { partition, reason, count } = failed?;
        let state = self.metadata.state();
        let topic =
            state.topic(partition.topic).map_or_else(|| partition.topic.to_string(), |row| row.name.to_string());
        let which = format!("that of partition {} of {topic}: {reason}", partition.index);
        let (kind, message) = match (count, all) {
            (1, false) => ("replicas_failed", format!("one of its replicas has failed, {which}")),
            (_, false) => ("replicas_failed", format!("{count} of its replicas have failed, first {which}")),
            (_, true) => {
                ("all_replicas_failed", format!("all of its replicas have failed, is its disk mounted? First {which}"))
            }
        };
        Some(self.unhealthy(kind, message))
    }

    fn connections_full(&self) -> Option<Condition> {
        (self.client_slots.free() == 0).then(|| {
            let most = self.config.limits.client_connections;
            let message = format!(
                "it has {most} connections of clients and refuses others; close some, or raise limits.client_connections"
            );
            self.unhealthy("client_connections_full", message)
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

/// The replicas that have failed, if any, and whether all replicas of the node have.
fn failed(status: &NodeStatus) -> (Option<Failed>, bool) {
    let mut failed = status.replicas.iter().filter_map(|replica| Some((replica.partition, replica.failure.as_ref()?)));
    let Some((partition, reason)) = failed.next() else { return (None, false) };
    let count = 1 + failed.count();
    (Some(Failed { partition, reason: reason.clone(), count }), count == status.replicas.len())
}
