//! The machines of the cluster, in three racks.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use quorate::{Client, ClusterInfo, NodeId, NodeState, TopicName};
use quorate_cluster_config::limits::RESERVE_BYTES_BOUNDS;

use super::failed;
use crate::{
    harness::{Node, NodeKind, WayIn, free_ports, try_connect},
    proxy::Links,
};

pub(super) const RACKS: [&str; 3] = ["a", "b", "c"];
/// Five replicas survive the loss of a rack only if each has two machines.
pub(super) const MACHINES_MIN: usize = 6;
pub(super) const REBUILD_AFTER_SECONDS: u64 = 20;
/// The smallest reserve, so that little data can fill a disk.
pub(super) const RESERVE_BYTES: u64 = *RESERVE_BYTES_BOUNDS.start();
/// The longest sync of each machine, in turn.
const SYNC_MICROS_MAX: [u32; 2] = [0, 2_000];
const CLIENT_TIMEOUT: Duration = Duration::from_secs(10);

/// A machine. The ID of its node changes if it loses its data.
pub(super) struct Machine {
    pub(super) name: String,
    pub(super) rack: &'static str,
    pub(super) node: Node,
    /// The logs that its node had when it rejoined. Only an operator deletes them, and a simulated disk cannot rename
    /// them.
    pub(super) set_aside: Vec<PathBuf>,
    /// True if its storage has failed for long. Its node then keeps the logs of replicas that were rebuilt elsewhere.
    pub(super) has_failed: bool,
    /// True if the current event gives its node a reason to exit.
    pub(super) may_exit: bool,
    number: u64,
}

impl Machine {
    /// Returns the ID of the node that is up at its peer address. Until a predecessor counts as down, that is the newer
    /// one.
    pub(super) fn id(&self, info: &ClusterInfo) -> Result<NodeId, String> {
        let here = info.nodes.iter().filter(|node| node.peer_address.to_string() == self.node.peer_address());
        let up = here.filter(|node| node.state == NodeState::Up).map(|node| node.id).max();
        up.ok_or_else(|| format!("no node is up on {}", self.name))
    }

    /// Returns how often its nodes have taken their data for corrupt.
    pub(super) fn rejoin_count(&self) -> usize {
        self.node.log().matches("asking the cluster for a new ID").count()
    }

    /// Connects to its node, which has the current state of its own replicas.
    pub(super) async fn client(&self) -> Result<Client, String> {
        try_connect(&self.node.client_address(), CLIENT_TIMEOUT).await
    }

    /// Returns the logs that its node has left to the operator.
    pub(super) fn unused_logs(&self) -> Vec<PathBuf> {
        let log = if self.has_failed { self.node.log() } else { String::new() };
        let notices = log.lines().filter(|line| line.contains("a replica was set aside"));
        let announced = notices.filter_map(|line| line.rsplit_once("directory=")).map(|(_, path)| PathBuf::from(path));
        announced.chain(self.set_aside.iter().cloned()).collect()
    }
}

pub(super) struct Machines {
    pub(super) all: Vec<Machine>,
    links: Arc<Links>,
    added_count: u64,
}

impl Machines {
    /// Starts one seed node in each rack, and further nodes that join them.
    pub(super) fn start() -> Self {
        let mut machines = Self { all: Vec::new(), links: Arc::default(), added_count: 0 };
        for rack in RACKS.into_iter().cycle().take(MACHINES_MIN) {
            machines.add(rack);
        }
        let seeds =
            Vec::from_iter(machines.all.iter().take(RACKS.len()).map(|seed| seed.node.peer_address())).join(",");
        for (index, machine) in machines.all.iter_mut().enumerate() {
            machine.node.way_in =
                if index < RACKS.len() { WayIn::Seeds(seeds.clone()) } else { WayIn::Join(seeds.clone()) };
            machine.node.start();
        }
        machines
    }

    /// Adds a machine whose node does not run yet, and returns its index.
    pub(super) fn add(&mut self, rack: &'static str) -> usize {
        self.added_count += 1;
        let number = self.added_count;
        let name = format!("machine-{number}");
        let ports = free_ports(2);
        let node = self.empty_node(number, rack, &name, (ports[0], ports[1]));
        self.all.push(Machine { name, rack, node, set_aside: Vec::new(), has_failed: false, may_exit: false, number });
        self.all.len() - 1
    }

    /// Returns the node that a machine runs while its volume is not mounted.
    pub(super) fn without_volume(&self, index: usize) -> Node {
        let Machine { name, rack, node, number, .. } = &self.all[index];
        self.empty_node(*number, rack, &format!("{name}-unmounted"), (node.client_port, node.peer_port))
    }

    fn empty_node(&self, number: u64, rack: &str, directory: &str, ports: (u16, u16)) -> Node {
        let mut node =
            Node::on_links(NodeKind::Simulated, Path::new(directory), ports, WayIn::Standby, number, &self.links);
        let settings = [
            ("QUORATE_RACK", rack.to_owned()),
            ("QUORATE_HEALING__REBUILD_AFTER", format!("{REBUILD_AFTER_SECONDS}s")),
            ("QUORATE_LOG__RESERVE_BYTES", RESERVE_BYTES.to_string()),
            // Each thread of a simulation costs CPU time.
            ("QUORATE_WORKER_THREADS", "1".to_owned()),
            ("QUORATE_LOG__WRITER_THREADS", "1".to_owned()),
            ("CHAOS_NODE_SYNC_MICROS", SYNC_MICROS_MAX[number as usize % SYNC_MICROS_MAX.len()].to_string()),
        ];
        node.settings.extend(settings.map(|(name, value)| (name.to_owned(), value)));
        node
    }

    /// Starts the node of a machine, with the current addresses of the others in its configuration.
    pub(super) fn start_node(&mut self, index: usize) {
        let others = self.all.iter().enumerate().filter(|(other, _)| *other != index);
        let addresses = Vec::from_iter(others.map(|(_, other)| other.node.peer_address())).join(",");
        let node = &mut self.all[index].node;
        node.way_in = WayIn::Join(addresses);
        node.start();
    }

    /// Restarts the nodes that have exited. Fails if one had no reason to.
    pub(super) fn supervise(&mut self) -> Result<(), String> {
        for machine in self.all.iter_mut().filter(|machine| machine.node.is_running()) {
            let Some(status) = machine.node.unexpected_exit() else { continue };
            if !machine.may_exit {
                return Err(format!("the node of {} has exited with {status}", machine.name));
            }
            machine.node.kill_9();
            machine.node.start();
        }
        Ok(())
    }

    /// Returns the indexes of the machines that have a replica of a topic. All nodes must be up.
    pub(super) async fn with_replicas_of(&self, client: &Client, topic: &TopicName) -> Result<Vec<usize>, String> {
        let info = client.cluster_info().await.map_err(failed)?;
        let partitions = client.topic(topic).await.map_err(failed)?.partitions;
        let nodes = Vec::from_iter(partitions.iter().flat_map(|of| &of.replicas).map(|replica| replica.node));
        let has_replica = |index: &usize| self.all[*index].id(&info).is_ok_and(|id| nodes.contains(&id));
        let holders = Vec::from_iter((0..self.all.len()).filter(has_replica));
        if holders.is_empty() { Err(format!("no machine has a replica of {topic}")) } else { Ok(holders) }
    }

    /// Connects to any running node.
    pub(super) async fn client(&self) -> Result<Client, String> {
        let running = self.all.iter().filter(|machine| machine.node.is_running());
        try_connect(&Vec::from_iter(running.map(|machine| machine.node.client_address())).join(","), CLIENT_TIMEOUT)
            .await
    }
}
