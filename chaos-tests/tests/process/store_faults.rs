//! RocksDB fails, hangs or is corrupt on one of three nodes. Simulated nodes do not use it.

use std::{fs, process::Command, time::Duration};

use quorate::Client;
use quorate_chaos_tests::harness::{Cli, Cluster, NodeKind, alone, until, wait_until_healthy};

async fn wait_for_condition(client: &Client, kind: &str) -> String {
    let reported = async || {
        let conditions = client.conditions().await.map_err(|error| error.to_string())?;
        conditions
            .iter()
            .find(|of| of.kind == kind)
            .map(|of| of.message.clone())
            .ok_or_else(|| format!("{conditions:?}"))
    };
    until(kind, Duration::from_secs(60), reported).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_store_fails_or_hangs_sends_clients_elsewhere_and_recovers() {
    let _alone = alone().await;
    let directory = tempfile::tempdir().unwrap();
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/process/store_faults.c");
    let library = directory.path().join("store_faults.so");
    assert!(Command::new("cc").args(["-shared", "-fPIC", source, "-o"]).arg(&library).status().unwrap().success());
    let cluster = Cluster::start_with(NodeKind::Shipped, 3, &[("LD_PRELOAD", library.to_str().unwrap())]).await;
    let client = cluster.client().await;
    let cli = Cli::new(&cluster.nodes[0].client_address());
    let store = cluster.nodes[0].data_dir.join("store");
    for (marker, kind) in [("syncs-fail", "storage_failed"), ("syncs-hang", "disk_stalled")] {
        fs::write(store.join(marker), "").unwrap();
        let topic = cluster.create_topic(&client, marker, 3).await;
        let message = wait_for_condition(&client, kind).await;
        assert!(message.contains(store.to_str().unwrap()), "{message}");
        cli.ok(&["topic", "create", kind], b"").await;
        cli.ok(&["produce", kind], b"one\n").await;
        assert!(cli.ok(&["cluster", "tasks"], b"").await.starts_with(b"node 1 has been "));
        fs::remove_file(store.join(marker)).unwrap();
        cluster.wait_until_replicas_agree(&client, &topic).await;
        wait_until_healthy(&client).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_whose_store_is_corrupt_rejoins_after_a_pause_and_keeps_its_files() {
    let _alone = alone().await;
    let mut cluster = Cluster::start(NodeKind::Shipped, 3).await;
    let client = cluster.client().await;
    let cli = cluster.cli();
    let topic = cluster.create_topic(&client, "orders", 2).await;
    cli.ok(&["produce", "orders"], b"one\n").await;
    let paused =
        async || client.healing(quorate::HealingRequest::Pause(Duration::MAX)).await.map_err(|error| error.to_string());
    until("healing is paused", Duration::from_secs(30), paused).await;
    let node = &mut cluster.nodes[2];
    node.stop().await;
    let mut files = fs::read_dir(node.data_dir.join("store")).unwrap().map(|entry| entry.unwrap().path());
    let log = files.find(|path| path.extension().is_some_and(|extension| extension == "log")).unwrap();
    node.alter_file(&log, |bytes| bytes[20] ^= 1).unwrap();
    node.start();
    assert!(wait_for_condition(&client, "healing_held").await.contains("healing is paused"));
    cli.ok(&["cluster", "healing", "resume"], b"").await;
    wait_for_condition(&client, "data_set_aside").await;
    assert!(node.data_dir.join("replicas/damaged-3-replica-3").is_dir());
    cluster.wait_until_replicas_agree(&client, &topic).await;
    assert_eq!(cli.ok(&["consume", "orders"], b"").await, b"one\n");
}
