//! Tests how `quorate produce` reads its input and what it reports, with the built program and the fake node.

use std::io::{Read, Write};
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::support::{Local, program};

/// A time limit that is long enough for a busy machine.
const TIMEOUT: Duration = Duration::from_secs(60);

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap()
}

fn end_offset(local: &Local) -> u64 {
    let described = local.ok(&["topic", "describe", "orders", "--output", "json"], b"");
    let described: Value = serde_json::from_slice(&described).unwrap();
    described["partitions"][0]["replicas"][0]["log_end_offset"].as_u64().unwrap()
}

/// A `quorate produce` whose input never ends.
fn endless(local: &Local, arguments: &[&str]) -> Child {
    let mut child = Command::new(program())
        .args(["produce", "orders", "--server", &format!("127.0.0.1:{}", local.port)])
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    std::thread::spawn(move || while input.write_all(&b"line\n".repeat(1_000)).is_ok() {});
    child
}

fn signal(child: &Child, signal: &str) {
    let sent = Command::new("kill").args([signal, &child.id().to_string()]).status().unwrap();
    assert!(sent.success());
}

/// Sends a signal while more records are unacknowledged than the program may track at once.
fn interrupted(local: &Local, arguments: &[&str], name: &str) -> Output {
    let before = end_offset(local);
    let child = endless(local, arguments);
    let began = Instant::now();
    while end_offset(local) < before + 100_000 {
        assert!(began.elapsed() < TIMEOUT, "nothing is appended");
        std::thread::sleep(Duration::from_millis(10));
    }
    signal(&child, name);
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    output
}

#[test]
fn the_number_told_after_a_signal_is_that_of_the_records_that_are_there() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    for name in ["-INT", "-TERM", "-HUP"] {
        let before = end_offset(&local);
        let line = text(interrupted(&local, &[], name).stderr);
        let there = end_offset(&local) - before;
        assert_eq!(line, format!("quorate: interrupted; {there} records were acknowledged before that\n"), "{name}");
    }
    let before = end_offset(&local);
    let told: Value = serde_json::from_slice(&interrupted(&local, &["--output", "json"], "-INT").stdout).unwrap();
    let there = json!(end_offset(&local) - before);
    assert_eq!((&told["records"], &told["records_in_order"], &told["records_unknown"]), (&there, &there, &json!(0)));
}

#[test]
fn after_a_failure_in_the_middle_it_is_told_what_may_be_there_besides_and_how_to_see_it() {
    let local = Local::start_with(&[("FAKE_NODE_SILENT_FROM", "10")]);
    local.ok(&["topic", "create", "orders"], b"");
    let lines: String = (0..30).map(|number| format!("{number}\n")).collect();
    let produce = ["produce", "orders", "--batch-size", "1", "--timeout", "1s"];
    let line = local.refused(&produce, lines.as_bytes());
    let told = "; 10 records were acknowledged before that; up to 5 more may have been appended, check with \
                `quorate consume orders --partition 0 --from 10`\n";
    assert!(line.ends_with(told), "{line}");
    let there = text(local.ok(&["consume", "orders"], b""));
    assert!(there.starts_with("0\n1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n"), "{there}");
}

#[test]
fn nothing_is_sent_behind_a_record_that_failed() {
    let local = Local::start_with(&[("FAKE_NODE_REFUSES_AT", "10")]);
    local.ok(&["topic", "create", "orders"], b"");
    let lines: String = (0..1_000).map(|number| format!("{number}\n")).collect();
    let line = local.refused(&["produce", "orders", "--batch-size", "1"], lines.as_bytes());
    assert!(line.contains("as the test wants it") && line.contains("; 10 records were acknowledged before"), "{line}");
    // Batches that were already in flight may still be appended.
    let there = end_offset(&local);
    assert!((10..=14).contains(&there), "{there} records are there: {line}");
}

#[test]
fn a_second_signal_ends_the_wait_for_a_silent_cluster() {
    let local = Local::start_with(&[("FAKE_NODE_SILENT_FROM", "1")]);
    local.ok(&["topic", "create", "orders"], b"");
    let child = endless(&local, &["--batch-size", "1", "--timeout", "10m"]);
    let began = Instant::now();
    while end_offset(&local) < 2 {
        assert!(began.elapsed() < TIMEOUT, "nothing is appended");
        std::thread::sleep(Duration::from_millis(10));
    }
    let id = child.id().to_string();
    let ended = std::thread::spawn(move || child.wait_with_output().unwrap());
    while !ended.is_finished() {
        assert!(began.elapsed() < TIMEOUT, "the signals are not heard");
        let _ = Command::new("kill").args(["-INT", &id]).stderr(Stdio::null()).status();
        std::thread::sleep(Duration::from_millis(200));
    }
    let told = text(ended.join().unwrap().stderr);
    assert!(told.starts_with("quorate: interrupted; 1 record was acknowledged before that; up to "), "{told}");
    assert!(told.contains(" more may have been appended, check with `quorate consume orders --from @"), "{told}");
}

#[test]
fn a_reader_that_went_away_hides_no_failure() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let mut child = Command::new(program())
        .args(["produce", "orders", "--output", "json", "--server", &format!("127.0.0.1:{}", local.port)])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    child.stdin.take().unwrap().write_all(&[b"one\n".to_vec(), vec![b'x'; (1 << 20) + 1]].concat()).unwrap();
    let mut told = String::new();
    child.stderr.take().unwrap().read_to_string(&mut told).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1), "{told}");
    assert!(told.contains("1 record was acknowledged before"), "{told}");
}

#[test]
fn a_key_separator_is_written_as_in_a_format_and_one_that_never_comes_is_told() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let produce = |separator, input| local.run(&["produce", "orders", "--key-separator", separator], input);
    for (separator, input) in [(r"\t", &b"k\tv\n"[..]), (r"\x1f", b"k\x1fv\n"), (r"\\", br"k\v"), (r"\", br"k\v")] {
        let output = produce(separator, input);
        assert!(output.status.success() && !text(output.stderr).contains("warning"), "{separator}");
    }
    assert_eq!(text(local.ok(&["consume", "orders", "--format", r"%k=%v\x0a"], b"")), "k=v\n".repeat(4));
    let told = text(produce(r"\t", b"k v\nk w\n").stderr);
    assert!(
        told.starts_with("quorate: warning: no line contains the separator \"\\t\", so no record has a key\n"),
        "{told}"
    );
    let refused = produce(r"\d", b"");
    assert_eq!(refused.status.code(), Some(2));
    assert!(text(refused.stderr).contains(r"unknown escape \d: use \n"));
}

#[test]
fn a_text_is_the_same_however_it_was_saved() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let utf16: Vec<u8> = "\u{feff}é\r\nb\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let marked = "\u{feff}é\r\nb\r\n".as_bytes();
    for bytes in [&utf16, marked] {
        local.ok(&["produce", "orders", "--crlf"], bytes);
    }
    assert_eq!(text(local.ok(&["consume", "orders"], b"")), "é\nb\né\nb\n");
    let told = text(local.run(&["produce", "orders"], b"a\r\nb\r\n").stderr);
    assert!(told.starts_with(r"quorate: warning: the lines end in \r\n, and \r is part of the values"), "{told}");
    assert_eq!(text(local.ok(&["consume", "orders", "--from", "4"], b"")), "a\r\nb\r\n");
}

#[test]
fn a_compressed_file_is_refused_with_the_command_that_unpacks_it_and_raw_takes_it() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let gzip = b"\x1f\x8b\x08\0\0";
    let refused = local.refused(&["produce", "orders"], gzip);
    let expected = "quorate: stdin is compressed with gzip, not text, use `… | gunzip -c | quorate produce …`, or \
                    --raw to send the bytes unchanged; 0 records were acknowledged before that\n";
    assert_eq!(refused, expected);
    local.ok(&["produce", "orders", "--raw"], gzip);
    assert_eq!(local.ok(&["consume", "orders"], b""), [gzip, &b"\n"[..]].concat());
}

#[test]
fn a_json_dump_is_restored_with_keys_headers_timestamps_and_partitions() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders", "--partitions", "2"], b"");
    local.ok(&["topic", "create", "small"], b"");
    let dump = concat!(
        r#"{"topic":"orders","partition":1,"offset":0,"timestamp_ms":7,"key":"k","value_base64":"//4=","#,
        r#""headers":[{"key":"a","value":null}]}"#,
        "\n",
        r#"{"topic":"orders","partition":1,"offset":1,"timestamp_ms":5,"key":null,"value":null,"headers":[]}"#,
        "\n",
    );
    local.ok(&["produce", "orders", "--format", "json"], format!("{dump}\r\n").as_bytes());
    assert_eq!(text(local.ok(&["consume", "orders", "--format", "json"], b"")), dump);

    let restore = ["produce", "small", "--format", "json"];
    let missing = local.refused(&restore, dump.as_bytes());
    assert!(missing.starts_with("quorate: line 1 of stdin: ") && missing.contains("use --partition"), "{missing}");
    local.ok(&[&restore[..], &["--partition", "0", "--header", "b=1"]].concat(), dump.as_bytes());
    assert_eq!(text(local.ok(&["consume", "small", "--format", "%k %d %h;"], b"")), "k 7 a=,b=1; 5 b=1;");
    let invalid = local.refused(&restore, b"{\"value\":\"a\"}\nb\n");
    assert!(invalid.starts_with("quorate: line 2 of stdin: expected one JSON object"), "{invalid}");

    let as_values = text(local.run(&["produce", "small"], dump.as_bytes()).stderr);
    assert!(as_values.contains("use --format json"), "{as_values}");
}

#[test]
fn a_file_in_another_format_is_named_with_the_command_that_converts_it() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let lines = "{\"value\":\"a\"}\n{\"value\":\"b\"}\n";
    let utf16: Vec<u8> = lines.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let files: [&[u8]; 5] = [
        br#"[{"value":"a"},{"value":"b"}]"#,
        b"[\r\n  {\"value\": \"a\"},\r\n  {\"value\": \"b\"}\r\n]\r\n",
        b"{\n  \"value\": \"a\"\n}\n{\n  \"value\": \"b\"\n}\n",
        b"{\"value\":\"a\"}\r{\"value\":\"b\"}\r",
        &utf16,
    ];
    for file in files {
        let warned = text(local.run(&["produce", "orders"], file).stderr);
        let refused = local.refused(&["produce", "orders", "--format", "json"], file);
        for message in [warned, refused] {
            let command = crate::support::recommended(&message, " ");
            if command.contains("jq ") && Command::new("jq").arg("--version").output().is_err() {
                println!("skipped: jq is not installed");
                continue;
            }
            assert_eq!(text(local.paste(command, file)), lines, "{message}");
        }
        let explicit = text(local.run(&["produce", "orders", "--format", "lines"], file).stderr);
        assert!(!explicit.contains("looks like"), "{explicit}");
    }

    local.ok(&["topic", "create", "unpacked"], b"");
    let gzip = local.paste("gzip", lines.as_bytes());
    let refused = local.refused(&["produce", "unpacked"], &gzip);
    local.paste(
        &crate::support::recommended(&refused, "gunzip").replacen('…', "cat", 1).replace('…', "unpacked"),
        &gzip,
    );
    assert_eq!(text(local.ok(&["consume", "unpacked"], b"")), lines);
}
