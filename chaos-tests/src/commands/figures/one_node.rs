//! The table rows for a single faulty node.

use std::{fs, io, path::Path, time::Duration};

use quorate_chaos_tests::chaos::one_node::{OneNode, Wrong, one_node};
use serde::Serialize;

/// The time to measure before the fault, and again during it.
const EACH: Duration = Duration::from_secs(10);
/// With fewer sends, a latency means nothing.
const ACKNOWLEDGED_MIN: usize = 1_000;
/// An hour, in milliseconds.
const HOUR_MS: i64 = 3_600_000;

/// A fault of one node, whether it leads everything or nothing, and the limits. `None` is no limit.
struct Case {
    what: &'static str,
    wrong: Wrong,
    leads: bool,
    /// The latency may grow by at most this factor.
    ratio: Option<f64>,
    /// No partition may change its leader.
    leaders_stay: bool,
    /// The replicas of the node must stop within this many seconds.
    stopped: Option<f64>,
}

const CASES: [Case; 7] = {
    const fn case(what: &'static str, wrong: Wrong, leads: bool) -> Case {
        Case { what, wrong, leads, ratio: Some(2.0), leaders_stay: true, stopped: None }
    }
    const SLOW: Wrong = Wrong::SlowDisk(Duration::from_millis(200));
    [
        case("a follower is killed", Wrong::Killed, false),
        case("a follower's disk is 200 ms slower", SLOW, false),
        case("the leader's disk is 200 ms slower", SLOW, true),
        case("the leader's clock is an hour ahead", Wrong::Clock(HOUR_MS), true),
        case("the leader's clock is an hour behind", Wrong::Clock(-HOUR_MS), true),
        Case { stopped: Some(1.0), ..case("a follower's syncs fail", Wrong::FailedSync, false) },
        Case {
            ratio: None,
            leaders_stay: false,
            stopped: Some(1.0),
            ..case("the leader's syncs fail", Wrong::FailedSync, true)
        },
    ]
};

/// A row of the table.
#[derive(Serialize)]
pub(super) struct Row {
    what: &'static str,
    measured: Option<OneNode>,
    missed: Vec<String>,
}

impl Row {
    fn new(case: &Case, measured: OneNode) -> Self {
        let ratio = measured.during_p99_seconds / measured.before_p99_seconds;
        let before = measured.before_acknowledged;
        let during = measured.during_acknowledged;
        let missed = [
            (before < ACKNOWLEDGED_MIN).then(|| format!("only {before} sends acknowledged before the fault")),
            (during * 2 < before)
                .then(|| format!("{during} sends acknowledged during the fault, {before} in the same time before it")),
            case.ratio.filter(|hold| ratio > *hold).map(|hold| format!("{ratio:.1} times the latency, limit {hold}")),
            (case.leaders_stay && measured.leader_changes > 0)
                .then(|| format!("{} leader changes, expected none", measured.leader_changes)),
            case.stopped
                .filter(|hold| measured.stopped_after_seconds.is_none_or(|stopped| stopped > *hold))
                .map(|hold| format!("it took longer than {hold} s to stop")),
        ];
        Self { what: case.what, measured: Some(measured), missed: missed.into_iter().flatten().collect() }
    }

    fn failed(case: &Case, why: String) -> Self {
        Self { what: case.what, measured: None, missed: vec![why] }
    }

    pub(super) fn is_missed(&self) -> bool {
        !self.missed.is_empty()
    }

    pub(super) fn show(&self) {
        let missed: String = self.missed.iter().map(|missed| format!(" ! {missed}")).collect();
        let Some(measured) = self.measured else {
            return say!("{:<38}{missed}", self.what);
        };
        let OneNode { before_p99_seconds, during_p99_seconds, leader_changes, stopped_after_seconds, .. } = measured;
        let before = before_p99_seconds * 1e3;
        let during = during_p99_seconds * 1e3;
        let stopped =
            stopped_after_seconds.map(|stopped| format!(", stopped after {stopped:.2} s")).unwrap_or_default();
        say!(
            "{:<38} produce p99 {before:.1} ms, then {during:.1} ms ({:.2}), {leader_changes} leader \
             changes{stopped}{missed}",
            self.what,
            during / before
        );
    }
}

/// Measures all cases, each with a new cluster below `results`.
pub(super) async fn measure(results: &Path, show: bool) -> io::Result<Vec<Row>> {
    let mut rows = Vec::new();
    for (number, case) in CASES.iter().enumerate() {
        let directory = results.join(format!("one-node-{number}"));
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        fs::create_dir_all(&directory)?;
        let measured = one_node(case.wrong, case.leads, EACH, &directory).await;
        fs::remove_dir_all(&directory)?;
        let row = match measured {
            Ok(measured) => Row::new(case, measured),
            Err(why) => Row::failed(case, why),
        };
        if show {
            row.show();
        }
        rows.push(row);
    }
    Ok(rows)
}
