//! `quorate-chaos figures`.

mod one_node;

use std::{io, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, ValueEnum};
use quorate_chaos_tests::{
    chaos::{
        self, NODES, Network, Outcome, RunOptions, Verdict,
        failover::{Gaps, failover},
        nemesis::{NemesisKind, Pace, Role},
    },
    harness::NodeKind,
    history::ClientKind,
};
use serde::Serialize;
use serde_json::json;

use super::{block_on, exit_code, fail, run::default_results};
use crate::Format;

#[derive(Debug, Args)]
#[command(after_help = "Runs each kind of fault once with the same seed. Then measures one faulty node of three, and \
     kills of the busiest node. Not included, because each takes as long as this whole command: \
     `retries`, `repair`, `overload`, and long runs. Each measured figure is shown with its limit. \
     A figure that exceeds its limit is marked. The exit code is 1 if there is such a figure or \
     any anomaly.")]
pub(crate) struct Arguments {
    /// The duration of each kind of fault, in seconds
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u64).range(5..=3_600))]
    seconds: u64,
    /// The seed that determines the fault schedule
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// The parent directory for the results of each run [default: quorate-chaos in the system's temporary directory]
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
    /// Measure only these parts [default: all]
    #[arg(long, value_enum, value_name = "PART,…", value_delimiter = ',')]
    only: Vec<Part>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Part {
    /// Each kind of fault in turn
    Faults,
    /// One faulty node of three
    OneNode,
    /// Kills of the busiest node
    Failover,
}

/// The limits for a run with one kind of fault, in seconds. `None` is no limit.
#[derive(Clone, Copy)]
struct Hold {
    kind: NemesisKind,
    /// A single long fault that hits a leader.
    long: bool,
    /// The longest time without an acknowledgment on a partition.
    gap: Option<f64>,
    /// Every send of a producer that never crashes must be acknowledged.
    all_acknowledged: bool,
    /// The time from the end of the faults until every partition acknowledges writes.
    writable: f64,
    /// The time from the end of the faults until every replica has all records that existed then.
    converged: f64,
}

const HOLDS: [Hold; 31] = {
    const fn hold(kind: NemesisKind, gap: Option<f64>) -> Hold {
        Hold { kind, long: false, gap, all_acknowledged: false, writable: 10.0, converged: 10.0 }
    }
    /// A refused replica is replaced after ten seconds, so catching up may take longer.
    const fn replaced(kind: NemesisKind) -> Hold {
        Hold { converged: 30.0, ..hold(kind, Some(2.0)) }
    }
    [
        // A majority may be down for the whole fault.
        hold(NemesisKind::Kill, None),
        hold(NemesisKind::PowerCut, Some(10.0)),
        hold(NemesisKind::VoteLoss, None),
        hold(NemesisKind::Split, None),
        hold(NemesisKind::Stop, Some(2.0)),
        hold(NemesisKind::Pause, None),
        hold(NemesisKind::PauseKill, Some(2.0)),
        Hold { long: true, ..hold(NemesisKind::Pause, Some(2.0)) },
        hold(NemesisKind::Isolate, Some(2.0)),
        hold(NemesisKind::Sever, Some(2.0)),
        hold(NemesisKind::OneWay, Some(2.0)),
        hold(NemesisKind::Ring, Some(2.0)),
        hold(NemesisKind::Stall, Some(2.0)),
        hold(NemesisKind::Reset, Some(2.0)),
        // All links may be slow, or no client may reach a node.
        hold(NemesisKind::Delay, None),
        hold(NemesisKind::Throttle, None),
        hold(NemesisKind::Clients, None),
        // If nearly all frames are corrupted, nothing gets through.
        hold(NemesisKind::Corrupt, None),
        hold(NemesisKind::SlowDisk, Some(2.0)),
        hold(NemesisKind::Clock, Some(2.0)),
        hold(NemesisKind::FullDisk, None),
        Hold { all_acknowledged: true, ..hold(NemesisKind::Rolling, Some(2.0)) },
        replaced(NemesisKind::FailSync),
        replaced(NemesisKind::Damage),
        replaced(NemesisKind::DiskErrors),
        replaced(NemesisKind::Replace),
        replaced(NemesisKind::Wipe),
        hold(NemesisKind::Grow, Some(2.0)),
        hold(NemesisKind::Drain, Some(2.0)),
        hold(NemesisKind::Trim, Some(2.0)),
        hold(NemesisKind::Snapshot, Some(2.0)),
    ]
};

/// A row of the table.
#[derive(Serialize)]
struct Row {
    fault: String,
    outcome: Outcome,
    acknowledged: u64,
    not_acknowledged: u64,
    all_to_be_acknowledged: bool,
    anomalies: u64,
    gap_seconds: f64,
    gap_hold: Option<f64>,
    writable_seconds: f64,
    writable_hold: f64,
    converged_seconds: f64,
    converged_hold: f64,
}

impl Row {
    fn new(hold: Hold, verdict: &Verdict) -> Self {
        Self {
            fault: if hold.long { format!("{} long", hold.kind) } else { hold.kind.to_string() },
            outcome: verdict.outcome,
            acknowledged: verdict.counts.acknowledged,
            not_acknowledged: verdict.unacknowledged,
            all_to_be_acknowledged: hold.all_acknowledged,
            anomalies: verdict.anomalies.iter().map(|(_, found)| found.count).sum(),
            gap_seconds: verdict.longest_gap_of_a_partition.as_secs_f64(),
            gap_hold: hold.gap,
            writable_seconds: verdict.writable_after.as_secs_f64(),
            writable_hold: hold.writable,
            converged_seconds: verdict.converged_after.as_secs_f64(),
            converged_hold: hold.converged,
        }
    }

    fn is_missed(&self) -> bool {
        self.outcome == Outcome::Violated
            || (self.all_to_be_acknowledged && self.not_acknowledged > 0)
            || self.gap_hold.is_some_and(|hold| self.gap_seconds > hold)
            || self.writable_seconds > self.writable_hold
            || self.converged_seconds > self.converged_hold
    }

    fn show(&self) {
        let against = |measured: f64, hold: Option<f64>| match hold {
            Some(hold) => format!("{measured:.2} of {hold:.0}{}", if measured > hold { " !" } else { "" }),
            None => format!("{measured:.2}"),
        };
        say!(
            "{:<12} {:<12} {:>12} {:>8} {:>9}  {:<14} {:<14} {:<14}",
            self.fault,
            self.outcome,
            self.acknowledged,
            if self.all_to_be_acknowledged && self.not_acknowledged > 0 {
                format!("{} !", self.not_acknowledged)
            } else {
                self.not_acknowledged.to_string()
            },
            self.anomalies,
            against(self.gap_seconds, self.gap_hold),
            against(self.writable_seconds, Some(self.writable_hold)),
            against(self.converged_seconds, Some(self.converged_hold)),
        );
    }
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    let results = arguments.results.clone().unwrap_or_else(default_results);
    if let Err(why) = NodeKind::Shipped.program() {
        return fail(&why);
    }
    let is_asked = |part| arguments.only.is_empty() || arguments.only.contains(&part);
    let measured = block_on(async {
        if output == Format::Table && is_asked(Part::Faults) {
            say!(
                "FAULT        OUTCOME      ACKNOWLEDGED  UNACKED ANOMALIES  GAP S          WRITABLE S     CAUGHT UP S"
            );
        }
        let mut rows = Vec::new();
        for hold in HOLDS.into_iter().filter(|_| is_asked(Part::Faults)) {
            let options = RunOptions {
                lasting: Vec::new(),
                seed: if hold.long { LONG_SEED } else { arguments.seed },
                nemeses: vec![hold.kind],
                faults_for: if hold.long { LONG_FOR } else { Duration::from_secs(arguments.seconds) },
                pace: if hold.long { LONG } else { Pace::default() },
                size: hold.kind.nodes_min().max(NODES),
                network: Network::Proxies,
                // The limits hold for what these clients see.
                clients: vec![ClientKind::Quorate],
                secure: false,
                has_compaction: false,
                transactions: Vec::new(),
                has_key_streams: false,
                has_archive: false,
                nodes: NodeKind::PowerLoss,
                results: results.clone(),
                simulated: None,
            };
            let row = Row::new(hold, &chaos::run(&options).await?);
            if output == Format::Table {
                row.show();
            }
            rows.push(row);
        }
        let mut one_node = Vec::new();
        if is_asked(Part::OneNode) {
            one_node = one_node::measure(&results, output == Format::Table).await?;
        }
        let mut kills = None;
        if is_asked(Part::Failover) {
            let killed = failover(FAILOVER_PARTITIONS, FAILOVER_ROUNDS).await;
            kills = Some(killed.and_then(|kills| kills.of_all().ok_or_else(|| "no node was killed".to_owned())));
        }
        io::Result::Ok((rows, one_node, kills))
    });
    let (rows, one_node, kills) = match measured {
        Ok(measured) => measured,
        Err(error) => return fail(&error),
    };
    let (p50, max) = FAILOVER_HOLD;
    let is_missed = |kills: &Result<Gaps, String>| {
        kills.as_ref().map_or(true, |gaps| gaps.p50_seconds > p50 || gaps.max_seconds > max)
    };
    let failover_missed = kills.as_ref().is_some_and(is_missed);
    match (output, &kills) {
        (Format::Json, _) => {
            let gaps = kills.as_ref().and_then(|kills| kills.as_ref().ok());
            let failure = kills.as_ref().and_then(|kills| kills.as_ref().err());
            say!("{}", json!({ "rows": rows, "one_node": one_node, "failover": gaps, "failover_failed": failure }));
        }
        (Format::Table, Some(Ok(Gaps { kills, p50_seconds, max_seconds, .. }))) => say!(
            "kill -9 of the busiest node, {kills} times: p50 {p50_seconds:.2} s (limit {p50}), max {max_seconds:.2} s \
             (limit {max})"
        ),
        (Format::Table, Some(Err(why))) => say!("kill -9 of the busiest node ! {why}"),
        (Format::Table, None) => {}
    }
    let missed = failover_missed || one_node.iter().any(one_node::Row::is_missed) || rows.iter().any(Row::is_missed);
    let outcome = rows.iter().map(|row| row.outcome).max().unwrap_or(Outcome::Passed);
    exit_code(if missed { Outcome::Violated } else { outcome })
}

/// With this seed there is one fault, which lasts for 34 s.
const LONG_SEED: u64 = 1;
const LONG: Pace = Pace { every: Duration::from_secs(60), role: Some(Role::Leader), overlap: false };
const LONG_FOR: Duration = Duration::from_secs(60);

const FAILOVER_PARTITIONS: u32 = 60;
const FAILOVER_ROUNDS: u32 = 5;
/// The limits of the median and the longest time until all partitions of a killed node take records, in seconds.
const FAILOVER_HOLD: (f64, f64) = (1.0, 2.0);
