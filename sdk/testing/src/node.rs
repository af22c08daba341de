//! A node that runs on its own threads, with an in-memory disk and key-value store that survive restarts.

use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_cluster_config::{ExtendedConfig, NodeConfig};
use quorate_faulty_vfs::{Disk, PowerCut};
use quorate_node::{
    Build, DataDirError, Expulsion, MemoryStore, Node, NodeError, OpenArchive, OpenStore, Seams, runtime_builder,
};
use quorate_scheduler::Process;
use tokio::{
    runtime::{Runtime, RuntimeFlavor},
    sync::{Notify, oneshot, watch},
};

use crate::{
    clock::TestClock,
    network::{Interface, Links},
};

/// The time that the directory of a killed node may stay locked, until its last task exits.
const RELEASED_WITHIN: Duration = Duration::from_secs(10);
const RELEASED_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Worker threads of a node, unless its settings say otherwise.
const THREADS: u32 = 2;
/// Small, so that the regions of the journal are written again and again between two power cuts.
const JOURNAL_REGION_BYTES: u64 = 32 << 10;

/// A node, running or not.
#[derive(Debug)]
pub struct TestNode {
    /// Its number on the links.
    pub number: u64,
    /// The network.
    pub links: Arc<Links>,
    /// The disk of its logs.
    pub disk: Disk,
    /// Its key-value store.
    pub store: Arc<MemoryStore>,
    /// Its wall clock.
    pub clock: Arc<TestClock>,
    /// The stores of its archive.
    pub archive: OpenArchive,
    /// The versions that it reports as supported.
    pub build: Build,
    /// The size of a region of its journal.
    pub journal_region_bytes: u64,
    /// Its further settings.
    pub extended: ExtendedConfig,
    running: Option<Running>,
}

/// The state of a started node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Phase {
    /// It has not joined its cluster yet.
    Starting,
    /// It has joined.
    Joined,
    /// It has exited, with an error if the real program would have.
    Exited(Result<(), String>),
}

#[derive(Debug)]
struct Running {
    threads: Option<Threads>,
    process: Process,
    interface: Interface,
    stop: Arc<Notify>,
    phase: watch::Receiver<Phase>,
}

/// Asynchronous code may drop this, and must not wait for the node's threads.
impl Drop for Running {
    fn drop(&mut self) {
        self.interface.shut_down();
        self.process.resume();
        match self.threads.take() {
            Some(Threads::Many(runtime)) => runtime.shutdown_background(),
            Some(Threads::One(alive)) => drop(alive),
            None => {}
        }
    }
}

/// The worker threads of a node.
#[derive(Debug)]
enum Threads {
    Many(Runtime),
    /// It owns the runtime, and shuts it down when this is dropped.
    One(oneshot::Sender<()>),
}

impl Threads {
    /// Gives a runtime a thread, unless it has its own.
    fn start(runtime: Runtime, name: String) -> io::Result<Self> {
        if runtime.handle().runtime_flavor() != RuntimeFlavor::CurrentThread {
            return Ok(Self::Many(runtime));
        }
        let (alive, dropped) = oneshot::channel();
        std::thread::Builder::new().name(name).spawn(move || {
            drop(runtime.block_on(dropped));
            runtime.shutdown_background();
        })?;
        Ok(Self::One(alive))
    }
}

impl TestNode {
    /// Creates a node with an empty disk.
    #[must_use]
    pub fn new(number: u64, links: Arc<Links>) -> Self {
        Self {
            number,
            links,
            disk: Default::default(),
            store: Default::default(),
            clock: Default::default(),
            archive: Default::default(),
            build: Default::default(),
            journal_region_bytes: JOURNAL_REGION_BYTES,
            extended: ExtendedConfig::default(),
            running: None,
        }
    }

    /// Starts the node, whose threads will belong to `process`. Returns immediately. The data directory of `config` is
    /// a real one, but holds only the lock file and the node key.
    ///
    /// # Errors
    /// If its threads cannot be created.
    pub fn start(&mut self, config: NodeConfig, process: Process) -> io::Result<()> {
        let mut builder = runtime_builder(config.worker_threads.or(Some(THREADS)));
        let name = format!("quorate-node-{}", self.number);
        let runtime = process.enter(|| builder.thread_name(&name).build())?;
        let interface = Interface::new(self.number, Arc::clone(&self.links));
        let store = self.store.mount();
        let seams = Seams {
            vfs: self.disk.vfs(),
            store: OpenStore::new(move |_| Ok(Arc::clone(&store))),
            net: Arc::new(interface.clone()),
            clock: self.clock.clone(),
            archive: self.archive.clone(),
            build: self.build,
            journal_region_bytes: self.journal_region_bytes,
        };
        let stop = Arc::new(Notify::new());
        let (report, phase) = watch::channel(Phase::Starting);
        let stopped = Arc::clone(&stop);
        let own_interface = interface.clone();
        let extended = self.extended.clone();
        runtime.spawn(async move {
            let ended = serve(config, extended, seams, &stopped, &report).await;
            own_interface.shut_down();
            report.send_replace(Phase::Exited(ended.inspect_err(|why| tracing::error!("{why}"))));
        });
        let threads = process.enter(|| Threads::start(runtime, name))?;
        self.running = Some(Running { threads: Some(threads), process, interface, stop, phase });
        Ok(())
    }

    /// Returns the state, or `None` if the node was not started or has been killed or reaped.
    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        let phase = &self.running.as_ref()?.phase;
        let current = phase.borrow().clone();
        let has_panicked = phase.has_changed().is_err() && !matches!(*phase.borrow(), Phase::Exited(_));
        Some(if has_panicked { Phase::Exited(Err("it panicked".to_owned())) } else { current })
    }

    /// Waits until the node has left the phases for which `is_waiting` holds.
    pub async fn wait_while(&self, is_waiting: fn(&Phase) -> bool) -> Option<Phase> {
        let mut phase = self.running.as_ref()?.phase.clone();
        drop(phase.wait_for(|phase| !is_waiting(phase)).await);
        self.phase()
    }

    /// Returns the simulated process of a started node.
    #[must_use]
    pub fn process(&self) -> Option<Process> {
        self.running.as_ref().map(|running| running.process)
    }

    /// Asks the node to shut down gracefully: it transfers its leaderships first.
    pub fn begin_stop(&self) {
        self.running.iter().for_each(|running| running.stop.notify_one());
    }

    /// Ends the threads of a node that has exited.
    pub fn reap(&mut self) {
        self.running = None;
    }

    /// Simulates a power failure. `cut` determines which unsynced data survives on the disk. The key-value store loses
    /// all unsynced data.
    pub fn kill(&mut self, cut: PowerCut) {
        if let Some(running) = self.running.take() {
            running.interface.shut_down();
            self.disk.power_cut(cut);
            self.store.crash();
        }
    }
}

/// Does what the `main` function of `quorate-node` does.
async fn serve(
    config: NodeConfig,
    extended: ExtendedConfig,
    seams: Seams,
    stop: &Notify,
    phase: &watch::Sender<Phase>,
) -> Result<(), String> {
    let node = tokio::select! {
        node = start(config, extended, seams) => node.map_err(|error| error.to_string())?,
        () = stop.notified() => return Ok(()),
    };
    phase.send_replace(Phase::Joined);
    let expulsion = tokio::select! {
        why = node.expelled() => Some(why),
        () = stop.notified() => None,
    };
    node.stop().await;
    match expulsion {
        Some(Expulsion::NotUnderstood(reason)) => Err(reason),
        Some(Expulsion::Displaced(address)) => Err(format!("this node is also running at {address}")),
        Some(Expulsion::Removed | Expulsion::Disowned) | None => Ok(()),
    }
}

async fn start(config: NodeConfig, extended: ExtendedConfig, seams: Seams) -> Result<Node, NodeError> {
    let began = Instant::now();
    loop {
        match Node::start_extended(config.clone(), seams.clone(), extended.clone()).await {
            // The killed node may still hold its directory or port.
            Err(NodeError::DataDir(DataDirError::InUse { .. }) | NodeError::Listen { .. })
                if began.elapsed() < RELEASED_WITHIN =>
            {
                tokio::time::sleep(RELEASED_POLL_INTERVAL).await;
            }
            other => return other,
        }
    }
}
