//! Starts the process of one node.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use quorate_cluster_config::{limits, variable_name};

use super::state::{LocalCluster, LocalDir, LocalNode};
use super::{binary, log_file, process::ProcessIdentity};
use crate::error::Failure;
use crate::variables;

/// A node that was just started.
#[derive(Debug)]
pub(crate) struct Started {
    pub(crate) number: u16,
    pub(crate) process: ProcessIdentity,
    /// The log's size before the start: everything after this offset comes from this process.
    pub(crate) log_offset: u64,
    /// The child process. It must be reaped after it exits, or it stays a zombie while this process runs.
    pub(crate) child: Child,
}

/// Starts node `number` and saves its process id immediately.
pub(crate) fn start(
    program: &Path,
    dir: &LocalDir,
    cluster: &mut LocalCluster,
    number: u16,
) -> Result<Started, Failure> {
    let node = cluster.node(number)?;
    let (bootstrap_args, nodes) = cluster.bootstrap_args(node);
    let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
    let log_path = dir.log_path(number);
    let log_offset = log_file::size(&log_path);
    let share = share_of_cores(cluster.members().count());
    if cluster.context.is_some() {
        dir.hide(number)?;
    }
    let mut child = spawn(program, dir, cluster, node, [bootstrap_args, &nodes.join(",")], share)
        .map_err(|error| Failure::message(format!("cannot start node {number} with {}, {error}", program.display())))?;
    let Some(process) = ProcessIdentity::of(child.id()) else {
        let _ = child.wait();
        return Err(exited(dir, number, log_offset));
    };
    if let Some(node) = cluster.nodes.iter_mut().find(|node| node.number == number) {
        node.process = Some(process.clone());
    }
    if let Err(unrecorded) = dir.save(cluster) {
        // Without a saved id, no later command could stop the process.
        let _ = child.kill().and_then(|()| child.wait());
        return Err(unrecorded);
    }
    Ok(Started { number, process, log_offset, child })
}

/// Returns true if this build of the node supports bootstrapping with a cluster secret.
pub(crate) fn supports_cluster_secret(program: &Path, cluster: &LocalCluster) -> bool {
    cluster.nodes.first().is_some_and(|node| {
        settings_of(command(program, node, ["--seeds", &node.peer_address().to_string()]))
            .contains("cluster_secret_file")
    })
}

/// A failure with the last line that an exited node logged.
pub(crate) fn exited(dir: &LocalDir, number: u16, log_offset: u64) -> Failure {
    let log_path = dir.log_path(number);
    if log_file::says_removed_since(&log_path, log_offset) {
        return dir.removed(number);
    }
    match log_file::last_line_since(&log_path, log_offset) {
        Some(line) => Failure::message(format!("node {number} exited: {line}")),
        None => Failure::message(format!("node {number} exited without output, see {}", log_path.display())),
    }
}

/// Returns the number of threads for each of `nodes` nodes on this machine. One thread per core in every node would
/// waste time on context switches.
fn share_of_cores(nodes: usize) -> usize {
    let cores = thread::available_parallelism().map_or(1, std::num::NonZeroUsize::get);
    (cores / nodes.max(1)).max(1)
}

fn spawn(
    program: &Path,
    dir: &LocalDir,
    cluster: &LocalCluster,
    node: &LocalNode,
    bootstrap_args: [&str; 2],
    threads: usize,
) -> std::io::Result<Child> {
    fs::create_dir_all(&node.data_dir)?;
    let log = File::options().create(true).append(true).open(dir.log_path(node.number))?;
    let mut node_command = command(program, node, bootstrap_args);
    let invitation = dir.invitation(node.number);
    if invitation.exists() {
        node_command.arg("--invitation-file").arg(invitation);
    }
    let secret = dir.cluster_secret(node.number);
    if secret.exists() {
        node_command.arg("--cluster-secret-file").arg(secret);
    }
    for (setting, value) in [
        ("archive.url", &cluster.archive),
        ("archive.restore_from", &cluster.restore_from),
        ("archive.restore_to", &cluster.restore_to),
        ("archive.restore_point", &cluster.restore_point),
    ] {
        node_command.envs(value.as_ref().map(|value| (variable_name(setting), value)));
    }
    let writers = threads.min(limits::WRITER_THREADS_DEFAULT as usize);
    let ours = [
        (CREATE_TOPICS, "true".to_owned()),
        (WORKER_THREADS, threads.to_string()),
        (WRITER_THREADS, writers.to_string()),
    ];
    let known = settings_of(command(program, node, bootstrap_args));
    // Settings from the environment take precedence.
    for (setting, value) in ours.into_iter().filter(|(setting, _)| std::env::var_os(variable_name(setting)).is_none()) {
        if known.lines().any(|line| line.starts_with(setting)) {
            node_command.env(variable_name(setting), value);
        }
    }
    node_command
        .current_dir(dir.node_dir(node.number))
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log)
        // Ctrl-C in the terminal must reach only this process, which then stops the nodes in order.
        .process_group(0)
        .spawn()
}

/// Settings that identify a node and its cluster. If the environment sets them, they are meant for another node.
const IDENTITY_SETTINGS: [&str; 13] = [
    "data_dir",
    "listen",
    "advertise",
    "listeners",
    "peer_listen",
    "peer_advertise",
    "http_listen",
    "seeds",
    "join",
    "standby",
    "open",
    "cluster_secret_file",
    "invitation_file",
];

/// Lets Kafka clients auto-create topics, as they can on a typical development broker.
const CREATE_TOPICS: &str = "kafka.create_topics";

/// Nodes that share a machine need fewer threads than a node on a dedicated machine.
const WORKER_THREADS: &str = "worker_threads";
const WRITER_THREADS: &str = "log.writer_threads";

/// The timeout of `quorate-node config show`.
const SHOWN_WITHIN: Duration = Duration::from_secs(5);

/// Returns the settings that this build of the node supports. An older build would fail to start with a newer setting.
fn settings_of(mut node: Command) -> String {
    node.args(["config", "show"]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let Ok(mut node) = node.spawn() else { return String::new() };
    let shown = node.stdout.take();
    let (sender, settings) = mpsc::channel();
    thread::spawn(move || sender.send(shown.and_then(|shown| std::io::read_to_string(shown).ok())));
    let settings = settings.recv_timeout(SHOWN_WITHIN).ok().flatten();
    // The process has exited or is no longer needed.
    let _ = node.kill().and_then(|()| node.wait());
    settings.unwrap_or_default()
}

fn command(program: &Path, node: &LocalNode, bootstrap_args: [&str; 2]) -> Command {
    let mut command = Command::new(program);
    for key in IDENTITY_SETTINGS {
        command.env_remove(variable_name(key));
    }
    command
        .arg("--data-dir")
        .arg(&node.data_dir)
        .args(["--listen", &node.client_address().to_string()])
        .args(["--peer-listen", &node.peer_address().to_string()])
        .args(["--http-listen", &node.http_address().to_string()])
        .args(bootstrap_args)
        .args(node.rack.iter().flat_map(|rack| ["--rack", rack.as_str()]))
        // Variables of the CLI: an older node would reject them as unknown, and no node needs the secret.
        .env_remove(variables::SERVER)
        .env_remove(variables::TOKEN)
        .env_remove(binary::OVERRIDE_VARIABLE);
    command
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::num::NonZeroU16;

    use super::*;
    use crate::local::ports;

    #[test]
    fn a_node_of_an_older_build_is_not_given_what_it_does_not_know() {
        let shown = |settings: &str| {
            let mut node = Command::new("echo");
            node.arg(settings);
            node
        };
        assert!(settings_of(shown("kafka.create_topics = false  # default")).contains(CREATE_TOPICS));
        assert!(!settings_of(shown("log.journal = true  # default")).contains(CREATE_TOPICS));
        assert_eq!(settings_of(Command::new("/nowhere")), "");
    }

    #[test]
    fn where_another_node_is_does_not_move_a_local_one() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = LocalDir::resolve(Some(temporary.path())).unwrap();
        let base_port = NonZeroU16::new(7101).unwrap();
        let cluster = LocalCluster::new(&dir, base_port, &ports::assign(base_port, 1).unwrap());
        let command = command(Path::new("quorate-node"), cluster.node(1).unwrap(), ["--seeds", "127.0.0.1:7201"]);
        let removed: Vec<_> = command.get_envs().filter(|(_, value)| value.is_none()).map(|(name, _)| name).collect();
        for name in ["QUORATE_ADVERTISE", "QUORATE_PEER_ADVERTISE", "QUORATE_JOIN", "QUORATE_STANDBY"] {
            assert!(removed.iter().any(|removed| *removed == name), "{name} {removed:?}");
        }
        assert!(
            !removed.iter().any(|removed| *removed == "QUORATE_LOG__RESERVE_BYTES"),
            "what tunes a node is taken over"
        );
    }
}
