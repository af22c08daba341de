//! The test runner behind `make test`. It builds the test binaries, and runs each test in its own process.

mod modes;
mod pool;
mod process;
mod report;
mod suites;
mod tiers;
mod workspace;

use std::{error::Error, num::NonZero, path::PathBuf, process::ExitCode, thread};

use clap::{Parser, ValueEnum};

use crate::{
    modes::Mode,
    process::{Job, Schedule},
    report::Report,
    tiers::Tier,
    workspace::Workspace,
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Runs the tests of the workspace in the current directory. Exit code 0: all passed; 1: a test failed; 2: they could
/// not be run.
#[derive(Debug, Parser)]
#[command(version)]
struct Args {
    /// Run only this suite, such as node/tests/kafka, node/src for the unit tests of a crate, or doc
    #[arg(long)]
    suite: Option<String>,
    /// Run only the tests of these tiers [default: base, or all with --suite]
    #[arg(long, num_args = 1.., value_delimiter = ',')]
    tier: Vec<Tier>,
    /// Run only the tests with this text in their name
    #[arg(long, default_value = "")]
    test: String,
    /// The seeds for schedules and random test cases; a test in virtual time runs once per seed, other tests use the
    /// first seed
    #[arg(long, num_args = 1.., default_value = "1")]
    seed: Vec<u64>,
    /// Run only the tests in virtual time, and delay one wake-up in a hundred by up to half a second
    #[arg(long, conflicts_with = "real_time")]
    late: bool,
    /// Run only the tests in virtual time, each twice, and fail if the two schedules differ
    #[arg(long, conflicts_with = "real_time")]
    check_replay: bool,
    /// Run all tests in real time
    #[arg(long)]
    real_time: bool,
    /// Write one line per test to this file: wall time, CPU time, real or virtual time, package, suite and name
    #[arg(long)]
    times: Option<PathBuf>,
}

impl Args {
    fn tiers(&self) -> &[Tier] {
        match (self.tier.as_slice(), &self.suite) {
            ([], None) => &[Tier::Base],
            ([], Some(_)) => Tier::value_variants(),
            (tiers, _) => tiers,
        }
    }
}

fn main() -> ExitCode {
    match run(&Args::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("quorate-test-runner: {error}");
            ExitCode::from(2)
        }
    }
}

/// Returns whether all tests passed.
fn run(args: &Args) -> Result<bool> {
    if args.suite.is_none() && args.tiers().contains(&Tier::Long) {
        return Err("the tests of the long tier need other builds; run make chaos-tests or make long".into());
    }
    let workspace = Workspace::read()?;
    let suites = workspace.build(args.suite.as_deref(), args.tiers())?;
    let needs_scheduler = args.late || args.check_replay;
    let library = match process::find_scheduler() {
        _ if args.real_time => None,
        Ok(library) => Some(library),
        Err(why) if needs_scheduler => return Err(format!("the scheduler is unavailable: {why}").into()),
        Err(why) => {
            println!("skipped: virtual time (all tests run in real time, because the scheduler is unavailable: {why})");
            None
        }
    };

    let mut jobs = Vec::new();
    let mut names = Vec::new();
    let mut ignored_count = 0;
    for suite in &suites {
        let (tests, ignored) = suite.list()?;
        let full_name = |name: &String| format!("{} {name}", suite.name);
        // The documentation tests are selected by package.
        let is_in_tier =
            |name: &String| suite.name == suites::DOCUMENTATION || args.tiers().contains(&tiers::of(&full_name(name)));
        let is_selected = |name: &String| name.contains(&args.test) && is_in_tier(name);
        names.extend(tests.iter().chain(&ignored).map(full_name));
        for name in ignored.iter().filter(|name| is_selected(name)) {
            ignored_count += 1;
            if let Some(reason) = suite.ignore_reason(name) {
                println!("skipped: {} {name}: {reason}", suite.name);
            }
        }
        for name in tests.into_iter().filter(is_selected) {
            let mode = modes::of(&full_name(&name));
            let job = |seed, schedule| Job { suite, name: name.clone(), mode, seed, schedule };
            match (&library, mode) {
                (Some(_), Mode::Punctual) if args.late => {}
                (Some(library), Mode::Virtual | Mode::Punctual) => jobs.extend(args.seed.iter().map(|&seed| {
                    job(seed, Some(Schedule { library, late: args.late, check_replay: args.check_replay }))
                })),
                _ if needs_scheduler => {}
                _ => jobs.push(job(args.seed[0], None)),
            }
        }
    }
    if jobs.is_empty() {
        return Err(format!("no selected test has {:?} in its name; check SUITE, TIER and TEST", args.test).into());
    }
    if args.test.is_empty() {
        let unlisted = workspace.target_names().filter(|name| suites.iter().all(|suite| suite.name != *name));
        check_rules(&names, &Vec::from_iter(unlisted.map(|name| name + " ")))?;
    }

    let mut report = Report::new(&jobs, ignored_count);
    let cores = thread::available_parallelism().map_or(1, NonZero::get);
    pool::run(&jobs, cores, |job, outcome| report.add(job, &outcome));
    report.finish(args.times.as_deref())
}

/// Fails if a rule matches no test, as after a test was renamed. Of the `unlisted` suites, only the names are known.
fn check_rules(tests: &[String], unlisted: &[String]) -> Result<()> {
    let rules = modes::prefixes().map(|rule| ("modes", rule)).chain(tiers::prefixes().map(|rule| ("tiers", rule)));
    for (file, rule) in rules {
        let matches = tests.iter().chain(unlisted).any(|name| name.starts_with(rule));
        if !matches && !unlisted.iter().any(|suite| rule.starts_with(suite)) {
            return Err(
                format!("{rule:?} in chaos-tests/runner/src/{file}.rs matches no test; update or remove it").into()
            );
        }
    }
    Ok(())
}
