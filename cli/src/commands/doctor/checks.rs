//! Checks that a machine is suitable for a node. Each `judge_*` function is pure: it turns a measurement into a
//! finding.

use std::fmt;
use std::fs::{self, OpenOptions};
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use bytesize::ByteSize;
use quorate_cluster_config::{Resources, limits::RESERVE_BYTES_DEFAULT};
use serde::Serialize;

/// The severity of a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Verdict {
    /// Nothing to change.
    Ok,
    /// A node runs, but slower or less safely than it could.
    Warning,
    /// A node must not run here.
    Bad,
}

impl fmt::Display for Verdict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Ok => "ok",
            Self::Warning => "warning",
            Self::Bad => "bad",
        })
    }
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Finding {
    pub(super) check: &'static str,
    pub(super) verdict: Verdict,
    pub(super) found: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) advice: Option<String>,
}

impl Finding {
    pub(super) fn ok(check: &'static str, found: impl Into<String>) -> Self {
        Self { check, verdict: Verdict::Ok, found: found.into(), advice: None }
    }

    pub(super) fn new(
        check: &'static str,
        verdict: Verdict,
        found: impl Into<String>,
        advice: impl Into<String>,
    ) -> Self {
        Self { check, verdict, found: found.into(), advice: Some(advice.into()) }
    }
}

/// The checks of the file system type, the time service and the memory rely on interfaces of Linux.
const IS_LINUX: bool = cfg!(target_os = "linux");
const NOT_CHECKED: &str = "not checked on this system";

/// Runs all checks.
pub(super) fn all(directory: &Path) -> Vec<Finding> {
    // The node creates its directory itself. Until then, check the nearest parent that exists.
    let existing = directory.ancestors().find(|ancestor| ancestor.is_dir()).unwrap_or(directory);
    vec![file_system(existing), space(existing), sync_time(existing), open_files(), clock(), memory(), processors()]
}

const FILE_SYSTEM: &str = "file system";

fn file_system(directory: &Path) -> Finding {
    match rustix::fs::statfs(directory) {
        Ok(_) if !IS_LINUX => Finding::ok(FILE_SYSTEM, NOT_CHECKED),
        // The field's type differs between systems.
        #[expect(clippy::cast_possible_truncation, reason = "magic numbers have 32 bits")]
        Ok(found) => judge_file_system(found.f_type as u32),
        Err(error) => unreadable(FILE_SYSTEM, directory, &error.to_string()),
    }
}

/// `magic` is a magic number of Linux, as in statfs(2).
fn judge_file_system(magic: u32) -> Finding {
    let local =
        [(0xEF53, "ext4"), (0x5846_5342, "xfs"), (0x9123_683E, "btrfs"), (0x2FC1_2FC1, "zfs"), (0xF2F5_2010, "f2fs")];
    let volatile = [(0x0102_1994, "tmpfs"), (0x8584_58F6, "ramfs")];
    let remote = [(0x6969, "nfs"), (0xFF53_4D42, "cifs"), (0xFE53_4D42, "smb"), (0x6573_5546, "fuse")];
    let named = |of: &[(u32, &'static str)]| of.iter().find(|(known, _)| *known == magic).map(|(_, name)| *name);
    if let Some(name) = named(&local) {
        return Finding::ok(FILE_SYSTEM, name);
    }
    if let Some(name) = named(&volatile) {
        let advice = "in-memory file system: a power failure loses acknowledged records; use a directory on a disk";
        return Finding::new(FILE_SYSTEM, Verdict::Bad, name, advice);
    }
    if let Some(name) = named(&remote) {
        let advice = "the durability of fsync depends on the file server; use a local disk";
        return Finding::new(FILE_SYSTEM, Verdict::Warning, name, advice);
    }
    if magic == 0x794C_7630 {
        let advice = "container layers are slow and are deleted with the container; mount a volume";
        return Finding::new(FILE_SYSTEM, Verdict::Warning, "overlayfs", advice);
    }
    let advice = "unknown file system; make sure that fdatasync reaches stable storage on it";
    Finding::new(FILE_SYSTEM, Verdict::Warning, format!("type {magic:#x}"), advice)
}

const SPACE: &str = "free space";

fn space(directory: &Path) -> Finding {
    match rustix::fs::statvfs(directory) {
        Ok(found) => judge_space(found.f_bavail.saturating_mul(found.f_frsize)),
        Err(error) => unreadable(SPACE, directory, &error.to_string()),
    }
}

fn judge_space(bytes: u64) -> Finding {
    let found = ByteSize(bytes).to_string();
    let reserve = ByteSize(RESERVE_BYTES_DEFAULT);
    match bytes {
        bytes if bytes <= RESERVE_BYTES_DEFAULT => {
            let advice =
                format!("a node rejects writes with less than {reserve} free (log.reserve_bytes); free up space");
            Finding::new(SPACE, Verdict::Bad, found, advice)
        }
        bytes if bytes < 10 * RESERVE_BYTES_DEFAULT => {
            let advice = format!("{reserve} is reserved; keep the --retention-size of topics below the remainder");
            Finding::new(SPACE, Verdict::Warning, found, advice)
        }
        _ => Finding::ok(SPACE, found),
    }
}

const SYNC: &str = "fdatasync";
const SYNCS: usize = 200;
const SYNC_BYTES: usize = 4 << 10;
/// Overwritten again and again, as a log writes into blocks that it has reserved.
const FILE_BYTES: usize = 1 << 20;
const MEASURE_MAX: Duration = Duration::from_secs(5);

fn sync_time(directory: &Path) -> Finding {
    match measure_syncs(directory) {
        Ok(times) => judge_syncs(times),
        Err(error) => unreadable(SYNC, directory, &error.to_string()),
    }
}

/// Writes and syncs 4 KiB at a time, and returns how long each step took.
fn measure_syncs(directory: &Path) -> std::io::Result<Vec<Duration>> {
    use std::os::unix::fs::FileExt;
    let path = directory.join(format!(".quorate-doctor-{}", std::process::id()));
    let measured = (|| {
        let mut file = OpenOptions::new().create_new(true).write(true).open(&path)?;
        file.write_all(&vec![0; FILE_BYTES])?;
        file.sync_all()?;
        let began = Instant::now();
        let block = [7; SYNC_BYTES];
        let mut times = Vec::with_capacity(SYNCS);
        while times.len() < SYNCS && began.elapsed() < MEASURE_MAX {
            let step = Instant::now();
            file.write_all_at(&block, (times.len() * SYNC_BYTES % FILE_BYTES) as u64)?;
            file.sync_data()?;
            times.push(step.elapsed());
        }
        Ok(times)
    })();
    drop(fs::remove_file(&path));
    measured
}

fn judge_syncs(mut times: Vec<Duration>) -> Finding {
    times.sort_unstable();
    let at = |percent: usize| times.get(times.len().saturating_sub(1) * percent / 100).copied().unwrap_or_default();
    let median = at(50);
    let slow = at(99);
    let found = format!("p50 {median:.1?}, p99 {slow:.1?} over {} syncs", times.len());
    if median < Duration::from_micros(30) {
        let advice = "implausibly fast: check for a volatile write cache or ignored syncs; a power failure may lose \
                      acknowledged records";
        return Finding::new(SYNC, Verdict::Warning, found, advice);
    }
    if median > Duration::from_millis(10) || slow > Duration::from_millis(100) {
        let advice = "every acknowledgment waits for a sync; use a faster disk, or one with power-loss protection";
        return Finding::new(SYNC, Verdict::Warning, found, advice);
    }
    Finding::ok(SYNC, found)
}

const OPEN_FILES: &str = "open files";
/// Enough for segments, connections and the RocksDB store.
const OPEN_FILES_MIN: u64 = 4_096;
const OPEN_FILES_WANTED: u64 = 65_536;

/// Checks the hard limit, because a node raises its soft limit.
fn open_files() -> Finding {
    judge_open_files(rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum)
}

fn judge_open_files(limit: Option<u64>) -> Finding {
    let Some(limit) = limit else { return Finding::ok(OPEN_FILES, "unlimited") };
    let advice = format!(
        "raise it to {OPEN_FILES_WANTED} (ulimit -Hn, LimitNOFILE=): every replica and connection uses file descriptors"
    );
    match limit {
        limit if limit < OPEN_FILES_MIN => Finding::new(OPEN_FILES, Verdict::Bad, limit.to_string(), advice),
        limit if limit < OPEN_FILES_WANTED => Finding::new(OPEN_FILES, Verdict::Warning, limit.to_string(), advice),
        limit => Finding::ok(OPEN_FILES, limit.to_string()),
    }
}

const CLOCK: &str = "clock";
/// 2024-01-01. This binary is newer than that, so an earlier time is wrong.
const EARLIEST: Duration = Duration::from_secs(1_704_067_200);

fn clock() -> Finding {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let markers = ["/run/systemd/timesync/synchronized", "/run/chrony/chronyd.pid", "/run/chrony", "/run/ntpd.pid"];
    judge_clock(since, IS_LINUX.then(|| markers.iter().any(|marker| Path::new(marker).exists())))
}

/// `synchronized` is `None` where time services cannot be detected.
fn judge_clock(since: Duration, synchronized: Option<bool>) -> Finding {
    let found = humantime::format_rfc3339_seconds(SystemTime::UNIX_EPOCH + since).to_string();
    if since < EARLIEST {
        return Finding::new(
            CLOCK,
            Verdict::Bad,
            found,
            "the time is wrong, and retention and record timestamps depend on it; set the clock",
        );
    }
    let Some(synchronized) = synchronized else { return Finding::ok(CLOCK, found) };
    if !synchronized {
        let advice = "chrony, ntpd or systemd-timesyncd not found; time-based retention relies on this clock, though \
                      nothing else does";
        return Finding::new(CLOCK, Verdict::Warning, found, advice);
    }
    Finding::ok(CLOCK, format!("{found}, synchronized by a time service"))
}

const MEMORY: &str = "memory";
const MEMORY_WANTED: u64 = 1 << 30;

fn memory() -> Finding {
    if !IS_LINUX {
        return Finding::ok(MEMORY, NOT_CHECKED);
    }
    judge_memory(Resources::of_this_process().memory_bytes)
}

fn judge_memory(bytes: Option<u64>) -> Finding {
    match bytes {
        None => Finding::new(
            MEMORY,
            Verdict::Warning,
            "unknown",
            "not reported by this system; a node should have at least 1 GiB",
        ),
        Some(bytes) if bytes < MEMORY_WANTED => {
            let advice = "lower log.tail_cache_bytes and limits.*_in_flight, or give the node 1 GiB or more";
            Finding::new(MEMORY, Verdict::Warning, ByteSize(bytes).to_string(), advice)
        }
        Some(bytes) => Finding::ok(MEMORY, ByteSize(bytes).to_string()),
    }
}

const PROCESSORS: &str = "processors";

fn processors() -> Finding {
    match std::thread::available_parallelism().map(std::num::NonZero::get) {
        Ok(1) => {
            Finding::new(PROCESSORS, Verdict::Warning, "1", "a node runs on one CPU, but is faster with two or more")
        }
        Ok(count) => Finding::ok(PROCESSORS, count.to_string()),
        Err(error) => Finding::new(PROCESSORS, Verdict::Warning, error.to_string(), "not reported by this system"),
    }
}

fn unreadable(check: &'static str, directory: &Path, why: &str) -> Finding {
    let advice = format!(
        "{} must be a directory that this user can write to; create it or fix its permissions",
        directory.display()
    );
    Finding::new(check, Verdict::Bad, why, advice)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn verdicts<const N: usize>(findings: [Finding; N]) -> [Verdict; N] {
        for finding in &findings {
            assert_eq!(finding.advice.is_none(), finding.verdict == Verdict::Ok, "{finding:?}");
        }
        findings.map(|finding| finding.verdict)
    }

    #[test]
    fn memory_is_no_disk_and_a_disk_far_away_is_doubtful() {
        use Verdict::{Bad, Ok, Warning};
        let found = [0xEF53, 0x5846_5342, 0x0102_1994, 0x6969, 0x794C_7630, 0x1234].map(judge_file_system);
        assert_eq!(verdicts(found), [Ok, Ok, Bad, Warning, Warning, Warning]);
    }

    #[test]
    fn each_limit_has_a_point_from_which_on_it_is_too_low() {
        use Verdict::{Bad, Ok, Warning};
        assert_eq!(verdicts([1 << 30, 2 << 30, 100 << 30].map(judge_space)), [Bad, Warning, Ok]);
        assert_eq!(
            verdicts([Some(1_024), Some(8_192), Some(65_536), None].map(judge_open_files)),
            [Bad, Warning, Ok, Ok]
        );
        assert_eq!(verdicts([Some(512 << 20), Some(16 << 30), None].map(judge_memory)), [Warning, Ok, Warning]);
    }

    #[test]
    fn syncs_may_be_too_slow_and_too_fast_to_be_true() {
        use Verdict::{Ok, Warning};
        let of = |micros: u64| judge_syncs(vec![Duration::from_micros(micros); 100]);
        assert_eq!(verdicts([of(5), of(200), of(20_000)]), [Warning, Ok, Warning]);
        let mut times = vec![Duration::from_micros(200); 98];
        times.extend([Duration::from_millis(300); 2]);
        assert_eq!(verdicts([judge_syncs(times)]), [Warning]);
        assert_eq!(verdicts([judge_syncs(Vec::new())]), [Warning]);
    }

    #[test]
    fn a_clock_of_the_past_is_wrong() {
        use Verdict::{Bad, Ok, Warning};
        let now = Duration::from_secs(1_800_000_000);
        assert_eq!(verdicts([judge_clock(Duration::ZERO, None), judge_clock(now, None)]), [Bad, Ok]);
        assert_eq!(
            verdicts([
                judge_clock(Duration::ZERO, Some(true)),
                judge_clock(now, Some(false)),
                judge_clock(now, Some(true))
            ]),
            [Bad, Warning, Ok]
        );
    }

    #[test]
    fn nothing_is_left_behind() {
        let directory = tempfile::tempdir().unwrap();
        let findings = all(&directory.path().join("not/there/yet"));
        assert_eq!(findings.len(), 7);
        assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 0);
        assert!(measure_syncs(Path::new("/nowhere")).is_err());
    }
}
