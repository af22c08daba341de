//! The CPU time of processes on this machine.
//!
//! Supported only on Linux, because it reads `/proc`.

use std::fs;
use std::time::Duration;

use clap::Args;

use crate::error::Failure;

/// Linux counts the times in `/proc/PID/stat` in hundredths of a second.
const TICK: Duration = Duration::from_millis(10);

/// The nodes whose CPU time is reported.
#[derive(Clone, Debug, Args)]
pub(super) struct NodeProcesses {
    /// Also report the CPU time of these node processes, if all run on this machine (Linux only)
    #[arg(long, value_name = "PID,…", value_delimiter = ',', value_parser = clap::value_parser!(u32).range(1..))]
    node_pids: Vec<u32>,
}

impl NodeProcesses {
    /// Returns the total CPU time that the nodes have used so far, or `None` if no process was specified.
    pub(super) fn time(&self) -> Result<Option<Duration>, Failure> {
        if self.node_pids.is_empty() {
            return Ok(None);
        }
        self.node_pids.iter().map(|pid| time_of(*pid)).sum::<Result<_, _>>().map(Some)
    }

    /// The CPU time since an earlier [`time`](Self::time).
    pub(super) fn time_since(&self, earlier: Option<Duration>) -> Result<Option<Duration>, Failure> {
        Ok(self.time()?.zip(earlier).map(|(now, earlier)| now.saturating_sub(earlier)))
    }
}

/// Returns the CPU time that this process has used so far, or `None` if the system does not report it.
pub(super) fn own_time() -> Option<Duration> {
    time_of(std::process::id()).ok()
}

fn time_of(pid: u32) -> Result<Duration, Failure> {
    let path = format!("/proc/{pid}/stat");
    let hint = "`quorate local status` lists the PIDs of local nodes";
    let stat = fs::read_to_string(&path)
        .map_err(|error| Failure::message(format!("cannot read the CPU time in {path}, {error}, {hint}")))?;
    ticks(&stat)
        .map(|ticks| TICK.saturating_mul(ticks))
        .ok_or_else(|| Failure::message(format!("{path} contains no CPU time, {hint}")))
}

/// The sum of `utime` and `stime`, the fields 14 and 15 of `/proc/PID/stat`. The name in field 2 may contain spaces and
/// parentheses, so the fields are counted from its last parenthesis.
fn ticks(stat: &str) -> Option<u32> {
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut times = after_name.split_whitespace().skip(11).map(str::parse::<u32>);
    times.next()?.ok()?.checked_add(times.next()?.ok()?)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_times_stand_behind_any_name() {
        let stat = "12 (a) b (c) S 1 12 12 0 -1 4194560 100 0 0 0 250 50 7 8 20 0 9 0 100 1000 10";
        assert_eq!(ticks(stat), Some(300));
        for short in ["", "12 (a", "12 (a) S 1 12 12 0 -1 4194560 100 0 0 0 250"] {
            assert_eq!(ticks(short), None, "{short:?}");
        }
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn work_takes_processor_time() {
        let nodes = NodeProcesses { node_pids: vec![std::process::id()] };
        let before = nodes.time().unwrap();
        let mut taken = Some(Duration::ZERO);
        while taken == Some(Duration::ZERO) {
            taken = nodes.time_since(before).unwrap();
        }
        assert!(taken >= Some(TICK) && own_time() >= before, "{taken:?}");
        assert_eq!(NodeProcesses { node_pids: Vec::new() }.time().unwrap(), None);
    }
}
