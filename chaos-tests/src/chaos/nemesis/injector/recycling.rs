//! Aims a power cut between the rename of a recycled segment file and its next sync. That takes milliseconds, so a cut
//! at a random time rarely hits it.

use std::{path::PathBuf, time::Duration};

use quorate_faulty_vfs::{Disk, Fault, FaultId, Filter, OperationKind};
use tokio::time::{sleep, timeout};

use super::Injector;

/// The end of the temporary name under which the file of a trimmed segment awaits its reuse.
const SPARE_SUFFIX: &str = ".log.new";
/// The time limit for a log to reuse a spare.
const REUSE_MAX: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The delay of the directory sync that follows the rename. A poll falls within it.
const SYNC_DELAY: Duration = POLL_INTERVAL.saturating_mul(2);

impl Injector<'_> {
    /// If these nodes are simulated and have spares, waits until one of the spares has been renamed.
    pub(super) async fn await_recycling(&mut self, nodes: &[u64]) {
        let running = nodes.iter().filter(|number| self.runs(**number));
        let disks = running.filter_map(|number| self.cluster.nodes[*number as usize - 1].disk());
        let watches: Vec<Watch> = disks.filter_map(Watch::begin).collect();
        if watches.is_empty() {
            return;
        }
        let renamed = async {
            while !watches.iter().any(Watch::has_lost_a_spare) {
                sleep(POLL_INTERVAL).await;
            }
        };
        let is_aimed = self.meanwhile(timeout(REUSE_MAX, renamed)).await.is_ok();
        tracing::debug!(is_aimed, "a power cut has waited for the reuse of a segment file");
    }
}

/// A disk with spares, whose directory syncs are slow until this is dropped.
struct Watch {
    disk: Disk,
    spares: Vec<PathBuf>,
    delay: FaultId,
}

impl Watch {
    /// Returns `None` if the disk has no spare.
    fn begin(disk: &Disk) -> Option<Self> {
        let mut spares = disk.paths();
        spares.retain(|path| path.to_string_lossy().ends_with(SPARE_SUFFIX));
        if spares.is_empty() {
            return None;
        }
        let slow = Fault::Slow { min: SYNC_DELAY, max: SYNC_DELAY };
        let delay = disk.inject(Filter::on(OperationKind::SyncDirectory), slow);
        Some(Self { disk: disk.clone(), spares, delay })
    }

    fn has_lost_a_spare(&self) -> bool {
        let paths = self.disk.paths();
        self.spares.iter().any(|spare| !paths.contains(spare))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.disk.heal(self.delay);
    }
}
