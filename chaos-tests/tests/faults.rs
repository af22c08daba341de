//! The long chaos runs of `make chaos`: whole clusters under every kind of fault, with fixed seeds.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{collections::BTreeSet, fs, time::Duration};

use quorate_chaos_tests::{
    chaos::{
        self, NODES, Network, Outcome, RunOptions,
        nemesis::{NemesisKind, Pace},
        power_cuts::power_cuts,
    },
    harness::{Cli, NodeKind, alone, binary},
    history::ClientKind,
};

use NemesisKind::{
    Clients, Clock, Corrupt, Damage, Delay, DiskErrors, Drain, FailSync, FullDisk, Grow, Isolate, Kill, OneWay, Pause,
    PauseKill, PowerCut, Replace, Reset, Ring, Rolling, Sever, SlowDisk, Snapshot, Split, Stall, Stop, Throttle, Trim,
    VoteLoss, Wipe,
};

const FAULTS_FOR: Duration = Duration::from_secs(16);
/// The time limit of a run through the command line, which has its own deadlines.
const RUN_MAX: Duration = Duration::from_secs(240);

/// Every kind of fault is in at least one of these runs.
const RUNS: [(u64, NodeKind, &[NemesisKind]); 9] = [
    (1, NodeKind::Shipped, &[Kill, Pause, Isolate, Stop]),
    (2, NodeKind::Shipped, &[Split, Sever, Reset, Rolling]),
    (3, NodeKind::Shipped, &[OneWay, Stall, Delay, Throttle, Clients, Corrupt]),
    (4, NodeKind::PowerLoss, &[Kill, PowerCut, PauseKill, Isolate, OneWay, Reset, VoteLoss]),
    (5, NodeKind::PowerLoss, &[SlowDisk, FullDisk, Clock, Drain, Kill]),
    (6, NodeKind::PowerLoss, &[FailSync, DiskErrors, Damage, Kill]),
    (7, NodeKind::PowerLoss, &[Grow, Replace, Wipe, Kill]),
    (8, NodeKind::PowerLoss, &[Trim, Snapshot, Kill]),
    (9, NodeKind::Shipped, &[Ring, Isolate, Kill]),
];

async fn passes(run: usize) {
    let _alone = alone().await;
    let (seed, nodes, nemeses) = RUNS[run];
    // The results are kept only if the run fails.
    let results = std::env::temp_dir().join("quorate-chaos");
    let (nemeses, pace) = (nemeses.to_vec(), Pace::default());
    let size = nemeses.iter().map(|kind| kind.nodes_min()).max().unwrap_or(NODES);
    // Kafka clients have a run of their own below.
    let (network, clients, secure) = (Network::Proxies, vec![ClientKind::Quorate], false);
    let faults_for = FAULTS_FOR;
    let options =
        RunOptions { seed, nemeses, faults_for, pace, size, network, clients, secure, nodes, results, simulated: None };
    let verdict = chaos::run(&options).await.unwrap();
    println!("{verdict}");
    assert_eq!(verdict.outcome, Outcome::Passed);
    fs::remove_dir_all(verdict.results).unwrap();
}

#[test]
fn every_nemesis_is_in_one_of_the_runs() {
    let covered: BTreeSet<_> = RUNS.iter().flat_map(|(_, _, nemeses)| nemeses.iter().copied()).collect();
    assert_eq!(covered, NemesisKind::ALL.into());
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_under_kills_pauses_and_isolation() {
    passes(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_under_splits_severed_links_and_resets() {
    passes(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_under_one_way_stalled_and_slow_links() {
    passes(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_under_power_loss_and_cuts() {
    passes(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_with_slow_and_full_disks_and_wrong_clocks() {
    passes(4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_with_a_disk_that_fails_and_alters_what_it_holds() {
    passes(5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_while_nodes_join_leave_and_are_replaced() {
    passes(6).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_while_records_are_deleted() {
    passes(7).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_on_five_nodes_of_which_no_two_reach_the_same_majority() {
    passes(8).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_where_packets_are_lost() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().to_str().unwrap();
    let faults = "isolate,one-way,stall,kill,wipe";
    let run = ["run", "--netns", "--seed", "10", "--nemesis", faults, "--seconds", "10", "--results", results];
    let ran = Cli::of(&binary("quorate-chaos")).within(RUN_MAX).run(&run, b"").await;
    let table = String::from_utf8_lossy(&ran.stdout);
    println!("{table}\n{}", ran.stderr);
    match ran.code {
        Some(3) if ran.stderr.contains("--netns is skipped") => println!("skipped: a run needs network namespaces"),
        code => assert!(code == Some(0) && table.contains("seed 10: passed"), "{code:?}"),
    }
    let refused = Cli::of(&binary("quorate-chaos")).run(&["run", "--netns", "--nemesis", "delay"], b"").await;
    assert_eq!(refused.code, Some(2), "{}", refused.stderr);
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_acknowledged_is_lost_when_all_nodes_lose_power_again_and_again() {
    let _alone = alone().await;
    let measured = power_cuts(20, 3).await.unwrap();
    println!("{measured}");
    assert_eq!(measured.outcome(), Outcome::Passed);
}

#[tokio::test(flavor = "multi_thread")]
async fn kafka_clients_alone_lose_nothing_when_a_node_is_killed_and_go_on() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().to_str().unwrap();
    let faults = "kill,reset";
    let run =
        ["run", "--clients", "kafka", "--seed", "11", "--nemesis", faults, "--seconds", "4", "--results", results];
    let ran = Cli::of(&binary("quorate-chaos")).within(RUN_MAX).run(&run, b"").await;
    let table = String::from_utf8_lossy(&ran.stdout);
    assert_eq!(ran.code, Some(0), "{table}\n{}", ran.stderr);
    assert!(table.contains("    kafka ") && !table.contains("    quorate "), "{table}");
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_that_have_to_log_in_lose_nothing_when_nodes_are_killed_and_links_flip_bits() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().to_str().unwrap();
    let faults = "kill,corrupt";
    let run = ["run", "--secure", "--seed", "12", "--nemesis", faults, "--seconds", "6", "--results", results];
    let ran = Cli::of(&binary("quorate-chaos")).within(RUN_MAX).run(&run, b"").await;
    let table = String::from_utf8_lossy(&ran.stdout);
    assert_eq!(ran.code, Some(0), "{table}\n{}", ran.stderr);
    for expected in ["    kafka ", "    quorate ", "--seconds 6 --secure"] {
        assert!(table.contains(expected), "{table}");
    }
    let netns = ["run", "--secure", "--netns", "--clients", "kafka"];
    assert_eq!(Cli::of(&binary("quorate-chaos")).run(&netns, b"").await.code, Some(2));
}
