//! Checks that each example runs standalone, as the README describes, and prints the expected result.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{env, path::PathBuf, process::Command};

use quorate_testing::simulation::IS_SUPPORTED;

fn example(name: &str) -> Command {
    // The depth of a test below `target/debug` depends on Cargo's version. With `build.build-dir` it is elsewhere, so
    // the test runner names the directory.
    let test = env::current_exe().unwrap();
    let named = env::var_os("TEST_PROGRAMS_DIR").map(PathBuf::from);
    let directories = named.as_deref().into_iter().chain(test.ancestors());
    let program = directories.map(|directory| directory.join("examples").join(name)).find(|path| path.is_file());
    Command::new(
        program.unwrap_or_else(|| panic!("the example {name} is missing; examples are built by --all-targets")),
    )
}

/// The output of an example that runs with a cluster of its own.
fn printed(name: &str) -> String {
    let ran = example(name).env_remove("QUORATE_SERVER").output().unwrap();
    assert!(ran.status.success(), "{name}: {}", String::from_utf8_lossy(&ran.stderr));
    String::from_utf8(ran.stdout).unwrap()
}

#[test]
fn event_sourcing_pays_once() {
    let printed = printed("event_sourcing");
    assert_eq!(printed.matches(": paid").count() + printed.matches(":  paid").count(), 1, "{printed}");
    assert!(printed.contains("the account has only 4000 cents"), "{printed}");
    assert!(printed.ends_with("alice has 4000 cents, by replay\nthe bank holds 4500 cents\n"), "{printed}");
}

#[test]
fn the_audit_trail_is_intact() {
    let printed = printed("audit_trail");
    let last = printed.lines().nth(2).unwrap().split_whitespace().nth(1).unwrap();
    assert!(printed.ends_with(&format!("intact: 3 entries, the last is {last}\n")), "{printed}");
}

#[test]
fn the_pipeline_counts() {
    let printed = printed("pipeline");
    assert!(printed.starts_with("300 records processed"), "{printed}");
    assert!(printed.ends_with("home: 100\nsearch: 100\ncart: 100\n"), "{printed}");
}

#[test]
fn each_order_becomes_an_invoice_or_a_dead_letter() {
    assert_eq!(printed("invoicing"), "invoices: 90\norders-dead-letters: 10\n");
}

#[test]
fn both_subscribers_get_all() {
    let printed = printed("fan_out");
    assert_eq!(printed.matches("\"value\":\"102\"").count(), 2, "{printed}");
}

#[test]
fn the_bridge_copies_everything_once() {
    let printed = printed("bridge");
    let copied = |round: &str| -> u64 {
        let lines = printed.lines().filter_map(|line| line.strip_prefix(round)?.strip_prefix(": ")?.split(' ').next());
        lines.map(|count| count.parse::<u64>().unwrap()).sum()
    };
    assert_eq!((copied("first run"), copied("second run")), (100, 0), "{printed}");
}

#[test]
fn the_feature_flag_reaches_the_other_service() {
    assert_eq!(printed("feature_flags"), "dark-mode is on: true\nafter its removal: false\n");
}

#[test]
fn the_simulation_finds_the_bug_of_the_naive_consumer_and_replays_it() {
    if !IS_SUPPORTED {
        return println!("skipped: this test needs virtual time");
    }
    let run = |variables: &str| {
        let variables = variables.split_whitespace().map(|variable| variable.split_once('=').unwrap());
        let ran = example("balances").envs(variables).output().unwrap();
        assert_eq!(ran.status.code(), Some(1), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap()
    };
    let report = run("");
    assert!(report.contains("40 cents were paid, but the balance is 4"), "{report}");
    assert!(report.contains(" fails with these faults:\n  fault "), "{report}");
    assert_eq!(run(report.rsplit_once("command with ").unwrap().1), report);
}

#[test]
fn the_idempotent_consumer_passes_the_same_seeds() {
    if !IS_SUPPORTED {
        return println!("skipped: this test needs virtual time");
    }
    let ran = example("balances").arg("--idempotent").output().unwrap();
    assert!(ran.status.success() && ran.stdout == b"the balance is right with all seeds\n", "{ran:?}");
}
