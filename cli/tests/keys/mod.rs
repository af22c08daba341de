//! Tests key streams and protected topics with a real node.

use std::io::{BufRead, BufReader};

use crate::compaction::{failure, json, run, text};
use crate::support::{Local, recommended};

#[test]
fn a_key_is_read_and_appended_to_on_a_condition() {
    let local = Local::start_real("1");
    let created =
        text(&local, "topic create orders --replication-factor 1 --index-keys --protected --retention-time 7d");
    assert!(created.ends_with(", indexed by key, protected\n"), "{created}");
    assert!(run(&local, "produce orders --key a --if-new", "placed").1.ends_with("the last offset of the key is 0\n"));
    run(&local, "produce orders --key b", "other");
    run(&local, "produce orders --key a --if-last-offset 0", "paid\nsent");
    assert_eq!(run(&local, "get orders a --key-version", "").0, "3\n");
    for (line, why) in [
        ("produce orders --key a --if-version 0", "has its last record at offset 3"),
        ("produce orders --key a --if-version 3~f", "a restore or a recovery has lost"),
        ("produce orders --key a --if-new --output json", "\"code\":\"EndOffsetMismatch\""),
        ("produce orders --key a --if-last-offset 0", "has its last record at offset 3"),
        ("produce orders --key-separator : --if-new", "several keys"),
    ] {
        let error = local.refused(&line.split(' ').collect::<Vec<_>>(), b"c:1\nd:2");
        assert!(error.contains(why), "{line}: {error}");
    }
    assert_eq!(text(&local, "consume orders --key a"), "placed\npaid\nsent\n");
    assert_eq!(text(&local, "consume orders --key a --from 1 --count 1"), "paid\n");
    assert_eq!(text(&local, "get orders a --format %o:%v"), "3:sent");
    assert!(failure(&local, 1, "get orders c").contains("has no value for the key c"));
    assert!(failure(&local, 2, "consume orders --key a --from -2").contains("cannot be combined"));
    let mut follower = local.spawn("consume orders --key a --from 3 --follow --count 2");
    let mut lines = BufReader::new(follower.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert_eq!(lines.next().unwrap(), "sent");
    run(&local, "produce orders --key a", "returned");
    assert_eq!(lines.collect::<Vec<_>>(), ["returned"]);
    assert!(follower.wait().unwrap().success());

    let described = json(&local, "topic describe orders");
    assert_eq!(described["key_index"][0]["end_offset"], 5);
    assert_eq!(
        (described["retention_time_ms"].as_u64(), described["retention_bytes"].as_u64()),
        (Some(604_800_000), None)
    );
    assert!(json(&local, "bench keys orders --clients 3 --seconds 1")["messages"].as_u64() > Some(0));
    assert!(failure(&local, 1, "bench keys orders --operation read --keys 1").contains("has no key 0"));
    local.paste(recommended(&failure(&local, 1, "topic delete orders --yes"), "--no-protected"), b"");
    text(&local, "topic delete orders --yes");
}

#[test]
fn an_index_is_added_only_if_all_keys_are_in_their_partitions() {
    let local = Local::start_real("1");
    for topic in ["orders", "misplaced"] {
        text(&local, &format!("topic create {topic} --replication-factor 1 --partitions 2"));
        run(&local, &format!("produce {topic} --key a"), "placed\npaid");
    }
    let (value, warning) = run(&local, "get orders a", "");
    assert_eq!(value, "paid\n");
    local.paste(recommended(&warning, "--index-keys"), b"");
    assert_eq!(run(&local, "get orders a", ""), (value, String::new()));

    run(&local, &format!("produce misplaced --key a --partition {}", 1 - quorate::partition_of_key(b"a", 2)), "lost");
    assert!(failure(&local, 1, "topic alter misplaced --index-keys").contains("the key \"a\" at offset 0"));
    assert!(json(&local, "topic describe misplaced")["key_index"].is_null());
}
