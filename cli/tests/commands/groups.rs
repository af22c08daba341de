//! Tests the commands for consumer groups with the built program and the fake node.

use std::process::Output;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::support::Local;

fn json(local: &Local, arguments: &[&str]) -> Value {
    serde_json::from_slice(&local.ok(&[arguments, &["--output", "json"]].concat(), b"")).unwrap()
}

fn text(local: &Local, arguments: &[&str]) -> String {
    String::from_utf8(local.ok(arguments, b"")).unwrap()
}

#[test]
fn a_group_goes_on_where_it_was_and_what_was_printed_is_committed() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"0\n1\n2\n3\n4\n");
    let consume = ["consume", "orders", "--group", "billing"];
    assert_eq!(text(&local, &[&consume[..], &["--count", "2"]].concat()), "0\n1\n");
    let described = json(&local, &["group", "describe", "billing"]);
    let partition = &described["partitions"][0];
    assert_eq!(
        (&described["state"], &partition["committed"], &partition["lag"], &partition["topic"]),
        (&json!("empty"), &json!(2), &json!(3), &json!("orders"))
    );
    assert!(partition["lag_ms"].as_u64().is_some());
    assert_eq!(text(&local, &consume), "2\n3\n4\n");
    assert_eq!(text(&local, &consume), "", "all is read");
    local.ok(&["produce", "orders"], b"5\n");
    assert_eq!(text(&local, &consume), "5\n");
    assert_eq!(json(&local, &["group", "describe", "billing"])["partitions"][0]["lag"], 0);
}

#[test]
fn a_group_is_listed_reset_and_deleted() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders", "--partitions", "2"], b"");
    local.ok(&["produce", "orders", "--partition", "0"], b"0\n1\n2\n");
    assert_eq!(text(&local, &["group", "list"]), "GROUP  STATE  MEMBERS  COMMITTED PARTITIONS\n");
    local.ok(&["consume", "orders", "--group", "billing"], b"");
    let listed = json!([{ "name": "billing", "state": "empty", "members": 0, "committed_partitions": 1 }]);
    assert_eq!(json(&local, &["group", "list"]), listed);

    let reset = ["group", "reset", "billing", "--topic", "orders", "--to"];
    let unasked = local.refused(&[&reset[..], &["first"]].concat(), b"y\n");
    assert!(unasked.starts_with("quorate: group billing was not reset, cannot ask for confirmation"), "{unasked}");
    let outside = local.refused(&[&reset[..], &["7", "--yes"]].concat(), b"");
    assert!(outside.contains("offset 7 is out of range for partition 0, use an offset between 0 and 3"), "{outside}");
    let one = json(&local, &[&reset[..], &["1", "--partition", "0", "--yes"]].concat());
    assert_eq!(one["partitions"], json!([{ "partition": 0, "before": 3, "now": 1 }]));
    assert_eq!(text(&local, &["consume", "orders", "--group", "billing"]), "1\n2\n");
    local.ok(&[&reset[..], &["first", "--yes"]].concat(), b"");
    assert_eq!(text(&local, &["consume", "orders", "--group", "billing"]), "0\n1\n2\n");

    // Deleting the group keeps the records.
    let deleted = text(&local, &["group", "delete", "billing", "--yes"]);
    assert_eq!(deleted, "deleted group billing\n");
    let gone = local.refused(&["group", "describe", "billing"], b"");
    assert!(gone.contains("there is no group billing"), "{gone}");
    assert_eq!(text(&local, &["consume", "orders", "--group", "billing"]), "0\n1\n2\n");
}

#[test]
fn a_dry_run_shows_the_new_offsets_and_changes_nothing() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"0\n1\n2\n");
    let dry_run = ["group", "reset", "billing", "--topic", "orders", "--to", "1", "--dry-run"];
    let shown = text(&local, &dry_run);
    assert!(shown.ends_with("\ndry run: group billing was not reset\n"), "{shown}");
    assert_eq!(json(&local, &["group", "list"]), json!([]), "the group was not created");
    local.ok(&["consume", "orders", "--group", "billing"], b"");
    let planned = json(&local, &[&dry_run[..], &["--yes"]].concat());
    assert_eq!(planned["partitions"], json!([{ "partition": 0, "before": 3, "now": 1 }]));
    assert_eq!(planned["dry_run"], true);
    assert_eq!(json(&local, &["group", "describe", "billing"])["partitions"][0]["committed"], 3);
}

#[test]
fn a_reset_by_time_knows_seconds_and_says_where_it_leads() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"0\n1\n");
    std::thread::sleep(Duration::from_millis(1_100));
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let reset = |to: u64| {
        let to = format!("@{to}");
        local.run(&["group", "reset", "billing", "--topic", "orders", "--yes", "--output", "json", "--to", &to], b"")
    };
    let offset = |output: &Output| {
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<Value>(&output.stdout).unwrap()["partitions"][0]["now"].clone()
    };
    let to_end = reset(now);
    assert_eq!((offset(&to_end), to_end.stderr.as_slice()), (json!(2), &b""[..]));
    let to_first = reset(now - 3_600);
    assert_eq!(offset(&to_first), 0);
    let told = String::from_utf8(to_first.stderr).unwrap();
    assert!(told.starts_with("topic orders has no records from before 20"), "{told}");
    let ahead = reset(now + 3_600);
    assert_eq!(ahead.status.code(), Some(2), "{ahead:?}");
    assert_eq!(json(&local, &["group", "describe", "billing"])["partitions"][0]["committed"], 0);
}

#[test]
fn what_belongs_to_the_cluster_itself_is_shown_only_on_request() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["consume", "orders", "--group", "billing"], b"");
    let names = |arguments: &[&str]| -> Vec<String> {
        let topics = json(&local, arguments);
        topics.as_array().unwrap().iter().map(|topic| topic["name"].as_str().unwrap().to_owned()).collect()
    };
    assert_eq!(names(&["topic", "list"]), ["orders"]);
    assert_eq!(names(&["topic", "list", "--all"]), ["_quorate/consumer-groups", "orders"]);
}

#[test]
fn a_group_reads_up_to_a_position_and_from_the_last_records() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"0\n1\n2\n3\n4\n");
    let consume = |more: &[&str]| text(&local, &[&["consume", "orders", "--group", "billing"], more].concat());
    assert_eq!(consume(&["--until", "2"]), "0\n1\n");
    assert_eq!(consume(&["--until", "1"]), "");
    assert_eq!(consume(&["--until", "3", "--follow"]), "2\n");
    let refused = local.run(&["consume", "orders", "--group", "billing", "--from", "-4"], b"");
    let refused = String::from_utf8(refused.stderr).unwrap();
    local.paste(&format!("{} --yes", crate::support::recommended(&refused, "group reset")), b"");
    assert_eq!(consume(&["--until", "99", "--count", "9"]), "1\n2\n3\n4\n");
}

#[test]
fn any_text_names_a_group_and_stays_text() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], b"0\n");
    let name = "-$a/b *\x1b[2J\nforged";
    let shown = r"-$a/b *\x1b[2J\nforged";
    assert_eq!(text(&local, &["consume", "orders", &format!("--group={name}")]), "0\n");
    assert_eq!(json(&local, &["group", "list"])[0]["name"], name);
    let refused = local.run(&["consume", "orders", "--group=-$a 'b'", "--from", "-1"], b"");
    let command = crate::support::recommended(&String::from_utf8(refused.stderr).unwrap(), "group reset").to_owned();
    local.paste(&command.replace("reset", "reset --yes"), b"");
    local.ok(&["group", "delete", "--yes", "--", "-$a 'b'"], b"");
    for command in [
        &["group", "list"][..],
        &["group", "describe", "--", name],
        &["group", "reset", "--topic", "orders", "--to", "first", "--dry-run", "--", name],
        &["group", "delete", "--yes", "--", name],
    ] {
        let printed = text(&local, command);
        assert!(printed.contains(shown), "{command:?}: {printed}");
    }
}

#[test]
fn unreadable_records_stop_consume_unless_it_may_skip_them() {
    let local = Local::start_with(&[("FAKE_NODE_MALFORMS_AT", "1")]);
    local.ok(&["topic", "create", "orders"], b"");
    for value in ["before\n", "bad\n", "after\n"] {
        local.ok(&["produce", "orders", "--compression", "none"], value.as_bytes());
    }
    let run = |arguments: &[&str]| {
        let Output { status, stdout, stderr } = local.run(&[&["consume", "orders"], arguments].concat(), b"");
        (status.code().unwrap(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
    };
    let cause = "offset 1 of partition 0 of topic orders: the record is malformed";
    for (group, rest) in [(&[][..], "before\nafter\n"), (&["--group", "billing"][..], "after\n")] {
        let (code, printed, error) = run(group);
        assert_eq!((code, printed.as_str()), (1, "before\n"));
        assert!(error.contains(cause) && error.contains("add --skip-unreadable"), "{error}");
        let (code, printed, warning) = run(&[group, &["--skip-unreadable"]].concat());
        assert_eq!((code, printed.as_str(), warning.lines().count()), (0, rest, 1));
        assert!(warning.starts_with(&format!("quorate: warning: skipped {cause}")), "{warning}");
    }
    assert_eq!(run(&["--group", "billing"]), (0, String::new(), String::new()));
}
