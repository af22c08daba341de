//! Disk and clock faults that can change while a node runs.
//!
//! The file [`FAULTS`] in the node's data directory lists them, and the node polls it. Corruption of stored bytes is
//! injected separately, by altering the files from outside.

mod vfs;

use std::{
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::{Arc, PoisonError, RwLock, Weak},
    time::Duration,
};

use quorate_node::{SystemClock, WallClock};
use serde::{Deserialize, Serialize};

pub use vfs::FaultyVfs;

/// The file in the data directory that lists the current faults. Without it there are none.
pub const FAULTS: &str = "faults.json";
/// The free space of a disk that is nearly full.
pub(crate) const NEARLY_FULL_FREE_BYTES: u64 = quorate_cluster_config::limits::RESERVE_BYTES_DEFAULT * 3 / 2;
/// The polling interval for the file.
const LOOK_EVERY: Duration = Duration::from_millis(10);

/// The faults of a node's disk and clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NodeFaults {
    /// Every sync of data takes this much longer, in milliseconds.
    pub sync_delay_ms: u64,
    /// Syncs fail.
    pub syncs_fail: bool,
    /// Writes fail.
    pub writes_fail: bool,
    /// Reads fail.
    pub reads_fail: bool,
    /// The free space is below the node's reserve.
    pub full: bool,
    /// The free space is between the reserve and twice the reserve.
    pub nearly_full: bool,
    /// Writes that need space fail.
    pub no_space: bool,
    /// Writes to the key-value store of a simulated node fail.
    pub store_fails: bool,
    /// Writes and scans of the key-value store of a simulated node report corruption.
    pub store_is_corrupt: bool,
    /// Flushes of the key-value store of a simulated node hang.
    pub store_hangs: bool,
    /// The time by which the clock is ahead, in milliseconds; negative if it is behind.
    pub clock_offset_ms: i64,
}

impl NodeFaults {
    /// Both faults together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self {
            sync_delay_ms: self.sync_delay_ms.max(other.sync_delay_ms),
            syncs_fail: self.syncs_fail || other.syncs_fail,
            writes_fail: self.writes_fail || other.writes_fail,
            reads_fail: self.reads_fail || other.reads_fail,
            full: self.full || other.full,
            nearly_full: self.nearly_full || other.nearly_full,
            no_space: self.no_space || other.no_space,
            store_fails: self.store_fails || other.store_fails,
            store_is_corrupt: self.store_is_corrupt || other.store_is_corrupt,
            store_hangs: self.store_hangs || other.store_hangs,
            clock_offset_ms: self.clock_offset_ms.saturating_add(other.clock_offset_ms),
        }
    }

    /// Returns true if reads, writes or syncs fail. A replica that notices takes no more entries.
    #[must_use]
    pub fn disk_fails(self) -> bool {
        self.syncs_fail || self.writes_fail || self.reads_fail
    }

    /// Makes these the current faults of the node with this data directory. They replace earlier ones.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn install(self, data_dir: &Path) -> io::Result<()> {
        let file = data_dir.join(FAULTS);
        let new = data_dir.join(format!("{FAULTS}.new"));
        fs::write(&new, serde_json::to_vec(&self)?)?;
        fs::rename(new, file)
    }
}

/// For example `syncs fail, the clock is 20 s ahead`.
impl fmt::Display for NodeFaults {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sync_delay_ms, syncs_fail, writes_fail, reads_fail, full, clock_offset_ms, .. } = *self;
        let faults = [
            (sync_delay_ms > 0).then(|| format!("syncs take {sync_delay_ms} ms longer")),
            syncs_fail.then(|| "syncs fail".to_owned()),
            writes_fail.then(|| "writes fail".to_owned()),
            reads_fail.then(|| "reads fail".to_owned()),
            full.then(|| "the disk is full".to_owned()),
            self.nearly_full.then(|| "the disk is nearly full".to_owned()),
            self.no_space.then(|| "writes find no space".to_owned()),
            self.store_fails.then(|| "the store fails".to_owned()),
            self.store_is_corrupt.then(|| "the store is corrupt".to_owned()),
            self.store_hangs.then(|| "the store hangs".to_owned()),
            (clock_offset_ms != 0).then(|| format!("the clock is {} s ahead", clock_offset_ms / 1_000)),
        ];
        formatter.write_str(&faults.into_iter().flatten().collect::<Vec<_>>().join(", "))
    }
}

/// The current faults, read from the file.
#[derive(Debug, Default)]
pub struct Watched(RwLock<NodeFaults>);

impl Watched {
    /// Reads the file repeatedly on its own thread, as long as the result lives.
    #[must_use]
    pub fn start(file: PathBuf) -> Arc<Self> {
        let watched = Arc::new(Self::default());
        let weak = Arc::downgrade(&watched);
        watched.look(&file);
        std::thread::spawn(move || watch(&weak, &file));
        watched
    }

    /// The current faults.
    #[must_use]
    pub fn now(&self) -> NodeFaults {
        *self.0.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn look(&self, file: &Path) {
        let said = fs::read(file).ok().and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
        *self.0.write().unwrap_or_else(PoisonError::into_inner) = said;
    }
}

fn watch(watched: &Weak<Watched>, file: &Path) {
    while let Some(watched) = watched.upgrade() {
        watched.look(file);
        drop(watched);
        std::thread::sleep(LOOK_EVERY);
    }
}

/// The system's clock with an offset.
#[derive(Debug)]
pub struct FaultyClock(pub Arc<Watched>);

impl WallClock for FaultyClock {
    fn now_ms(&self) -> i64 {
        SystemClock.now_ms().saturating_add(self.0.now().clock_offset_ms)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
