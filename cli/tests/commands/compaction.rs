//! Tests compacted topics. They need real nodes, because the fake node neither compacts nor has files.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Local, program, recommended};

const WITHIN: Duration = Duration::from_secs(60);

/// Runs a command that must succeed, and returns its stdout and stderr.
pub(crate) fn run(local: &Local, line: &str, input: &str) -> (String, String) {
    let output = local.run(&line.split(' ').collect::<Vec<_>>(), input.as_bytes());
    assert!(output.status.success(), "{line}: {output:?}");
    (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap())
}

pub(crate) fn text(local: &Local, line: &str) -> String {
    run(local, line, "").0
}

pub(crate) fn json(local: &Local, line: &str) -> Value {
    serde_json::from_str(&text(local, &format!("{line} --output json"))).unwrap()
}

/// Runs a command that must fail with `code`, and returns its stderr.
pub(crate) fn failure(local: &Local, code: i32, line: &str) -> String {
    let output = local.run(&line.split(' ').collect::<Vec<_>>(), b"");
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

/// Returns the files below `dir` that contain `text`.
fn files_with(dir: &Path, text: &str) -> Vec<PathBuf> {
    let mut grep = Command::new("grep");
    let output = grep.args(["-rl", "-D", "skip", text]).arg(dir).env("LC_ALL", "C").output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(PathBuf::from).collect()
}

#[test]
fn a_deleted_value_is_in_no_file_after_the_wait_and_a_node_that_is_down_is_named() {
    let local = Local::start_real("3");
    text(&local, "topic create users --compact --partitions 2");
    run(&local, "produce users --key-separator :", "alice:first-secret\nbob:second-secret\ncarol:public\n");
    run(&local, "produce users --tombstone", "alice\n");
    assert!(files_with(&local.dir(), "first-secret").len() >= 2);
    let done = text(&local, "topic compact users --wait --timeout 60s");
    assert_eq!(done, "compacted 2 partitions of topic users; the removed records are in no file of any node\n");
    assert_eq!(files_with(&local.dir(), "first-secret"), [""; 0].map(PathBuf::from));
    assert_eq!(text(&local, "table users"), "bob\tsecond-secret\ncarol\tpublic\n");

    text(&local, "local kill 3 --dir");
    run(&local, "produce users --tombstone --timeout 60s", "bob\n");
    let said = failure(&local, 1, "topic compact users --wait --timeout 8s");
    let last = said.lines().last().unwrap();
    assert!(last.contains("is not finished after 8s") && last.contains("no response from node 3"), "{said}");
    assert!(!files_with(&local.dir().join("node-3"), "second-secret").is_empty());
    text(&local, "local restart 3 --dir");
    local.paste(&format!("{} --timeout 60s", recommended(last, "--wait")), b"");
    assert_eq!(files_with(&local.dir(), "second-secret"), [""; 0].map(PathBuf::from));
    assert_eq!(text(&local, "table users"), "carol\tpublic\n");
}

#[test]
fn the_policy_is_set_shown_and_changed_with_warnings() {
    let local = Local::start_real("1");
    let create = |flags: &str| run(&local, &format!("topic create --replication-factor 1 {flags}"), "").1;
    let settings = |topic: &str| {
        let described = json(&local, &format!("topic describe {topic}"));
        json!([described["cleanup_policy"], described["retention_time_ms"], described["retention_bytes"]])
    };
    for (topic, flags, expected) in [
        ("keys", "--compact", json!(["compact", null, null])),
        ("plain", "--partitions 1", json!(["delete", 604_800_000, 10u64 << 30])),
        ("sized", "--compact --retention-size 10GiB", json!(["compact,delete", null, 10u64 << 30])),
        ("timed", "--compact --config retention.ms=60000", json!(["compact,delete", 60_000, null])),
    ] {
        assert!(!create(&format!("{topic} {flags}")).contains("warning:"));
        assert_eq!(settings(topic), expected);
    }
    let listed = text(&local, "topic list");
    let policies: Vec<_> = listed.lines().filter_map(|line| line.split(' ').next_back()).collect();
    assert_eq!(policies, ["POLICY", "compact", "delete", "compact,delete", "compact,delete"]);
    assert_eq!(json(&local, "topic list")[0]["cleanup_policy"], "compact");
    assert!(failure(&local, 2, "topic create x --compact --config cleanup.policy=delete").contains("same setting"));
    assert!(failure(&local, 2, "topic alter keys --cleanup-policy merge").contains("a list of delete, compact"));
    assert!(create("a --config cleanup.policy=compact --retention-time 1d").contains("has no effect"));
    assert!(create("b --config delete.retention.ms=1").contains("delete.retention.ms has no effect"));
    assert!(failure(&local, 1, "topic compact plain").contains("compact"));

    let unused = run(&local, "topic alter keys --retention-time 1d", "").1;
    assert!(text(&local, "topic describe keys").contains("1day (not applied"));
    create("copy --config mirror.source=cluster/topic");
    let mirror = text(&local, "topic describe copy");
    assert!(mirror.contains("read-only mirror") && mirror.matches("follows the source").count() == 2, "{mirror}");
    for (change, risk) in [
        ("topic alter plain --cleanup-policy compact", "except the last of each key"),
        ("topic alter plain --partitions 2", "keys of topic plain move"),
        ("topic alter plain --reset-config cleanup.policy", "deletes records older than 7days"),
        (&recommended(&unused, "--cleanup-policy")["quorate ".len()..], "retention applies to all keys"),
    ] {
        let said = failure(&local, 1, change);
        assert!(said.contains(risk) && said.ends_with("use --yes\n"), "{said}");
        assert!(run(&local, &format!("{change} --yes"), "").1.contains(risk));
    }
    assert_eq!(settings("keys"), json!(["compact,delete", 86_400_000, null]));
    assert_eq!(
        run(&local, "topic alter keys --cleanup-policy delete", "").1,
        "topic keys deletes records after 1day\n"
    );

    create("young --compact --config min.compaction.lag.ms=3600000");
    run(&local, "produce young --key-separator :", "a:1\na:2\n");
    let (done, said) = run(&local, "topic compact young --wait --timeout 60s", "");
    assert!(done.contains("except for recent records") && said.contains("min.compaction.lag.ms"), "{done}{said}");
    assert_eq!(text(&local, "consume young"), "1\n2\n");
}

#[test]
fn every_reader_ends_on_partitions_that_begin_and_end_with_gaps() {
    let local = Local::start_real("1");
    text(&local, "topic create keys --compact --partitions 2 --replication-factor 1 --config delete.retention.ms=0");
    run(&local, "produce keys --partition 0 --key-separator :", "a:0\nb:1\nx:2\na:3\nx:4\nc:5\nx:6\n");
    run(&local, "produce keys --partition 1 --key-separator :", "y:0\n");
    run(&local, "produce keys --partition 0 --tombstone", "x\n");
    run(&local, "produce keys --partition 1 --tombstone", "y\n");
    assert_eq!(text(&local, "consume keys --partition 1 --null - --format %k=%v,"), "y=0,y=-,");
    assert_eq!(text(&local, "consume keys --partition 1"), "0\n\n");
    #[cfg(target_os = "linux")]
    assert_eq!(local.on_terminal(&["consume", "keys", "--partition", "1"]), "0\n<null>\n");
    // One pass removes the values, and a later one the tombstones.
    let deadline = Instant::now() + WITHIN;
    while text(&local, "consume keys") != "1\n3\n5\n" {
        assert!(Instant::now() < deadline, "{}", text(&local, "consume keys --format json"));
        text(&local, "topic compact keys --wait --timeout 60s");
    }
    for (flags, offsets) in [
        ("--from 0", "135"),
        ("--any-replica", "135"),
        ("--from 2 --partition 0", "35"),
        ("--from 6 --partition 0", ""),
        ("--partition 1", ""),
        ("--from last", ""),
        ("--from @-1h", "135"),
        ("--from -1", "5"),
        ("--from -2 --partition 0", "35"),
        ("--from -3", "135"),
        ("--from -99", "135"),
        ("--from -1 --partition 1", ""),
        ("--until -1", "13"),
        ("--until 4", "13"),
        ("--until 7 --partition 0 --follow", "135"),
        ("--count 3", "135"),
        ("--group first --count 1", "1"),
        ("--group first --until 5", "3"),
        ("--group first", "5"),
        ("--group first", ""),
    ] {
        let printed = run(&local, &format!("consume keys --format %o {flags}"), "");
        assert_eq!(printed, (offsets.to_owned(), String::new()), "{flags}");
    }
    let group = json(&local, "group describe first");
    let lags: Vec<_> = group["partitions"].as_array().unwrap().iter().map(|partition| &partition["lag"]).collect();
    assert_eq!(lags, [0, 0]);
    text(&local, "group reset first --topic keys --to -2 --yes");
    assert_eq!(text(&local, "consume keys --group first"), "3\n5\n");
    for flags in ["", " --raw"] {
        assert_eq!(json(&local, &format!("bench consume --topic keys{flags}"))["messages"], 3);
    }
    assert!(failure(&local, 1, "bench consume --topic keys --messages 4").contains("has 3 records"));
    assert_eq!(text(&local, "table keys"), "a\t3\nb\t1\nc\t5\n");

    let state = &json(&local, "topic describe keys")["compaction"][0];
    assert_eq!((&state["clean_to"], &state["dirty_ratio"]), (&json!(8), &json!(0.0)));
    assert!(state["last_pass_ms"].is_i64() && state["failure"].is_null() && state["is_overdue"] == false, "{state}");
    assert!(text(&local, "topic describe keys").contains("DIRTY RATIO"));
    text(&local, "local stop --dir");
    let entries = fs::read_dir(local.dir().join("node-1/data/replicas")).unwrap().map(|entry| entry.unwrap().path());
    let inspected = entries.filter(|path| path.is_dir()).map(|log| {
        let arguments = ["log", "inspect", "--verify", "--entries"];
        String::from_utf8(local.ok(&[&arguments[..], &[log.to_str().unwrap()]].concat(), b"")).unwrap()
    });
    let compacted: Vec<_> = inspected.filter(|shown| shown.contains("Compacted: ")).collect();
    assert!(compacted.len() == 1 && compacted[0].contains("copies of earlier records"), "{compacted:?}");
}

#[test]
fn a_table_has_the_current_values_and_follows_changes() {
    let local = Local::start_real("1");
    text(&local, "topic create users --compact --partitions 3 --replication-factor 1");
    assert_eq!(text(&local, "table users"), "");
    assert!(local.refused(&["produce", "users"], b"no key\n").contains("key"));
    run(&local, "produce users --key-separator :", "carol:1\nbob:2\nalice:3\nbob:4\ndave:\n");
    run(&local, "produce users --tombstone", "carol\n");
    assert_eq!(text(&local, "table users"), "alice\t3\nbob\t4\ndave\t\n");
    assert_eq!(text(&local, "table users bob"), "4\n");
    assert_eq!(json(&local, "table users bob")["value"], "4");
    assert_eq!(text(&local, "table users --format csv").lines().count(), 4);
    assert!(failure(&local, 1, "table users carol").contains("has no key carol"));
    assert!(failure(&local, 1, "table users --memory 1").contains("raise --memory"));

    let mut command = Command::new(program());
    command.args(["table", "users", "bob", "--follow", "--server", &format!("127.0.0.1:{}", local.port)]);
    let mut follower = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(follower.stdout.take().unwrap()).lines();
    let (sender, printed) = mpsc::channel();
    thread::spawn(move || lines.map_while(Result::ok).try_for_each(|line| sender.send(line)));
    let first = printed.recv_timeout(WITHIN);
    run(&local, "produce users --key-separator :", "alice:5\nbob:6\n");
    run(&local, "produce users --tombstone", "bob\n");
    let lines = [first, printed.recv_timeout(WITHIN), printed.recv_timeout(WITHIN)];
    follower.kill().unwrap();
    follower.wait().unwrap();
    assert_eq!(lines.map(Result::unwrap), ["4", "6", "<null>"]);
}
