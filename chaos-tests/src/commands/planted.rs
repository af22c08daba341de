//! `quorate-chaos planted`.

use std::{
    io,
    path::{Path, PathBuf},
    process::{ExitCode, Stdio},
};

use clap::{Args, builder::PossibleValuesParser, builder::TypedValueParser};
use quorate_chaos_tests::{chaos::nemesis::NemesisKind, history::ClientKind};
use quorate_planted_bugs::{PlantedBug, VARIABLE};
use serde::Serialize;
use serde_json::{Value, json};
use tokio::process::Command;

use super::{
    block_on, fail,
    run::{clients_parser, default_results},
};
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "\
Each bug has a profile: the faults that reveal it, and how long they are injected. With the bug, the run must fail with an anomaly \
that is typical of the bug. Without it, the same run must pass. \
The exit code is 1 if a bug is not found, or if a run without one does not pass.")]
pub(crate) struct Arguments {
    /// The bugs to activate [default: all that these clients can detect]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = bug_parser())]
    bug: Vec<PlantedBug>,
    /// The kinds of clients [default: all; see `quorate-chaos list`]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', value_parser = clients_parser())]
    clients: Vec<ClientKind>,
    /// The seed that determines the fault schedule
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Skip the runs without bugs
    #[arg(long)]
    no_controls: bool,
    /// The parent directory for the results of each run [default: quorate-chaos in the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
}

fn bug_parser() -> impl TypedValueParser<Value = PlantedBug> {
    PossibleValuesParser::new(PlantedBug::ALL.map(PlantedBug::name))
        .try_map(|name| PlantedBug::from_name(&name).ok_or("unknown bug"))
}

/// The faults that reveal a bug, for how many seconds they are injected, and the average time between them in milliseconds.
fn profile(bug: PlantedBug) -> (&'static [NemesisKind], u64, u64) {
    use NemesisKind::{Clients, Damage, Delay, Isolate, Kill, Pause, PowerCut, Reset, VoteLoss, Wipe};
    let (kinds, seconds): (&[NemesisKind], u64) = match bug {
        // The power fails while acknowledgments are slow and new segments begin.
        PlantedBug::DedupLostInSnapshot => return (&[Delay, PowerCut], 120, 1_200),
        PlantedBug::AckBeforeSync => (&[Kill, PowerCut], 60),
        PlantedBug::VoteBeforeSync => (&[VoteLoss], 90),
        PlantedBug::DedupLostOnFailover => (&[Kill, Isolate, Clients], 60),
        PlantedBug::TornTailTakenForCorruption => (&[Kill], 60),
        PlantedBug::CorruptionTakenForTornTail => (&[Damage, Kill], 60),
        PlantedBug::ReadsBeyondCommit => (&[Kill, Isolate], 60),
        PlantedBug::StaleEndOffsets => (&[Isolate, Pause], 60),
        PlantedBug::RetryWithNewSequence => (&[Reset, Clients], 30),
        PlantedBug::OffsetFromLogIndex => (&[Reset], 10),
        PlantedBug::RejoinUnderOldId => (&[Wipe], 30),
        PlantedBug::JournalReusedUnsynced => (&[PowerCut], 60),
        // Only the operator procedures of simulated runs reveal these.
        PlantedBug::PlacementSkipsNewNode
        | PlantedBug::TasksFromStaleMetadata
        | PlantedBug::RebalanceEndsDespiteJoin
        | PlantedBug::CaughtUpBeforeVoting
        | PlantedBug::RecoveryRejectedEarly => (&[Kill], 10),
    };
    (kinds, seconds, 3_500)
}

/// Returns true if clients of these kinds can detect the bug. One bug is in Quorate's own client, and another is in a
/// request that only this client sends.
fn is_seen_by(bug: PlantedBug, clients: &[ClientKind]) -> bool {
    let is_own = matches!(bug, PlantedBug::RetryWithNewSequence | PlantedBug::StaleEndOffsets);
    !is_own || clients.is_empty() || clients.contains(&ClientKind::Quorate)
}

/// The number of findings of a run that are shown.
const NAMED_MAX: usize = 4;

/// Findings that are typical of this bug. One of them is enough.
fn signs(bug: PlantedBug) -> &'static [&'static str] {
    match bug {
        PlantedBug::AckBeforeSync | PlantedBug::VoteBeforeSync => &["lost-write", "unseen", "inconsistent-offsets"],
        PlantedBug::DedupLostOnFailover | PlantedBug::RetryWithNewSequence => &["duplicate"],
        PlantedBug::DedupLostInSnapshot => &["duplicate", "aborted-read"],
        PlantedBug::TornTailTakenForCorruption => &["replica-divergence", "whose disk is intact"],
        PlantedBug::CorruptionTakenForTornTail => &["is mistaken for a torn write"],
        PlantedBug::ReadsBeyondCommit => &["uncommitted-read"],
        PlantedBug::StaleEndOffsets => &["stale-end"],
        PlantedBug::OffsetFromLogIndex => &["ack-mismatch"],
        PlantedBug::RejoinUnderOldId => {
            &["replica-divergence", "rejoined under the same id", "did not complete a request"]
        }
        PlantedBug::JournalReusedUnsynced => &["lost-write", "unseen", "inconsistent-offsets", "whose disk is intact"],
        PlantedBug::PlacementSkipsNewNode => &["is not spread over all healthy nodes"],
        PlantedBug::TasksFromStaleMetadata => &["reported that nothing moves"],
        PlantedBug::RebalanceEndsDespiteJoin => &["replicas are not balanced"],
        PlantedBug::CaughtUpBeforeVoting => &["all nodes had caught up"],
        PlantedBug::RecoveryRejectedEarly => &["an accepted recovery did not end"],
    }
}

/// The result of one run.
#[derive(Serialize)]
struct Row {
    /// `None` in a run without a bug.
    bug: Option<&'static str>,
    nemeses: String,
    seconds: u64,
    found: bool,
    /// The anomalies with their counts, and the defects.
    by: String,
}

impl Row {
    fn is_as_it_should_be(&self) -> bool {
        self.found == self.bug.is_some()
    }

    fn show(&self) {
        let verdict = match (self.found, self.bug) {
            (true, _) => self.by.as_str(),
            (false, Some(_)) if self.by.is_empty() => "NOT FOUND",
            (false, Some(_)) => &format!("NOT FOUND, but {}", self.by),
            (false, None) => "passed",
        };
        say!("{:<32} {:<24} {:>4}  {verdict}", self.bug.unwrap_or("none"), self.nemeses, self.seconds);
    }
}

/// Runs this program with or without a bug, and reads its verdict.
async fn one(bug: PlantedBug, planted: bool, arguments: &Arguments, results: &Path) -> io::Result<Row> {
    let (kinds, seconds, every_ms) = profile(bug);
    let nemeses = kinds.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",");
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["--output", "json", "run", "--nemesis", &nemeses, "--every", &format!("{every_ms}ms")]);
    command.args(["--seconds", &seconds.to_string(), "--seed", &arguments.seed.to_string()]);
    for clients in &arguments.clients {
        command.args(["--clients", clients.name()]);
    }
    command.arg("--results").arg(results);
    match planted {
        true => command.env(VARIABLE, bug.name()),
        false => command.env_remove(VARIABLE),
    };
    let ran = command.stdin(Stdio::null()).stderr(Stdio::inherit()).kill_on_drop(true).output().await?;
    let said: Value = serde_json::from_slice(&ran.stdout).map_err(|error| {
        io::Error::other(format!("a run exited with {} and its output cannot be parsed: {error}", ran.status))
    })?;
    let verdict = &said["runs"][0];
    let anomalies = verdict["anomalies"].as_object().into_iter().flatten();
    let mut by: Vec<String> = anomalies.map(|(name, found)| format!("{name} {}", found["count"])).collect();
    by.extend(verdict["defects"].as_array().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned));
    let outcome = said["outcome"].as_str().unwrap_or_default();
    if by.is_empty() && outcome != "passed" {
        by.push(format!("{outcome}: {}", verdict["inconclusive"]));
    }
    let is_sign = |what: &String| signs(bug).iter().any(|sign| what.contains(sign));
    by.sort_by_key(|what| !is_sign(what));
    // An inconclusive run has not found the bug. Without a bug, it has not passed either.
    let is_told = !planted || by.first().is_some_and(is_sign);
    let found = (outcome == "violated" && is_told) || (outcome != "passed" && !planted);
    by.truncate(NAMED_MAX);
    let bug = planted.then(|| bug.name());
    Ok(Row { bug, nemeses, seconds, found, by: by.join(", ") })
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let seen = PlantedBug::ALL.into_iter().filter(|bug| is_seen_by(*bug, &arguments.clients));
    let bugs = if arguments.bug.is_empty() { seen.collect() } else { arguments.bug.clone() };
    let results = arguments.results.clone().unwrap_or_else(default_results);
    let ran = block_on(async {
        if output == Format::Table {
            say!("{:<32} {:<24} {:>4}  FOUND BY", "BUG", "FAULTS", "S");
        }
        let mut rows = Vec::new();
        for bug in bugs {
            for planted in [true, false] {
                if !planted && arguments.no_controls {
                    continue;
                }
                let row = one(bug, planted, arguments, &results).await?;
                if output == Format::Table {
                    row.show();
                }
                rows.push(row);
            }
        }
        io::Result::Ok(rows)
    });
    match ran {
        Ok(rows) => {
            if output == Format::Json {
                say!("{}", json!({ "rows": rows }));
            }
            if rows.iter().all(Row::is_as_it_should_be) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => fail(&error),
    }
}
