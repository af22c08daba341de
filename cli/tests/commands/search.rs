//! Tests the filters of `consume` with a real node.

use crate::compaction::{failure, run, text};
use crate::support::Local;

#[test]
fn filters_combine_with_positions_keys_and_groups() {
    let local = Local::start_real("1");
    text(&local, "topic create logs --replication-factor 1 --index-keys");
    let records: String = (0..6).map(|n| format!("{{\"key\":\"k{}\",\"value\":{{\"n\":{n}}}}}\r\n", n % 2)).collect();
    run(&local, "produce logs --json-values", &format!("\u{feff}{records}{{\"value\":\"text\"}}"));
    for (options, expected) in [
        ("--where value.n>1 --where key=k1", "35"),
        ("--grep [14]|x --from 2", "46"),
        ("--where value.n!=0 --key k0 --until 4", "2"),
        ("--where value.n>3 --count 9", "45"),
        ("--where value.n>3 --count 1 --follow", "4"),
        ("--where key=k1 --group app --count 2", "13"),
        ("--group app", "456"),
    ] {
        assert_eq!(text(&local, &format!("consume logs --format %o {options}")), expected, "{options}");
    }
    let (printed, warning) = run(&local, "consume logs --where value.n=2 --json-values --fields offset,value", "");
    assert_eq!(printed, "{\"offset\":2,\"value\":{\"n\":2}}\n");
    assert!(warning.contains("1 record did not match"), "{warning}");
    for options in ["--where n=1", "--grep (", "--fields key --format %v", "--json-values --format csv"] {
        assert_eq!(failure(&local, 2, &format!("consume logs {options}")).lines().count(), 1);
    }
}

#[test]
fn the_arrival_time_is_that_of_each_batch_whatever_its_writer_claims() {
    let local = Local::start_real("1");
    text(&local, "topic create logs --replication-factor 1 --compact --index-keys");
    let mut windows = Vec::new();
    for key in ["a", "b", "a", "c"] {
        let now_ms = || std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
        let before = now_ms();
        run(&local, "produce logs --format json", &format!(r#"{{"key":"{key}","value":"","timestamp_ms":1000}}"#));
        windows.push(before..=now_ms());
    }
    let check = |options: &str, offsets: &[usize]| {
        let csv = text(&local, format!("consume logs --fields offset,arrival_ms --format csv {options}").trim_end());
        assert_eq!(csv.lines().count(), offsets.len() + 1, "{options}: {csv}");
        for (row, offset) in csv.lines().skip(1).zip(offsets) {
            let arrival_ms = row.strip_prefix(&format!("{offset},")).unwrap().parse().unwrap();
            assert!(windows[*offset].contains(&arrival_ms), "{options}: {row} is not in {windows:?}");
        }
    };
    check("", &[0, 1, 2, 3]);
    check("--key a", &[0, 2]);
    check("--key a --count 1 --follow", &[0]);
    check("--group app", &[0, 1, 2, 3]);
    check("--count 1 --follow --where key=b", &[1]);
    text(&local, "topic compact logs --wait --timeout 60s");
    check("", &[1, 2, 3]);
    let csv = text(&local, "consume logs --count 1 --fields timestamp_utc,arrival_utc --format csv");
    assert!(csv.starts_with("timestamp_utc,arrival_utc\r\n\"1970-01-01T00:00:01.000Z\",\"20"), "{csv}");
    assert!(failure(&local, 2, "consume logs --where arrival_ms>1").contains("from and until"));
}
