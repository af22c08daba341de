//! Runs seeds, each in a child process under the scheduler.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    num::NonZero,
    ops::ControlFlow,
    path::{Path, PathBuf},
    process::Command,
    sync::{Mutex, PoisonError, mpsc},
    thread,
    time::Duration,
};

use quorate_testing::simulation::{Finished, minimize, run_scheduled};
use serde_json::Value;
use tempfile::TempDir;

use super::{
    Limits,
    affinity::{cpus, pin},
    scenario,
};
use crate::{chaos::nemesis::plan, lifetime::CPU_TIME_PER_EVENT_MAX};

/// The number of characters at the start of a defect, without digits, that identify its kind.
const DEFECT_KIND_LENGTH: usize = 40;

/// The settings that all seeds of a simulation share.
#[derive(Clone, Debug)]
pub struct Simulator {
    /// The path of `quorate-chaos`.
    pub program: PathBuf,
    /// What the seed does not decide.
    pub limits: Limits,
    /// The directory in which each run gets its own.
    pub results: PathBuf,
    /// Additional environment variables.
    pub variables: Vec<(String, String)>,
}

/// A finished run. Its files are deleted when it is dropped, unless they are kept.
#[derive(Debug)]
pub struct Run {
    /// The seed.
    pub seed: u64,
    /// The output and the trace.
    pub process: Finished,
    /// The contents of `verdict.json`, or null if the run was aborted.
    pub verdict: Value,
    directory: TempDir,
}

impl Run {
    /// Returns true if the run found nothing wrong.
    #[must_use]
    pub fn has_passed(&self) -> bool {
        self.process.status.success()
    }

    /// Returns the names of the anomalies, and the text of all other reasons for a failure.
    #[must_use]
    pub fn findings(&self) -> Vec<String> {
        let anomalies = self.verdict["anomalies"].as_object().into_iter().flat_map(|found| found.keys().cloned());
        let texts =
            ["defects", "inconclusive"].into_iter().filter_map(|field| self.verdict[field].as_array()).flatten();
        let mut findings: Vec<_> = anomalies.chain(texts.filter_map(Value::as_str).map(str::to_owned)).collect();
        if findings.is_empty() && !self.has_passed() {
            let last_line = self.process.output.lines().last().unwrap_or_default();
            findings.push(format!("the run was aborted with {}: {last_line}", self.process.status));
        }
        findings
    }

    /// Returns the findings without the details that vary between runs.
    fn kinds(&self) -> Vec<String> {
        let kind =
            |text: &String| text.chars().filter(|sign| !sign.is_ascii_digit()).take(DEFECT_KIND_LENGTH).collect();
        self.findings().iter().map(kind).collect()
    }

    /// Returns a line for each fault that was injected.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        let journal = fs::read_to_string(self.directory.path().join("nemesis.jsonl")).unwrap_or_default();
        let entries = journal.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let describe = |entry: Value| {
            let seconds = entry["at_ns"].as_f64()? / 1e9;
            let detail = entry["detail"].as_str()?.split(';').next()?;
            Some(format!("{:>3}  at {seconds:5.1} s  {}: {detail}", entry["fault"].as_u64()?, entry["kind"].as_str()?))
        };
        entries.filter(|entry| entry["state"] != "healed").filter_map(describe).collect()
    }

    /// Keeps the files of the run, and returns their directory.
    pub fn keep(&mut self) -> &Path {
        self.directory.disable_cleanup(true);
        self.directory.path()
    }
}

impl Simulator {
    /// Runs one seed.
    ///
    /// # Errors
    /// If its directory or its process cannot be created.
    pub fn run(&self, seed: u64) -> io::Result<Run> {
        let with_path = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", self.results.display()));
        fs::create_dir_all(&self.results).map_err(with_path)?;
        let directory = TempDir::with_prefix_in(format!("simulated-seed-{seed}-"), &self.results)?;
        let mut command = Command::new(&self.program);
        command.args(self.limits.arguments(seed)).current_dir(&directory).env_clear();
        command.envs(std::env::vars_os().filter(|(name, _)| name == "QUORATE_LOG_FILTER"));
        #[cfg(feature = "planted-bugs")]
        command.envs(std::env::vars_os().filter(|(name, _)| name == quorate_planted_bugs::VARIABLE));
        // Larger caches of free blocks make `malloc` faster.
        command.env(
            "GLIBC_TUNABLES",
            "glibc.malloc.tcache_count=500:glibc.malloc.trim_threshold=0x4000000:glibc.malloc.mmap_threshold=0x2000000",
        );
        let duration = match self.limits.lifetime {
            Some(events) => CPU_TIME_PER_EVENT_MAX * events,
            None => Duration::from_secs(self.limits.seconds),
        };
        let process = run_scheduled(command.envs(self.variables.iter().cloned()), seed, duration)?;
        let verdict =
            fs::read(directory.path().join("verdict.json")).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Ok(Run { seed, process, verdict: verdict.unwrap_or_default(), directory })
    }

    /// Calls `work` for each seed on `jobs` threads, by default one per CPU, and passes the results to `report` in
    /// the order of the seeds, until that breaks.
    pub fn for_each<T: Send>(
        seeds: impl Iterator<Item = u64> + Send,
        jobs: Option<NonZero<usize>>,
        work: impl Fn(u64) -> T + Sync,
        mut report: impl FnMut(T) -> ControlFlow<()>,
    ) {
        let cpu_count = thread::available_parallelism().map_or(1, NonZero::get);
        let mut due = 0;
        let mut early = BTreeMap::new();
        let seeds = Mutex::new(seeds.enumerate());
        let (sender, results) = mpsc::sync_channel(0);
        let next = || seeds.lock().unwrap_or_else(PoisonError::into_inner).next();
        thread::scope(|scope| {
            let cpus = cpus();
            for job in 0..jobs.map_or(cpu_count, NonZero::get) {
                let sender = sender.clone();
                let work = &work;
                let cpu = cpus.iter().cycle().nth(job).copied();
                scope.spawn(move || {
                    cpu.into_iter().for_each(pin);
                    while next().is_some_and(|(place, seed)| sender.send((place, work(seed))).is_ok()) {}
                });
            }
            drop(sender);
            let _ = results.into_iter().try_for_each(|(place, result)| {
                early.insert(place, result);
                while let Some(result) = early.remove(&due) {
                    due += 1;
                    report(result)?;
                }
                ControlFlow::Continue(())
            });
        });
    }

    /// Returns the run with the fewest faults that fails as this one did, or `None` if it needs all of its faults.
    #[must_use]
    pub fn minimize(&self, failed: &Run) -> Option<Run> {
        let options = scenario(failed.seed, &self.limits);
        let planned = plan(failed.seed, &options.nemeses, options.faults_for, options.pace);
        let is_on = |fault: &u64| self.limits.faults.as_ref().is_none_or(|faults| faults.contains(fault));
        let kind = failed.kinds().into_iter().next()?;
        let mut smallest = None;
        minimize(planned.iter().map(|step| step.fault).filter(is_on).collect(), |faults| {
            let mut simulator = self.clone();
            simulator.limits.faults = Some(faults.iter().copied().collect::<BTreeSet<_>>());
            let run = simulator.run(failed.seed).ok().filter(|run| run.kinds().contains(&kind));
            run.map(|run| smallest = Some(run)).is_some()
        });
        smallest
    }
}
