//! How many files this process may have open, and whether that can be too few.

use quorate_cluster_config::NodeConfig;
use quorate_log_engine::Shortage;
use quorate_protocol::Condition;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::Member;

/// Files that a replica keeps open: the segment it writes, and for a while the next one.
const FILES_A_REPLICA: u64 = 2;
/// Files of RocksDB, of connections between nodes, of ports and threads, and of running reads and syncs.
const OTHER_FILES: u64 = 256;

/// The limit where the system sets none, or a higher one than a process can really use.
#[cfg(target_os = "macos")]
const FILES_MAX: u64 = 10_240;
#[cfg(not(target_os = "macos"))]
const FILES_MAX: u64 = u64::MAX;

/// Raises the soft limit of open files as far as the process may, and logs that. Most shells and services begin with 1,024, for the
/// sake of old programs; a node needs some for each replica.
pub fn raise_open_files_limit() {
    let before = getrlimit(Resource::Nofile);
    let hard = before.maximum.filter(|maximum| *maximum < FILES_MAX).unwrap_or(FILES_MAX);
    if before.current.is_none_or(|soft| soft >= hard) {
        return;
    }
    match setrlimit(Resource::Nofile, Rlimit { current: Some(hard), maximum: before.maximum }) {
        Ok(()) => tracing::info!(before = before.current, now = hard, "raised the limit of open files"),
        Err(error) => tracing::warn!(%error, limit = before.current, "the limit of open files cannot be raised"),
    }
}

fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// The most replicas that this node opens. A quarter of the files is left for everything else, so that an operator can still reach
/// the node to fix that.
pub fn replicas_max() -> usize {
    usize::try_from(limit() / 4 * 3 / FILES_A_REPLICA).unwrap_or(usize::MAX)
}

/// How many files a node can need at most.
fn needed(config: &NodeConfig, replicas: u64) -> u64 {
    let connections = u64::from(config.limits.client_connections) + u64::from(config.limits.http_connections);
    let settings = u64::from(config.log.open_segments_max) + connections;
    settings + OTHER_FILES + replicas * FILES_A_REPLICA
}

/// The warning for a node that may have `limit` files open, if that can be too few. `postponed` replicas could not be opened, and
/// `waiting` logs cannot begin their next segments.
fn shortage(limit: u64, config: &NodeConfig, replicas: u64, postponed: u64, waiting: u64) -> Option<String> {
    let needed = needed(config, replicas + postponed);
    if needed <= limit && postponed + waiting == 0 {
        return None;
    }
    let waiting = match postponed + waiting {
        0 => String::new(),
        count => format!("{count} of its replicas wait for files; "),
    };
    Some(format!(
        "{waiting}it may have {limit} files open, and its settings and {} replicas can need {needed}: raise the hard limit (LimitNOFILE= of a systemd service, ulimit -Hn in a shell) and restart it, or have fewer partitions",
        replicas + postponed
    ))
}

/// The condition of a member that can run out of open files, or has.
pub(crate) fn condition(member: &Member) -> Option<Condition> {
    let postponed = member.space.postponed().values().filter(|shortage| **shortage == Shortage::Files).count() as u64;
    let running = member.replicas.all_running().len() as u64;
    let waiting = member.replicas.environment().engine.stats().writers.waiting_logs;
    let message = shortage(limit(), &member.config, running, postponed, waiting)?;
    Some(Condition {
        node: member.identity.node,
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
        let enough = needed(&config, 1_000);
        assert_eq!(shortage(enough, &config, 1_000, 0, 0), None);
        let can = shortage(enough, &config, 1_001, 0, 0).unwrap_or_default();
        assert!(can.starts_with(&format!("it may have {enough} files open")) && can.contains("1001 replicas"), "{can}");
        let has = shortage(enough, &config, 11, 2, 1).unwrap_or_default();
        assert!(has.starts_with("3 of its replicas wait") && has.contains("13 replicas"), "{has}");
    }
}
