//! Runs a node on threads of this process, with its disk and its network in memory.
//!
//! These variables take the place of settings that only tests need:
//!
//! | variable | meaning |
//! |---|---|
//! | `CHAOS_NODE_STORE_FAULTS` | 1 keeps the archive in memory, with the faults that a run injects |
//! | `CHAOS_NODE_LATER` | the same as `quorate-chaos node --later` |
//! | `CHAOS_NODE_JOURNAL_REGION_BYTES` | the size of a region of the journal |
//! | `CHAOS_NODE_SYNC_MICROS` | the longest time that a sync takes without a fault |
//! | `CHAOS_NODE_CPU_WAIT_MICROS` | the longest wait of a thread for a CPU; each start of a node gets between a quarter and all of it |

use std::{
    hash::{BuildHasher, RandomState},
    io,
    os::unix::process::ExitStatusExt,
    path::Path,
    process::ExitStatus,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use quorate_cluster_config::{NodeConfig, Sources};
use quorate_faulty_vfs::{Disk, Fault, Filter, OperationKind, PowerCut};
use quorate_log_engine::Vfs;
use quorate_node::{Build, OpenArchive};
use quorate_testing::{
    network::Links,
    node::{Phase, TestNode},
    simulation::Process,
};

use super::{
    host::{Host, Launch, Signal},
    logs,
};
use crate::{
    chaos::archive::{FaultyStore, STORE_FAULTS},
    node_faults::{NEARLY_FULL_FREE_BYTES, NodeFaults},
};

/// The free space of a full disk. It is below the node's reserve, but leaves room for what the node must still write.
const FULL_DISK_FREE_BYTES: u64 = 16 << 20;

#[derive(Debug)]
pub(super) struct SimulatedHost {
    node: TestNode,
    sync_time_max: Duration,
    faults: Mutex<NodeFaults>,
}

impl SimulatedHost {
    pub(super) fn new(number: u64, links: Arc<Links>) -> Self {
        Self { node: TestNode::new(number, links), sync_time_max: Duration::ZERO, faults: Mutex::default() }
    }
}

/// The scheduler's seed determines the result.
fn random() -> u64 {
    RandomState::new().hash_one(())
}

impl Host for SimulatedHost {
    fn start(&mut self, launch: Launch<'_>) -> io::Result<()> {
        let number = |name: &str| {
            let value = launch.variables.iter().rfind(|(variable, _)| variable == name);
            value.map(|(_, value)| value.parse::<u32>().map_err(io::Error::other)).transpose()
        };
        let later = number("CHAOS_NODE_LATER")?.unwrap_or(0);
        self.node.build = Build::default();
        self.node.build.levels.max += later;
        self.node.build.peer_versions.max += u16::try_from(later).map_err(io::Error::other)?;
        if let Some(bytes) = number("CHAOS_NODE_JOURNAL_REGION_BYTES")? {
            self.node.journal_region_bytes = bytes.into();
        }
        self.sync_time_max = Duration::from_micros(number("CHAOS_NODE_SYNC_MICROS")?.unwrap_or(0).into());
        let cpu_wait_max = number("CHAOS_NODE_CPU_WAIT_MICROS")?.map(|micros| Duration::from_micros(micros.into()));
        if number(STORE_FAULTS)?.is_some() {
            self.node.archive = OpenArchive::new(|_, url| FaultyStore::open(url, true));
        }
        let faults = *self.faults.lock().unwrap_or_else(PoisonError::into_inner);
        self.set_faults(faults)?;
        let sources = Sources {
            file: None,
            variables: launch.variables.into_iter().map(|(name, value)| (name.into(), value.into())).collect(),
            flags: launch.flags.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
        };
        let (loaded, extended) = NodeConfig::load_extended(&sources).map_err(io::Error::other)?;
        let process = Process::create();
        self.node.extended = extended;
        if let Some(cpu_wait_max) = cpu_wait_max.filter(|wait| !wait.is_zero()) {
            process.slow_down(cpu_wait_max * (1 + (random() % 4) as u32) / 4);
        }
        logs::attach(process, launch.log);
        self.node.start(loaded.config, process)
    }

    fn is_running(&self) -> bool {
        self.node.process().is_some()
    }

    fn pid(&self) -> Option<u32> {
        None
    }

    fn signal(&self, signal: Signal) -> io::Result<()> {
        let process = self.node.process().ok_or(io::ErrorKind::NotFound)?;
        match signal {
            Signal::Terminate => self.node.begin_stop(),
            // The node does nothing more until `kill` follows.
            Signal::Kill | Signal::Pause => process.pause(),
            Signal::Resume => process.resume(),
        }
        Ok(())
    }

    fn exit_status(&mut self) -> io::Result<Option<ExitStatus>> {
        let Some(Phase::Exited(result)) = self.node.phase() else { return Ok(None) };
        Ok(Some(ExitStatus::from_raw(i32::from(result.is_err()) << 8)))
    }

    fn kill(&mut self) -> io::Result<()> {
        self.node.process().into_iter().for_each(logs::detach);
        self.node.kill(PowerCut::Any(random()));
        Ok(())
    }

    fn hold_sync(&self, is_held: bool) -> io::Result<()> {
        if is_held {
            self.node.disk.close_syncs()
        } else {
            self.node.disk.open_gates()
        }
        Ok(())
    }

    fn set_faults(&self, faults: NodeFaults) -> io::Result<()> {
        use OperationKind::{Create, CreateDirectory, Read, Remove, Rename, SyncFile, Truncate, Write};
        *self.faults.lock().unwrap_or_else(PoisonError::into_inner) = faults;
        let NodeFaults { sync_delay_ms, syncs_fail, writes_fail, reads_fail, full, clock_offset_ms, .. } = faults;
        let disk = &self.node.disk;
        let min = Duration::from_millis(sync_delay_ms);
        let max = min + self.sync_time_max;
        let all = [
            (!max.is_zero(), Filter::on(SyncFile).seed(random()), Fault::Slow { min, max }),
            (syncs_fail, Filter::syncs(), Fault::Broken),
            (writes_fail, Filter::on_all(&[Create, Write, Truncate, Rename, Remove, CreateDirectory]), Fault::Broken),
            (reads_fail, Filter::on(Read), Fault::Broken),
        ];
        disk.heal_all();
        for (_, filter, fault) in all.into_iter().filter(|(is_on, ..)| *is_on) {
            disk.inject(filter, fault);
        }
        let free = [(faults.no_space, 0), (full, FULL_DISK_FREE_BYTES), (faults.nearly_full, NEARLY_FULL_FREE_BYTES)];
        disk.set_capacity(free.into_iter().find_map(|(is_on, bytes)| is_on.then(|| disk.bytes_used() + bytes)));
        self.node.store.refuse(faults.store_fails);
        self.node.store.corrupt(faults.store_is_corrupt);
        self.node.store.hold(faults.store_hangs);
        self.node.clock.set_offset_ms(clock_offset_ms);
        Ok(())
    }

    fn files(&self) -> Arc<dyn Vfs> {
        self.node.disk.fork().vfs()
    }

    fn alter_file(&self, path: &Path, alter: &dyn Fn(&mut Vec<u8>)) -> io::Result<()> {
        self.node.disk.damage(path, alter);
        Ok(())
    }

    fn disk(&self) -> Option<&Disk> {
        Some(&self.node.disk)
    }

    fn store_rows(&self) -> Option<usize> {
        self.node.store.mount().scan(&[]).ok().map(|rows| rows.len())
    }

    fn wipe(&mut self) {
        *self = Self::new(self.node.number, Arc::clone(&self.node.links));
    }
}
