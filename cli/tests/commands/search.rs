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
