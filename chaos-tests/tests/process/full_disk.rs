//! Nodes with less free disk space than the reserve reject records with a reason, and everything else keeps working.

use std::time::Duration;

use quorate_chaos_tests::{
    harness::{Cluster, Node, NodeKind, alone, until},
    node_faults::NodeFaults,
};

#[tokio::test(flavor = "multi_thread")]
async fn records_are_refused_reads_and_trims_go_on_and_all_heals_when_there_is_room() {
    fill_and_free(NodeKind::PowerLoss, |node, full| {
        node.set_faults(NodeFaults { full, ..NodeFaults::default() }).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shipped_node_compares_its_reserve_with_the_real_free_space() {
    let disk = rustix::fs::statvfs(std::env::temp_dir()).unwrap();
    // The margin allows for space that is freed during the test.
    if disk.f_bavail.saturating_mul(disk.f_frsize) > 1_000 << 30 {
        return println!("skipped: the disk has more free space than the largest reserve");
    }
    fill_and_free(NodeKind::Shipped, |node, full| {
        node.settings = Vec::from_iter(full.then(|| ("QUORATE_LOG__RESERVE_BYTES".to_owned(), "1TiB".to_owned())));
    })
    .await;
}

/// Restarts a cluster with full disks, and then with free space. `set_full` is called while a node is stopped.
async fn fill_and_free(kind: NodeKind, set_full: fn(&mut Node, bool)) {
    let _alone = alone().await;
    let mut cluster = Cluster::start(kind, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 1).await;
    cluster.cli().ok(&["produce", "orders"], b"one\ntwo\nthree\n").await;
    for node in &mut cluster.nodes {
        node.stop().await;
        set_full(node, true);
        node.start();
    }
    cluster.wait_until_up().await;
    until("the disks are looked at", Duration::from_secs(20), async || {
        let ran = cluster.cli().run(&["--timeout", "2s", "produce", "orders"], b"four\n").await;
        let refused = ran.code == Some(1) && ran.stderr.contains("left on its disk and reserves");
        if refused { Ok(()) } else { Err(format!("{ran:?}")) }
    })
    .await;
    assert!(cluster.nodes.iter().any(|node| node.log().contains("the disk is nearly full")));
    let consume = ["consume", "orders", "--from", "first"];
    // Records that were accepted before the nodes checked their disks are kept.
    let read = cluster.cli().ok(&consume, b"").await;
    assert!(read.starts_with(b"one\ntwo\nthree\n"), "{}", String::from_utf8_lossy(&read));
    assert_eq!(client.trim(&topic, 0, 2).await.unwrap(), 2);
    assert!(cluster.cli().ok(&consume, b"").await.starts_with(b"three\n"));

    for node in &mut cluster.nodes {
        node.stop().await;
        set_full(node, false);
        node.start();
    }
    cluster.wait_until_up().await;
    cluster.cli().ok(&["produce", "orders"], b"five\n").await;
    assert!(cluster.cli().ok(&consume, b"").await.ends_with(b"five\n"));
    cluster.wait_until_replicas_agree(&client, &topic).await;
}
