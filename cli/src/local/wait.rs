//! Waits for nodes to respond, to form a cluster, or to exit. Every wait has a timeout.

use std::os::unix::net::UnixStream;
use std::time::Duration;

use futures::future::join_all;
use quorate::{Client, ClusterInfo, NodeState};
use quorate_cluster_config::Address;
use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout};

use super::log_file;
use super::process::ProcessIdentity;
use super::spawn::{self, Started};
use super::state::{LocalCluster, LocalDir, LocalNode};
use crate::error::Failure;

/// The default of `--timeout` for `start` and `restart`.
pub(crate) const START_TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);
/// The time that a node may take to exit after SIGTERM.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(10);
/// The time that the system may take to terminate a process after SIGKILL.
const KILL_WAIT: Duration = Duration::from_secs(5);
const PROCESS_POLL: Duration = Duration::from_millis(20);
const CLUSTER_POLL: Duration = Duration::from_millis(100);
/// The timeout of a request to a node.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Fetches this node's view of the cluster. A response from another node does not count.
pub(crate) async fn probe(node: &LocalNode) -> Result<ClusterInfo, String> {
    let address = node.client_address();
    let socket = node.admin_socket();
    let ask = async {
        let builder = Client::builder().servers(vec![address.clone()]).timeout(PROBE_TIMEOUT);
        // The socket needs no login. Older nodes do not have one, and may leave behind the socket file of a newer
        // build.
        let has_socket = quorate::SocketPath::new(&socket).and_then(UnixStream::connect).is_ok();
        let builder = if has_socket { builder.admin_socket(socket) } else { builder };
        let client = builder.connect().await.map_err(text)?;
        client.cluster_info().await.map_err(text)
    };
    let info = timeout(PROBE_TIMEOUT, ask).await.map_err(|_| format!("{address} is not responding"))??;
    // The client learns the addresses of other nodes and may have asked one of them.
    let answered_by = info.nodes.iter().find(|registered| registered.id == info.answered_by);
    match answered_by {
        Some(answered_by) if answered_by.client_address == address => Ok(info),
        _ => Err(format!("{address} is not yet part of the cluster")),
    }
}

fn text(error: quorate::Error) -> String {
    error.to_string()
}

/// Asks the running nodes which nodes were removed from the cluster in the meantime.
pub(crate) async fn learn(cluster: &mut LocalCluster) {
    // A removed node stops, so if all nodes run, none was removed.
    if cluster.members().all(|node| node.running().is_some() && node.standing.id.is_some()) {
        return;
    }
    let answers = join_all(cluster.nodes.iter().filter(|node| node.running().is_some()).map(probe)).await;
    for info in answers.iter().flatten() {
        cluster.learn(info);
    }
}

/// Waits until every node reports that all nodes are registered and up, and that the metadata group has a leader.
/// Removed nodes shut down automatically; they are marked as removed and not waited for.
pub(crate) async fn until_formed(
    dir: &LocalDir,
    cluster: &mut LocalCluster,
    started: &mut Vec<Started>,
    deadline: Instant,
) -> Result<(), Failure> {
    let mut missing = "no node is responding".to_owned();
    // The number of consecutive nodes that have reported this.
    let mut agreed = 0;
    for turn in 0.. {
        note_removed(dir, cluster, started);
        ensure_running(dir, started)?;
        if Instant::now() >= deadline {
            break;
        }
        let Some(node) = cluster.members().cycle().nth(turn % cluster.nodes.len()) else {
            return Err(Failure::message("all nodes were removed from their clusters, use another --dir"));
        };
        match probe(node).await {
            Ok(info) => {
                cluster.learn(&info);
                match unformed_reason(&info, &cluster.client_addresses()) {
                    None => {
                        agreed += 1;
                        if agreed >= cluster.members().count() {
                            return dir.save(cluster);
                        }
                        continue;
                    }
                    Some(still) => missing = still,
                }
            }
            Err(why) => missing = why,
        }
        agreed = 0;
        sleep(CLUSTER_POLL).await;
    }
    let first = cluster.members().next().map_or(1, |node| node.number);
    let dir_flag = dir.flag();
    Err(Failure::message(format!(
        "the cluster did not form in time, {missing}, see `quorate local logs {first}{dir_flag}`"
    )))
}

/// Waits until every node is up and every partition has a leader and all of its replicas. All running nodes must report
/// that.
pub(crate) async fn until_healthy(cluster: &LocalCluster, deadline: Instant) -> Result<(), Failure> {
    loop {
        let mut missing = None;
        for node in cluster.members().filter(|node| node.running().is_some()) {
            missing = match probe(node).await {
                Ok(info) => unformed_reason(&info, &cluster.client_addresses()).or_else(|| unhealthy_reason(&info)),
                Err(why) => Some(why),
            };
            if missing.is_some() {
                break;
            }
        }
        let Some(missing) = missing else { return Ok(()) };
        if Instant::now() + CLUSTER_POLL >= deadline {
            return Err(Failure::message(format!(
                "the cluster did not become healthy in time, {missing}; no further nodes were restarted, see `quorate \
                 cluster health`"
            )));
        }
        sleep(CLUSTER_POLL).await;
    }
}

fn unhealthy_reason(info: &ClusterInfo) -> Option<String> {
    let leaderless = info.leaderless_partition_count;
    let lacking = info.under_replicated_partition_count;
    (leaderless + lacking > 0)
        .then(|| format!("{leaderless} partitions have no leader and {lacking} are under-replicated"))
}

/// Returns the reason why the cluster in this response has not formed yet, or `None` if it has.
fn unformed_reason(info: &ClusterInfo, expected: &[Address]) -> Option<String> {
    let down = expected
        .iter()
        .find(|&address| !info.nodes.iter().any(|node| node.client_address == *address && node.state == NodeState::Up));
    match down {
        Some(address) => Some(format!("the node at {address} is not up")),
        None => info.metadata_leader.is_none().then(|| "the metadata group has no leader".to_owned()),
    }
}

/// Waits until a restarted node responds.
pub(crate) async fn until_answering(
    dir: &LocalDir,
    node: &LocalNode,
    started: &[Started],
    deadline: Instant,
) -> Result<(), Failure> {
    let mut why = "no response yet".to_owned();
    while Instant::now() < deadline {
        ensure_running(dir, started)?;
        match probe(node).await {
            Ok(_) => return Ok(()),
            Err(reason) => why = reason,
        }
        sleep(CLUSTER_POLL).await;
    }
    ensure_running(dir, started)?;
    let number = node.number;
    let dir_flag = dir.flag();
    Err(Failure::message(format!(
        "node {number} is running but did not respond in time, {why}, see `quorate local logs {number}{dir_flag}`"
    )))
}

/// Marks nodes as removed if they exited because the cluster had removed them.
fn note_removed(dir: &LocalDir, cluster: &mut LocalCluster, started: &mut Vec<Started>) {
    started.retain_mut(|node| {
        let removed =
            !node.process.is_running() && log_file::says_removed_since(&dir.log_path(node.number), node.log_offset);
        if removed {
            cluster.note_removed(node.number);
            // Reaps the process, which would otherwise stay a zombie until this process exits.
            drop(node.child.try_wait());
        }
        !removed
    });
}

fn ensure_running(dir: &LocalDir, started: &[Started]) -> Result<(), Failure> {
    match started.iter().find(|started| !started.process.is_running()) {
        Some(ended) => Err(spawn::exited(dir, ended.number, ended.log_offset)),
        None => Ok(()),
    }
}

/// Sends SIGTERM, waits for up to `grace`, and kills the processes that still run.
pub(crate) async fn stop(processes: &[ProcessIdentity], grace: Duration) -> Result<(), Failure> {
    signal_all(processes, Signal::TERM)?;
    if !until_ended(processes, grace).await {
        kill(processes).await?;
    }
    Ok(())
}

/// Kills processes and waits until they have exited.
pub(crate) async fn kill(processes: &[ProcessIdentity]) -> Result<(), Failure> {
    signal_all(processes, Signal::KILL)?;
    if until_ended(processes, KILL_WAIT).await {
        return Ok(());
    }
    let left: Vec<_> = processes.iter().filter(|process| process.is_running()).map(|p| p.pid.to_string()).collect();
    Err(Failure::message(format!(
        "processes {} did not exit after SIGKILL, they may be blocked on disk I/O",
        left.join(", ")
    )))
}

fn signal_all(processes: &[ProcessIdentity], signal: Signal) -> Result<(), Failure> {
    for process in processes {
        process.signal(signal).map_err(|error| {
            Failure::message(format!("cannot signal process {}, {error}, was it started by another user?", process.pid))
        })?;
    }
    Ok(())
}

async fn until_ended(processes: &[ProcessIdentity], within: Duration) -> bool {
    let deadline = Instant::now() + within;
    while processes.iter().any(ProcessIdentity::is_running) {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(PROCESS_POLL).await;
    }
    true
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::{Child, Command, Stdio};

    use super::*;

    /// A process that runs `script`, prints `ready` and then waits.
    fn shell(script: &str) -> (Child, ProcessIdentity) {
        let script = format!("{script}; echo ready; while :; do sleep 0.05; done");
        let mut child = Command::new("sh").args(["-c", &script]).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let process = ProcessIdentity::of(child.id()).unwrap();
        (child, process)
    }

    #[tokio::test]
    async fn a_process_that_ends_when_asked_is_not_killed() {
        let (mut child, process) = shell("trap 'exit 7' TERM");
        stop(&[process], STOP_GRACE).await.unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(7));
    }

    #[tokio::test]
    async fn a_process_that_does_not_end_when_asked_is_killed() {
        let (mut child, process) = shell("trap '' TERM");
        stop(std::slice::from_ref(&process), Duration::from_millis(100)).await.unwrap();
        assert!(!process.is_running());
        assert_eq!(child.wait().unwrap().code(), None);
    }
}
