//! One node process.

use std::{
    fs::{self, File},
    io,
    net::Ipv4Addr,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::{Child, Command, ExitStatus, Stdio},
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process};
use serde::Serialize;

use super::{eventually, find_binary, until};
use crate::node_faults::NodeFaults;

/// Timeout for a node to stop after SIGTERM.
const STOP_MAX: Duration = Duration::from_secs(20);
/// The unit of times in `/proc`. Linux's interface fixes it, independent of the kernel's own clock.
const PROC_TICKS_PER_SECOND: u64 = 100;
/// The number of log lines that are shown when a test fails.
const LOG_LINES_SHOWN: usize = 40;

/// The binary that runs a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeKind {
    /// The shipped `quorate-node`.
    Shipped,
    /// `quorate-chaos node`: a kill acts like a power cut, syncs can be held, and disk and clock can fail.
    PowerLoss,
}

/// The way in which a node without data enters a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WayIn {
    /// It forms a cluster with the nodes at these peer addresses, separated by commas.
    Seeds(String),
    /// It joins the cluster of the nodes at these peer addresses, separated by commas.
    Join(String),
    /// It waits to be added.
    Standby,
}

/// The resident memory of a process, without swapped pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Memory {
    /// The current size, in bytes.
    pub bytes: u64,
    /// The greatest size so far, in bytes.
    pub peak_bytes: u64,
}

/// A node, running or not. Its process is killed when it is dropped.
#[derive(Debug)]
pub struct Node {
    /// The binary that runs it.
    pub kind: NodeKind,
    /// The address it listens at.
    pub host: Ipv4Addr,
    /// The file of its network namespace, or `None` for that of this process.
    pub namespace: Option<String>,
    /// The port for clients.
    pub client_port: u16,
    /// The port for peers.
    pub peer_port: u16,
    /// The directory of its data.
    pub data_dir: PathBuf,
    /// The way in which it enters a cluster.
    pub way_in: WayIn,
    /// The address that it advertises to peers, if not its own port.
    pub peer_advertise: Option<String>,
    /// The address that it advertises to clients, if not its own port.
    pub advertise: Option<String>,
    /// Settings, as environment variables: `QUORATE_A__B` and a value.
    pub settings: Vec<(String, String)>,
    log: PathBuf,
    /// The length of its log when its process was started.
    log_before: u64,
    child: Option<Child>,
}

impl NodeKind {
    /// The path of the program.
    ///
    /// # Errors
    /// If it was not built.
    pub fn program(self) -> Result<PathBuf, String> {
        find_binary(match self {
            Self::Shipped => "quorate-node",
            Self::PowerLoss => "quorate-chaos",
        })
    }
}

impl Node {
    /// A node that is not running yet and keeps all files below `directory`.
    #[must_use]
    pub fn new(kind: NodeKind, directory: &Path, ports: (u16, u16), way_in: WayIn) -> Self {
        let (client_port, peer_port) = ports;
        let (data_dir, log) = (directory.join("data"), directory.join("log"));
        Self {
            kind,
            host: Ipv4Addr::LOCALHOST,
            namespace: None,
            client_port,
            peer_port,
            data_dir,
            way_in,
            peer_advertise: None,
            advertise: None,
            settings: Vec::new(),
            log,
            log_before: 0,
            child: None,
        }
    }

    /// The address at which clients reach the node.
    #[must_use]
    pub fn client_address(&self) -> String {
        self.advertise.clone().unwrap_or_else(|| self.own_client_address())
    }

    /// The client address of the node itself, not the advertised one.
    #[must_use]
    pub fn own_client_address(&self) -> String {
        format!("{}:{}", self.host, self.client_port)
    }

    /// The peer address of the node itself.
    #[must_use]
    pub fn peer_address(&self) -> String {
        format!("{}:{}", self.host, self.peer_port)
    }

    /// Starts the process.
    ///
    /// # Panics
    /// If it runs already or cannot be started.
    pub fn start(&mut self) {
        assert!(self.child.is_none(), "the node is already running");
        self.log_before = self.log_bytes();
        let child = self.spawn().unwrap_or_else(|error| panic!("cannot start a node: {error}"));
        self.child = Some(child);
    }

    fn spawn(&self) -> io::Result<Child> {
        let program = self.kind.program().map_err(io::Error::other)?;
        if let Some(directory) = self.log.parent() {
            fs::create_dir_all(directory)?;
        }
        let log = File::options().create(true).append(true).open(&self.log)?;
        let mut command = match &self.namespace {
            // `nsenter` replaces itself with the program, so the process id stays the same.
            Some(namespace) => {
                let mut command = Command::new("nsenter");
                command.arg(format!("--net={namespace}")).arg("--").arg(program);
                command
            }
            None => Command::new(program),
        };
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_")) {
            command.env_remove(name);
        }
        if self.kind == NodeKind::PowerLoss {
            command.arg("node");
        }
        command.arg("--data-dir").arg(&self.data_dir).args(["--listen", &self.own_client_address()]);
        command.args(["--peer-listen", &self.peer_address()]).env("QUORATE_HTTP_LISTEN", "off");
        if !self.host.is_loopback() {
            // Only this run reaches its namespaces.
            command.env("QUORATE_OPEN", "true");
        }
        match &self.way_in {
            WayIn::Seeds(seeds) => command.args(["--seeds", seeds]),
            WayIn::Join(nodes) => command.env("QUORATE_JOIN", nodes),
            WayIn::Standby => command.env("QUORATE_STANDBY", "true"),
        };
        command.args(self.peer_advertise.iter().flat_map(|address| ["--peer-advertise", address]));
        if let Some(address) = &self.advertise {
            command.env("QUORATE_ADVERTISE", address);
        }
        command.envs(self.settings.iter().map(|(name, value)| (name, value)));
        // A node of this kind exits when its stdin is closed, that is, when this process exits.
        let stdin = if self.kind == NodeKind::PowerLoss { Stdio::piped() } else { Stdio::null() };
        command.stdin(stdin).stdout(log.try_clone()?).stderr(log).spawn()
    }

    /// Kills the process like a crash, if it runs.
    ///
    /// # Panics
    /// If it cannot be killed.
    pub fn kill_9(&mut self) {
        if let Some(mut child) = self.child.take() {
            let ended = child.kill().and_then(|()| child.wait());
            ended.unwrap_or_else(|error| panic!("cannot kill process {}: {error}", child.id()));
        }
    }

    /// Sends the kill without waiting for the end. [`kill_9`](Self::kill_9) must follow.
    pub fn begin_to_kill(&self) {
        self.signal(Signal::KILL);
    }

    /// Asks the process to stop and waits until it has.
    ///
    /// # Panics
    /// If it does not stop, or not with exit code 0.
    pub async fn stop(&mut self) {
        self.signal(Signal::TERM);
        let status = self.exited(STOP_MAX).await;
        assert!(status.success(), "the node stopped with {status}: {}", self.log_tail());
    }

    /// Like [`stop`](Self::stop), but kills the process if it does not stop.
    ///
    /// # Errors
    /// If it does not stop, or not with exit code 0.
    pub async fn try_stop(&mut self) -> Result<(), String> {
        self.begin_to_stop();
        let stopped = eventually("the process exits", STOP_MAX, async || {
            self.has_stopped().ok_or_else(|| "it is still running".to_owned())
        });
        let stopped = stopped.await.and_then(|(stopped, _)| stopped);
        self.kill_9();
        stopped
    }

    /// Asks the process to stop, without waiting for its end.
    pub fn begin_to_stop(&self) {
        self.signal(Signal::TERM);
    }

    /// Returns `Some` once the process has stopped after being asked to, with an error if its exit code is not 0.
    pub fn has_stopped(&mut self) -> Option<Result<(), String>> {
        let status = self.unexpected_exit()?;
        let is_well = status.success() || self.ended_before_it_began(status);
        Some(if is_well { Ok(()) } else { Err(format!("it stopped with {status}")) })
    }

    /// Returns true if SIGTERM ended the process before the program could handle it. Then it has not logged anything.
    fn ended_before_it_began(&self, status: ExitStatus) -> bool {
        status.signal() == Some(Signal::TERM.as_raw()) && self.log_bytes() == self.log_before
    }

    fn log_bytes(&self) -> u64 {
        fs::metadata(&self.log).map_or(0, |log| log.len())
    }

    /// Pauses the process until [`resume`](Self::resume).
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes a paused process.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = self.child.as_ref().and_then(|child| Pid::from_raw(i32::try_from(child.id()).ok()?));
        let pid = pid.unwrap_or_else(|| panic!("the node is not running"));
        kill_process(pid, signal).unwrap_or_else(|error| panic!("cannot signal process {pid:?}: {error}"));
    }

    /// Returns true if the node has a process, which may have ended in the meantime.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Returns the exit status of the process if it exited without being stopped by the harness.
    ///
    /// # Panics
    /// If the system does not report it.
    pub fn unexpected_exit(&mut self) -> Option<ExitStatus> {
        let looked = self.child.as_mut().map_or(Ok(None), Child::try_wait);
        looked
            .unwrap_or_else(|error| panic!("cannot check the status of the node at {}: {error}", self.client_address()))
    }

    /// Waits until the process has exited without being stopped.
    ///
    /// # Panics
    /// If it does not.
    pub async fn exited(&mut self, within: Duration) -> ExitStatus {
        // The node keeps the process until it has exited, so that a timeout does not leave it running.
        let child = self.child.as_mut().unwrap_or_else(|| panic!("the node is not running"));
        let looked = until("the process exits", within, async || match child.try_wait() {
            Ok(Some(status)) => Ok(status),
            Ok(None) => Err("it is still running".to_owned()),
            Err(error) => Err(error.to_string()),
        });
        let (status, _) = looked.await;
        self.child = None;
        status
    }

    /// Holds or releases the syncs of a [`NodeKind::PowerLoss`] node.
    ///
    /// # Panics
    /// If the file system fails.
    pub fn hold_sync(&self, held: bool) {
        let path = self.data_dir.join(crate::power_loss::HOLD_SYNC);
        let done = if held { fs::write(&path, b"") } else { fs::remove_file(&path) };
        done.unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    }

    /// Sets the current faults of a [`NodeKind::PowerLoss`] node. They replace earlier ones.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn set_faults(&self, faults: NodeFaults) -> Result<(), String> {
        faults.install(&self.data_dir).map_err(|error| format!("{}: {error}", self.data_dir.display()))
    }

    /// Limits the process to `more` open files beyond its current ones. `None` lifts the limit as far as allowed.
    ///
    /// # Panics
    /// If the system refuses.
    #[cfg(target_os = "linux")]
    pub fn limit_files(&self, more: Option<usize>) {
        use rustix::process::{Resource, Rlimit, getrlimit, prlimit};
        let pid = self.child.as_ref().map(Child::id).unwrap_or_else(|| panic!("the node is not running"));
        let is_free = |number: &u64| !Path::new(&format!("/proc/{pid}/fd/{number}")).exists();
        let maximum = getrlimit(Resource::Nofile).maximum;
        // The limit applies to file numbers, and new files get the lowest free number.
        let current = more.and_then(|more| (0..).filter(is_free).nth(more)).or(maximum);
        let limited =
            prlimit(i32::try_from(pid).ok().and_then(Pid::from_raw), Resource::Nofile, Rlimit { current, maximum });
        limited.unwrap_or_else(|error| panic!("cannot limit the files of process {pid}: {error}"));
    }

    /// The CPU time that the process has used, or `None` without `/proc`.
    #[must_use]
    pub fn cpu_time(&self) -> Option<Duration> {
        let stat = fs::read_to_string(format!("/proc/{}/stat", self.child.as_ref()?.id())).ok()?;
        // After the name in parentheses come the state, which is field 3, and user and system time, fields 14 and 15.
        let mut times = stat.rsplit_once(')')?.1.split_whitespace().skip(11).take(2).map(str::parse::<u64>);
        let ticks = times.next()?.ok()? + times.next()?.ok()?;
        Some(Duration::from_millis(ticks * 1000 / PROC_TICKS_PER_SECOND))
    }

    /// The memory of the process, or `None` without `/proc`.
    #[must_use]
    pub fn memory(&self) -> Option<Memory> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.as_ref()?.id())).ok()?;
        let bytes = |field: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(field))?;
            // The unit is written kB and means 1,024 bytes.
            line.trim().strip_suffix("kB")?.trim().parse::<u64>().ok().map(|kib| kib << 10)
        };
        Some(Memory { bytes: bytes("VmRSS:")?, peak_bytes: bytes("VmHWM:")? })
    }

    /// The directories of its replicas.
    #[must_use]
    pub fn replica_directories(&self) -> Vec<PathBuf> {
        let Ok(entries) = fs::read_dir(self.data_dir.join("replicas")) else { return Vec::new() };
        let mut directories: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
        directories.sort();
        directories
    }

    /// Everything that its processes logged.
    #[must_use]
    pub fn log(&self) -> String {
        fs::read(&self.log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
    }

    /// The end of [`log`](Self::log).
    #[must_use]
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..].join("\n")
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("--- last log lines of the node at {}:\n{}", self.client_address(), self.log_tail());
        }
        if let Some(mut child) = self.child.take() {
            // The process may have ended already.
            let _ = child.kill().and_then(|()| child.wait());
        }
    }
}
