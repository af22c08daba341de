//! Tests the built program against real processes: the fake node of `examples/` replaces `quorate-node`.

use std::process::{Command, Stdio};

use crate::support::{Local, fake_node, free_port, program};

#[test]
fn lines_come_back_byte_for_byte() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let input = b"plain\n\n\xff\xfe\0\r\nlast without newline";
    assert!(local.ok(&["produce", "orders"], input).is_empty(), "stdout stays empty");
    assert_eq!(local.ok(&["consume", "orders"], b""), [&input[..], b"\n"].concat());
    assert_eq!(local.ok(&["consume", "orders", "--from", "1", "--count", "1", "--format", "%o[%v]"], b""), b"1[]");
    let above = local.refused(&["consume", "orders", "--from", "5"], b"");
    assert!(above.contains("beyond its end offset 4"), "{above}");
}

#[test]
fn csv_has_a_header_and_no_formulas_and_other_format_names_are_rejected() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let csv = || String::from_utf8(local.ok(&["consume", "orders", "--format", "csv"], b"")).unwrap();
    let header = "topic,partition,offset,timestamp_ms,key,value,headers\r\n";
    assert_eq!(csv(), header);
    local.ok(&["produce", "orders", "--key-separator", ":", "--header", "a=1"], b"k,1:=1+1\n");
    let time = String::from_utf8(local.ok(&["consume", "orders", "--format", "%d"], b"")).unwrap();
    assert_eq!(csv(), format!("{header}\"orders\",0,0,{time},\"k,1\",\"'=1+1\",\"a=1\"\r\n"));
    let word = local.run(&["consume", "orders", "--format", "tsv"], b"");
    assert!(word.status.code() == Some(2) && word.stdout.is_empty(), "{word:?}");
}

#[test]
fn what_stands_before_a_line_that_is_too_long_is_delivered_and_counted() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let input = [b"one\ntwo\n".to_vec(), vec![b'x'; (1 << 20) + 1], b"\nfour\n".to_vec()].concat();
    let line = local.refused(&["produce", "orders"], &input);
    assert!(line.starts_with("quorate: line 3 of stdin exceeds the maximum record size"), "{line}");
    assert!(line.contains("max.message.bytes"), "{line}");
    assert!(line.contains("2 records were acknowledged"), "{line}");
    assert_eq!(local.ok(&["consume", "orders"], b""), b"one\ntwo\n");
}

#[test]
fn a_reader_that_has_enough_ends_consume_quietly() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["produce", "orders"], &b"0123456789\n".repeat(200_000));
    let mut child = Command::new(program())
        .args(["consume", "orders", "--server", &format!("127.0.0.1:{}", local.port)])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
}

#[test]
fn bench_measures_and_leaves_no_topic_behind() {
    let local = Local::start();
    for workload in ["produce", "consume"] {
        let json = local.ok(&["bench", workload, "--messages", "1000", "--output", "json"], b"");
        let report: serde_json::Value = serde_json::from_slice(&json).unwrap();
        assert_eq!((&report["workload"], &report["messages"]), (&workload.into(), &1000.into()));
        assert_eq!(report["size_bytes"], 1024);
        let acked = report["ack_ms"]["p50"].as_f64().is_some_and(|p50| p50 > 0.0);
        assert_eq!(acked, workload == "produce", "{report}");
    }
    assert_eq!(local.ok(&["topic", "list", "--output", "json"], b""), b"[]\n");
}

#[test]
fn bench_and_version_say_whether_the_build_is_optimized() {
    let local = Local::start();
    let version = String::from_utf8(local.ok(&["--version"], b"")).unwrap();
    let bench = local.run(&["bench", "produce", "--messages", "10"], b"");
    assert!(bench.status.success(), "{bench:?}");
    assert!(version.starts_with(concat!("quorate ", env!("CARGO_PKG_VERSION"))), "{version}");
    for said in [version, String::from_utf8(bench.stderr).unwrap()] {
        assert_eq!(said.contains("not fully optimized; run `make install`"), cfg!(debug_assertions), "{said}");
    }
}

#[test]
fn bench_latency_keeps_a_rate_or_one_record_on_its_way() {
    let local = Local::start();
    let measure = |workload: &str, arguments: &[&str]| {
        let common = ["bench", workload, "--seconds", "1", "--size", "100", "--output", "json"];
        let json = local.ok(&[&common, arguments].concat(), b"");
        serde_json::from_slice::<serde_json::Value>(&json).unwrap()
    };
    let report = measure("latency", &["--rate", "1000", "--warm-up", "200ms", "--producers", "3"]);
    assert_eq!(
        (&report["workload"], &report["messages"], &report["size_bytes"]),
        (&"latency".into(), &1000.into(), &100.into())
    );
    let report = measure("latency", &["--one-at-a-time", "--warm-up", "0s"]);
    assert_eq!(report["workload"], "one-at-a-time");
    let messages = report["messages"].as_u64().unwrap();
    let seconds = report["seconds"].as_f64().unwrap();
    assert!(messages > 0 && (0.5..5.0).contains(&seconds), "{report}");
    let busy_ms = report["ack_ms"]["p50"].as_f64().unwrap() * messages as f64;
    assert!(busy_ms <= 2.5 * seconds * 1000.0, "one record at a time: {report}");
    let report = measure("produce", &[]);
    assert!((1.0..10.0).contains(&report["seconds"].as_f64().unwrap()), "{report}");
    assert_eq!(local.ok(&["topic", "list", "--output", "json"], b""), b"[]\n");
}

#[test]
fn producers_that_wait_side_by_side_have_a_record_in_flight_each() {
    let local = Local::start();
    let common = ["bench", "latency", "--one-at-a-time", "--warm-up", "0s", "--seconds", "1", "--output", "json"];
    let json = local.ok(&[&common[..], &["--producers", "20", "--partitions", "20"]].concat(), b"");
    let report: serde_json::Value = serde_json::from_slice(&json).unwrap();
    let busy_ms = report["ack_ms"]["p50"].as_f64().unwrap() * report["messages"].as_f64().unwrap();
    let in_flight = busy_ms / 1000.0 / report["seconds"].as_f64().unwrap();
    assert!((5.0..30.0).contains(&in_flight), "{in_flight} records at a time: {report}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: /proc")]
fn bench_follow_measures_arrivals_and_then_the_quiet() {
    let local = Local::start();
    let status: serde_json::Value =
        serde_json::from_slice(&local.ok(&["local", "status", "--output", "json", "--dir"], b"")).unwrap();
    let pid = status["nodes"][0]["pid"].to_string();
    let json = local.ok(
        &["bench", "follow", "--rate", "50", "--seconds", "1", "--quiet", "1", "--node-pids", &pid, "--output", "json"],
        b"",
    );
    let report: serde_json::Value = serde_json::from_slice(&json).unwrap();
    assert_eq!((&report["workload"], &report["messages"]), (&"follow".into(), &50.into()));
    let ms = |what: &str| report[what]["p50"].as_f64().unwrap();
    assert!(ms("arrival_ms") > 0.0 && ms("ack_ms") > 0.0, "{report}");
    let percent = |who: &str| report["quiet"][who].as_f64().unwrap();
    assert!((0.0..200.0).contains(&percent("consumer_cpu_percent")), "{report}");
    assert!((0.0..200.0).contains(&percent("node_cpu_percent")), "{report}");
    assert_eq!(local.ok(&["topic", "list", "--output", "json"], b""), b"[]\n");
}

#[test]
fn a_rate_that_is_out_of_reach_is_told() {
    let local = Local::start();
    let line = local
        .refused(&["bench", "latency", "--rate", "100000000", "--seconds", "1", "--warm-up", "0s", "--size", "1"], b"");
    assert!(line.contains("cannot sustain 100000000 records/s") && line.contains("lower --rate"), "{line}");
}

#[test]
fn a_local_node_is_killed_restarted_and_stopped() {
    let local = Local::start();
    let state = || {
        let status = local.ok(&["local", "status", "--output", "json", "--dir"], b"");
        serde_json::from_slice::<serde_json::Value>(&status).unwrap()["nodes"][0]["state"].clone()
    };
    assert_eq!(state(), "up");
    let running = local.refused(&["local", "start", "--detach", "--dir"], b"");
    assert!(running.contains("is already running"), "{running}");
    local.ok(&["local", "kill", "1", "--dir"], b"");
    assert_eq!(state(), "stopped");
    let killed = local.refused(&["local", "kill", "1", "--dir"], b"");
    // Without --dir, the commands would reach the default cluster.
    local.paste(crate::support::recommended(&killed, "local restart 1 --dir"), b"");
    assert_eq!(state(), "up");
    local.paste(crate::support::recommended(&running, "local stop --dir"), b"");
    assert_eq!(state(), "stopped");
}

#[test]
fn local_start_prints_the_address_of_the_console() {
    let local = Local::start();
    local.ok(&["local", "stop", "--dir"], b"");
    let started = String::from_utf8(local.ok(&["local", "start", "--detach", "--dir"], b"")).unwrap();
    let line = format!("the console is at http://127.0.0.1:{}/console", local.port + 200);
    assert_eq!(started.lines().nth(1), Some(line.as_str()), "{started}");
}

#[test]
fn a_node_that_cannot_start_tells_why() {
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new(program())
        .args(["local", "start", "--nodes", "1", "--base-port", &free_port().to_string(), "--dir"])
        .arg(directory.path())
        .env("QUORATE_NODE_BIN", fake_node())
        .env("FAKE_NODE_FAILS", "1")
        .output()
        .unwrap();
    let line = String::from_utf8(output.stderr).unwrap();
    assert_eq!(
        (output.status.code(), line.as_str()),
        (Some(1), "quorate: node 1 exited: Error: \"the disk is on fire\"\n")
    );
}
