//! The faults that do not heal, and their injection.

use std::{path::PathBuf, time::Duration};

use clap::ValueEnum;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use crate::{
    chaos::control_plane::operator::{DELAYS, Operator},
    harness::Node,
    node_faults::NodeFaults,
    proxy::{Link, Rule},
};

/// A fault of a minority that lasts until all checks have passed. In a run with several, they come in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LastingFault {
    /// A node is killed
    Dead,
    /// Its syncs never return
    HungDisk,
    /// Its syncs take a second
    SlowDisk,
    /// Its free space is below the reserve
    FullDisk,
    /// Its writes fail for lack of space
    NoSpace,
    /// Its syncs fail
    FailedDisk,
    /// Writes to its key-value store fail; simulated runs only
    FailedStore,
    /// Flushes of its key-value store never return; simulated runs only
    HungStore,
    /// It is paused for 360 of every 400 ms
    Stutter,
    /// It can send to the other nodes but not receive from them, or the reverse
    OneWay,
    /// It loses its link to one other node
    BrokenLink,
    /// It can open connections to the other nodes but accept none from them, or the reverse
    Firewall,
    /// A drained node is killed; nothing may be rebuilt
    Drained,
    /// A node is killed while healing is paused; nothing may be rebuilt
    Paused,
    /// A node is killed while the other disks are nearly full; nothing may be rebuilt
    NoRoom,
    /// Two of five nodes are killed; nothing may be rebuilt
    Widespread,
    /// Its metadata log is damaged after a crash
    DamagedMetadata,
    /// Its journal is damaged after a crash
    DamagedJournal,
    /// Its key-value store is damaged after a crash; real runs only
    DamagedStore,
}

impl LastingFault {
    /// Returns the name on the command line.
    #[must_use]
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    /// Returns the faults that a run with this many nodes can have. Simulated nodes do not use RocksDB.
    #[must_use]
    pub fn available(is_simulated: bool, nodes: u16) -> Vec<Self> {
        let fits = |fault: &Self| match fault {
            Self::FailedStore | Self::HungStore => is_simulated,
            Self::DamagedStore => !is_simulated,
            _ => fault.nodes_min() <= nodes,
        };
        Self::value_variants().iter().copied().filter(fits).collect()
    }

    /// Returns the number of nodes without which the fault would prove nothing.
    #[must_use]
    pub fn nodes_min(self) -> u16 {
        match self {
            Self::Widespread => 5,
            _ if self.is_held() => 4,
            _ => 3,
        }
    }

    pub(super) fn is_held(self) -> bool {
        (Self::Drained..=Self::Widespread).contains(&self)
    }

    pub(super) fn is_damage(self) -> bool {
        self >= Self::DamagedMetadata
    }

    /// Returns true if the victim's replicas keep up, once other nodes lead.
    pub(super) fn keeps_replicas(self) -> bool {
        matches!(self, Self::SlowDisk | Self::Stutter | Self::BrokenLink)
    }
}

impl Operator<'_> {
    pub(super) fn inject(&mut self, fault: LastingFault, victim: u64) -> Result<(), String> {
        let none = NodeFaults::default();
        let is_inbound = self.random.chance(1, 2);
        let others = self.members.iter().filter(|number| **number != victim);
        let link = |other: &u64| {
            if is_inbound { Link { from: *other, to: victim } } else { Link { from: victim, to: *other } }
        };
        let cuts: Vec<_> = others.map(|other| (link(other), Rule::Drop)).collect();
        let node = &mut self.cluster.nodes[victim as usize - 1];
        match fault {
            LastingFault::HungDisk => node.hold_sync(true),
            LastingFault::SlowDisk => node.set_faults(NodeFaults { sync_delay_ms: 1_000, ..none })?,
            LastingFault::FullDisk => node.set_faults(NodeFaults { full: true, ..none })?,
            LastingFault::NoSpace => node.set_faults(NodeFaults { no_space: true, ..none })?,
            LastingFault::FailedDisk => node.set_faults(NodeFaults { syncs_fail: true, ..none })?,
            LastingFault::FailedStore => node.set_faults(NodeFaults { store_fails: true, ..none })?,
            LastingFault::HungStore => node.set_faults(NodeFaults { store_hangs: true, ..none })?,
            LastingFault::Stutter => {}
            LastingFault::OneWay => self.cluster.break_links(DELAYS, cuts)?,
            LastingFault::BrokenLink => self.cluster.break_links(DELAYS, cuts[..1].to_vec())?,
            LastingFault::Firewall => self.cluster.set_firewall(&Vec::from_iter(cuts.iter().map(|cut| cut.0)))?,
            _ => node.kill_9(),
        }
        Ok(())
    }
}

/// Pauses and resumes a node until this future is dropped. The caller must then resume it.
pub(super) async fn stutter(node: &Node) {
    loop {
        node.pause();
        sleep(Duration::from_millis(360)).await;
        node.resume();
        sleep(Duration::from_millis(40)).await;
    }
}

/// Inverts four bytes that a stopped node reads when it starts.
pub(super) fn damage(node: &Node, fault: LastingFault) -> Result<(), String> {
    let id = |path: &PathBuf| path.to_str()?.rsplit('-').next()?.parse::<u64>().ok();
    let (directory, part) = match fault {
        LastingFault::DamagedJournal => (node.data_dir.join("journal"), ".journal"),
        LastingFault::DamagedStore => (node.data_dir.join("store"), "MANIFEST"),
        // The metadata replica is the first that a node gets.
        _ => (node.replica_directories().into_iter().min_by_key(id).ok_or("the node has no logs")?, ".log"),
    };
    let names = node.files().list(&directory).map_err(|error| error.to_string())?;
    let invert = |bytes: &mut Vec<u8>| bytes.iter_mut().skip(20).take(4).for_each(|byte| *byte = !*byte);
    let mut files = names.iter().filter(|name| name.contains(part));
    files.try_for_each(|name| node.alter_file(&directory.join(name), invert)).map_err(|error| error.to_string())
}
