//! A node whose disk hangs exits when its shutdown timeout expires.

use std::time::Duration;

use quorate::TopicConfig;
use quorate_chaos_tests::harness::{Cluster, NodeKind, alone};

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_disk_hangs_stops_all_the_same_and_loses_nothing() {
    let _alone = alone().await;
    let within = ("CHAOS_NODE_STOP_WITHIN", "2");
    let mut cluster = Cluster::start_with(NodeKind::PowerLoss, 1, &[within]).await;
    let client = cluster.client().await;
    client
        .create_topic(&"orders".parse().unwrap(), TopicConfig { replication_factor: 1, ..TopicConfig::default() })
        .await
        .unwrap();
    cluster.cli().ok(&["produce", "orders"], b"one\ntwo\n").await;
    cluster.nodes[0].hold_sync(true);
    let waits = cluster.cli().run(&["--timeout", "500ms", "produce", "orders"], b"three\n").await;
    assert_ne!(waits.code, Some(0), "{waits:?}");
    cluster.nodes[0].begin_to_stop();
    let status = cluster.nodes[0].exited(Duration::from_secs(10)).await;
    assert_eq!(status.code(), Some(1), "{}", cluster.nodes[0].log_tail());
    let log = cluster.nodes[0].log();
    assert!(log.contains("the node has not stopped within 2s, possibly because its disk hangs"), "{log}");
    cluster.nodes[0].hold_sync(false);
    cluster.nodes[0].start();
    cluster.wait_until_up().await;
    let read = cluster.cli().ok(&["consume", "orders", "--from", "first"], b"").await;
    assert!(read.starts_with(b"one\ntwo\n"), "{}", String::from_utf8_lossy(&read));
}
