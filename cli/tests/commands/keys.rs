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

#[test]
fn a_topic_says_what_it_deletes_and_keeps_the_limits_that_were_chosen() {
    let local = Local::start_real("1");
    for (line, said) in [
        ("create plain", "plain deletes records after 7days, and the oldest records beyond 10GiB per partition\n"),
        ("create events --index-keys", "events keeps all records\n"),
        ("create recent --index-keys --retention-time 7d", "recent deletes records after 7days\n"),
        ("create chosen --retention-time 7d", "10GiB per partition\n"),
        (
            "create sized --retention-time unlimited --retention-size 10GiB",
            "sized deletes the oldest records beyond 10GiB",
        ),
        ("alter chosen --protected", "chosen deletes records after 7days\n"),
        (
            "create users --compact",
            "users deletes all but the last record of each key, and tombstones 1day after that\n",
        ),
        (
            "create short --compact --retention-time 1s --config min.compaction.lag.ms=2000",
            "exceeds the retention time",
        ),
    ] {
        let (_, notes) = run(&local, &format!("topic {line} --replication-factor 1"), "");
        assert!(notes.contains(said) && !notes.contains("default size limit"), "{line}: {notes}");
    }
}

#[test]
fn a_copy_is_placed_by_key_and_a_window_has_all_of_its_timestamps() {
    let local = Local::start_real("1");
    text(&local, "topic create orders --replication-factor 1 --partitions 2 --index-keys");
    let other = 1 - quorate::partition_of_key(b"a", 2);
    let line =
        |ms| format!("{}\n", serde_json::json!({"key": "a", "value": "x", "partition": other, "timestamp_ms": ms}));
    run(&local, "produce orders --format json", &[1, 2, 4, 1, 3, 4].map(line).concat());
    assert_eq!(text(&local, "consume orders --from @2 --until @4 --by timestamp --format %T"), "23");
    assert_eq!(text(&local, "consume orders --until @2 --by timestamp --format %T --follow"), "11");
    assert!(run(&local, "consume orders --until @2 --by timestamp --group g", "").1.contains("warning: incomplete: "));

    run(&local, "produce orders --key-separator :", &(0..100).map(|key| format!("{key}:x\n")).collect::<String>());
    assert_eq!(text(&local, "table orders a --memory 1KiB"), "x\n");
    run(&local, "produce orders --tombstone", "a");
    assert!(local.refused(&["produce", "orders", "--key", "a", "--if-new"], b"x").contains("tombstone"));
}

#[test]
fn offsets_beyond_the_end_or_of_a_dropped_topic_can_be_corrected() {
    let local = Local::start_real("1");
    for topic in ["old", "new"] {
        text(&local, &format!("topic create {topic} --replication-factor 1"));
        run(&local, &format!("produce {topic}"), "a");
        text(&local, &format!("consume {topic} --group app"));
    }
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let client = quorate::Client::connect(&format!("127.0.0.1:{}", local.port)).await.unwrap();
        let topic = client.topic(&"old".parse().unwrap()).await.unwrap().id;
        client
            .reset_group(&"app".parse().unwrap(), &[(quorate::PartitionId { topic, index: 0 }, Some(50))])
            .await
            .unwrap();
    });
    assert!(json(&local, "group describe app")["partitions"][0]["lag"].is_null());
    run(&local, "produce old", "b");
    local.paste(&format!("{} --yes", recommended(&failure(&local, 1, "consume old --group app"), "group reset")), b"");
    assert_eq!(text(&local, "consume old --group app"), "b\n");

    text(&local, r"consume old --escaped-group --group a\x00\\x00");
    assert!(failure(&local, 1, r"group describe a\x00\\x00").contains(r"a\x00\\x00"));
    assert_eq!(json(&local, r"group delete --yes --escaped-group a\x00\\x00")["group"], "a\0\\x00");

    let mut member = local.spawn("consume new --group app --follow --count 2");
    run(&local, "produce new", "b");
    assert_eq!(BufReader::new(member.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap(), "b");
    assert!(failure(&local, 1, "group delete app --topic new --yes").contains("member"));
    assert_eq!(json(&local, "group delete app --topic old --yes")["partitions"], 1);
    assert_eq!(json(&local, "group describe app")["partitions"].as_array().unwrap().len(), 1);
    run(&local, "produce new", "c");
    assert!(member.wait().unwrap().success());
}

#[test]
fn moved_keys_and_trimmed_offsets_are_reported_with_a_remedy_that_works() {
    let local = Local::start_real("1");
    text(&local, "topic create old --replication-factor 1 --compact");
    text(&local, "topic create NEW --replication-factor 1 --compact --index-keys --partitions 3");
    run(&local, "produce old --key-separator :", "a:1\nb:1\nc:1");
    text(&local, "consume old --group app --count 1");
    text(&local, "topic alter old --partitions 3 --yes");
    run(&local, "produce old --key a", "2");
    run(&local, "produce old --tombstone", "b");
    assert!(run(&local, "table old b", "").1.contains("incomplete: 1 of the keys"));
    local.paste(recommended(&failure(&local, 1, "topic alter old --index-keys"), "consume"), b"");
    assert_eq!(run(&local, "table NEW", ""), ("a\t2\nc\t1\n".to_owned(), String::new()));

    assert!(run(&local, "topic trim old --partition 0 --before 2 --yes", "").1.contains("current values"));
    local.paste(&format!("{} --yes", recommended(&failure(&local, 1, "consume old --group app"), "group reset")), b"");
    assert!(text(&local, "consume old --group app --format %k").contains('c'));
}
