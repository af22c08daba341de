//! The CPU cores and the memory that this process may use, and the defaults that follow from them.

use std::{fs, num::NonZero, path::Path, thread::available_parallelism};

use crate::{NodeConfig, limits};

/// The defaults of [`NodeConfig::new`] suit this many cores. They are multiplied for each multiple of it.
const BASE_CORES: u64 = 2;
/// The memory that each such multiple needs. The budgets then take about a tenth of it, and leave the rest to the page
/// cache.
const BASE_MEMORY_BYTES: u64 = 4 << 30;
const FACTOR_MAX: u64 = 16;
/// With less memory than this, the budgets are halved, and with less than half of it, quartered.
const SMALL_MEMORY_BYTES: u64 = 768 << 20;
/// A smaller budget would reject HTTP requests that succeed on other machines.
const BUDGET_BYTES_MIN: u64 = limits::HTTP_BYTES_IN_FLIGHT_DEFAULT;
/// One writer thread is started for each this many cores. More would make the groups of a commit smaller.
const CORES_PER_WRITER: u64 = 4;
const WRITERS_MAX: u64 = 8;

/// The resources of a machine, or of a container that has limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Resources {
    /// The number of CPU cores.
    pub cores: u32,
    /// The memory in bytes; `None` if it is unknown.
    pub memory_bytes: Option<u64>,
}

impl Resources {
    /// Describes a machine.
    #[must_use]
    pub fn new(cores: u32, memory_bytes: Option<u64>) -> Self {
        Self { cores, memory_bytes }
    }

    /// Returns the resources of this process, within the limits of its cgroups. The memory is known only on Linux.
    #[must_use]
    pub fn of_this_process() -> Self {
        let cores = available_parallelism().map_or(1, NonZero::get);
        let read = |path| fs::read_to_string(path).unwrap_or_default();
        let limit = memory_limit(Path::new("/sys/fs/cgroup"), &read("/proc/self/cgroup"));
        let memory_bytes = total_memory(&read("/proc/meminfo")).into_iter().chain(limit).min();
        Self { cores: u32::try_from(cores).unwrap_or(u32::MAX), memory_bytes }
    }

    /// Adapts the settings whose keys pass `is_default` to these resources.
    pub(crate) fn adapt(self, config: &mut NodeConfig, is_default: impl Fn(&str) -> bool) {
        // Nodes that share a machine have fewer threads than it has cores.
        let cores = u64::from(self.cores.min(config.worker_threads.unwrap_or(u32::MAX)));
        let speed = (cores / BASE_CORES).clamp(1, FACTOR_MAX);
        let budget = |bytes: u64| match self.memory_bytes {
            Some(memory) if memory < SMALL_MEMORY_BYTES / 2 => bytes / 4,
            Some(memory) if memory < SMALL_MEMORY_BYTES => bytes / 2,
            Some(memory) => bytes * (memory / BASE_MEMORY_BYTES).clamp(1, speed),
            None => bytes,
        };
        let budgets = [
            ("log.tail_cache_bytes", &mut config.log.tail_cache_bytes),
            ("limits.append_bytes_in_flight", &mut config.limits.append_bytes_in_flight),
            ("limits.fetch_bytes_in_flight", &mut config.limits.fetch_bytes_in_flight),
            ("limits.replication_bytes_in_flight", &mut config.limits.replication_bytes_in_flight),
            ("limits.http_bytes_in_flight", &mut config.limits.http_bytes_in_flight),
        ];
        for (_, bytes) in budgets.into_iter().filter(|(key, _)| is_default(key)) {
            *bytes = budget(*bytes).max(BUDGET_BYTES_MIN);
        }
        // Background work must keep up with the appends that the cores can take.
        let rates = [
            ("raft.catch_up_bytes_per_second", &mut config.raft.catch_up_bytes_per_second),
            ("compaction.bytes_per_second", &mut config.compaction.bytes_per_second),
            ("archive.bytes_per_second", &mut config.archive.bytes_per_second),
        ];
        rates.into_iter().filter(|(key, _)| is_default(key)).for_each(|(_, rate)| *rate *= speed);
        if is_default("log.writer_threads") {
            config.log.writer_threads =
                config.log.writer_threads.max((cores / CORES_PER_WRITER).min(WRITERS_MAX) as u32);
        }
    }
}

/// Returns the total in the text of `/proc/meminfo`, in bytes.
fn total_memory(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    Some(total.split_whitespace().next()?.parse::<u64>().ok()?.saturating_mul(1 << 10))
}

/// Returns the lowest memory limit of the cgroups (v2 or v1) in the text of `/proc/self/cgroup` and of their ancestors.
fn memory_limit(root: &Path, cgroups: &str) -> Option<u64> {
    let limits = cgroups.lines().filter_map(|line| {
        let (controller, cgroup) = line.split_once(':')?.1.split_once(":/")?;
        let file = match controller {
            "" => "memory.max",
            "memory" => "memory.limit_in_bytes",
            _ => return None,
        };
        let files = Path::new(cgroup).ancestors().map(|ancestor| root.join(controller).join(ancestor).join(file));
        files.filter_map(|path| fs::read_to_string(path).ok()?.trim().parse::<u64>().ok()).min()
    });
    limits.min()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    fn adapted(cores: u32, memory_mib: Option<u64>, worker_threads: Option<u32>) -> NodeConfig {
        let mut config = NodeConfig { worker_threads, ..NodeConfig::new("/data") };
        Resources::new(cores, memory_mib.map(|mib| mib * MIB)).adapt(&mut config, |_| true);
        config.validate().unwrap();
        config
    }

    #[test]
    fn the_defaults_follow_the_cores_as_far_as_the_memory_allows() {
        assert_eq!(adapted(2, Some(24 << 10), None), NodeConfig::new("/data"));
        for (cores, memory_mib, worker_threads, expected) in [
            (1, Some(256), None, (2, 32, 100)),
            (2, Some(512), None, (2, 64, 100)),
            (16, Some(1 << 10), None, (4, 128, 800)),
            (16, Some(64 << 10), None, (4, 1_024, 800)),
            (16, Some(64 << 10), Some(4), (2, 256, 200)),
            (16, None, None, (4, 128, 800)),
            (512, Some(4 << 20), None, (8, 2_048, 1_600)),
        ] {
            let NodeConfig { log, raft, .. } = adapted(cores, memory_mib, worker_threads);
            let found = (log.writer_threads, log.tail_cache_bytes / MIB, raft.catch_up_bytes_per_second / MIB);
            assert_eq!(found, expected, "{cores} cores, {memory_mib:?} MiB");
        }
    }

    #[test]
    fn memory_is_limited_by_the_cgroup_and_its_ancestors() {
        let root = tempfile::tempdir().unwrap();
        for (file, limit) in [
            ("slice/memory.max", "2000\n"),
            ("slice/small/memory.max", "1000\n"),
            ("slice/unlimited/memory.max", "max\n"),
            ("memory/memory.limit_in_bytes", "3000\n"),
        ] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, limit).unwrap();
        }
        let cgroups = ["0::/slice/small", "0::/slice/unlimited", "5:cpu:/slice\n4:memory:/docker/1\n0::/", "0::/", ""];
        let limits = cgroups.map(|cgroups| memory_limit(root.path(), cgroups));
        assert_eq!(limits, [Some(1_000), Some(2_000), Some(3_000), None, None]);
        assert_eq!(["MemTotal:  524288 kB\nMemFree: 1 kB", ""].map(total_memory), [Some(512 * MIB), None]);
    }
}
