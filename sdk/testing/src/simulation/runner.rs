//! Runs a test once for each seed, each time in a new process.

use std::{
    cell::Cell,
    env,
    error::Error,
    fmt,
    ops::RangeInclusive,
    panic::{AssertUnwindSafe, catch_unwind},
    process::{self, Command},
    thread,
    time::Duration,
};

use super::{
    Finished, IS_SUPPORTED, SimulatedCluster,
    faults::{Step, plan},
    minimize, run_scheduled,
};
use crate::{Cluster, ClusterBuilder};

/// The seed to replay.
const SEED: &str = "SIMULATION_SEED";
/// The numbers of the faults to inject, separated by commas. 0 stands for none.
const FAULTS: &str = "SIMULATION_FAULTS";
/// Set in the process of a seed.
const CHILD: &str = "SIMULATION_CHILD";
/// The line with which that process proves that it has reached the simulation.
const STARTED: &str = "the simulation has started\n";
/// Its last line if the test has passed without a fault.
const NO_FAULTS: &str = "no fault was injected\n";
/// The simulated time that a test may take in addition to its faults.
const TIMEOUT: Duration = Duration::from_secs(300);
const FAULTS_FOR_MAX: Duration = Duration::from_secs(3_600);

type TestResult = Result<(), Box<dyn Error + Send + Sync>>;

/// The settings of a simulation. See the [module documentation](super).
#[derive(Clone, Debug)]
#[must_use = "a simulation does nothing until `run` is called"]
pub struct Simulation {
    seeds: RangeInclusive<u64>,
    cluster: ClusterBuilder,
    faults_for: Duration,
}

impl Default for Simulation {
    fn default() -> Self {
        Self::new()
    }
}

impl Simulation {
    /// Creates a simulation with the default settings.
    pub fn new() -> Self {
        Self { seeds: 1..=10, cluster: Cluster::builder(3), faults_for: Duration::from_secs(30) }
    }

    /// Sets the seeds. Default: 1 to 10.
    pub fn seeds(mut self, seeds: RangeInclusive<u64>) -> Self {
        self.seeds = seeds;
        self
    }

    /// Sets the cluster, such as `Cluster::builder(5).secure()`. Default: three nodes.
    pub fn cluster(mut self, cluster: ClusterBuilder) -> Self {
        self.cluster = cluster;
        self
    }

    /// Sets the simulated time within which faults begin, at most an hour. Default: 30 s. A test fails if it takes five
    /// simulated minutes longer. Unless this is zero, the simulation also fails if no seed injects a fault.
    pub fn faults_for(mut self, duration: Duration) -> Self {
        self.faults_for = duration;
        self
    }

    /// Runs `test` with each seed, until it fails with one by returning an error or by panicking. If `SIMULATION_SEED`
    /// is set, runs only that seed and prints its output.
    ///
    /// # Errors
    /// The first failure, or the reason why the simulation cannot run.
    pub fn run(self, test: impl AsyncFnOnce(&mut SimulatedCluster) -> TestResult) -> Result<(), Failure> {
        self.check().map_err(Failure::unusable)?;
        let seed = numbers(SEED)?;
        let faults = numbers(FAULTS)?;
        match (seed.as_deref(), faults) {
            (Some(&[seed]), Some(faults)) if env::var_os(CHILD).is_some() => self.run_here(seed, &faults, test),
            (Some(&[seed]), faults) => {
                let faults = faults.unwrap_or_else(|| self.all_faults(seed));
                if let Some(unknown) =
                    faults.iter().find(|fault| **fault != 0 && !self.all_faults(seed).contains(fault))
                {
                    return Err(Failure::unusable(format!(
                        "seed {seed} has no fault {unknown}; correct or unset {FAULTS}"
                    )));
                }
                let finished = self.run_child(seed, &faults)?;
                if !finished.status.success() {
                    return Err(self.failure(seed, &faults, finished));
                }
                eprintln!("{}seed {seed} passed; {}", finished.output, trace(finished.trace));
                Ok(())
            }
            (None, None) => self.run_seeds(),
            _ => Err(Failure::unusable(format!(
                "{SEED} must be one number; set it as the failure said, or unset {FAULTS}"
            ))),
        }
    }

    fn check(&self) -> Result<(), String> {
        thread_local!(static HAS_RUN: Cell<bool> = const { Cell::new(false) });
        let problems = [
            (HAS_RUN.replace(true), "a test can run only one simulation; move this one to its own test"),
            (
                tokio::runtime::Handle::try_current().is_ok(),
                "it creates its own runtime; use #[test], not #[tokio::test]",
            ),
            (self.seeds.is_empty(), "the range of seeds is empty"),
            (self.faults_for > FAULTS_FOR_MAX, "faults_for must be at most an hour; use more seeds instead"),
        ];
        self.cluster.check().map_err(|error| error.to_string())?;
        problems.into_iter().find(|(is_so, _)| *is_so).map_or(Ok(()), |(_, problem)| Err(problem.to_owned()))
    }

    fn plan(&self, seed: u64) -> Vec<Step> {
        plan(seed, self.cluster.nodes, self.faults_for)
    }

    fn all_faults(&self, seed: u64) -> Vec<u64> {
        self.plan(seed).iter().map(|step| step.number).collect()
    }

    fn run_seeds(&self) -> Result<(), Failure> {
        let mut has_had_faults = false;
        for seed in self.seeds.clone() {
            let finished = self.run_child(seed, &self.all_faults(seed))?;
            if !finished.status.success() {
                return Err(self.smallest_failure(seed, finished));
            }
            has_had_faults |= !finished.output.contains(NO_FAULTS);
        }
        if has_had_faults || self.faults_for.is_zero() {
            return Ok(());
        }
        let why = "no seed injected a fault; call `with_faults`, and add sleeps so that its work takes several seconds";
        Err(Failure::unusable(why.to_owned()))
    }

    fn smallest_failure(&self, seed: u64, mut finished: Finished) -> Failure {
        // A process that was killed has no kind, and each further attempt could take minutes.
        let Some(kind) = kind_of(&finished) else { return self.failure(seed, &self.all_faults(seed), finished) };
        let faults = minimize(self.all_faults(seed), |faults| {
            let failed = self.run_child(seed, faults).ok().filter(|again| kind_of(again).as_ref() == Some(&kind));
            failed.map(|failed| finished = failed).is_some()
        });
        self.failure(seed, &faults, finished)
    }

    fn failure(&self, seed: u64, faults: &[u64], finished: Finished) -> Failure {
        let steps = self.plan(seed).into_iter().filter(|step| faults.contains(&step.number));
        let replay = format!("{SEED}={seed} {FAULTS}={}", list(faults));
        let Finished { output, trace, .. } = finished;
        let faults = steps.map(|step| step.to_string()).collect();
        Failure { seed: Some(seed), faults, output, trace, replay }
    }

    /// Runs the test in this process, and exits.
    fn run_here(self, seed: u64, faults: &[u64], test: impl AsyncFnOnce(&mut SimulatedCluster) -> TestResult) -> ! {
        eprint!("{STARTED}");
        let steps = self.plan(seed).into_iter().map(|step| (step, faults.contains(&step.number))).collect();
        let within = self.faults_for + TIMEOUT;
        let run = async {
            let cluster = self.cluster.start().await?;
            let mut cluster = SimulatedCluster { cluster, steps, has_had_faults: false };
            let ran = tokio::time::timeout(within, test(&mut cluster)).await;
            ran.map_err(|_| format!("the test did not end within {within:?} of simulated time"))??;
            eprint!("{}", if cluster.has_had_faults { "" } else { NO_FAULTS });
            Ok(())
        };
        let ran = catch_unwind(AssertUnwindSafe(|| -> TestResult {
            // Dropping the runtime would wait for the test's blocking tasks.
            std::mem::ManuallyDrop::new(tokio::runtime::Runtime::new()?).block_on(run)
        }));
        if let Ok(Err(error)) = &ran {
            eprintln!("error: {error}");
        }
        process::exit(i32::from(!matches!(ran, Ok(Ok(())))))
    }

    /// Runs the current test, or this program if the caller is its main thread, in a new process.
    fn run_child(&self, seed: u64, faults: &[u64]) -> Result<Finished, Failure> {
        let cannot_start = |error| Failure::unusable(format!("cannot start this program again: {error}"));
        let mut command = Command::new(env::current_exe().map_err(cannot_start)?);
        match thread::current().name() {
            Some("main") => command.args(env::args_os().skip(1)),
            // The test harness names each thread after its test.
            Some(test) => command.args(["--exact", test, "--include-ignored", "--nocapture", "--quiet"]),
            None => {
                return Err(Failure::unusable("it must run on the thread of the test, not on a new one".to_owned()));
            }
        };
        command.env(CHILD, "1").env(SEED, seed.to_string()).env(FAULTS, list(faults));
        let mut finished = run_scheduled(&mut command, seed, self.faults_for + TIMEOUT).map_err(cannot_start)?;
        let Some((_, output)) =
            finished.output.split_once(STARTED).or(finished.is_truncated.then_some(("", &finished.output)))
        else {
            let output = finished.output.trim();
            return Err(Failure::unusable(format!(
                "a new process did not reach it; call it directly from the test\n{output}"
            )));
        };
        finished.output = output.to_owned();
        Ok(finished)
    }
}

/// Returns what identifies a failure across runs: the place of its panic, or the start of its error without numbers.
fn kind_of(finished: &Finished) -> Option<String> {
    let without_numbers = |text: &str| text.chars().filter(|sign| !sign.is_ascii_digit()).take(40).collect();
    let kind = |line: &str| match line.split_once("panicked at ") {
        Some((_, place)) => Some(place.to_owned()),
        None => line.strip_prefix("error: ").map(without_numbers),
    };
    finished.output.lines().rev().find_map(kind).filter(|_| finished.status.code().is_some_and(|code| code != 0))
}

/// Parses an environment variable with numbers, separated by commas.
fn numbers(variable: &str) -> Result<Option<Vec<u64>>, Failure> {
    let Some(text) = env::var_os(variable) else { return Ok(None) };
    let numbers = text.to_str().and_then(|text| text.split(',').map(|number| number.trim().parse().ok()).collect());
    numbers.map(Some).ok_or_else(|| Failure::unusable(format!("{variable} must contain only numbers, not {text:?}")))
}

fn list(faults: &[u64]) -> String {
    if faults.is_empty() { "0".to_owned() } else { faults.iter().map(u64::to_string).collect::<Vec<_>>().join(",") }
}

fn trace(trace: Option<u64>) -> String {
    match trace {
        Some(trace) => format!("trace {trace:016x}"),
        None if IS_SUPPORTED => "the process was aborted".to_owned(),
        None => "it ran in real time, because this system does not support virtual time".to_owned(),
    }
}

/// A failed simulation. Both `Display` and `Debug` print a report, so a test can return it or unwrap it.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    /// The seed that failed, or `None` if the simulation could not run.
    pub seed: Option<u64>,
    /// Descriptions of the faults with which the test still fails.
    pub faults: Vec<String>,
    /// The end of what the test printed with these faults, including its error, or why the simulation could not run.
    pub output: String,
    /// A hash of the schedule and the traffic of that run. A replay has the same one.
    pub trace: Option<u64>,
    /// The environment variables that replay that run, as they are written before a command.
    pub replay: String,
}

impl Failure {
    fn unusable(output: String) -> Self {
        Self { seed: None, faults: Vec::new(), output, trace: None, replay: String::new() }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(seed) = self.seed else { return write!(formatter, "the simulation cannot run: {}", self.output) };
        let with = if self.faults.is_empty() { "even without faults" } else { "with these faults:" };
        writeln!(formatter, "seed {seed} fails {with}")?;
        self.faults.iter().try_for_each(|fault| writeln!(formatter, "  {fault}"))?;
        writeln!(formatter, "output:")?;
        self.output.trim().lines().try_for_each(|line| writeln!(formatter, "  {line}"))?;
        write!(formatter, "{}\nto replay it, run the same command with {}", trace(self.trace), self.replay)
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, formatter)
    }
}

impl Error for Failure {}
