//! Tests retention, trims, reads by time and lagging replicas with the fake node, and compaction, key streams and
//! transactions with real nodes.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::support::Local;

fn json(local: &Local, arguments: &[&str]) -> Value {
    serde_json::from_slice(&local.ok(&[arguments, &["--output", "json"]].concat(), b"")).unwrap()
}

fn text(local: &Local, arguments: &[&str]) -> String {
    String::from_utf8(local.ok(arguments, b"")).unwrap()
}

fn now_ms() -> u128 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis()
}

#[test]
fn what_a_topic_keeps_is_set_and_shown() {
    let local = Local::start();
    let created = json(&local, &["topic", "create", "default"]);
    assert_eq!(
        (&created["retention_time_ms"], &created["retention_bytes"]),
        (&json!(604_800_000), &json!(10u64 << 30))
    );
    let keep = ["--retention-time", "36h", "--retention-size", "unlimited"];
    local.ok(&[&["topic", "create", "metrics"][..], &keep].concat(), b"");
    let described = json(&local, &["topic", "describe", "metrics"]);
    assert_eq!((&described["retention_time_ms"], &described["retention_bytes"]), (&json!(129_600_000), &Value::Null));
    let shown = text(&local, &["topic", "describe", "metrics"]);
    assert!(shown.contains("Retention time      1day 12h\nRetention size      unlimited\n"), "{shown}");
    local.ok(&["topic", "create", "audit", "--retention-time", "unlimited", "--retention-size", "1GiB"], b"");
    let shown = text(&local, &["topic", "describe", "audit"]);
    assert!(shown.contains("Retention time      unlimited\nRetention size      1.0 GiB\n"), "{shown}");
}

#[test]
fn bad_topic_options_are_usage_errors() {
    let local = Local::start();
    for (arguments, part) in [
        (["--config", "cleanup.policy=merge"].as_slice(), "a list of delete, compact"),
        (&["--config", "segment.ms"], "expected NAME=VALUE"),
        (&["--config", "retention.ms=1", "--retention-time", "1d"], "are the same setting"),
    ] {
        for command in ["create", "alter"] {
            let output = local.run(&[&["topic", command, "orders"], arguments].concat(), b"");
            let stderr = String::from_utf8(output.stderr).unwrap();
            assert!(output.status.code() == Some(2) && stderr.contains(part), "{stderr}");
        }
    }
}

#[test]
fn unlimited_time_with_the_default_size_limit_gets_a_warning_whose_command_lifts_the_limit() {
    let local = Local::start();
    let stderr = |arguments: &[&str]| String::from_utf8(local.run(arguments, b"").stderr).unwrap();
    let warning = stderr(&["topic", "create", "events", "--retention-time", "unlimited"]);
    assert!(warning.contains("default size limit"), "{warning}");
    assert_eq!(stderr(&["topic", "describe", "events"]).lines().next(), warning.lines().next());
    let command: Vec<_> = warning.split('`').nth(1).unwrap().split(' ').skip(1).collect();
    assert_eq!(stderr(&command), "topic events keeps all records\n");
    assert_eq!(json(&local, &["topic", "describe", "events"])["retention_bytes"], Value::Null);
}

#[test]
fn a_trim_deletes_what_is_before_an_offset_for_every_reader() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"0\n1\n2\n3\n4\n");
    let trim = ["topic", "trim", "orders", "--partition", "0", "--before"];
    let unasked = local.refused(&[&trim[..], &["3"]].concat(), b"y\n");
    let expected = "partition 0 of topic orders was not trimmed, cannot ask for confirmation because stdin is not a \
                    terminal, use --yes";
    assert_eq!(unasked, format!("quorate: {expected}\n"));
    assert_eq!(text(&local, &["consume", "orders"]), "0\n1\n2\n3\n4\n", "nothing may be deleted unasked");

    let trimmed = text(&local, &[&trim[..], &["3", "--yes"]].concat());
    assert_eq!(trimmed, "partition 0 of topic orders now starts at offset 3\n");
    assert_eq!(text(&local, &["consume", "orders"]), "3\n4\n");
    let below = local.refused(&["consume", "orders", "--from", "2"], b"");
    assert!(below.contains("below its log start offset 3, use --from first"), "{below}");
    assert_eq!(json(&local, &["topic", "describe", "orders"])["partitions"][0]["replicas"][0]["log_start_offset"], 3);

    let again = json(&local, &[&trim[..], &["1", "--yes"]].concat());
    assert_eq!(again, json!({ "topic": "orders", "partition": 0, "log_start_offset": 3 }));
    let above = local.refused(&[&trim[..], &["6", "--yes"]].concat(), b"");
    assert!(above.contains("was not trimmed, 6 is beyond its end offset 5, use an offset up to 5"), "{above}");
    let nowhere = local.refused(&["topic", "trim", "orders", "--partition", "1", "--before", "0", "--yes"], b"");
    assert!(nowhere.contains("valid partitions are 0 to 0"), "{nowhere}");
}

#[test]
fn records_are_found_by_the_time_at_which_they_were_taken() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"old\nolder\n");
    std::thread::sleep(Duration::from_millis(50));
    let between = format!("@{}", now_ms());
    std::thread::sleep(Duration::from_millis(50));
    local.ok(&["produce", "orders"], b"new\n");
    let from = |from: &str| text(&local, &["consume", "orders", "--from", from]);
    assert_eq!(from("@-1h"), "old\nolder\nnew\n");
    assert_eq!(from(&between), "new\n");
    assert_eq!(from("@2999-01-01T00:00:00+02:00"), "");
    let trimmed = text(&local, &["topic", "trim", "orders", "--partition", "0", "--before", &between, "--yes"]);
    assert_eq!(trimmed, "partition 0 of topic orders now starts at offset 2\n");
    assert_eq!(from("first"), "new\n");
}

#[test]
fn a_time_is_the_same_in_every_unit_and_one_to_come_deletes_nothing() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"a\nb\n");
    let an_hour_ago = now_ms() / 1_000 - 3_600;
    let trim = ["topic", "trim", "orders", "--partition", "0", "--yes", "--before"];
    for digits in ["", "000", "000000", "000000000"] {
        let time = format!("@{an_hour_ago}{digits}");
        let output = local.run(&[&trim[..], &[&time]].concat(), b"");
        let told = String::from_utf8(output.stderr).unwrap();
        assert!(told.starts_with("nothing to delete: partition 0 has no records before 20"), "{time}: {told}");
        assert_eq!(text(&local, &["consume", "orders", "--from", &time]), "a\nb\n", "{time}");
    }
    let ahead = format!("@{}", now_ms() + 3_600_000);
    let refused = local.run(&[&trim[..], &[&ahead]].concat(), b"");
    let told = String::from_utf8(refused.stderr).unwrap();
    assert_eq!(refused.status.code(), Some(2), "{told}");
    assert!(told.contains("was not trimmed, 20") && told.contains("is in the future and would delete all"), "{told}");
    assert_eq!(text(&local, &["consume", "orders"]), "a\nb\n");
    let nothing = local.run(&["consume", "orders", "--from", &ahead], b"");
    assert!(nothing.status.success() && nothing.stdout.is_empty());
    assert!(String::from_utf8(nothing.stderr).unwrap().contains("is in the future"));
}

#[test]
fn any_replica_is_asked_only_where_that_is_wanted() {
    let local = Local::start();
    let asked = || text(&local, &["local", "logs", "1", "--dir"]).contains("asked as any replica");
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"a\nb\n");
    assert_eq!(text(&local, &["consume", "orders"]), "a\nb\n");
    assert!(!asked());
    assert_eq!(text(&local, &["consume", "orders", "--any-replica"]), "a\nb\n");
    assert!(asked());
}

#[test]
fn a_replica_that_catches_up_is_seen() {
    let local = Local::start_with(&[("FAKE_NODE_LAGGARD", "63")]);
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], &b"x\n".repeat(100));
    let shown = text(&local, &["topic", "describe", "orders"]);
    let words =
        |line: &str| line.split("  ").map(str::trim).filter(|word| !word.is_empty()).map(str::to_owned).collect();
    let lines: Vec<Vec<String>> = shown.lines().rev().take(3).map(words).collect();
    let size = lines[1].last().unwrap().clone();
    assert_eq!(lines[2][6..], ["ROLE", "STATE", "LOG START", "LOG END", "LAG", "LOG SIZE", "FAILURE"], "{shown}");
    assert_eq!(lines[1][6..], ["leader", "in sync", "0", "100", "0", &size], "{shown}");
    assert_eq!(lines[0], ["2", "2", "learner", "catching up 63%", "0", "63", "37", &size], "{shown}");
    assert!(size.ends_with('B') && size != "0 B", "{shown}");

    let replicas = &json(&local, &["topic", "describe", "orders"])["partitions"][0]["replicas"];
    assert_eq!((&replicas[0]["state"], &replicas[0]["caught_up_percent"]), (&json!("in_sync"), &Value::Null));
    let behind = &replicas[1];
    assert_eq!((&behind["state"], &behind["caught_up_percent"]), (&json!("catching_up"), &json!(63)));
    assert_eq!((&behind["lag_records"], &behind["log_end_offset"]), (&json!(37), &json!(63)));
    assert!(behind["log_bytes"].as_u64().is_some_and(|bytes| bytes > 0), "{behind}");
}

#[test]
fn consume_starts_at_the_last_records_and_ends_at_a_position() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders", "--partitions", "2"], b"");
    let record = |(partition, time)| {
        format!("{}\n", json!({ "partition": partition, "timestamp_ms": time, "value": format!("{time}") }))
    };
    let dump = [(0, 1), (0, 2), (0, 9), (1, 3), (1, 4), (1, 5)].map(record).concat();
    local.ok(&["produce", "orders", "--format", "json"], dump.as_bytes());
    let read = |flags: &str| {
        let printed = text(&local, &[vec!["consume", "orders"], flags.split(' ').collect()].concat());
        let mut values: Vec<&str> = printed.lines().collect();
        values.sort_unstable();
        values.concat()
    };
    let soon = format!("--follow --until @{}", now_ms() + 1_000);
    for (flags, values) in [
        (&*soon, "123459"),
        ("--from -3", "459"),
        ("--from=-2 --partition 0", "29"),
        ("--from -99", "123459"),
        ("--from -0", ""),
        ("--until 1", "13"),
        ("--until 2 --follow", "1234"),
        ("--until 99 --count 99", "123459"),
        ("--until 2 --count 1 --partition 1", "3"),
        ("--from -3 --until -1", "45"),
        ("--from 2020-01-01 --until 2999-01-01", "123459"),
        ("--until 2020-01-01", ""),
    ] {
        assert_eq!(read(flags), values, "{flags}");
    }
    for mistake in [["--from", "2", "--until", "1"], ["--from", "2", "--by", "timestamp"]] {
        assert_eq!(local.run(&[&["consume", "orders"], &mistake[..]].concat(), b"").status.code(), Some(2));
    }
}
