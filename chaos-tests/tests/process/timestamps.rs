//! Commands that find records by their own timestamps.

use quorate_chaos_tests::harness::{Cluster, NodeKind, alone};

#[tokio::test(flavor = "multi_thread")]
async fn imported_records_are_found_by_either_time() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 1).await;
    let cli = cluster.cli();
    let run = async |line: &str| String::from_utf8(cli.ok(&line.split(' ').collect::<Vec<_>>(), b"").await).unwrap();
    run("topic create orders --replication-factor 1").await;
    let dump = br#"{"value":"january","timestamp_ms":1704067200000}
        {"value":"june","timestamp_ms":1717200000000}
        {"value":"july","timestamp_ms":1719792000000}"#;
    cli.ok(&["produce", "orders", "--format", "json"], dump).await;
    assert_eq!(run("consume orders --from 2024-06-01").await, "january\njune\njuly\n");
    assert_eq!(run("consume orders --from 2024-06-01 --until 2024-07-01 --by timestamp").await, "june\n");
    assert_eq!(run("consume orders --from 2025-01-01 --by timestamp").await, "");
    assert_eq!(run("consume orders --group billing --from 2024-07-01 --by timestamp").await, "july\n");
    run("group reset billing --topic orders --to 2024-06-01 --by timestamp --yes").await;
    assert_eq!(run("consume orders --group billing").await, "june\njuly\n");
    run("topic trim orders --partition 0 --before 2024-06-01 --by timestamp --yes").await;
    assert_eq!(run("consume orders").await, "june\njuly\n");
}
