//! The commands that drain, add and remove nodes, as the messages recommend them, and the exit codes of removed nodes.
//!
//! `../simulated/membership.rs` tests the same operations under load.

use std::time::Duration;

use quorate::TopicConfig;
use quorate_chaos_tests::harness::{Cluster, NodeKind, WayIn, alone, recommended, until};

const WITHIN: Duration = Duration::from_secs(30);

/// Runs a command, which must succeed, and returns its output.
async fn run(cluster: &Cluster, arguments: &[&str]) -> String {
    String::from_utf8(cluster.cli().ok(arguments, b"").await).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_drains_a_node_and_replaces_it() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    run(&cluster, &["topic", "create", "orders", "--partitions", "3"]).await;
    run(&cluster, &["consume", "orders", "--group", "billing"]).await;
    assert_eq!(run(&cluster, &["cluster", "rebalance"]).await, "no replicas to move\n");
    let lower = ["topic", "alter", "_quorate/consumer-groups", "--replication-factor", "2"];
    let lowered = cluster.cli().run(&lower, b"").await;
    // The command can finish before the cluster undoes the change, but it must not wait forever.
    assert!(lowered.code == Some(0) || lowered.stderr.contains("to 3 again"), "{lowered:?}");
    let said = run(&cluster, &["node", "drain", "3"]).await;
    assert!(said.contains("is drained and will not be a leader"), "{said}");

    let refused = cluster.cli().refused(1, &["node", "remove", "3"], b"").await;
    run(&cluster, &recommended(&refused, "topic alter")).await;
    let said = run(&cluster, &["node", "remove", "3"]).await;
    assert!(said.starts_with("node 3 was removed from the cluster"), "{said}");
    let status = cluster.nodes[2].exited(WITHIN).await;
    let log = cluster.nodes[2].log_tail();
    assert!(status.success() && log.contains("was removed from the cluster"), "{status}: {log}");

    let index = cluster.start_another(WayIn::Standby);
    let waits = async || match cluster.nodes[index].log() {
        log if log.contains("waiting to be added") => Ok(log),
        log => Err(log),
    };
    let log = until("the node waits to be added", WITHIN, waits).await;
    let said = run(&cluster, &recommended(&log, "node add")).await;
    let expected = format!("node 4 at {} is part of the cluster and has ", cluster.nodes[index].peer_address());
    assert!(said.starts_with(&expected), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_operator_removes_a_dead_node_which_then_cannot_start() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
    cluster.client().await.create_topic(&"orders".parse().unwrap(), config).await.unwrap();
    cluster.nodes[2].kill_9();
    let advice = async |part: &str| {
        let advised = async || {
            let health = cluster.cli().run(&["cluster", "health"], b"").await;
            let said = String::from_utf8(health.stdout).unwrap();
            let is_named = health.code == Some(1) && health.stderr.contains("node 3");
            if is_named && said.contains(part) { Ok(said) } else { Err(said) }
        };
        until(part, WITHIN, advised).await
    };
    let health = advice("remove 3 --dead").await;
    let remove = recommended(&health, "node remove 3 --dead");
    let said = run(&cluster, &[&remove[..], &["--wait", "0s"]].concat()).await;
    assert!(said.starts_with("node 3 is leaving"), "{said}");
    // The node has the only replica of a partition, so the removal waits.
    let explained = async || {
        let said = cluster.cli().run(&[&remove[..], &["--wait", "2s"]].concat(), b"").await.stderr;
        if said.contains("partitions of orders have no other replica") { Ok(()) } else { Err(said) }
    };
    until("the command says why it waits", WITHIN, explained).await;
    let said = run(&cluster, &recommended(&advice("remove 3 --cancel").await, "node remove 3 --cancel")).await;
    assert_eq!(said, "node 3 remains in the cluster\n");
    let said = run(&cluster, &["cluster", "rebalance", "--wait", "0s"]).await;
    assert!(said.starts_with("rebalance in progress"), "{said}");
    run(&cluster, &["topic", "delete", "orders", "--yes"]).await;
    let said = run(&cluster, &remove).await;
    assert!(said.starts_with("node 3 was removed from the cluster"), "{said}");

    cluster.nodes[2].start();
    let status = cluster.nodes[2].exited(WITHIN).await;
    let log = cluster.nodes[2].log_tail();
    assert!(status.code() == Some(3) && log.contains("was removed from cluster") && log.contains("--join"), "{log}");
}
