//! Tests `quorate pipe` with real nodes.

use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::compaction::{failure, json, run, text};
use crate::support::Local;

fn start(nodes: &str, input: &str) -> Local {
    let local = Local::start_real(nodes);
    for topic in ["in", "out", "dead"] {
        text(&local, &format!("topic create {topic} --replication-factor {nodes} --partitions {nodes}"));
    }
    run(&local, "produce in --key-separator : --header from=test", input);
    local
}

/// Returns the command that runs a shell script.
fn script(local: &Local, text: &str) -> String {
    let path = local.dir().join("script");
    std::fs::write(&path, text).unwrap();
    format!("sh {}", path.display())
}

#[test]
fn a_batch_whose_command_fails_commits_nothing() {
    let local = start("1", "k:a\nk:b\nk:bad\nk:c");
    for (command, why) in [
        ("-- awk 1;/bad/{exit(3)}", "exited with code 3"),
        ("--command-timeout 100ms -- sleep 600", "did not finish"),
        ("-- yes", "more than 64 MiB"),
        ("-- seq 1000001", "more than 1000000 lines"),
        ("-- head -c 2000000 /dev/zero", "a result exceeds the 1048576 bytes that topic out allows (split it"),
        ("--format json -- echo text", "line 1 of the output"),
        ("--dead-letter dead -- /nonexistent", "cannot run"),
        ("-- head -1", "without reading all of its input"),
        ("--dead-letter dead -- head -3", "without reading all of its input"),
        ("--each -- date", "the record is on its stdin"),
        ("--keep-keys -- sed 1d", "printed 3 lines for 4"),
        ("-- grep nothing", "--grep REGEX"),
        ("--dead-letter dead -- sed -f /nonexistent", "has failed for every record"),
        ("--each --dead-letter dead -- sed -f /nonexistent", "has failed for every record"),
    ] {
        let error = failure(&local, 1, &format!("pipe in out --group app {command}"));
        assert!(error.contains("offsets 0 to 3 of partition 0") && error.contains(why), "{error}");
    }
    assert_eq!([text(&local, "consume out"), text(&local, "consume dead")], ["", ""]);
    assert!(
        failure(&local, 1, "pipe in out --group app --batch-records 2 -- awk 1;/bad/{exit(3)}")
            .contains("offsets 2 to 3")
    );
    assert_eq!(text(&local, "consume out"), "a\nb\n");
    text(&local, "pipe in out --group app --dead-letter dead -- awk 1;/bad/{exit(3)}");
    assert_eq!(text(&local, "consume out"), "a\nb\nc\n");
    assert_eq!(
        text(&local, "consume dead --format %k:%v:%h"),
        "k:bad:from=test,quorate-source=in/0@2,quorate-error=awk exited with code 3"
    );
    assert_eq!(json(&local, "pipe in out --group app")["records_read"], 0);
}

#[test]
fn whole_records_are_copied_filtered_and_transformed() {
    let local = start("1", "a:{\"n\":1}\nb:{\"n\":2}\nc:text");
    let copied = json(&local, "pipe in out --group first --where value.n>1");
    assert_eq!(["records_read", "records_written", "not_json"].map(|name| copied[name].as_u64().unwrap()), [3, 1, 1]);
    // This source ends with the marker of a transaction.
    text(&local, "pipe out dead --group second --json-values -- sed s/\"n\":2/\"m\":3/");
    let expected = text(&local, "consume in --from 1 --count 1 --format %d,%k,%h,");
    assert_eq!(text(&local, "consume dead --format %d,%k,%h,%v"), expected + "{\"m\":3}");
    assert!(failure(&local, 2, "pipe in in --group third").contains("must differ"));
}

#[test]
fn results_keep_the_keys_of_their_records_on_request() {
    let local = start("1", "a:1\nb:2");
    run(&local, "produce in --format json", r#"{"key":"c","value":"3\n","timestamp_ms":7}"#);
    run(&local, "produce in --tombstone", "a");
    let results = |group: &str, options: &str| {
        text(&local, &format!("topic create {group} --replication-factor 1 --partitions 1"));
        let said = run(&local, &format!("pipe in {group} --group {group} {options}"), "").1;
        (text(&local, &format!("consume {group} --null - --format %k=%v[%h]")), said.contains("keys, headers"))
    };
    assert_eq!(results("plain", "-- sed s/^/x/"), ("=x1[]=x2[]=x3[]=x[]".to_owned(), true));
    let paired = results("paired", "--keep-keys -- sed s/^/x/");
    assert_eq!(paired, ("a=x1[from=test]b=x2[from=test]c=x3[]a=-[]".to_owned(), false));
    let each = results("each", "--each -- sed 1p;/2/d");
    assert_eq!(each, ("a=1[from=test]a=1[from=test]b=2[from=test]c=3[]c=3[]a=-[]".to_owned(), false));
    assert_eq!(text(&local, "consume paired --format %d,"), text(&local, "consume in --format %d,"));
}

#[test]
fn a_filtered_copy_of_a_compacted_topic_loses_deleted_keys() {
    let local = start("1", "k:a");
    for topic in ["users", "copy"] {
        text(&local, &format!("topic create {topic} --compact --replication-factor 1 --partitions 1"));
    }
    run(&local, "produce users --key-separator =", "anna={\"land\":1}\nbob={\"land\":1}\ncarl={\"land\":2}");
    run(&local, "produce users --tombstone", "anna\nzoe");
    let counts = json(&local, "pipe users copy --group app --grep land --where value.land=1 --where key!=zoe");
    let names = ["records_read", "records_transformed", "records_filtered", "not_json"];
    assert_eq!(names.map(|name| counts[name].as_u64().unwrap()), [5, 3, 2, 0]);
    assert_eq!(text(&local, "table copy --format %k,"), "bob,");
    text(&local, "topic create changed --compact --replication-factor 1 --partitions 1");
    text(
        &local,
        "pipe users changed --group third --where value.land=1 --json-values -- sed s/\"value\":null/\"value\":7/",
    );
    assert_eq!(text(&local, "table changed --format %k,"), "bob,", "the command gives tombstones a value");
    let said = run(&local, "consume in --fields value.land", "").1;
    assert!(said.contains("some values are not JSON"), "{said}");
    for line in ["pipe users out --group other", "consume users"] {
        let said = run(&local, &format!("{line} --where value.country=1 --where value.land=1"), "").1;
        assert!(said.contains("no record has the field value.country") && !said.contains("value.land"), "{said}");
    }
}

#[test]
fn a_command_that_times_out_gets_smaller_batches_and_its_finished_parts_stay() {
    let local = start("1", "k:1\nk:2\nk:3\nk:bad\nk:5");
    let command = script(&local, "input=$(cat); case $input in 1*5) sleep 600;; *bad*) exit 3;; esac; echo \"$input\"");
    let error = failure(&local, 1, &format!("pipe in out --group app --command-timeout 3s -- {command}"));
    assert!(error.contains("trying smaller batches") && error.contains("exited with code 3"), "{error}");
    assert!(text(&local, "consume out").starts_with("1\n"));
    for _ in 0..2 {
        let error = failure(&local, 1, &format!("pipe in out --group app --each -- {command}"));
        assert!(error.contains("offsets 3 to 4") && error.contains("at offset 3"), "{error}");
        assert_eq!(text(&local, "consume out"), "1\n2\n3\n");
    }
}

#[test]
fn dead_letters_have_the_end_of_stderr_and_include_records_that_the_target_rejects() {
    let local = start("1", "k:bad\nk:bad\nk:good");
    let command = script(&local, "if grep bad >/dev/null; then seq 1000 >&2; exit 1; fi");
    let (_, said) = run(&local, &format!("pipe in out --group app --dead-letter dead -- {command}"), "");
    assert!(said.contains("\n1\n2\n") && said.contains("2 dead letters (1 transformed, 0 filtered out)"), "{said}");
    let headers = text(&local, "consume dead --count 1 --format %h");
    assert!(
        headers.contains("quorate-stderr=") && headers.ends_with("999\n1000") && headers.len() < 1_200,
        "{headers}"
    );
    let (_, said) = run(&local, "pipe in out --group all --dead-letter dead --keep-going -- false", "");
    assert!(said.contains("0 results and 3 dead letters"), "{said}");

    run(&local, "produce in --format json", r#"{"value":"old","timestamp_ms":7}"#);
    for topic in ["out", "dead"] {
        text(&local, &format!("topic alter {topic} --config message.timestamp.before.max.ms=86400000"));
    }
    let copied = json(&local, "pipe in out --group copy --dead-letter dead");
    assert_eq!([&copied["records_written"], &copied["dead_letters"]], [3, 1]);
}

#[test]
fn a_command_that_always_fails_is_stopped_also_if_its_batches_are_small() {
    let local = start("1", &"k:a\n".repeat(30));
    let command = script(&local, "if grep a >/dev/null; then exit 1; fi");
    let error =
        failure(&local, 1, &format!("pipe in out --group app --batch-records 2 --dead-letter dead -- {command}"));
    assert!(error.contains("9 dead letters") && error.contains("--keep-going"), "{error}");
}

#[test]
fn a_group_whose_unread_records_are_all_deleted_is_told() {
    let local = start("1", "k:a\nk:b\nk:c");
    text(&local, "consume in --group app --count 1");
    text(&local, "topic trim in --partition 0 --before 3 --yes");
    let errors = ["pipe in out --group app", "consume in --group app"].map(|command| failure(&local, 1, command));
    assert!(errors.iter().all(|error| error.contains("offset 1: the records before 3 were deleted")), "{errors:?}");
    let reset = crate::support::recommended(&errors[0], "group reset");
    text(&local, &format!("{} --yes", reset.trim_start_matches("quorate ")));
    assert_eq!(json(&local, "pipe in out --group app")["records_read"], 0);
}

#[test]
fn a_pipe_that_gives_up_names_the_lasting_fault() {
    let local = start("1", "k:a");
    let script = local.dir().join("command");
    let program = crate::support::program().display();
    let dir = local.dir();
    std::fs::write(&script, format!("cat; '{program}' local kill 1 --dir '{}' >&2", dir.display())).unwrap();
    let line = format!("pipe in out --group app --follow --timeout 2s -- sh {}", script.display());
    let output = local.spawn(&line).wait_with_output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{errors}");
    assert!(errors.contains("retrying") && errors.lines().last().unwrap().contains("could be reached"), "{errors}");
}

#[test]
fn each_result_is_written_once_while_pipes_commands_and_nodes_are_killed() {
    pipe_while_killing("--format json", 2_000);
}

#[test]
fn a_command_per_record_keeps_keys_while_pipes_commands_and_nodes_are_killed() {
    pipe_while_killing("--each", 100);
}

/// `QUORATE_PIPE_KILLS` selects a longer run, and is its seed.
fn pipe_while_killing(mode: &str, records_per_kill: u64) {
    let kills: u64 = std::env::var("QUORATE_PIPE_KILLS").map_or(3, |kills| kills.parse().unwrap());
    let local = start("3", "0:0");
    let mut random = StdRng::seed_from_u64(kills);
    let mut sent = 1;
    let script = local.dir().join("command");
    let order = local.dir().join("die");
    std::fs::write(&script, format!("cat; if rm '{}' 2>/dev/null; then kill -9 $$; fi", order.display())).unwrap();
    let pipe = |follow| {
        format!(
            "pipe in out --group app{follow} --batch-records 20 --dead-letter dead {mode} -- sh {}",
            script.display()
        )
    };
    let mut pipes = [(); 2].map(|()| local.spawn(&pipe(" --follow")));
    let written = || text(&local, "consume out --uncommitted --timeout 60s").len();
    for kill in 0..kills {
        let before = written();
        let deadline = Instant::now() + Duration::from_secs(120);
        std::fs::write(&order, "").unwrap();
        let records: String =
            (sent..sent + records_per_kill).map(|number| format!("{}:{number}\n", number % 7)).collect();
        run(&local, "produce in --key-separator : --timeout 60s", &records);
        sent += records_per_kill;
        while written() == before {
            assert!(Instant::now() < deadline, "the pipes have stopped");
        }
        if kill % 3 == 1 {
            let node = random.random_range(1..=3);
            for action in ["kill", "restart"] {
                text(&local, &format!("local {action} {node} --dir"));
            }
        }
        let victim = &mut pipes[random.random_range(0..2)];
        assert!(victim.try_wait().unwrap().is_none(), "{:?}", std::io::read_to_string(victim.stderr.take().unwrap()));
        victim.kill().and_then(|()| victim.wait()).unwrap();
        *victim = local.spawn(&pipe(" --follow"));
    }
    pipes.iter_mut().for_each(|victim| _ = victim.kill().and_then(|()| victim.wait()).unwrap());
    text(&local, &pipe(""));
    // A killed pipe may have left a transaction that holds the last results back.
    text(&local, "table out --timeout 60s");
    // A command that is killed while it has a single record makes that a dead letter.
    let read = |topic| text(&local, &format!("consume {topic} --format %k:%v\\n"));
    let dead = read("dead");
    assert!(dead.lines().count() as u64 <= kills, "{dead}");
    let output = read("out");
    let mut results: Vec<_> = output.lines().map(str::to_owned).collect();
    let mut expected: Vec<_> = (0..sent).map(|number| format!("{}:{number}", number % 7)).collect();
    expected.retain(|record| mode != "--each" || dead.lines().all(|letter| letter != record));
    [&mut results, &mut expected].into_iter().for_each(|records| records.sort_by_key(|record| record.as_bytes()[0]));
    assert!(results == expected, "{} results of {sent} records", results.len());
}
