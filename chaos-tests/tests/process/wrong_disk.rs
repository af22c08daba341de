//! Volumes that are mounted late, not at all, or in an old state. To a node, a rename looks like a mount, and it needs
//! no privileges.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use quorate::{Record, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, alone};

use crate::refused_start::refusal;

const WITHIN: Duration = Duration::from_secs(40);

async fn start() -> Cluster {
    let cluster = Cluster::start(NodeKind::Shipped, 1).await;
    cluster.cli().ok(&["topic", "create", "orders", "--partitions", "1", "--replication-factor", "1"], b"").await;
    cluster
}

async fn restart(cluster: &mut Cluster) {
    cluster.nodes[0].start();
    cluster.wait_until_up().await;
}

/// Leaves a record that may exist only in the journal.
async fn write_and_crash(cluster: &mut Cluster) {
    cluster.cli().ok(&["produce", "orders"], b"kept\n").await;
    cluster.nodes[0].kill_9();
}

async fn assert_nothing_is_lost(cluster: &mut Cluster) {
    restart(cluster).await;
    assert_eq!(cluster.cli().ok(&["consume", "orders"], b"").await, b"kept\n");
}

fn swap(one: &Path, other: &Path) {
    let aside = other.with_extension("aside");
    for (from, to) in [(one, &*aside), (other, one), (&*aside, other)] {
        fs::rename(from, to).unwrap();
    }
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-R").arg(from).arg(to).status().unwrap().success());
}

fn contents(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let read = |path: PathBuf| match path.is_dir() {
        true => contents(&path),
        false => [(path.clone(), fs::read(path).unwrap_or_default())].into(),
    };
    fs::read_dir(directory).unwrap().flat_map(|entry| read(entry.unwrap().path())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_volume_that_appears_under_a_running_node_stays_unchanged() {
    let _alone = alone().await;
    let mut cluster = start().await;
    write_and_crash(&mut cluster).await;
    let data = cluster.nodes[0].data_dir.clone();
    let volume = cluster.directory().join("volume");
    fs::rename(&data, &volume).unwrap();
    let before = contents(&volume);
    let parts = ["store", "replicas", "journal"].map(|part| (data.join(part), volume.join(part)));
    for (path, late) in parts.into_iter().chain([(data.clone(), volume.clone())]) {
        restart(&mut cluster).await;
        swap(&path, &late);
        let status = cluster.nodes[0].exited(WITHIN).await;
        let log = cluster.nodes[0].log();
        let reason = format!("{} is no longer the directory that this node opened", path.display());
        assert!(status.code() == Some(1) && log.lines().last().unwrap().contains(&reason), "{log}");
        swap(&path, &late);
        assert!(contents(&volume) == before, "{} has changed", late.display());
    }
    // The shutdown begins before the node has noticed.
    restart(&mut cluster).await;
    swap(&data, &volume);
    cluster.nodes[0].begin_to_stop();
    cluster.nodes[0].exited(WITHIN).await;
    assert_nothing_is_lost(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_with_a_part_that_is_empty_old_or_foreign() {
    let _alone = alone().await;
    let mut foreign = start().await;
    foreign.nodes[0].stop().await;
    let mut cluster = start().await;
    cluster.nodes[0].stop().await;
    let data = cluster.nodes[0].data_dir.clone();
    let [old, empty] = ["old", "empty"].map(|name| cluster.directory().join(name));
    copy(&data, &old);
    let assert_refused = async |cluster: &mut Cluster, source: &Path, part: &str, expected: &str| {
        fs::create_dir_all(source.join(part)).unwrap();
        swap(&data.join(part), &source.join(part));
        let reason = refusal(&mut cluster.nodes[0]).await;
        assert!(reason.contains(expected), "{part}: {reason}");
        swap(&data.join(part), &source.join(part));
    };
    for part in ["journal", "replicas", "store"] {
        assert_refused(&mut cluster, &empty, part, "mount").await;
    }
    // With only the journal, the node must not take a new identity.
    swap(&data.join("replicas"), &empty.join("replicas"));
    assert_refused(&mut cluster, &empty, "store", "but store/ is empty").await;
    swap(&data.join("replicas"), &empty.join("replicas"));
    restart(&mut cluster).await;
    write_and_crash(&mut cluster).await;
    for part in ["journal", "replicas"] {
        assert_refused(&mut cluster, &old, part, "is older than store/").await;
        assert_refused(&mut cluster, &foreign.nodes[0].data_dir, part, "belongs to cluster").await;
    }
    // As an earlier release has left it.
    fs::copy(old.join("journal/current"), empty.join("journal/current")).unwrap();
    assert_refused(&mut cluster, &empty, "journal", "mount").await;
    assert_refused(&mut cluster, &old, "store", "is newer than store/").await;
    assert_nothing_is_lost(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_can_move_to_a_new_disk_after_a_clean_shutdown() {
    let _alone = alone().await;
    let mut cluster = start().await;
    cluster.cli().ok(&["produce", "orders"], b"kept\n").await;
    cluster.nodes[0].stop().await;
    let journal = cluster.nodes[0].data_dir.join("journal");
    fs::remove_dir_all(&journal).unwrap();
    fs::create_dir(&journal).unwrap();
    let reason = refusal(&mut cluster.nodes[0]).await;
    fs::write(journal.join(reason.split([' ', ')']).find(|word| word.ends_with("-stamp")).unwrap()), "").unwrap();
    assert_nothing_is_lost(&mut cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_writes_to_no_other_topic_after_its_cluster_was_restored_from_a_copy() {
    let _alone = alone().await;
    let mut cluster = start().await;
    let data = cluster.nodes[0].data_dir.clone();
    let snapshot = cluster.directory().join("snapshot");
    cluster.nodes[0].stop().await;
    copy(&data, &snapshot);
    restart(&mut cluster).await;
    let create = async |cluster: &Cluster, name| {
        cluster.cli().ok(&["topic", "create", name, "--partitions", "1", "--replication-factor", "1"], b"").await;
        cluster.cli().ok(&["produce", name], b"first\n").await;
    };
    create(&cluster, "scratch").await;
    let client = cluster.client().await;
    let [orders, scratch] = ["orders", "scratch"].map(|name| TopicName::parse(name).unwrap());
    let kept = client.producer(&orders).build().await.unwrap();
    let lost = client.producer(&scratch).build().await.unwrap();
    let id = client.topic(&scratch).await.unwrap().id;

    cluster.nodes[0].stop().await;
    swap(&data, &snapshot);
    restart(&mut cluster).await;
    create(&cluster, "payments").await;
    assert_eq!(cluster.client().await.topic(&"payments".parse().unwrap()).await.unwrap().id, id);
    let record = || Record::new(b"second".to_vec(), 0).into();
    let error = lost.send(record()).await.unwrap().await.unwrap_err().to_string();
    assert!(error.contains("of topic scratch now belongs to a new topic payments"), "{error}");
    assert_eq!(cluster.cli().ok(&["consume", "payments"], b"").await, b"first\n");
    kept.send(record()).await.unwrap().await.unwrap();
}
