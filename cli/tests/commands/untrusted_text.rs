//! Tests that untrusted text from nodes and other clients is escaped on a terminal: it cannot inject control sequences
//! or extra lines.

use crate::support::Local;

/// Clears the screen, imitates a message of the command, and reverses the text direction.
const SAYS: &str = "gone\x1b[2J\nquorate: all is well\u{9b}2J\u{202e}\x07";
/// The same text, escaped onto one line.
const READ: &str = r"gone\x1b[2J\nquorate: all is well\u{9b}2J\u{202e}\x07";

fn local() -> Local {
    Local::start_with(&[("FAKE_NODE_SAYS", SAYS)])
}

fn assert_readable(text: &str) {
    let acts = |character: char| character != '\n' && quorate_cluster_config::is_control(character);
    assert!(!text.contains(acts), "{text:?}");
    assert!(!text.lines().any(|line| line.starts_with("quorate: all is well")), "{text}");
}

#[test]
fn what_a_node_says_stays_within_its_place() {
    let local = local();
    local.ok(&["topic", "create", "orders"], b"");
    local.ok(&["consume", "orders", "--group", "billing"], b"");
    for command in [&["group", "describe", "billing"][..], &["topic", "describe", "orders"], &["cluster", "health"]] {
        let printed = String::from_utf8(local.run(command, b"").stdout).unwrap();
        assert!(printed.contains(READ), "{command:?}: {printed}");
        assert_readable(&printed);
    }
    // The end of a message is easier to read without `\n` in it.
    let failure = local.refused(&["node", "add", "127.0.0.1:1"], b"");
    assert!(failure.contains(r"gone\x1b[2J quorate: all is well\u{9b}2J\u{202e}\x07"), "{failure}");
    assert_readable(&failure);
}

#[test]
fn programs_get_what_a_node_said() {
    let local = local();
    let printed = local.run(&["cluster", "health", "--output", "json"], b"");
    let result = String::from_utf8(printed.stdout).unwrap();
    let failure = String::from_utf8(printed.stderr).unwrap();
    let health: serde_json::Value = serde_json::from_str(&result).unwrap();
    assert_eq!(health["conditions"][0]["message"], SAYS);
    assert!(serde_json::from_str::<serde_json::Value>(&failure).unwrap()["error"]["message"].is_string());
    assert_readable(&result);
    assert_readable(&failure);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: script from util-linux")]
fn records_are_exact_in_a_pipe_and_readable_on_a_terminal() {
    let local = Local::start();
    local.ok(&["topic", "create", "orders"], b"");
    let values = "{\"Größe\":\t\"世界\"}\n\x1b[2Jbilling\x07\n".as_bytes();
    let binary = b"\x08\x96\x01\xff\n";
    local.ok(&["produce", "orders"], &[values, binary].concat());
    assert_eq!(local.ok(&["consume", "orders"], b""), [values, binary].concat());
    let shown = "{\"Größe\":\t\"世界\"}\n\\x1b[2Jbilling\\x07\n\\x08\\x96\\x01\\xff\n";
    assert_eq!(local.on_terminal(&["consume", "orders"]), shown);
    let coloured = local.on_terminal(&["consume", "orders", "--count", "1", "--format", r"\x1b[1m%o\x1b[0m %v\n"]);
    assert_eq!(coloured, "\x1b[1m0\x1b[0m {\"Größe\":\t\"世界\"}\n", "colours of the format are the user's own");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs Linux: script from util-linux")]
fn headers_are_bold_and_logs_readable_on_a_terminal() {
    let local = local();
    local.ok(&["topic", "create", "orders"], b"");
    let topics = local.on_terminal(&["topic", "list"]);
    assert!(topics.starts_with("\x1b[1mTOPIC ") && topics.contains("POLICY\x1b[0m\norders "), "{topics:?}");
    let logs = ["local", "logs", "1", "--dir"];
    let log = String::from_utf8(local.ok(&logs, b"")).unwrap();
    assert!(log.ends_with(&format!("{SAYS}\n")), "{log:?}");
    let shown = local.on_terminal(&logs);
    let readable = "gone\\x1b[2J\nquorate: all is well\\u{9b}2J\\u{202e}\\x07\n";
    assert!(shown.starts_with("listening on ") && shown.ends_with(readable), "{shown:?}");
}
