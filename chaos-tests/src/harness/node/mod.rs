//! One node: a process, or its simulation.

mod host;
mod logs;
mod probe;
mod process;
mod simulated;

use std::{
    fs::{self, File},
    io,
    net::Ipv4Addr,
    os::unix::process::ExitStatusExt,
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::Arc,
    time::Duration,
};

use quorate_faulty_vfs::Disk;
use quorate_log_engine::Vfs;
use serde::Serialize;

use super::{eventually, find_binary, until};
use crate::{node_faults::NodeFaults, proxy::Links};
use host::{Host, Launch, Signal};
use process::ProcessHost;
use simulated::SimulatedHost;

/// Timeout for a node to stop after SIGTERM.
const STOP_MAX: Duration = Duration::from_secs(20);
/// The unit of times in `/proc`. Linux's interface fixes it, independent of the kernel's own clock.
const PROC_TICKS_PER_SECOND: u64 = 100;
/// The number of log lines that are shown when a test fails.
const LOG_LINES_SHOWN: usize = 40;

/// The way in which a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeKind {
    /// The shipped `quorate-node`.
    Shipped,
    /// `quorate-chaos node`: a kill acts like a power cut, syncs can be held, and disk and clock can fail.
    PowerLoss,
    /// The same on threads of this process, with the disk in memory. Pauses and separate logs need virtual time.
    Simulated,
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
    http_port: Option<u16>,
    runner: Box<dyn Host>,
}

impl NodeKind {
    /// The path of the program.
    ///
    /// # Errors
    /// If it was not built.
    pub fn program(self) -> Result<PathBuf, String> {
        match self {
            Self::Shipped => find_binary("quorate-node"),
            Self::PowerLoss => find_binary("quorate-chaos"),
            Self::Simulated => std::env::current_exe().map_err(|error| error.to_string()),
        }
    }
}

impl Node {
    /// A node that is not running yet and keeps all files below `directory`.
    #[must_use]
    pub fn new(kind: NodeKind, directory: &Path, ports: (u16, u16), way_in: WayIn) -> Self {
        Self::on_links(kind, directory, ports, way_in, 1, &Arc::default())
    }

    /// Like [`new`](Self::new). A simulated node has this number on these links.
    #[must_use]
    pub fn on_links(
        kind: NodeKind,
        directory: &Path,
        ports: (u16, u16),
        way_in: WayIn,
        number: u64,
        links: &Arc<Links>,
    ) -> Self {
        let (client_port, peer_port) = ports;
        let data_dir = directory.join("data");
        let log = directory.join("log");
        let (runner, http_port): (Box<dyn Host>, _) = match kind {
            NodeKind::Simulated => {
                (Box::new(SimulatedHost::new(number, Arc::clone(links))), super::free_ports(1).pop())
            }
            _ => (Box::new(ProcessHost { kind, data_dir: data_dir.clone(), child: None }), None),
        };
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
            http_port,
            runner,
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

    /// The HTTP address of a simulated node. Other nodes have none, unless their settings say so.
    #[must_use]
    pub fn http_address(&self) -> Option<String> {
        self.http_port.map(|port| format!("{}:{port}", self.host))
    }

    /// Starts the process.
    ///
    /// # Panics
    /// If it runs already or cannot be started.
    pub fn start(&mut self) {
        assert!(!self.is_running(), "the node is already running");
        self.log_before = self.log_bytes();
        self.launch().unwrap_or_else(|error| panic!("cannot start a node: {error}"));
    }

    fn launch(&mut self) -> io::Result<()> {
        if let Some(directory) = self.log.parent() {
            fs::create_dir_all(directory)?;
        }
        let log = File::options().create(true).append(true).open(&self.log)?;
        let data_dir = self.data_dir.to_string_lossy().into_owned();
        let mut flags =
            vec![("data_dir", data_dir), ("listen", self.own_client_address()), ("peer_listen", self.peer_address())];
        flags.extend(self.peer_advertise.clone().map(|address| ("peer_advertise", address)));
        let mut variables = vec![("QUORATE_HTTP_LISTEN", self.http_address().unwrap_or_else(|| "off".to_owned()))];
        // Only this run reaches its namespaces.
        variables.extend((!self.host.is_loopback()).then(|| ("QUORATE_OPEN", "true".to_owned())));
        variables.extend(self.advertise.clone().map(|address| ("QUORATE_ADVERTISE", address)));
        match &self.way_in {
            WayIn::Seeds(seeds) => flags.push(("seeds", seeds.clone())),
            WayIn::Join(nodes) => variables.push(("QUORATE_JOIN", nodes.clone())),
            WayIn::Standby => variables.push(("QUORATE_STANDBY", "true".to_owned())),
        }
        let variables = variables.into_iter().map(|(name, value)| (name.to_owned(), value));
        let variables = variables.chain(self.settings.iter().cloned()).collect();
        self.runner.start(Launch { flags, variables, namespace: self.namespace.as_deref(), log })
    }

    fn or_panic<T>(&self, what: &str, done: io::Result<T>) -> T {
        done.unwrap_or_else(|error| panic!("cannot {what} the node at {}: {error}", self.client_address()))
    }

    /// Kills the process like a crash, if it runs.
    ///
    /// # Panics
    /// If it cannot be killed.
    pub fn kill_9(&mut self) {
        let killed = self.runner.kill();
        self.or_panic("kill", killed);
    }

    /// Sends the kill without waiting for the end. [`kill_9`](Self::kill_9) must follow.
    pub fn begin_to_kill(&self) {
        self.signal(Signal::Kill);
    }

    /// Asks the process to stop and waits until it has.
    ///
    /// # Panics
    /// If it does not stop, or not with exit code 0.
    pub async fn stop(&mut self) {
        self.signal(Signal::Terminate);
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
        self.signal(Signal::Terminate);
    }

    /// Returns `Some` once the process has stopped after being asked to, with an error if its exit code is not 0.
    pub fn has_stopped(&mut self) -> Option<Result<(), String>> {
        let status = self.unexpected_exit()?;
        let is_well = status.success() || self.ended_before_it_began(status);
        Some(if is_well { Ok(()) } else { Err(format!("it stopped with {status}")) })
    }

    /// Returns true if SIGTERM ended the process before the program could handle it. Then it has not logged anything.
    fn ended_before_it_began(&self, status: ExitStatus) -> bool {
        status.signal() == Some(rustix::process::Signal::TERM.as_raw()) && self.log_bytes() == self.log_before
    }

    fn log_bytes(&self) -> u64 {
        fs::metadata(&self.log).map_or(0, |log| log.len())
    }

    /// Pauses the process until [`resume`](Self::resume).
    pub fn pause(&self) {
        self.signal(Signal::Pause);
    }

    /// Resumes a paused process.
    pub fn resume(&self) {
        self.signal(Signal::Resume);
    }

    fn signal(&self, signal: Signal) {
        self.or_panic("signal", self.runner.signal(signal));
    }

    /// Returns true if the node has a process, which may have ended in the meantime.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.runner.is_running()
    }

    /// Returns the exit status of the process if it exited without being stopped by the harness.
    ///
    /// # Panics
    /// If the system does not report it.
    pub fn unexpected_exit(&mut self) -> Option<ExitStatus> {
        let status = self.runner.exit_status();
        self.or_panic("check", status)
    }

    /// Waits until the process has exited without being stopped.
    ///
    /// # Panics
    /// If it does not.
    pub async fn exited(&mut self, within: Duration) -> ExitStatus {
        assert!(self.is_running(), "the node is not running");
        let has_exited = async || self.unexpected_exit().ok_or_else(|| "it is still running".to_owned());
        let status = until("the process exits", within, has_exited).await;
        self.kill_9();
        status
    }

    /// Holds or releases the syncs of a node that is not [`NodeKind::Shipped`].
    ///
    /// # Panics
    /// If the file system fails.
    pub fn hold_sync(&self, held: bool) {
        self.or_panic("hold the syncs of", self.runner.hold_sync(held));
    }

    /// Sets the current faults of a node that is not [`NodeKind::Shipped`]. They replace earlier ones.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn set_faults(&self, faults: NodeFaults) -> Result<(), String> {
        self.runner.set_faults(faults).map_err(|error| format!("{}: {error}", self.data_dir.display()))
    }

    /// Returns a file system for reading the logs. That of a simulated node is a snapshot.
    #[must_use]
    pub fn files(&self) -> Arc<dyn Vfs> {
        self.runner.files()
    }

    /// Returns the disk of a simulated node. Faults injected into it last until the next start or `set_faults`.
    #[must_use]
    pub fn disk(&self) -> Option<&Disk> {
        self.runner.disk()
    }

    /// Returns the number of rows in the key-value store of a simulated node.
    #[must_use]
    pub fn store_rows(&self) -> Option<usize> {
        self.runner.store_rows()
    }

    /// Changes the bytes of a file of the logs.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn alter_file(&self, path: &Path, alter: impl Fn(&mut Vec<u8>)) -> io::Result<()> {
        self.runner.alter_file(path, &alter)
    }

    /// Deletes all data of a node that is not running.
    ///
    /// # Errors
    /// If the file system fails.
    pub fn wipe(&mut self) -> io::Result<()> {
        self.runner.wipe();
        if self.data_dir.exists() { fs::remove_dir_all(&self.data_dir) } else { Ok(()) }
    }

    /// Limits the process to `more` open files beyond its current ones. `None` lifts the limit as far as allowed.
    ///
    /// # Panics
    /// If the system refuses.
    #[cfg(target_os = "linux")]
    pub fn limit_files(&self, more: Option<usize>) {
        use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit};
        let pid = self.runner.pid().unwrap_or_else(|| panic!("the node is not running"));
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
        cpu_time(&self.runner.pid()?.to_string(), 14)
    }

    /// The memory of the process, or `None` without `/proc`.
    #[must_use]
    pub fn memory(&self) -> Option<Memory> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.runner.pid()?)).ok()?;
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
        let replicas = self.data_dir.join("replicas");
        let names = self.files().list(&replicas).unwrap_or_default();
        let mut directories: Vec<PathBuf> =
            names.iter().filter(|name| name.starts_with("replica-")).map(|name| replicas.join(name)).collect();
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
        // The process may have ended already.
        drop(self.runner.kill());
    }
}

/// The CPU time of all child processes that have ended, or `None` without `/proc`.
#[must_use]
pub fn children_cpu_time() -> Option<Duration> {
    cpu_time("self", 16)
}

/// Returns the sum of this field of `/proc/PID/stat` and the next, which are a user time and a system time.
fn cpu_time(process: &str, field: usize) -> Option<Duration> {
    let stat = fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    // Field 3 follows the name, which is in parentheses.
    let mut times = stat.rsplit_once(')')?.1.split_whitespace().skip(field - 3).map(str::parse::<u64>);
    let ticks = times.next()?.ok()? + times.next()?.ok()?;
    Some(Duration::from_millis(ticks * 1000 / PROC_TICKS_PER_SECOND))
}
