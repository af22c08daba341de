//! One short chaos run with real processes, and the command line of `quorate-chaos`. The long runs are in `faults.rs`.
//!
//! This test only runs the program. Using the harness would link a whole node into it.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{env, fs, process::Command};

/// The result of a command.
struct Ran {
    code: Option<i32>,
    stdout: String,
    stderr: String,
}

/// Runs `quorate-chaos`, which has its own deadlines.
fn chaos(arguments: &[&str]) -> Ran {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate-chaos"));
    for (name, _) in env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"QUORATE_")) {
        command.env_remove(name);
    }
    let output = command.args(arguments).output().unwrap();
    Ran {
        code: output.status.code(),
        stdout: String::from_utf8(output.stdout).unwrap(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    }
}

#[test]
fn the_command_line_says_how_a_run_ended_by_its_exit_code() {
    let directory = tempfile::tempdir().unwrap();
    let results = directory.path().to_str().unwrap();
    let arguments = ["run", "--seed", "7", "--nemesis", "kill,reset", "--seconds", "8", "--results", results];
    let ran = chaos(&arguments);
    assert_eq!(ran.code, Some(0), "{}\n{}", ran.stdout, ran.stderr);
    let table = ran.stdout;
    for expected in ["seed 7: passed", "anomalies     0", "run --seed 7 --nemesis kill,reset --seconds 8"] {
        assert!(table.contains(expected), "{table}");
    }

    let kept = fs::read_dir(directory.path()).unwrap().next().unwrap().unwrap().path();
    for file in ["report.html", "verdict.json", "history.jsonl", "nemesis.jsonl", "node-1/log", "node-3/log"] {
        assert!(kept.join(file).is_file(), "{file} is missing");
    }
    assert!(!kept.join("node-1/data").exists(), "the data of a run that passed is not kept");

    let report = fs::read_to_string(kept.join("report.html")).unwrap();
    for external in ["http://", "https://", "<script", "<img", "<link"] {
        assert!(!report.contains(external), "the report is not self-contained: {external}");
    }

    let history = kept.join("history.jsonl");
    let path = history.to_str().unwrap();
    assert_eq!(chaos(&["check", path]).code, Some(0));
    let lines = fs::read_to_string(&history).unwrap();
    let without = |what: &str| lines.lines().filter(|line| !line.contains(what)).collect::<Vec<_>>().join("\n");
    fs::write(&history, without("\"call\":\"drain\"")).unwrap();
    assert_eq!(chaos(&["check", path]).code, Some(3), "without a drain");
    fs::write(&history, without("\"process\":1,")).unwrap();
    let violated = chaos(&["check", path]);
    assert_eq!(violated.code, Some(1), "what one producer sent is read, but nobody sent it");
    assert!(violated.stdout.contains("unexpected"));
    fs::write(&history, "nonsense").unwrap();
    assert_eq!(chaos(&["check", path]).code, Some(4), "nothing is said of any cluster");

    for wrong in [
        &["run", "--nemesis", "earthquake"][..],
        &["run", "--seed", "1", "--seeds", "2"],
        &["run", "--nemesis", "ring"],
        &["check"],
        &["rn"],
    ] {
        assert_eq!(chaos(wrong).code, Some(2), "{wrong:?}");
    }
    if !cfg!(feature = "librdkafka") {
        let refused = chaos(&["run", "--clients", "kafka"]);
        assert!(refused.code == Some(2) && refused.stderr.contains("no Kafka clients"), "{}", refused.stderr);
    }
    let listed = chaos(&["list"]).stdout;
    assert!(listed.contains("one-way") && listed.contains("replica-divergence"), "{listed}");
}
