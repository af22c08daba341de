//! The chaos runs that need real processes: those with librdkafka, with the kernel's network and with RocksDB. All
//! kinds of faults are covered by `make simulate`.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::time::Duration;

use quorate_chaos_tests::{
    chaos::{Outcome, power_cuts::power_cuts},
    harness::{Cli, alone, binary},
};

/// The time limit of a run through the command line, which has its own deadlines.
const RUN_MAX: Duration = Duration::from_secs(240);

/// The results directory of a run, which is kept if the test fails.
struct Results(tempfile::TempDir);

impl Results {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }
}

impl Drop for Results {
    fn drop(&mut self) {
        self.0.disable_cleanup(std::thread::panicking());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_where_packets_are_lost() {
    let _alone = alone().await;
    let directory = Results::new();
    let results = directory.path();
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
    let directory = Results::new();
    let results = directory.path();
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
    let directory = Results::new();
    let results = directory.path();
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

#[tokio::test(flavor = "multi_thread")]
async fn histories_are_in_order_when_real_files_are_damaged_and_lost() {
    let _alone = alone().await;
    let directory = Results::new();
    let results = directory.path();
    let faults = "damage,fail-sync,pause,stop,wipe";
    let run =
        ["run", "--clients", "quorate", "--seed", "6", "--nemesis", faults, "--seconds", "12", "--results", results];
    let ran = Cli::of(&binary("quorate-chaos")).within(RUN_MAX).run(&run, b"").await;
    assert_eq!(ran.code, Some(0), "{}\n{}", String::from_utf8_lossy(&ran.stdout), ran.stderr);
}
