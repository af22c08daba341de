//! Runs one test in its own process.

use std::{
    env,
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};

use crate::{modes::Mode, suites::Suite};

/// Tests have deadlines of their own. This one ends a test that hangs or spins.
const TIMEOUT: Duration = Duration::from_secs(600);
/// A test that only computes runs at a low priority. On a busy machine, it may get less than a tenth of a core.
const COMPUTE_TIMEOUT: Duration = Duration::from_secs(1800);
const POLL_INTERVAL_MAX: Duration = Duration::from_millis(20);
/// The number of bytes kept from the end of a test's output.
const OUTPUT_BYTES_MAX: u64 = 256 * 1024;
/// The start of the scheduler's line at exit, which ends with the trace.
const SUMMARY: &str = "scheduler: ";
const LIBRARY: &str = "libquorate_scheduler.so";
/// The prefixes of the `QUORATE_` variables that are meant for tests.
const TEST_SETTINGS: [&str; 5] = ["BENCH_", "COMMIT", "LOG_FILTER", "MODEL_", "PIPE_KILLS"];

/// One run of one test.
pub(crate) struct Job<'a> {
    pub(crate) suite: &'a Suite,
    pub(crate) name: String,
    pub(crate) mode: Mode,
    /// For the scheduler and for proptest.
    pub(crate) seed: u64,
    /// `None` in real time.
    pub(crate) schedule: Option<Schedule<'a>>,
}

/// The settings of a run under the scheduler.
#[derive(Clone, Copy)]
pub(crate) struct Schedule<'a> {
    pub(crate) library: &'a Path,
    pub(crate) late: bool,
    pub(crate) check_replay: bool,
}

#[derive(Default)]
pub(crate) struct Outcome {
    /// The reason why the test failed.
    pub(crate) failure: Option<String>,
    pub(crate) output: String,
    pub(crate) elapsed: Duration,
    /// Includes the child processes that the test has waited for. Zero without `/proc`.
    pub(crate) cpu_time: Duration,
}

/// Returns the path of the scheduler's library, or why it cannot be used.
pub(crate) fn find_scheduler() -> Result<PathBuf, String> {
    if !cfg!(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64")) {
        return Err("it needs 64-bit Linux with glibc".to_owned());
    }
    let runner = env::current_exe().map_err(|error| error.to_string())?;
    let library = runner.with_file_name(LIBRARY);
    if !library.is_file() {
        return Err(format!("{LIBRARY} is not in the same directory as {}", runner.display()));
    }
    let mut probe = Command::new(&runner);
    preload(probe.arg("--version"), &library, 0);
    let said = probe.output().map_err(|error| error.to_string())?.stderr;
    let said = String::from_utf8_lossy(&said);
    if trace(&said).is_some() {
        Ok(library)
    } else {
        Err(format!("{} did not load: {}", library.display(), said.trim()))
    }
}

fn preload(command: &mut Command, library: &Path, seed: u64) {
    // By name and directory, because the loader splits LD_PRELOAD at spaces.
    let mut directories = library.with_file_name("").into_os_string();
    if let Some(others) = env::var_os("LD_LIBRARY_PATH") {
        directories.extend([":".as_ref(), others.as_os_str()]);
    }
    command.env("LD_PRELOAD", LIBRARY).env("LD_LIBRARY_PATH", directories);
    // Tokio would also heed the CPU quota of a container, and the schedule would depend on the machine.
    command.env("SCHEDULER_SEED", seed.to_string()).env_remove("SCHEDULER_LATE").env("TOKIO_WORKER_THREADS", "2");
}

fn trace(output: &str) -> Option<&str> {
    output.lines().rev().find_map(|line| line.strip_prefix(SUMMARY)?.split_once("trace ")).map(|(_, trace)| trace)
}

impl Job<'_> {
    /// Returns the command that repeats this run.
    pub(crate) fn command_line(&self) -> String {
        let options = match self.schedule {
            Some(Schedule { late, check_replay, .. }) => {
                let flag = |is_set, text| if is_set { text } else { "" };
                format!("{}{}", flag(late, " LATE=1"), flag(check_replay, " CHECK_REPLAY=1"))
            }
            None if matches!(self.mode, Mode::Virtual | Mode::Punctual) => " REAL_TIME=1".to_owned(),
            None => String::new(),
        };
        format!("make test SUITE={} TEST={} SEED={}{options}", self.suite.name, self.name, self.seed)
    }

    pub(crate) fn run(&self) -> Outcome {
        let failed = |error| Outcome { failure: Some(format!("cannot run it: {error}")), ..Outcome::default() };
        let mut outcome = self.run_once().unwrap_or_else(failed);
        if outcome.failure.is_none() && self.schedule.is_some_and(|schedule| schedule.check_replay) {
            let again = self.run_once().unwrap_or_else(failed);
            let first = trace(&outcome.output);
            let second = trace(&again.output);
            let differs = || format!("a second run had the trace {}", second.unwrap_or("none"));
            outcome.failure = (first != second).then(differs).or(again.failure);
        }
        outcome
    }

    fn run_once(&self) -> io::Result<Outcome> {
        // A file, because a process that the test leaves behind would keep a pipe open.
        let mut log = tempfile::tempfile()?;
        let mut command = Command::new(&self.suite.program);
        match &self.suite.whole_program_arguments {
            Some(arguments) => command.args(arguments),
            None => command.args(["--exact", &self.name, "--nocapture", "--quiet"]),
        };
        command.current_dir(&self.suite.directory).env("PROPTEST_RNG_SEED", self.seed.to_string());
        // With cargo's `build.build-dir`, the programs are not in a directory above the test.
        command.env("TEST_PROGRAMS_DIR", env::current_exe()?.with_file_name(""));
        // The user's own cluster, login and contexts must not reach a test.
        let home = tempfile::tempdir()?;
        command.env("XDG_CONFIG_HOME", home.path()).env("XDG_STATE_HOME", home.path());
        for (name, _) in env::vars_os().filter(|(name, _)| is_product_setting(&name.to_string_lossy())) {
            command.env_remove(name);
        }
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log.try_clone()?);
        // With one seed, all tests would choose the same names for their temporary files.
        let temporary = tempfile::tempdir()?;
        if let Some(Schedule { library, late, .. }) = self.schedule {
            preload(command.env("TMPDIR", temporary.path()), library, self.seed);
            command.env("TEST_IN_VIRTUAL_TIME", "1").envs(late.then_some(("SCHEDULER_LATE", "1")));
        }

        let timeout = if self.mode == Mode::Compute { COMPUTE_TIMEOUT } else { TIMEOUT };
        let mut child = command.spawn()?;
        let started = Instant::now();
        // The process is not reaped yet, so that its CPU time can be read.
        let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        while waitid(WaitId::Pid(Pid::from_child(&child)), options)?.is_none() && started.elapsed() < timeout {
            thread::sleep((started.elapsed() / 8).clamp(Duration::from_millis(1), POLL_INTERVAL_MAX));
        }
        let elapsed = started.elapsed();
        let cpu_time = cpu_time(child.id()).unwrap_or_default();
        if elapsed >= timeout {
            kill_descendants(child.id());
        }
        child.kill()?;
        let status = child.wait()?;
        let output = tail(&mut log)?;
        let failure = match status.success() {
            false if elapsed >= timeout => Some(format!("killed after {timeout:?}")),
            false => Some(status.to_string()),
            true if self.suite.whole_program_arguments.is_some() || output.contains("test result: ok. 1 passed") => {
                None
            }
            true => Some("the process exited before the test ended".to_owned()),
        };
        Ok(Outcome { failure, output, elapsed, cpu_time })
    }
}

fn is_product_setting(variable: &str) -> bool {
    variable.strip_prefix("QUORATE_").is_some_and(|name| !TEST_SETTINGS.iter().any(|prefix| name.starts_with(prefix)))
}

/// Kills the nodes of a test that hangs. A process group would do, but then Ctrl-C would not reach them.
fn kill_descendants(pid: u32) {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    for children in threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok()) {
        for child in children.split_whitespace().filter_map(|child| child.parse().ok()) {
            kill_descendants(child);
            // It may have exited meanwhile.
            let _ = Pid::from_raw(child.cast_signed()).map(|child| kill_process(child, Signal::KILL));
        }
    }
}

/// Returns the sum of the fields 14 to 17 of `/proc/PID/stat`, which count hundredths of a second.
fn cpu_time(pid: u32) -> Option<Duration> {
    let status = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    let fields = status.rsplit_once(") ")?.1.split(' ').skip(11).take(4);
    fields.map(|ticks| Some(Duration::from_millis(10) * ticks.parse().ok()?)).sum()
}

fn tail(log: &mut File) -> io::Result<String> {
    log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(OUTPUT_BYTES_MAX)))?;
    let mut bytes = Vec::new();
    log.take(OUTPUT_BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
