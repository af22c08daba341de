//! `quorate-chaos simulate`.

use std::{
    collections::BTreeMap,
    fs,
    io::{self, IsTerminal},
    num::NonZero,
    ops::ControlFlow,
    path::PathBuf,
    process::ExitCode,
    time::{Duration, Instant},
};

use clap::Args;
use quorate_chaos_tests::{
    chaos::{self, LastingFault, Outcome, Procedure, nemesis::NemesisKind},
    harness::children_cpu_time,
    history::ClientKind,
    lifetime::{self, Event},
    simulation::{Limits, Run, SECONDS, Seeds, Simulator, scenario},
};
use quorate_testing::simulation::{IS_SUPPORTED, add_to_trace, is_simulated};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::{Value, json};

use super::{
    exit_code, fail,
    run::{clients_parser, default_results, nemesis_parser},
};
use crate::Format;

/// With this many seeds, or with the covering ones, a kind of fault that was selected but never injected makes the
/// result inconclusive.
const CONCLUSIVE_SEEDS: u64 = 60;
const OPEN_FILES_MAX: u64 = 4_096;
/// The time between two progress lines, unless stderr is a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(15);
/// The options that have no meaning for a lifetime.
const CHAOS_OPTIONS: [&str; 13] = [
    "nemesis",
    "clients",
    "procedure",
    "lasting",
    "no_procedures",
    "compaction",
    "transactions",
    "key_streams",
    "archive",
    "mirror",
    "round_trip",
    "faults",
    "seconds",
];

#[derive(Debug, Args)]
#[command(
    after_help = "The seed determines the cluster, the clients, the faults and the schedule of all threads, so a \
     seed replays exactly with the same code. The exit code is 1 if a seed fails, and 3 if none of 60 or more seeds, or of the covering seeds, could inject a selected kind of fault. The results of failed seeds are kept.

Examples:
  quorate-chaos simulate --seeds 1-1000
  quorate-chaos simulate --seed 17 --faults 3,8
  quorate-chaos simulate --seeds 1-10 --lifetime"
)]
pub(crate) struct Arguments {
    /// Run one seed, and print its verdict and its trace
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// The seeds to run: a range, a list such as 9,12-14, a number of seeds from 1, or `covering` for a few that
    /// together have every fault and feature
    #[arg(long, value_name = "SEEDS", default_value = "1-60", conflicts_with = "seed")]
    seeds: Seeds,
    /// The duration of the fault phase, in simulated seconds
    #[arg(long, value_name = "S", default_value_t = SECONDS, value_parser = clap::value_parser!(u64).range(1..=1_800))]
    seconds: u64,
    /// The kinds of faults [default: chosen by the seed; see `quorate-chaos list`]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', value_parser = nemesis_parser())]
    nemesis: Vec<NemesisKind>,
    /// The kinds of clients [default: chosen by the seed]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', value_parser = clients_parser())]
    clients: Vec<ClientKind>,
    /// The procedures with which an operator checks the control plane [default: chosen by the seed]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    procedure: Vec<Procedure>,
    /// Instead of the procedures, inject one of these faults, and heal it only once the cluster has coped with it
    /// [without a value: any]
    #[arg(long, value_name = "FAULT,…", value_delimiter = ',', num_args = 0.., conflicts_with = "procedure")]
    lasting: Option<Vec<LastingFault>>,
    /// Instead of a chaos run, take one cluster through this many events in sequence, and check it after each [without
    /// a value: 24]
    #[arg(long, value_name = "N", num_args = 0..=1, default_missing_value = "24", conflicts_with_all = CHAOS_OPTIONS,
        value_parser = clap::value_parser!(u32).range(1..=1_000))]
    lifetime: Option<u32>,
    /// The kinds of events in a lifetime [default: all]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', requires = "lifetime")]
    event: Vec<Event>,
    /// Skip the procedures and the final rebalance, which take much of a seed's CPU time
    #[arg(long, conflicts_with = "procedure")]
    no_procedures: bool,
    /// Give every seed a compacted topic [default: chosen by the seed]
    #[arg(long)]
    compaction: bool,
    /// Give no seed a compacted topic
    #[arg(long, conflicts_with = "compaction")]
    no_compaction: bool,
    /// Give every seed clients that run transactions [default: chosen by the seed]
    #[arg(long)]
    transactions: bool,
    /// Give no seed transactions
    #[arg(long, conflicts_with = "transactions")]
    no_transactions: bool,
    /// Give every seed a topic with a key index [default: chosen by the seed]
    #[arg(long)]
    key_streams: bool,
    /// Give no seed a topic with a key index
    #[arg(long, conflicts_with = "key_streams")]
    no_key_streams: bool,
    /// Give every seed an archive, a tiered topic and restores of the cluster [default: chosen by the seed]
    #[arg(long)]
    archive: bool,
    /// Give no seed an archive
    #[arg(long, conflicts_with = "archive")]
    no_archive: bool,
    /// Give every seed a mirror of an in-memory Kafka, with two copiers and a promotion [default: chosen by the seed]
    #[arg(long)]
    mirror: bool,
    /// Give no seed a mirror
    #[arg(long, conflicts_with = "mirror")]
    no_mirror: bool,
    /// Give each pair of nodes a round trip between half of this and all of it [default: chosen by the seed]
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(0..=1_000))]
    round_trip: Option<u64>,
    /// Inject only the planned faults with these numbers; 0 injects none
    #[arg(long, value_name = "N,…", value_delimiter = ',', requires = "seed")]
    faults: Option<Vec<u64>>,
    /// Run each seed twice, and fail if the traces differ
    #[arg(long)]
    check_replay: bool,
    /// Continue after a seed has failed, and do not search for the smallest set of faults
    #[arg(long)]
    keep_going: bool,
    /// The number of seeds that run at once [default: the number of CPUs]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZero<usize>>,
    /// The parent directory for the results [default: quorate-chaos in the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
}

/// Returns a simulator that runs this program.
pub(super) fn simulator(limits: Limits, results: Option<PathBuf>) -> io::Result<Simulator> {
    if !IS_SUPPORTED {
        return Err(io::Error::other("simulation requires 64-bit Linux with glibc; use `quorate-chaos run` instead"));
    }
    let results = std::path::absolute(results.unwrap_or_else(default_results))?;
    // Unlike the program's path, this still refers to the same program after a rebuild.
    Ok(Simulator { program: "/proc/self/exe".into(), limits, results, variables: Vec::new() })
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let limits = Limits {
        seconds: arguments.seconds,
        nemeses: arguments.nemesis.clone(),
        clients: arguments.clients.clone(),
        lasting: arguments.lasting.clone(),
        procedures: (arguments.no_procedures || !arguments.procedure.is_empty()).then(|| arguments.procedure.clone()),
        has_compaction: (arguments.compaction || arguments.no_compaction).then_some(arguments.compaction),
        has_transactions: (arguments.transactions || arguments.no_transactions).then_some(arguments.transactions),
        has_key_streams: (arguments.key_streams || arguments.no_key_streams).then_some(arguments.key_streams),
        has_archive: (arguments.archive || arguments.no_archive).then_some(arguments.archive),
        has_mirror: (arguments.mirror || arguments.no_mirror).then_some(arguments.mirror),
        faults: arguments.faults.as_ref().map(|faults| faults.iter().copied().filter(|fault| *fault > 0).collect()),
        round_trip: arguments.round_trip.map(Duration::from_millis),
        lifetime: arguments.lifetime,
        events: arguments.event.clone(),
    };
    let ran = match arguments.seed {
        Some(seed) if is_simulated() => run_here(seed, &limits),
        _ => simulator(limits, arguments.results.clone()).and_then(|simulator| run_all(&simulator, arguments, output)),
    };
    ran.unwrap_or_else(|error| fail(&error))
}

/// Runs a seed in this process, which a [`Simulator`] has started under the scheduler.
fn run_here(seed: u64, limits: &Limits) -> io::Result<ExitCode> {
    // Nodes report their limit to each other. If it cannot be set, the trace only differs from that on other machines.
    let _ = setrlimit(Resource::Nofile, Rlimit { current: Some(OPEN_FILES_MAX), ..getrlimit(Resource::Nofile) });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    if let Some(count) = limits.lifetime {
        let exit_code = runtime.block_on(run_lifetime(seed, count, limits));
        runtime.shutdown_background();
        return exit_code;
    }
    let verdict = runtime.block_on(chaos::run(&scenario(seed, limits)))?;
    add_to_trace(crc32c::crc32c(&fs::read("history.jsonl")?).into());
    say!("{verdict}");
    runtime.shutdown_background();
    Ok(exit_code(verdict.outcome))
}

async fn run_lifetime(seed: u64, count: u32, limits: &Limits) -> io::Result<ExitCode> {
    let mut events = Vec::new();
    let result = lifetime::run(seed, count, &limits.events, |event| events.push(event.to_owned())).await;
    fs::write("verdict.json", json!({ "events": events, "defects": result.as_ref().err().as_slice() }).to_string())?;
    let verdict = result.as_ref().map_or("violated", |()| "passed");
    say!("seed {seed}: {verdict}\n{}", events.join("\n"));
    let Err(violation) = result else { return Ok(exit_code(Outcome::Passed)) };
    say!("  defect        {violation}\n  replay        {}", limits.command(seed));
    Ok(exit_code(Outcome::Violated))
}

/// The results so far.
#[derive(Default)]
struct Totals {
    count: u64,
    failed_count: u64,
    simulated: Duration,
    /// The JSON of each seed that is shown.
    shown: Vec<Value>,
    /// How often each selected kind of fault was injected, and each kind of client did each of its operations.
    activity: BTreeMap<String, u64>,
}

impl Totals {
    fn add_activity(&mut self, verdict: &Value) {
        let mut add =
            |name: String, count: &Value| *self.activity.entry(name).or_default() += count.as_u64().unwrap_or(0);
        for fault in verdict["faults"].as_array().into_iter().flatten() {
            add(format!("{} faults", fault[0].as_str().unwrap_or_default()), &fault[1]);
        }
        if verdict["compaction"] == true {
            add("scans with gaps".to_owned(), &verdict["counts"]["compacted"]["scans_with_gaps"]);
        }
        for (field, count) in verdict["archive"].as_object().into_iter().flatten() {
            add(format!("{} of archives", field.replace('_', " ")), count);
        }
        for (field, count) in verdict["mirror"].as_object().into_iter().flatten().filter(|(_, count)| count.is_u64()) {
            add(format!("{} of mirrors", field.replace('_', " ")), count);
        }
        if verdict["key_streams"] == true {
            for field in ["appends", "conflicts", "reads"] {
                add(format!("{field} of key streams"), &verdict["counts"]["streams"][field]);
            }
        }
        if verdict["transactions"].as_array().is_some_and(|kinds| !kinds.is_empty()) {
            for field in ["committed", "aborted", "inputs"] {
                add(format!("{field} of transactions"), &verdict["counts"]["transactions"][field]);
            }
            // Such a seed has no other consumers or groups.
            return;
        }
        for (kind, done) in verdict["by_clients"].as_object().into_iter().flatten() {
            for field in ["acknowledged", "records_polled", "assignments", "commits"] {
                add(format!("{field} of {kind} clients"), &done[field]);
            }
        }
    }

    /// Returns what never happened, although there were enough seeds for it.
    fn missing(&self, seeds: &Seeds) -> Vec<&str> {
        let are_enough = seeds.count() >= CONCLUSIVE_SEEDS || *seeds == Seeds::covering();
        let missing = self.activity.iter().filter(|(_, count)| **count == 0 && are_enough);
        missing.map(|(name, _)| name.as_str()).collect()
    }
}

fn run_all(simulator: &Simulator, arguments: &Arguments, output: Format) -> io::Result<ExitCode> {
    let seeds = arguments.seed.map_or_else(|| arguments.seeds.clone(), Seeds::one);
    let total = seeds.count();
    let mut totals = Totals::default();
    let mut error = None;
    let mut first_failure = None;
    let is_terminal = io::stderr().is_terminal();
    let mut reported = Instant::now();
    let work = |seed| Ok((simulator.run(seed)?, arguments.check_replay.then(|| simulator.run(seed)).transpose()?));
    Simulator::for_each(seeds.iter(), arguments.jobs, work, |ran: io::Result<(Run, Option<Run>)>| {
        let Ok((mut run, mut again)) = ran.map_err(|why| error = Some(why)) else { return ControlFlow::Break(()) };
        totals.count += 1;
        totals.add_activity(&run.verdict);
        totals.simulated +=
            run.process.simulated + again.as_ref().map_or(Duration::ZERO, |again| again.process.simulated);
        let differing = again.as_mut().filter(|again| again.process.trace != run.process.trace);
        let has_failed = !run.has_passed() || differing.is_some();
        totals.failed_count += u64::from(has_failed);
        if is_terminal {
            eprint!("\r\x1b[K");
        }
        if has_failed || arguments.seed.is_some() {
            totals.shown.push(show(&mut run, differing, output));
        }
        if total > 1 && (is_terminal || reported.elapsed() >= PROGRESS_INTERVAL) {
            let end = if is_terminal { "" } else { "\n" };
            eprint!("{} of {total} seeds, {} failed{end}", totals.count, totals.failed_count);
            reported = Instant::now();
        }
        if !has_failed || arguments.keep_going {
            return ControlFlow::Continue(());
        }
        // The events of a lifetime depend on each other, so none can be left out.
        first_failure = Some(run).filter(|run| !run.has_passed() && simulator.limits.lifetime.is_none());
        ControlFlow::Break(())
    });
    if is_terminal {
        eprint!("\r\x1b[K");
    }
    error.map_or(Ok(()), Err)?;
    let seconds = totals.simulated.as_secs_f64();
    let cpu_seconds = children_cpu_time().unwrap_or_default().as_secs_f64();
    let smallest = first_failure.map(|failed| show_smallest(simulator, failed, output));
    let outcome = match totals.missing(&seeds).join(", ") {
        _ if totals.failed_count > 0 => Outcome::Violated,
        missing if missing.is_empty() => Outcome::Passed,
        missing => {
            eprintln!("quorate-chaos: inconclusive: no seed had any of these: {missing}; run more seeds");
            Outcome::Inconclusive
        }
    };
    let Totals { count, failed_count, shown, .. } = totals;
    match output {
        Format::Json => say!(
            "{}",
            json!({
                "seeds": count, "failed": failed_count, "simulated_seconds": seconds, "cpu_seconds": cpu_seconds,
                "runs": shown, "smallest": smallest,
            })
        ),
        Format::Table => say!(
            "{} of {count} seeds passed{}; {seconds:.0} simulated seconds in {cpu_seconds:.1} CPU seconds, {:.1} per \
             CPU second",
            count - failed_count,
            if arguments.check_replay { " and replayed" } else { "" },
            seconds / cpu_seconds.max(0.01),
        ),
    }
    Ok(exit_code(outcome))
}

fn trace_of(run: &Run) -> String {
    run.process.trace.map_or_else(|| "none".to_owned(), |trace| format!("{trace:016x}"))
}

/// Keeps the results of a run, prints it if the output is a table, and returns its JSON.
fn show(run: &mut Run, differing: Option<&mut Run>, output: Format) -> Value {
    let directory = run.keep().to_owned();
    let trace = trace_of(run);
    let other = differing.map(|again| (trace_of(again), again.keep().to_owned()));
    if output == Format::Table {
        // The log of the clients and the faults precedes the verdict.
        match run.process.output.rfind(&format!("seed {}: ", run.seed)) {
            Some(start) => say!("{}", run.process.output[start..].trim_end()),
            None => say!("seed {}: aborted with {}\n{}", run.seed, run.process.status, run.process.output.trim_end()),
        }
        match directory.join("report.html") {
            report if report.exists() => say!("  report        {}\n  trace {trace}", report.display()),
            _ => say!("  results       {}\n  trace {trace}", directory.display()),
        }
        if let Some((trace, directory)) = &other {
            say!("  the seed did not replay: a second run had the trace {trace}; see {}", directory.display());
        }
    }
    // Only the report would be missing from the results.
    drop(fs::write(directory.join("log"), &run.process.output));
    let second_trace = other.map(|(trace, _)| trace);
    json!({ "seed": run.seed, "trace": trace, "second_trace": second_trace, "results": directory, "verdict": run.verdict })
}

fn show_smallest(simulator: &Simulator, failed: Run, output: Format) -> Value {
    eprintln!("searching for the smallest set of faults with which seed {} fails; Ctrl-C skips this", failed.seed);
    let mut run = simulator.minimize(&failed).unwrap_or(failed);
    let faults = run.faults();
    let mut shown = show(&mut run, None, output);
    if output == Format::Table {
        say!("smallest set of faults that still fails:{}", if faults.is_empty() { " none" } else { "" });
        faults.iter().for_each(|fault| say!("  {fault}"));
    }
    shown["faults"] = faults.into();
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_seeds_of_ci_must_inject_every_fault_that_they_select() {
        let mut totals = Totals::default();
        totals.add_activity(&json!({ "faults": [["kill", 0], ["wipe", 0]] }));
        totals.add_activity(&json!({ "faults": [["kill", 2]] }));
        assert_eq!(totals.missing(&Seeds::covering()), ["wipe faults"]);
        assert!(totals.missing(&Seeds::one(9)).is_empty());
    }
}
