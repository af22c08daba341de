//! The open file limit of this process, and the condition that warns when it may be too low.

use quorate_cluster_config::NodeConfig;
use quorate_log_engine::Shortage;
use quorate_protocol::Condition;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::JoinedNode;

/// The files used by RocksDB, listeners, threads, and in-flight reads and syncs.
const OTHER_FILES: u64 = 220;
/// The connections to and from one other node: for requests, for pings, and the lanes.
const FILES_PER_PEER: u64 = 18;

/// The limit to use if the system sets none, or a higher one than a process can actually use.
#[cfg(target_os = "macos")]
const FILES_MAX: u64 = 10_240;
#[cfg(not(target_os = "macos"))]
const FILES_MAX: u64 = u64::MAX;

/// Raises the soft open file limit as far as permitted, and logs the change. Most shells and services default to 1,024
/// for compatibility with old applications, but a node needs a file per replica.
pub fn raise_open_files_limit() {
    let before = getrlimit(Resource::Nofile);
    let hard = before.maximum.filter(|maximum| *maximum < FILES_MAX).unwrap_or(FILES_MAX);
    if before.current.is_none_or(|soft| soft >= hard) {
        return;
    }
    match setrlimit(Resource::Nofile, Rlimit { current: Some(hard), maximum: before.maximum }) {
        Ok(()) => tracing::info!(before = before.current, now = hard, "raised the open file limit"),
        Err(error) => tracing::warn!(%error, limit = before.current, "cannot raise the open file limit"),
    }
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// Returns the maximum number of replicas that this node opens. A quarter of the open file limit is reserved for
/// everything else, so that an operator can still reach the node to fix the problem.
pub fn replicas_max() -> usize {
    usize::try_from(limit() / 4 * 3).unwrap_or(usize::MAX)
}

/// Returns the maximum number of open files that a node may need.
fn needed(config: &NodeConfig, peers: u64, replicas: u64) -> u64 {
    let connections = u64::from(config.limits.client_connections) + u64::from(config.limits.http_connections);
    let settings = u64::from(config.log.open_segments_max) + connections;
    settings + OTHER_FILES + peers * FILES_PER_PEER + replicas
}

/// Returns the warning for a node whose open file limit may be too low. `postponed` of its replicas could not be
/// opened, and `waiting` logs cannot create their next segments.
fn shortage(limit: u64, needed: u64, replicas: u64, postponed: u64, waiting: u64) -> Option<String> {
    if needed <= limit && postponed + waiting == 0 {
        return None;
    }
    let waiting = match postponed + waiting {
        0 => String::new(),
        count => format!("{count} of its replicas are waiting for file descriptors; "),
    };
    Some(format!(
        "{waiting}its open file limit is {limit}, but its settings and {replicas} replicas may need {needed}; raise \
         the hard limit (LimitNOFILE= in a systemd unit, ulimit -Hn in a shell) and restart the node, or use fewer \
         partitions"
    ))
}

/// Returns the condition of a node that may run out of file descriptors, or already has.
pub(crate) fn condition(joined: &JoinedNode) -> Option<Condition> {
    let postponed = joined.space.postponed().values().filter(|shortage| **shortage == Shortage::Files).count() as u64;
    let replicas = joined.replicas.count() as u64;
    let waiting = joined.replicas.environment().engine.stats().writers.waiting_logs;
    let peers = joined.directory.nodes().len().saturating_sub(1) as u64;
    let needed = needed(&joined.config, peers, replicas);
    let message = shortage(limit(), needed, replicas, postponed, waiting)?;
    Some(Condition {
        node: joined.identity.node,
        kind: "open_files".to_owned(),
        unhealthy: postponed + waiting > 0,
        message,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_says_when_its_files_can_run_out() {
        let config = NodeConfig::new("/data");
        let enough = needed(&config, 2, 1_000);
        assert!(needed(&config, 63, 0) > enough, "many peers count like many replicas");
        assert_eq!(shortage(enough, enough, 1_000, 0, 0), None);
        let can = shortage(enough, needed(&config, 2, 1_001), 1_001, 0, 0).unwrap_or_default();
        assert!(
            can.starts_with(&format!("its open file limit is {enough},")) && can.contains("1001 replicas"),
            "{can}"
        );
        let has = shortage(enough, enough, 13, 2, 1).unwrap_or_default();
        assert!(has.starts_with("3 of its replicas are waiting") && has.contains("13 replicas"), "{has}");
    }
}
