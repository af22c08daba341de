//! Prints progress, failures and the summary.

use std::{collections::BTreeMap, fs, path::Path, time::Instant};

use crate::{
    Result,
    process::{Job, Outcome},
};

/// The counts of one suite.
#[derive(Default)]
struct Progress {
    total: usize,
    passed: usize,
    failed: usize,
    in_virtual_time: usize,
}

pub(crate) struct Report {
    suites: BTreeMap<String, Progress>,
    ignored_count: usize,
    /// The passed runs that said that they had skipped something.
    incomplete_count: usize,
    /// The commands that repeat the failed runs.
    failed: Vec<String>,
    /// A line for each run.
    times: String,
    /// True if there is only one run, whose output is shown even if it passes.
    is_single: bool,
    started: Instant,
}

impl Report {
    pub(crate) fn new(jobs: &[Job<'_>], ignored_count: usize) -> Self {
        let mut suites = BTreeMap::<_, Progress>::new();
        for job in jobs {
            let progress = suites.entry(job.suite.name.clone()).or_default();
            progress.total += 1;
            progress.in_virtual_time += usize::from(job.schedule.is_some());
        }
        println!("running {} tests of {} suites", jobs.len(), suites.len());
        let failed = Vec::new();
        let times = String::new();
        let is_single = jobs.len() == 1;
        Self { suites, ignored_count, incomplete_count: 0, failed, times, is_single, started: Instant::now() }
    }

    pub(crate) fn add(&mut self, job: &Job<'_>, Outcome { failure, output, elapsed, cpu_time }: &Outcome) {
        let suite = &job.suite.name;
        let name = &job.name;
        let time = if job.schedule.is_some() { "virtual" } else { "real" };
        let elapsed = elapsed.as_secs_f64();
        let cpu_time = cpu_time.as_secs_f64();
        let package = &job.suite.package;
        self.times += &format!("{elapsed:.2}\t{cpu_time:.2}\t{time}\t{package}\t{suite}\t{name}\n");
        let progress = self.suites.entry(suite.clone()).or_default();
        if let Some(why) = failure {
            progress.failed += 1;
            println!("\nFAILED {suite} {name}: {why}\n{}\nrepeat it: {}\n", output.trim(), job.command_line());
            self.failed.push(job.command_line());
        } else {
            progress.passed += 1;
            // Tests say so when the machine lacks what they need.
            let is_skip = |line: &str| line.starts_with("skipped: ");
            self.incomplete_count += usize::from(output.lines().any(is_skip));
            for line in output.lines().filter(|line| self.is_single || is_skip(line)) {
                println!("{line}{}", if is_skip(line) { format!(" ({suite} {name})") } else { String::new() });
            }
        }
        let Progress { total, passed, failed, in_virtual_time } = *progress;
        if passed + failed == total {
            let seconds = self.started.elapsed().as_secs();
            let result = if failed == 0 { "ok" } else { "FAILED" };
            let virtual_time =
                if in_virtual_time > 0 { format!(", {in_virtual_time} in virtual time") } else { String::new() };
            println!("[{seconds:4} s] {result:6} {suite}: {passed} of {total} passed{virtual_time}");
        }
    }

    /// Returns whether all tests passed.
    pub(crate) fn finish(self, times: Option<&Path>) -> Result<bool> {
        if !self.failed.is_empty() {
            println!("\nrepeat the failed tests:\n  {}", self.failed.join("\n  "));
        }
        let passed: usize = self.suites.values().map(|progress| progress.passed).sum();
        if self.incomplete_count > 0 {
            println!("{} of the passed tests skipped some or all of their checks", self.incomplete_count);
        }
        println!("{passed} passed, {} failed, {} skipped", self.failed.len(), self.ignored_count);
        if let Some(path) = times {
            fs::write(path, self.times).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
        Ok(self.failed.is_empty())
    }
}
