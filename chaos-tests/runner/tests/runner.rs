//! Runs the runner in a small workspace whose tests pass and fail in various ways.

#![expect(clippy::unwrap_used, reason = "tests")]

mod support;

use std::{fs, path::Path, process::Command};

const MANIFEST: &str =
    "[package]\nname = 'sample'\nedition = '2024'\n[[test]]\nname = 'sample'\npath = 'node/tests/sample.rs'\n";
const LOCK_FILE: &str = "version = 4\n\n[[package]]\nname = \"sample\"\nversion = \"0.0.0\"\n";
const TESTS: &str = r#"
#[test] fn case_passes() {}
#[test] fn case_panics() { panic!("the reason") }
#[test] fn case_exits_early() { std::process::exit(0) }
#[test] #[ignore = "needs luck"] fn case_is_ignored() {}
#[test] fn has_no_token() { assert!(std::env::var("QUORATE_TOKEN").is_err()) }
#[test] fn knows_its_clock() { std::env::var("TEST_IN_VIRTUAL_TIME").unwrap(); }
#[test] fn differs_between_runs() { if std::fs::create_dir("seen").is_ok() { std::thread::yield_now() } }
"#;

fn run(runner: &Path, workspace: &Path, arguments: &str) -> (Option<i32>, String) {
    let mut command = Command::new(runner);
    command.env("CARGO_BUILD_BUILD_DIR", "target").env("QUORATE_TOKEN", "of the user");
    let output =
        command.args(arguments.split(' ')).current_dir(workspace).env("CARGO_TARGET_DIR", "target").output().unwrap();
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

#[test]
fn failures_are_counted_and_print_the_command_that_repeats_them() {
    let directory = tempfile::tempdir().unwrap();
    let workspace = directory.path();
    let runner = workspace.join("runner");
    fs::copy(env!("CARGO_BIN_EXE_quorate-test-runner"), &runner).unwrap();
    fs::create_dir_all(workspace.join("node/tests")).unwrap();
    for (name, text) in [("Cargo.toml", MANIFEST), ("Cargo.lock", LOCK_FILE), ("node/tests/sample.rs", TESTS)] {
        fs::write(workspace.join(name), text).unwrap();
    }
    let check = |arguments: &str, code: i32, expected: &[&str]| {
        let (ended, said) = run(&runner, workspace, arguments);
        assert!(
            ended == Some(code) && expected.iter().all(|text| said.contains(text)),
            "{arguments}: {ended:?}\n{said}"
        );
    };

    check("--test case_passes", 0, &["1 passed, 0 failed, 0 skipped"]);
    check("--test case_", 1, &["1 passed, 2 failed, 1 skipped", "the reason", "exited before the test ended"]);
    check("--test case_", 1, &["skipped: node/tests/sample case_is_ignored: needs luck\n"]);
    check("--test misspelled", 2, &["no selected test"]);
    check("--suite node/tests/misspelled", 2, &["is not a test suite"]);
    check("--seed 1", 2, &["modes.rs matches no test"]);
    check("--test case_passes --tier ci", 2, &["no selected test"]);
    check("--test case_passes --tier ci,base", 0, &["1 passed"]);
    check("--test case_passes --tier base,long", 2, &["make long"]);
    check("--test has_no_token", 0, &["1 passed"]);

    // Without the library beside it, the runner falls back to real time.
    check("--test case_passes", 0, &["all tests run in real time", "1 passed"]);
    check("--test case_passes --late", 2, &["the scheduler is unavailable"]);
    if cfg!(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64")) {
        let library = support::library();
        fs::copy(&library, workspace.join(library.file_name().unwrap())).unwrap();
        check("--test case_", 1, &["1 passed, 2 failed, 1 skipped", "3 in virtual time"]);
        check("--test knows_its_clock", 0, &["1 passed"]);
        let replay = "make test SUITE=node/tests/sample TEST=case_panics SEED=8 LATE=1\n";
        check("--test case_panics --seed 7 8 --late", 1, &["0 passed, 2 failed", replay]);
        check("--test differs --check-replay", 1, &["a second run had the trace"]);
    }
}

/// Reports that the tests in `scheduler.rs` are not compiled.
#[cfg(not(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64")))]
#[test]
#[ignore = "needs 64-bit Linux with glibc: LD_PRELOAD"]
fn scheduler() {}
