//! Runs a program under the scheduler. Each seed needs its own process, because nodes and clients have static state.

use std::{
    io::{self, Read, Seek, SeekFrom},
    process::{Command, ExitStatus, Stdio},
    thread,
    time::{Duration, Instant},
};

/// The CPU time after which a run that spins is killed, in addition to the time that it may simulate.
const GRACE: Duration = Duration::from_secs(300);
/// The factor by which the real time may be longer, on a busy machine.
const BUSY_FACTOR: u32 = 4;
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The number of bytes kept from the end of the output.
const OUTPUT_BYTES_MAX: u64 = 256 << 10;

/// The result of a scheduled process.
#[derive(Clone, Debug)]
pub struct Finished {
    /// Its exit status.
    pub status: ExitStatus,
    /// The end of its stdout and stderr, without the scheduler's summary.
    pub output: String,
    /// True if the beginning of the output is missing.
    pub is_truncated: bool,
    /// The hash of its schedule and its traffic, unless it was aborted.
    pub trace: Option<u64>,
    /// The virtual time that has passed in it.
    pub simulated: Duration,
}

/// Runs a program that is linked with this crate, in virtual time.
///
/// # Errors
/// If it cannot be started.
pub fn run_scheduled(command: &mut Command, seed: u64, simulated_max: Duration) -> io::Result<Finished> {
    let timeout = simulated_max + GRACE;
    let mut log = tempfile::tempfile()?;
    // With one seed, concurrent runs would choose the same names for their temporary files.
    let temporary = tempfile::tempdir()?;
    command.env("SCHEDULER_SEED", seed.to_string()).env("TMPDIR", temporary.path());
    // Tokio would heed the CPU quota of a container, and the schedule would depend on the machine.
    command.env("TOKIO_WORKER_THREADS", "2");
    let mut child = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?).spawn()?;
    let started = Instant::now();
    let mut is_overdue = false;
    while child.try_wait()?.is_none() && !is_overdue {
        let elapsed = started.elapsed();
        is_overdue = elapsed >= timeout
            && (elapsed >= BUSY_FACTOR * timeout || cpu_time(child.id()).is_none_or(|used| used >= timeout));
        thread::sleep(POLL_INTERVAL);
    }
    child.kill()?;
    let status = child.wait()?;
    let mut bytes = Vec::new();
    let is_truncated = log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX)))? > 0;
    log.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    let output = String::from_utf8_lossy(&bytes);
    let mut finished = match split_summary(&output) {
        Some((output, simulated, trace)) => {
            Finished { status, is_truncated, output: output.to_owned(), trace: Some(trace), simulated }
        }
        None => Finished { status, is_truncated, output: output.into_owned(), trace: None, simulated: Duration::ZERO },
    };
    if is_overdue {
        finished.output.push_str(&format!("killed after {:.0?} of real time\n", started.elapsed()));
    }
    Ok(finished)
}

/// Returns the user and system time of a process, which Linux reports in hundredths of a second.
fn cpu_time(process: u32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).ok()?;
    let ticks = stat.rsplit_once(") ")?.1.split(' ').skip(11).take(2);
    ticks.map(|ticks| Some(Duration::from_millis(10 * ticks.parse::<u64>().ok()?))).sum()
}

/// Parses a last line such as `scheduler: 60.000 s of virtual time, 5 turns, trace 00000000000000ff`.
fn split_summary(output: &str) -> Option<(&str, Duration, u64)> {
    let (before, summary) = output.rsplit_once("scheduler: ")?;
    let simulated = Duration::try_from_secs_f64(summary.split_once(' ')?.0.parse().ok()?).ok()?;
    Some((before, simulated, u64::from_str_radix(summary.trim_end().rsplit_once("trace ")?.1, 16).ok()?))
}
