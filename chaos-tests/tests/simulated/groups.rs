//! Consumer groups whose coordinators are killed while members join and leave.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate::{Client, CommitMode, GroupState, MemberId, Name, NodeId, PartitionId, TopicName};
use quorate_chaos_tests::harness::{Cluster, NodeKind, Writers, until, wait_until_assigned};
use tokio::{sync::watch, task::JoinHandle};

use crate::WITHIN;

const POLL_WAIT: Duration = Duration::from_millis(200);

fn billing() -> Name {
    Name::parse("billing").unwrap()
}

/// The records that the members of the group have received.
#[derive(Debug, Default)]
struct Seen {
    /// Values by partition and offset.
    records: BTreeMap<(u32, u64), Vec<u8>>,
    /// The member to which a partition was assigned in an epoch.
    assigned: BTreeMap<(PartitionId, u64), MemberId>,
}

/// A member that polls until it is told to stop.
fn member(client: Client, topic: TopicName, seen: Arc<Mutex<Seen>>, stopped: watch::Receiver<bool>) -> JoinHandle<()> {
    tokio::spawn(async move {
        let builder = client.group_consumer(&billing(), [topic]).commit_mode(CommitMode::Interval(POLL_WAIT));
        let mut consumer = builder.max_wait(POLL_WAIT).build().await.unwrap();
        while !*stopped.borrow() {
            // Errors come from a killed leader. The next poll tries again.
            let Ok(records) = consumer.poll(POLL_WAIT).await else { continue };
            let mut seen = seen.lock().unwrap();
            for record in records {
                let value = record.record.value.unwrap_or_default().to_vec();
                let before = seen.records.insert((record.partition, record.offset), value.clone());
                assert!(before.is_none_or(|before| before == value), "an offset has two values");
            }
            if let Some((member, epoch)) = consumer.member().zip(consumer.epoch()) {
                for partition in consumer.assignment() {
                    let owner = *seen.assigned.entry((partition, epoch)).or_insert(member);
                    assert_eq!(owner, member, "{partition} was read by two members of epoch {epoch}");
                }
            }
        }
        drop(consumer.commit().await);
        drop(consumer.close().await);
    })
}

/// Checks until it is told to stop that committed offsets never decrease.
fn watch_commits(client: Client, stopped: watch::Receiver<bool>) -> JoinHandle<usize> {
    tokio::spawn(async move {
        let mut committed: BTreeMap<PartitionId, u64> = BTreeMap::new();
        let mut looks = 0;
        while !*stopped.borrow() {
            tokio::time::sleep(Duration::from_millis(50)).await;
            let Ok(group) = client.group(&billing()).await else { continue };
            looks += 1;
            let mut owned = BTreeSet::new();
            let held = group.members.iter().flat_map(|member| member.assigned.iter().chain(&member.revoking));
            held.for_each(|partition| assert!(owned.insert(*partition), "{partition} has two members"));
            for (partition, now) in group.committed {
                let before = committed.insert(partition, now.offset).unwrap_or_default();
                assert!(before <= now.offset, "{partition} went back from {before} to {}", now.offset);
            }
        }
        looks
    })
}

/// The node that leads the group's coordinator, as an index of the cluster's nodes.
async fn coordinator(client: &Client) -> usize {
    let partition = quorate::coordinator_of(&billing());
    let look = async || {
        let topic = client.topic(&TopicName::consumer_groups()).await.map_err(|error| error.to_string())?;
        topic.partitions[partition as usize].leader.ok_or_else(|| "it has no leader".to_owned())
    };
    let NodeId(node) = until("the coordinator is known", WITHIN, look).await;
    node as usize - 1
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_lost_or_taken_back_while_coordinators_die_and_members_come_and_go() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 6).await;
    let writers = Writers::start(&cluster, &topic, 0, 2, 6).await;
    let seen: Arc<Mutex<Seen>> = Arc::default();
    let (stop_all, stopped) = watch::channel(false);
    let commits = watch_commits(cluster.client().await, stopped.clone());
    let mut members = Vec::new();
    for _ in 0..3 {
        members.push(member(cluster.client().await, topic.clone(), seen.clone(), stopped.clone()));
    }
    wait_until_assigned(&client, &billing(), 3, 6).await;
    for _ in 0..3 {
        let victim = coordinator(&client).await;
        writers.burst().await;
        cluster.nodes[victim].kill_9();
        // A fourth member joins and leaves while there may be no coordinator.
        let (stop_one, one_stopped) = watch::channel(false);
        let passing = member(cluster.client().await, topic.clone(), seen.clone(), one_stopped);
        wait_until_assigned(&client, &billing(), 4, 6).await;
        writers.wait_for_progress().await;
        stop_one.send_replace(true);
        passing.await.unwrap();
        cluster.nodes[victim].start();
        cluster.wait_until_up().await;
        wait_until_assigned(&client, &billing(), 3, 6).await;
    }
    let journal = writers.stop().await;
    assert!(journal.failure().is_none(), "{:?}", journal.failure());
    let acknowledged = journal.acknowledged();
    let all_seen = async || {
        let seen = seen.lock().unwrap();
        let missing =
            acknowledged.iter().filter(|record| !seen.records.contains_key(&(record.partition, record.offset)));
        match missing.count() {
            0 => Ok(()),
            missing => Err(format!("{missing} of {} are missing", acknowledged.len())),
        }
    };
    until("every acknowledged record is delivered", WITHIN, all_seen).await;
    stop_all.send_replace(true);
    for member in members {
        member.await.unwrap();
    }
    let looks = commits.await.unwrap();
    // The count depends on how fast the coordinators fail over. It only shows that the watcher has run.
    assert!(looks > 3, "{looks}");
    // All members have left and committed their last positions.
    let group = client.group(&billing()).await.unwrap();
    assert_eq!(group.state, GroupState::Empty);
    let ends: BTreeMap<u32, u64> =
        seen.lock().unwrap().records.keys().map(|(partition, offset)| (*partition, offset + 1)).collect();
    let committed = group.committed.iter().map(|(partition, committed)| (partition.index, committed.offset));
    assert_eq!(committed.collect::<BTreeMap<_, _>>(), ends);
}
