//! Retries of batches that are in the leader's log, but not committed.

use futures::FutureExt;
use quorate_cluster_config::NodeId;
use quorate_raft::{AppendTicket, Appended};

use crate::support::cluster::{PARTITION, TestCluster, eventually};

/// Appends a batch on a leader that reaches no follower, and then retries it. Returns that leader and the retry.
async fn retry_on_isolated_leader(cluster: &TestCluster) -> (NodeId, AppendTicket) {
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    cluster.append(leader, 1, 0, 1, None).await.finish().await.unwrap();
    cluster.all().into_iter().filter(|node| *node != leader).for_each(|node| cluster.net.cut(leader, node));
    drop(cluster.append(leader, 1, 1, 1, None).await);
    let is_in_log = async || (cluster.partition(leader).next_sequence(1, 0) == Some(2)).then_some(());
    eventually("the batch is in the log", is_in_log).await;
    (leader, cluster.append(leader, 1, 1, 1, None).await)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_waits_for_its_original_and_adds_no_entry() {
    let cluster = TestCluster::start().await;
    let (_, retry) = retry_on_isolated_leader(&cluster).await;
    assert!(matches!(retry, AppendTicket::Retry(_)), "{retry:?}");
    let mut retry = Box::pin(retry.finish());
    assert!(retry.as_mut().now_or_never().is_none());
    cluster.net.heal();
    assert!(matches!(retry.await, Ok(Appended { base_offset: 1, duplicate: true, .. })));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retry_fails_if_another_leader_replaces_its_original() {
    let mut cluster = TestCluster::start().await;
    let (old, retry) = retry_on_isolated_leader(&cluster).await;
    let others: Vec<_> = cluster.all().into_iter().filter(|node| *node != old).collect();
    let new = cluster.leader(PARTITION, &others).await;
    assert_eq!(cluster.append(new, 2, 0, 1, None).await.finish().await.unwrap().base_offset, 1);
    cluster.net.heal();
    cluster.settle().await;
    assert_eq!(cluster.partition(old).high_watermark(), 2);
    assert!(retry.finish().await.is_err());
}
