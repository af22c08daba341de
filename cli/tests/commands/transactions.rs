//! Tests transactions. They need real nodes, because the fake node has none.

use std::io::Write;
use std::process::{Child, Command};
use std::thread::sleep;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::compaction::{failure, json, run, text};
use crate::support::Local;

const WITHIN: Duration = Duration::from_secs(60);

/// Starts `produce --atomic` with the id `import`, and waits until its first record is in the partition.
fn open(local: &Local, value: &str) -> Child {
    let mut child = local.spawn("produce orders --atomic --transactional-id import --transaction-timeout 10m");
    writeln!(child.stdin.as_mut().unwrap(), "{value}").unwrap();
    let began = Instant::now();
    while json(local, "topic describe orders")["open_transactions"].is_null() {
        assert!(began.elapsed() < WITHIN && child.try_wait().unwrap().is_none(), "{child:?}");
        sleep(Duration::from_millis(50));
    }
    child
}

/// Ends the input of a command that must then fail, and returns its stderr.
fn failed(child: Child) -> String {
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn atomic_input_is_committed_whole_or_not_at_all() {
    let local = Local::start_real("1");
    text(&local, "topic create orders --replication-factor 1");
    assert_eq!(json(&local, "transaction list --all"), json!([]));
    let (produced, _) = run(&local, "produce orders --atomic --output json", "a\nb");
    let produced: serde_json::Value = serde_json::from_str(&produced).unwrap();
    assert_eq!((&produced["records"], &produced["last_offsets"]), (&json!(2), &json!({"0": 1})));
    assert!(produced["transactional_id"].as_str().unwrap().starts_with("quorate-cli-"), "{produced}");
    assert!(run(&local, "produce orders --atomic", "").1.starts_with("committed 0 records"));

    for second in ["oops", r#"{"value":"x","partition":9}"#] {
        let input = format!("{{\"value\":\"x\"}}\n{second}\n");
        let said = local.refused(&["produce", "orders", "--atomic", "--format", "json"], input.as_bytes());
        assert!(said.contains("line 2 of stdin") && said.contains("no records were committed"), "{said}");
    }
    let child = open(&local, "interrupted");
    assert!(Command::new("sh").args(["-c", &format!("kill -INT {}", child.id())]).status().unwrap().success());
    assert_eq!(failed(child), "quorate: interrupted; no records were committed\n");
    assert_eq!(json(&local, "transaction list"), json!([]));

    let child = open(&local, "fenced");
    run(&local, "produce orders --atomic --transactional-id import", "c\n");
    let said = failed(child);
    assert!(said.contains("fenced"), "{said}");
    assert_eq!(text(&local, "consume orders"), "a\nb\nc\n");
    assert!(text(&local, "consume orders --uncommitted").ends_with("interrupted\nfenced\nc\n"));
    for flag in ["--transactional-id a", "--transaction-timeout 1s"] {
        assert!(failure(&local, 2, &format!("produce orders {flag}")).contains("--atomic"));
    }
}

#[test]
fn readers_stop_at_an_open_transaction_until_it_is_aborted() {
    let local = Local::start_real("1");
    text(&local, "topic create orders --replication-factor 1");
    // The offsets 2 and 4 are markers.
    run(&local, "produce orders --atomic", "a\nb\n");
    run(&local, "produce orders --atomic", "c\n");
    let child = open(&local, "still open");
    run(&local, "produce orders", "later\n");

    let (read, said) = run(&local, "consume orders", "");
    assert!(read == "a\nb\nc\n" && said.contains("holds back partition 0 from offset 5"), "{read}{said}");
    assert_eq!(text(&local, "consume orders --from -2"), "b\nc\n");
    assert!(failure(&local, 1, "table orders --timeout 2s").contains("holds back partition 0 from offset 5"));
    assert_eq!(text(&local, "table orders --no-wait"), "");
    assert_eq!(text(&local, "consume orders --until -1"), "a\nb\n");
    assert_eq!(text(&local, "consume orders --from 6"), "");
    assert_eq!(text(&local, "consume orders --from -3 --uncommitted"), "c\nstill open\nlater\n");
    assert_eq!(text(&local, "consume orders --group billing"), "a\nb\nc\n");
    assert_eq!(json(&local, "group describe billing")["partitions"][0]["lag"], 0);
    assert_eq!(text(&local, "consume orders --group all --uncommitted"), "a\nb\nc\nstill open\nlater\n");
    assert_eq!(json(&local, "group reset new --topic orders --to last --yes")["partitions"][0]["now"], 5);

    let listed = json(&local, "transaction list");
    assert!(listed[0]["id"] == "import" && listed[0]["age_ms"].is_u64() && listed[1].is_null(), "{listed}");
    assert_eq!(text(&local, "transaction list --all").lines().count(), 4);
    let participant = &json(&local, "transaction describe import")["participants"][0];
    assert_eq!((&participant["topic"], &participant["holds_back_from"]), (&json!("orders"), &json!(5)));
    let held = &json(&local, "topic describe orders")["open_transactions"][0];
    assert_eq!((&held["id"], &held["last_stable_offset"]), (&json!("import"), &json!(5)));

    assert!(failure(&local, 1, "transaction describe nobody").contains("does not exist"));
    assert!(local.run(&["transaction", "abort", "import"], b"").status.code() != Some(0), "it needs --yes");
    assert_eq!(text(&local, "transaction abort import --yes"), "aborted the transaction of import\n");
    assert!(failure(&local, 1, "transaction abort import --yes").contains("no open transaction"));
    let said = failed(child);
    assert!(said.contains("aborted") && said.contains("no records were committed"), "{said}");
    for group in ["billing", "new"] {
        assert_eq!(run(&local, &format!("consume orders --group {group}"), ""), ("later\n".to_owned(), String::new()));
    }
    assert_eq!(text(&local, "consume orders --from -2"), "c\nlater\n");
    assert!(!text(&local, "topic describe orders").contains("TRANSACTION"));
}
