//! `quorate-chaos planted`.

use std::{io, num::NonZero, ops::ControlFlow, path::PathBuf, process::ExitCode};

use clap::{Args, builder::PossibleValuesParser, builder::TypedValueParser};
use quorate_chaos_tests::{
    chaos::{LastingFault, nemesis::NemesisKind},
    history::ClientKind,
    lifetime::Event,
    simulation::{Limits, Run, SECONDS, Simulator, scenario},
};
use quorate_planted_bugs::{PlantedBug, VARIABLE};
use serde::Serialize;
use serde_json::json;

use super::{fail, run::clients_parser, simulate::simulator};
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "With each bug, the seeds of `quorate-chaos simulate` run until one fails in a way that is \
     typical of the bug. Without the bug, that seed must pass. The exit code is 1 if a bug is not found, or if a run \
     without one does not pass.")]
pub(crate) struct Arguments {
    /// The bugs to activate [default: all that these clients can detect]
    #[arg(long, value_name = "NAME,…", value_delimiter = ',', value_parser = bug_parser())]
    bug: Vec<PlantedBug>,
    /// The kinds of clients [default: chosen by the seed; see `quorate-chaos list`]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', value_parser = clients_parser())]
    clients: Vec<ClientKind>,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// The maximum number of seeds for each bug
    #[arg(long, value_name = "N", default_value = "100")]
    within: NonZero<u64>,
    /// Skip the runs without bugs
    #[arg(long)]
    no_controls: bool,
    /// The number of seeds that run at once [default: the number of CPUs]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZero<usize>>,
    /// The parent directory for the results of each run [default: quorate-chaos in the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
}

fn bug_parser() -> impl TypedValueParser<Value = PlantedBug> {
    PossibleValuesParser::new(PlantedBug::ALL.map(PlantedBug::name))
        .try_map(|name| PlantedBug::from_name(&name).ok_or("unknown bug"))
}

/// Returns true if clients of these kinds can detect the bug. Some bugs are in one kind of client, or in a response
/// that only one kind gets.
fn is_seen_by(bug: PlantedBug, clients: &[ClientKind]) -> bool {
    let needed = match bug {
        PlantedBug::RetryWithNewSequence | PlantedBug::StaleEndOffsets | PlantedBug::MissedDeleteUnnoticed => {
            ClientKind::Quorate
        }
        PlantedBug::NoFiller
        | PlantedBug::StaleConnectionAccepted
        | PlantedBug::DuplicateOfAborted
        | PlantedBug::LateBatchReopens => ClientKind::Kafka,
        _ => return true,
    };
    clients.is_empty() || clients.contains(&needed)
}

/// The number of findings of a run that are shown.
const NAMED_MAX: usize = 2;

/// Findings that are typical of this bug. One of them is enough.
fn signs(bug: PlantedBug) -> &'static [&'static str] {
    match bug {
        PlantedBug::AckBeforeSync => &["lost-write", "unseen", "inconsistent-offsets"],
        PlantedBug::VoteBeforeSync => &["lost-write", "unseen", "inconsistent-offsets", "both lead in term"],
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
        PlantedBug::JournalReusedUnsynced | PlantedBug::LargeWriteUnsynced | PlantedBug::RecycledHeaderUnsynced => {
            &["lost-write", "unseen", "inconsistent-offsets", "whose disk is intact"]
        }
        PlantedBug::PlacementSkipsNewNode => &["is not spread over all healthy nodes"],
        PlantedBug::TasksFromStaleMetadata => &["reported that nothing moves"],
        PlantedBug::RebalanceEndsDespiteJoin => &["replicas are not balanced"],
        PlantedBug::CaughtUpBeforeVoting => &["all nodes had caught up"],
        PlantedBug::RecoveryRejectedEarly => &["an accepted recovery did not end"],
        PlantedBug::RetentionIgnoresRuns | PlantedBug::PurgePassesRun | PlantedBug::ShortKeyHash => &["lost-key"],
        PlantedBug::CleanAfterPartialPass | PlantedBug::TombstoneDroppedFirst => &["resurrection"],
        PlantedBug::SurvivorsRenumbered => &["altered-record"],
        PlantedBug::NoFiller => &["stuck-reader"],
        PlantedBug::MissedDeleteUnnoticed => &["stale-table"],
        PlantedBug::LagIgnored => &["early-compaction"],
        PlantedBug::CleanerStopsSilently => &["unbounded-log"],
        PlantedBug::JournalNotReplaced => &["unerased"],
        PlantedBug::LsoOffByOne | PlantedBug::LsoFromTracker => &["open-read", "aborted-read", "read-cycle"],
        PlantedBug::AbortsLostInSnapshot => &["aborted-read"],
        PlantedBug::StaleConnectionAccepted | PlantedBug::MarkerBeforeDecision | PlantedBug::MarkerIgnoresNumber => {
            &["torn-transaction"]
        }
        PlantedBug::DuplicateOfAborted | PlantedBug::FillerSkipsUnread => &["lost-write"],
        PlantedBug::RetriedCommitRefused => &["false-outcome"],
        PlantedBug::MirrorNotFenced => &["was mirrored after the local write"],
        PlantedBug::MirrorSkipsUnread => &["were skipped, but the source", "the committed record at"],
        PlantedBug::MirrorCopiesAborted => &["is not committed in the source"],
        PlantedBug::MirrorReplacesCommit => &["has replaced the local commit"],
        PlantedBug::MirrorOffsetAhead => &["is ahead of the mirror"],
        PlantedBug::LateBatchReopens => &["hanging-transaction"],
        PlantedBug::PendingOffsetsIgnored | PlantedBug::ZombieCommitsOffsets => &["not-exactly-once"],
        PlantedBug::AnswerBeforeMarkers => &["stale-end"],
        PlantedBug::ConditionIgnoresInFlight | PlantedBug::ConditionNotBoundToTerm => &["lost-update"],
        PlantedBug::RetryCheckedAfterCondition => &["false-conflict"],
        PlantedBug::IndexAheadOfLog | PlantedBug::ReadSkipsUnindexedTail => &["key-read-mismatch"],
        PlantedBug::PurgeBeforeArchived => &["tiered topic", "has lost offsets"],
        PlantedBug::RetentionIgnoresArchive => &["lacks the acknowledged record"],
        PlantedBug::UploadsUncommitted => &["differs from the original at"],
        PlantedBug::GroupsCutLast => &["is ahead of its records"],
        PlantedBug::PointHasHalfCopy => &["the compacted topic has"],
        PlantedBug::PointIgnoresMarkers => &["a transaction is torn"],
        PlantedBug::UnfitLeaderStays => &["the faulty node leads nothing"],
        // Its leaders may be voted out, but a node that does not withdraw is not rebuilt.
        PlantedBug::StalledLeaderStays => &["the faulty node leads nothing", "their full number of replicas"],
        PlantedBug::RebuildDropsFirst => &["before its replacement was ready"],
        PlantedBug::RebuildIgnoresWidespread
        | PlantedBug::RebuildIgnoresMaintenance
        | PlantedBug::RebuildIgnoresSpace => &["although healing must wait"],
        PlantedBug::RebuildDeletesFiles => &["the files of a failed disk were deleted"],
        PlantedBug::RejoinKeepsId => &["the damaged node has a new ID"],
        PlantedBug::NoProbation => &["leadership has returned too early"],
        PlantedBug::LostNodeRemains => &["the nodes are"],
        PlantedBug::IoErrorTakenForCorruption => &["has taken an I/O error for corruption"],
        PlantedBug::ExitForRefusedRejoin => &["has exited with"],
        PlantedBug::RebuildWithoutHeadroom => &["a rebuild has filled"],
        PlantedBug::RackToleranceUnreported => &["rack_tolerance is false"],
    }
}

/// Returns the faults of a bug that needs a combination which few seeds choose.
fn nemeses(bug: PlantedBug) -> Vec<NemesisKind> {
    match bug {
        PlantedBug::RecycledHeaderUnsynced => vec![NemesisKind::Trim, NemesisKind::PowerCut],
        _ => Vec::new(),
    }
}

/// Returns the lasting faults without which a bug has no effect.
fn lasting(bug: PlantedBug) -> Option<Vec<LastingFault>> {
    Some(match bug {
        PlantedBug::UnfitLeaderStays => vec![LastingFault::FullDisk, LastingFault::Stutter],
        PlantedBug::StalledLeaderStays => vec![LastingFault::HungDisk],
        PlantedBug::RebuildDropsFirst => vec![LastingFault::Dead],
        PlantedBug::RebuildIgnoresWidespread => vec![LastingFault::Widespread],
        PlantedBug::RebuildIgnoresMaintenance => vec![LastingFault::Drained, LastingFault::Paused],
        PlantedBug::RebuildIgnoresSpace => vec![LastingFault::NoRoom],
        PlantedBug::RebuildDeletesFiles => vec![LastingFault::FailedDisk],
        PlantedBug::RejoinKeepsId => vec![LastingFault::DamagedMetadata],
        PlantedBug::NoProbation => vec![LastingFault::FullDisk],
        _ => return None,
    })
}

/// Returns the number and the kinds of the events, if only the lifetime of a cluster shows the bug.
fn lifetime(bug: PlantedBug) -> Option<(u32, Vec<Event>)> {
    Some(match bug {
        PlantedBug::LostNodeRemains => (1, vec![Event::LostDisk]),
        PlantedBug::IoErrorTakenForCorruption => (3, vec![Event::StartupErrors]),
        PlantedBug::ExitForRefusedRejoin => (1, vec![Event::CorruptStore]),
        PlantedBug::RebuildWithoutHeadroom => (1, vec![Event::Growth]),
        PlantedBug::RackToleranceUnreported => (1, vec![Event::FullRack]),
        _ => return None,
    })
}

/// Returns the limits of the runs that search for a bug.
fn limits(bug: PlantedBug, clients: &[ClientKind]) -> Limits {
    if let Some((count, events)) = lifetime(bug) {
        return Limits { lifetime: Some(count), events, ..Limits::default() };
    }
    Limits {
        seconds: SECONDS,
        nemeses: nemeses(bug),
        lasting: lasting(bug),
        clients: clients.to_vec(),
        has_transactions: Some(bug.needs_transactions()),
        has_key_streams: Some(bug.needs_key_streams()),
        has_archive: Some(bug.needs_archive()),
        has_mirror: Some(bug.name().starts_with("mirror-")),
        ..Limits::default()
    }
}

/// The result of one run.
#[derive(Serialize)]
struct Row {
    /// `None` in a run without a bug.
    bug: Option<&'static str>,
    seed: u64,
    nemeses: String,
    seconds: u64,
    found: bool,
    /// The anomalies and the defects.
    by: String,
}

impl Row {
    /// Judges a run that had this bug, or none.
    fn new(simulator: &Simulator, bug: Option<PlantedBug>, run: &Run) -> Self {
        let is_sign = |finding: &String| bug.is_none_or(|bug| signs(bug).iter().any(|sign| finding.contains(sign)));
        let by: Vec<String> = run.findings().into_iter().filter(is_sign).take(NAMED_MAX).collect();
        let nemeses: Vec<_> = match simulator.limits.lifetime {
            Some(_) => Vec::new(),
            None => scenario(run.seed, &simulator.limits).nemeses.iter().map(|kind| kind.name()).collect(),
        };
        let bug = bug.map(PlantedBug::name);
        let seconds = simulator.limits.seconds;
        Self { bug, seed: run.seed, nemeses: nemeses.join(","), seconds, found: !by.is_empty(), by: by.join(", ") }
    }

    fn show(&self) {
        let verdict = match (self.found, self.bug) {
            (true, _) => &self.by,
            (false, Some(_)) => "NOT FOUND up to this seed",
            (false, None) => "passed",
        };
        say!("{:<34} {:>5}  {verdict}", self.bug.unwrap_or("none"), self.seed);
    }
}

/// Returns the first run that finds a bug, or the last run.
fn search(simulator: &Simulator, bug: PlantedBug, arguments: &Arguments) -> io::Result<Row> {
    let planted = Simulator { variables: vec![(VARIABLE.to_owned(), bug.name().to_owned())], ..simulator.clone() };
    let seeds = arguments.seed..=arguments.seed.saturating_add(arguments.within.get() - 1);
    let mut last = Err(io::Error::other("no seed has run"));
    let judge = |seed| planted.run(seed).map(|run| Row::new(simulator, Some(bug), &run));
    Simulator::for_each(seeds, arguments.jobs, judge, |row| {
        last = row;
        if last.as_ref().is_ok_and(|row| !row.found) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    });
    last
}

fn search_all(arguments: &Arguments, output: Format) -> io::Result<Vec<Row>> {
    let seen = PlantedBug::ALL.into_iter().filter(|bug| is_seen_by(*bug, &arguments.clients));
    let bugs = if arguments.bug.is_empty() { seen.collect() } else { arguments.bug.clone() };
    let mut rows = Vec::new();
    if output == Format::Table {
        say!("{:<34} {:>5}  FOUND BY", "BUG", "SEED");
    }
    for bug in bugs {
        let simulator = simulator(limits(bug, &arguments.clients), arguments.results.clone())?;
        let row = search(&simulator, bug, arguments)?;
        let control = (row.found && !arguments.no_controls).then(|| simulator.run(row.seed)).transpose()?;
        for row in [Some(row), control.map(|run| Row::new(&simulator, None, &run))].into_iter().flatten() {
            if output == Format::Table {
                row.show();
            }
            rows.push(row);
        }
    }
    Ok(rows)
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    match search_all(arguments, output) {
        Ok(rows) => {
            if output == Format::Json {
                say!("{}", json!({ "rows": rows }));
            }
            if rows.iter().all(|row| row.found == row.bug.is_some()) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(error) => fail(&error),
    }
}
