//! Enabling mutual TLS between the nodes of a running cluster, using the operator's commands.

use std::time::Duration;

use quorate_chaos_tests::harness::{Cli, Cluster, NodeKind, alone, recommended, until};
use serde_json::Value;

async fn json(cli: &Cli, arguments: &[&str]) -> Value {
    serde_json::from_slice(&cli.ok(&[arguments, &["--output", "json"]].concat(), b"").await).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_seals_a_cluster_and_opens_it_again() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let cli = cluster.cli();
    let status = String::from_utf8(cli.ok(&["security", "status"], b"").await).unwrap();
    assert!(status.contains("not encrypted: anyone who can reach a peer port"), "{status}");
    let registered = async || {
        let nodes = json(&cli, &["node", "list", "--keys"]).await;
        let keys = nodes.as_array().unwrap().iter().filter_map(|node| node["key"].as_str());
        let keys: Vec<_> = keys.filter(|key| key.starts_with("sha256:")).map(str::to_owned).collect();
        if keys.len() == 3 { Ok(keys) } else { Err(nodes.to_string()) }
    };
    let keys = until("all nodes have registered their keys", Duration::from_secs(20), registered).await;
    assert!(json(&cli, &["node", "list"]).await[0].get("key").is_none());
    let table = String::from_utf8(cli.ok(&["node", "list", "--keys"], b"").await).unwrap();
    assert!(keys.iter().all(|key| table.contains(key)), "{table}");

    assert_eq!(json(&cli, &recommended(&status, "security peers")).await["between_nodes"], "sealed");
    assert_eq!(json(&cli, &["security", "status"]).await["between_nodes"], "sealed");
    cli.ok(&["topic", "create", "orders", "--replication-factor", "3"], b"").await;
    cli.ok(&["produce", "orders"], b"one cup\n").await;
    cluster.nodes[1].stop().await;

    // Its key is not one that a node can do without.
    let key = cluster.nodes[1].data_dir.join("node.key");
    let saved = std::fs::read(&key).unwrap();
    std::fs::remove_file(&key).unwrap();
    cluster.nodes[1].start();
    let exit = cluster.nodes[1].exited(Duration::from_secs(20)).await;
    let log = cluster.nodes[1].log_tail();
    assert!(!exit.success() && log.contains("node.key is missing"), "{log}");
    std::fs::write(&key, saved).unwrap();
    cluster.nodes[1].start();
    cluster.wait_until_up().await;
    assert_eq!(cli.ok(&["consume", "orders"], b"").await, b"one cup\n");
    assert_eq!(json(&cli, &["security", "peers", "--open"]).await["between_nodes"], "open");
}
