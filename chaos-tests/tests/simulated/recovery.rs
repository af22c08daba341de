//! Recovery after majorities are permanently lost, or after the files of a replica are damaged.

use quorate::{Client, NodeState, OutlookInfo, PartitionInfo, TopicConfig, TopicName};
use quorate_chaos_tests::{
    chaos::{log_directory, segment_files},
    harness::{Cluster, NodeKind, Writers, assert_exactly_once, until, wait_until_healthy},
};

use crate::{WITHIN, wait_for_state};

const PARTITIONS: u32 = 6;

async fn create(client: &Client, name: &str, replication_factor: u32) -> TopicName {
    let name: TopicName = name.parse().unwrap();
    let config = TopicConfig { partitions: PARTITIONS, replication_factor, ..TopicConfig::default() };
    client.create_topic(&name, config).await.unwrap();
    name
}

/// Returns the outlook of the partitions that have no majority. Retries while nodes are still opening their replicas.
async fn without_majority(client: &Client, topic: &TopicName) -> Vec<OutlookInfo> {
    let outlook = async || client.outlook(topic).await.map_err(|error| error.to_string());
    let mut outlooks = until("the nodes report their replicas", WITHIN, outlook).await;
    assert_eq!(outlooks.len(), PARTITIONS as usize, "{outlooks:?}");
    outlooks.retain(|outlook| !outlook.has_majority);
    outlooks
}

/// Recovers each partition that has no majority from its best replica. Returns their number.
async fn recover(client: &Client, topic: &TopicName) -> usize {
    let outlooks = without_majority(client, topic).await;
    for outlook in &outlooks {
        client.recover_partition(topic, outlook.partition, &outlook.survivors[0]).await.unwrap();
    }
    outlooks.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_that_overlaps_with_its_recovery_also_succeeds() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = create(&client, "twice", 2).await;
    Writers::run(&cluster, &topic, 0, 2, PARTITIONS).await;
    cluster.nodes[2].kill_9();
    wait_for_state(&client, 3, NodeState::Down).await;
    let outlooks = without_majority(&client, &topic).await;
    for outlook in &outlooks {
        let attempt = || client.recover_partition(&topic, outlook.partition, &outlook.survivors[0]);
        tokio::try_join!(attempt(), attempt()).unwrap();
    }
    assert!(!outlooks.is_empty());
    assert_eq!(client.topic(&topic).await.unwrap().recoveries.len(), outlooks.len());
}

#[tokio::test(flavor = "multi_thread")]
async fn partitions_without_a_majority_go_on_from_what_is_left() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let twice = create(&client, "twice", 2).await;
    let thrice = create(&client, "thrice", 3).await;
    let mut of_twice = Writers::run(&cluster, &twice, 0, 2, PARTITIONS).await;
    let mut of_thrice = Writers::run(&cluster, &thrice, 0, 2, PARTITIONS).await;
    assert_eq!(without_majority(&client, &twice).await, []);

    // One node is gone. Partitions with two replicas, one of them there, cannot acknowledge records any more.
    cluster.nodes[2].kill_9();
    wait_for_state(&client, 3, NodeState::Down).await;
    let placed = client.topic(&twice).await.unwrap().partitions;
    let hit = placed.iter().filter(|p| p.replicas.iter().any(|replica| replica.node.0 == 3)).count();
    assert!(hit > 0 && hit < PARTITIONS as usize, "{placed:?}");
    let outlooks = without_majority(&client, &twice).await;
    let lacks_node_3 = |outlook: &OutlookInfo| outlook.missing.iter().map(|missing| missing.node.0).eq([3]);
    assert!(outlooks.len() == hit && outlooks.iter().all(lacks_node_3), "{outlooks:?}");
    assert_eq!(without_majority(&client, &thrice).await, []);

    assert_eq!(recover(&client, &twice).await, hit);
    of_twice.append(Writers::run(&cluster, &twice, 10, 2, PARTITIONS).await);
    of_thrice.append(Writers::run(&cluster, &thrice, 10, 2, PARTITIONS).await);
    assert_eq!(client.topic(&twice).await.unwrap().recoveries.len(), hit);

    // The node returns with its old data. None of it is used, and none of it is deleted.
    let before = cluster.nodes[2].replica_directories();
    cluster.nodes[2].start();
    cluster.wait_until_up().await;
    wait_until_healthy(&client).await;
    assert_exactly_once("with two replicas", &cluster, &twice, &of_twice).await;
    assert_exactly_once("with three replicas", &cluster, &thrice, &of_thrice).await;
    let aside = async || match cluster.nodes[2].log().matches("was set aside").count() {
        count if count == hit => Ok(()),
        count => Err(format!("{count} of {hit} replicas")),
    };
    until("its old data is set aside", WITHIN, aside).await;
    let after = cluster.nodes[2].replica_directories();
    assert!(before.iter().all(|directory| after.contains(directory)), "its files are kept");
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_replicas_that_come_back_together_elect_nobody() {
    let mut cluster = Cluster::start(NodeKind::Simulated, 5).await;
    let client = cluster.client().await;
    let topic = create(&client, "orders", 3).await;
    let mut journal = Writers::run(&cluster, &topic, 0, 2, PARTITIONS).await;
    cluster.wait_until_replicas_agree(&client, &topic).await;
    let placed = client.topic(&topic).await.unwrap().partitions;
    // Two nodes that hold a majority of the replicas of some partition.
    let pairs = (1..=5).flat_map(|one| (one + 1..=5).map(move |other| [one, other]));
    let hit = |pair: &[u64; 2]| {
        let holds = |partition: &&PartitionInfo| {
            pair.iter().all(|node| partition.replicas.iter().any(|replica| replica.node.0 == *node))
        };
        placed.iter().filter(holds).count()
    };
    let pair = pairs.max_by_key(hit).unwrap();
    for node in pair {
        cluster.nodes[node as usize - 1].kill_9();
    }
    for node in pair {
        wait_for_state(&client, node, NodeState::Down).await;
    }
    assert_eq!(recover(&client, &topic).await, hit(&pair));
    // The two nodes were a majority of those partitions. They return at the same moment, while producers write.
    let writers = Writers::start(&cluster, &topic, 10, 3, PARTITIONS).await;
    writers.wait_for_progress().await;
    for node in pair {
        cluster.nodes[node as usize - 1].start();
    }
    cluster.wait_until_up().await;
    writers.wait_for_progress().await;
    journal.append(writers.stop().await);
    wait_until_healthy(&client).await;
    assert_exactly_once("afterwards", &cluster, &topic, &journal).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_whose_log_is_in_doubt_is_replaced_and_its_files_are_kept() {
    if crate::is_real_time() {
        return;
    }
    let mut cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = create(&client, "orders", 3).await;
    let mut journal = Writers::run(&cluster, &topic, 0, 2, PARTITIONS).await;
    cluster.nodes[1].stop().await;
    let partitions = client.topic(&topic).await.unwrap().partitions;
    let replica = partitions[0].replicas.iter().find(|replica| replica.node.0 == 2).unwrap().id;
    let directory = log_directory(&cluster.nodes[1].data_dir, replica);
    // With a flipped bit in the first header of its newest segment, the log cannot be trusted.
    let newest = segment_files(&*cluster.nodes[1].files(), &directory).unwrap().pop().unwrap();
    cluster.nodes[1].alter_file(&newest, |bytes| bytes[20] ^= 0x40).unwrap();
    cluster.nodes[1].start();
    cluster.wait_until_up().await;
    let refused = async || match client.topic(&topic).await {
        Ok(info) => {
            let replicas = info.partitions.iter().flat_map(|partition| &partition.replicas);
            let detail = replicas.filter(|known| known.id == replica).find_map(|known| known.detail.clone());
            detail.ok_or_else(|| "the replica has not failed".to_owned())
        }
        Err(error) => Err(error.to_string()),
    };
    until("the replica is refused", WITHIN, refused).await;
    journal.append(Writers::run(&cluster, &topic, 10, 2, PARTITIONS).await);
    let replaced = async || match client.topic(&topic).await {
        Ok(info) if info.partitions[0].replicas.iter().any(|known| known.id == replica) => {
            Err(format!("{:?}", info.partitions[0].replicas))
        }
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    };
    until("the replica is replaced", WITHIN, replaced).await;
    wait_until_healthy(&client).await;
    assert_exactly_once("afterwards", &cluster, &topic, &journal).await;
    let aside = async || match cluster.nodes[1].log() {
        log if log.contains("was set aside") => Ok(()),
        log => Err(log),
    };
    until("the old one is put aside", WITHIN, aside).await;
    assert!(cluster.nodes[1].replica_directories().contains(&directory), "its files are kept");
    // The old replica is not used again after a restart.
    cluster.nodes[1].stop().await;
    cluster.nodes[1].start();
    cluster.wait_until_up().await;
    wait_until_healthy(&client).await;
}
