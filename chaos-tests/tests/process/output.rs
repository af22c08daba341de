//! Machine-readable output: every command with `--output json`.

use quorate_chaos_tests::harness::{Cli, Cluster, NodeKind, alone, binary};
use serde_json::Value;

async fn json(cli: &Cli, arguments: &[&str], input: &[u8]) -> Value {
    let printed = cli.ok(&[arguments, &["--output", "json"]].concat(), input).await;
    serde_json::from_slice(&printed)
        .unwrap_or_else(|error| panic!("{arguments:?}: {error}: {}", String::from_utf8_lossy(&printed)))
}

#[test]
fn a_node_says_whether_its_build_is_optimized() {
    let output = std::process::Command::new(binary("quorate-node")).arg("--version").output().unwrap();
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said.starts_with("quorate-node 0."), "{said}");
    assert_eq!(said.lines().nth(1), quorate_cluster_config::UNOPTIMIZED_NOTICE);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_prints_json_that_parses() {
    let _alone = alone().await;
    let cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let cli = cluster.cli();
    assert_eq!(json(&cli, &["cluster", "info"], b"").await["nodes_up"], 3);
    assert_eq!(json(&cli, &["cluster", "health"], b"").await["healthy"], true);
    assert_eq!(json(&cli, &["node", "list"], b"").await.as_array().map(Vec::len), Some(3));
    assert_eq!(json(&cli, &["topic", "create", "orders", "--partitions", "2"], b"").await["partitions"], 2);
    assert_eq!(json(&cli, &["produce", "orders"], b"a\nb\n\xff\n").await["records"], 3);
    assert!(json(&cli, &["topic", "list"], b"").await.to_string().contains("\"orders\""));
    let described = json(&cli, &["topic", "describe", "orders"], b"").await;
    assert_eq!(described["partitions"].as_array().map(Vec::len), Some(2));
    for format in [&["--format", "json"][..], &["--output", "json"]] {
        let consumed = cli.ok(&[&["consume", "orders"], format].concat(), b"").await;
        let records: Vec<Value> =
            serde_json::Deserializer::from_slice(&consumed).into_iter().map(Result::unwrap).collect();
        assert_eq!(records.len(), 3, "{format:?}");
        assert_eq!(records.iter().filter(|record| record["value_base64"] == "/w==").count(), 1, "{records:?}");
    }
    let bench = json(&cli, &["bench", "produce", "--messages", "200", "--size", "50"], b"").await;
    for field in ["system", "workload", "messages", "size_bytes", "partitions", "replicas", "seconds", "messages_per_s"]
    {
        assert!(!bench[field].is_null(), "{field}: {bench}");
    }
    assert!(bench["mb_per_s"].is_number() && bench["ack_ms"]["p999"].is_number(), "{bench}");
    let bench = json(&cli, &["bench", "consume", "--topic", "orders"], b"").await;
    assert_eq!(bench["messages"], 3);
    assert_eq!(json(&cli, &["topic", "delete", "orders", "--yes"], b"").await["deleted"], "orders");
    assert_eq!(json(&cli, &["topic", "list"], b"").await.as_array().map(Vec::len), Some(0), "the benchmark's is gone");

    let failed = cli.refused(1, &["topic", "describe", "orders", "--output", "json"], b"").await;
    let failed: Value = serde_json::from_str(&failed).unwrap();
    assert_eq!(failed["error"]["code"], "UnknownTopic");
    assert_eq!(failed["error"]["retryable"], false);
}
