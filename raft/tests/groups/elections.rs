//! Partitions without election timers: a replica starts an election only on request.

use std::time::Duration;

use quorate_cluster_config::NodeId;
use quorate_raft::{AppendError, Appended, Elections, ProposeError, ReplicaOpenError, Role, Watcher};

use crate::support::cluster::{HEARTBEAT_INTERVAL, PARTITION, Setup, TestCluster, eventually, replica_of};

async fn start() -> TestCluster {
    TestCluster::start_with(Setup { elections: Elections::Node, segment_bytes: 1_500, ..Setup::default() }).await
}

/// Timeout for an election before the next attempt.
const TRY: Duration = Duration::from_millis(400);

async fn stand_once(cluster: &TestCluster, node: NodeId) {
    let group = cluster.partition(node);
    group.raft().stand(&group.raft().ballot()).await;
}

/// Makes a node's replica stand until it leads. Votes may be lost, for example while other nodes still start.
pub(crate) async fn stand(cluster: &TestCluster, node: NodeId) {
    eventually("it leads", async || {
        if role(cluster, node) != Role::Leader {
            stand_once(cluster, node).await;
            tokio::time::sleep(TRY).await;
        }
        (role(cluster, node) == Role::Leader).then_some(())
    })
    .await;
}

async fn append(cluster: &TestCluster, node: NodeId, sequence: i32) -> Result<Appended, AppendError> {
    cluster.append(node, 1, sequence, 1, None).await.finish().await
}

/// Starts a cluster in which the first node leads, and all have one record.
async fn led() -> (TestCluster, [NodeId; 3]) {
    let mut cluster = start().await;
    let nodes: [NodeId; 3] = cluster.all().try_into().unwrap();
    stand(&cluster, nodes[0]).await;
    assert_eq!(cluster.leader(PARTITION, &nodes).await, nodes[0]);
    append(&cluster, nodes[0], 0).await.unwrap();
    cluster.settle().await;
    (cluster, nodes)
}

fn role(cluster: &TestCluster, node: NodeId) -> Role {
    cluster.partition(node).raft().ballot().role
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_stands_unasked_and_whoever_is_asked_leads_although_the_lease_has_no_end() {
    let (mut cluster, [a, b, c]) = led().await;
    let before = cluster.partition(b).raft().ballot();
    assert!(before.is_elected() && before.node() == Some(a) && before.voters.len() == 3);
    cluster.crash(a);
    // Far longer than any election timeout of these tests.
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!((role(&cluster, b), role(&cluster, c)), (Role::Follower, Role::Follower));
    assert_eq!(cluster.partition(b).raft().ballot(), before);
    stand(&cluster, b).await;
    assert_eq!(cluster.leader(PARTITION, &[b, c]).await, b);
    append(&cluster, b, 1).await.unwrap();
    // An outdated ballot has no effect.
    cluster.partition(c).raft().stand(&before).await;
    append(&cluster, b, 2).await.unwrap();
    assert_eq!(role(&cluster, c), Role::Follower);
    cluster.restart(a).await.unwrap_or_else(|error: ReplicaOpenError| unreachable!("{error}"));
    cluster.settle().await;
    assert_eq!(cluster.read(a).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_whose_log_is_behind_wins_nothing_and_the_longer_tail_says_so() {
    let mut cluster = start().await;
    let [a, b, c] = cluster.all()[..] else { unreachable!("three nodes") };
    stand(&cluster, a).await;
    assert_eq!(cluster.leader(PARTITION, &cluster.all()).await, a);
    cluster.settle().await;
    cluster.crash(c);
    append(&cluster, a, 0).await.unwrap();
    cluster.crash(a);
    cluster.restart(c).await.unwrap_or_else(|error: ReplicaOpenError| unreachable!("{error}"));
    let tail = |node| cluster.partition(node).raft().log_tail();
    assert!(tail(b) > tail(c), "{:?} and {:?}", tail(b), tail(c));
    stand_once(&cluster, c).await;
    stand(&cluster, b).await;
    assert_eq!(cluster.leader(PARTITION, &[b, c]).await, b);
    append(&cluster, b, 1).await.unwrap();
    eventually("both have both", async || (cluster.read(c).await.len() == 2).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_whose_transfer_fails_steps_down_even_if_the_request_was_cancelled() {
    let (mut cluster, [a, b, c]) = led().await;
    cluster.crash(b);
    let leader = cluster.partition(a);
    let transfer = leader.raft().hand_over_to(replica_of(PARTITION, b));
    tokio::time::timeout(TRY, transfer).await.unwrap_err();
    eventually("it no longer claims to lead", async || (role(&cluster, a) == Role::Follower).then_some(())).await;
    stand(&cluster, c).await;
    append(&cluster, c, 1).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_that_has_appended_nothing_since_its_restart_accepts_a_transfer() {
    let (mut cluster, [a, b, _]) = led().await;
    cluster.crash(b);
    cluster.restart(b).await.unwrap();
    assert!(cluster.partition(a).raft().hand_over_to(replica_of(PARTITION, b)).await);
    assert_eq!(cluster.leader(PARTITION, &cluster.all()).await, b);
    append(&cluster, b, 1).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_muted_leader_takes_no_proposals_until_it_may_again() {
    let cluster = start().await;
    let a = cluster.all()[0];
    stand(&cluster, a).await;
    assert_eq!(cluster.leader(PARTITION, &cluster.all()).await, a);
    let group = cluster.partition(a);
    group.raft().set_lacks_quorum(true);
    let refused = append(&cluster, a, 0).await.unwrap_err();
    let expected = ProposeError::NotLeader { leader: None };
    assert_eq!(refused.to_string(), AppendError::from(expected).to_string());
    group.raft().set_lacks_quorum(false);
    append(&cluster, a, 0).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_candidate_whose_first_request_is_lost_wins_with_the_next() {
    let (mut cluster, [a, b, c]) = led().await;
    cluster.crash(a);
    cluster.net.cut(b, c);
    stand_once(&cluster, b).await;
    eventually("it campaigns", async || (role(&cluster, b) == Role::Candidate).then_some(())).await;
    cluster.net.heal();
    assert_eq!(cluster.partition(c).raft().ballot().node(), Some(a));
    stand(&cluster, b).await;
    assert_eq!(cluster.leader(PARTITION, &[b, c]).await, b);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_candidate_that_has_missed_a_term_wins() {
    let (mut cluster, [a, b, c]) = led().await;
    cluster.crash(c);
    // The election takes one message. The new leader's first entry never arrives, so the other two logs stay equal.
    cluster.net.hold(b, a);
    cluster.net.let_one_pass(b, a);
    stand(&cluster, b).await;
    cluster.crash(b);
    cluster.restart(c).await.unwrap();
    assert!(cluster.partition(c).term() < cluster.partition(a).term());
    stand(&cluster, c).await;
    assert_eq!(cluster.leader(PARTITION, &[a, c]).await, c);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_replica_can_win_after_a_purge_and_a_restart_of_all() {
    let (mut cluster, nodes) = led().await;
    for sequence in 1..40 {
        append(&cluster, nodes[0], sequence).await.unwrap();
    }
    cluster.partition(nodes[0]).trim(39).await.unwrap();
    for node in nodes {
        eventually("its log is purged", async || {
            cluster.mark(node);
            (cluster.first_on_disk(node) > 0).then_some(())
        })
        .await;
    }
    for (sequence, candidate) in (40..).zip(nodes) {
        cluster.settle().await;
        nodes.into_iter().for_each(|node| cluster.crash(node));
        for node in nodes {
            cluster.restart(node).await.unwrap();
        }
        stand(&cluster, candidate).await;
        assert_eq!(cluster.leader(PARTITION, &nodes).await, candidate);
        append(&cluster, candidate, sequence).await.unwrap();
    }
    assert_eq!(cluster.partition(nodes[2]).high_watermark(), 43);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_append_gives_the_election_task_no_work() {
    let (mut cluster, nodes) = led().await;
    let replicas = nodes.map(|node| replica_of(PARTITION, node)).into();
    assert!(cluster.setup.changes.take(Watcher::Elections).is_superset(&replicas));
    append(&cluster, nodes[0], 1).await.unwrap();
    cluster.settle().await;
    assert!(cluster.setup.changes.take(Watcher::Elections).is_disjoint(&replicas));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_accepts_a_response_that_takes_several_heartbeat_intervals() {
    let (mut cluster, [leader, follower, crashed]) = led().await;
    cluster.crash(crashed);
    cluster.net.hold(follower, leader);
    let replica = cluster.partition(leader);
    let release = async {
        tokio::time::sleep(3 * HEARTBEAT_INTERVAL).await;
        cluster.net.heal();
    };
    let (end, ()) = tokio::join!(replica.linearizable_end_offset(), release);
    assert_eq!(end.unwrap(), 1);
}
