//! Tests a power failure of both nodes at each step of reassigning a partition's only replica.

use std::time::{Duration, Instant};

use futures::StreamExt;
use quorate::{Client, MoveState, NodeId, NodeState, Position, ProducerRecord, Record, TopicConfig, TopicName};
use quorate_testing::Cluster;

use crate::wait::{until, until_every};

/// Several move, so that one is seen at each step.
const PARTITIONS: u32 = 16;
/// Moves are fast: a step may be over before the nodes are dead.
const LOOK_INTERVAL: Duration = Duration::from_millis(2);

fn orders() -> TopicName {
    TopicName::parse("orders").unwrap()
}

/// The values of all records, if they can be read.
async fn all(client: &Client) -> Result<Vec<u32>, String> {
    let consumer = client.consumer(&orders()).from(Position::First).until(Position::Last).build().await;
    let mut consumer = consumer.map_err(|error| error.to_string())?;
    let mut values = Vec::new();
    while let Some(record) = consumer.next().await {
        let value = record.map_err(|error| error.to_string())?.record.value.unwrap();
        values.push(std::str::from_utf8(&value).unwrap().parse().unwrap());
    }
    values.sort_unstable();
    Ok(values)
}

fn number(node: NodeId) -> u16 {
    u16::try_from(node.0).unwrap()
}

/// The node that restarts first.
#[derive(Clone, Copy, Debug)]
enum First {
    Source,
    Target,
}

/// The node that the replica comes from, and the one it goes to.
async fn at_step(client: &Client, step: MoveState) -> (NodeId, NodeId) {
    until_every(LOOK_INTERVAL, "a move is at the step", async || {
        let moves = client.tasks().await.map_err(|error| error.to_string())?.moves;
        if step == MoveState::TakingBack
            && moves.iter().any(|info| matches!(info.state, MoveState::Adding | MoveState::CatchingUp))
        {
            client.cancel_moves().await.map_err(|error| error.to_string())?;
        }
        if moves.is_empty() {
            client.rebalance().await.map_err(|error| error.to_string())?;
        }
        let at_step = moves.iter().find(|info| info.state == step);
        at_step.and_then(|info| info.from.zip(info.to)).ok_or_else(|| format!("{moves:?}"))
    })
    .await
}

async fn both_lose_power(step: MoveState, first: First) {
    if !quorate_testing::simulation::is_simulated() {
        // In real time, the step may end between its observation and the power failure.
        println!("skipped: this test needs virtual time");
        return;
    }
    let mut cluster = Cluster::builder(5).client_timeout(Duration::from_secs(5)).start().await.unwrap();
    // Node 5 gets no replicas while it is down. Its share afterwards, and evening out the sizes, are the moves.
    cluster.kill(5).unwrap();
    let client = cluster.client().await.unwrap();
    until("node 5 is known to be away", async || {
        let info = client.cluster_info().await.map_err(|error| error.to_string())?;
        let away = info.nodes.iter().any(|node| node.id == NodeId(5) && node.state == NodeState::Down);
        if away { Ok(()) } else { Err(format!("{info:?}")) }
    })
    .await;
    let config = TopicConfig { partitions: PARTITIONS, replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&orders(), config).await.unwrap();
    let producer = client.producer(&orders()).build().await.unwrap();
    let expected: Vec<u32> = (0..80).collect();
    for value in &expected {
        let record = ProducerRecord { partition: Some(value % PARTITIONS), record: Record::new(value.to_string(), 0) };
        producer.send(record).await.unwrap().await.unwrap();
    }
    cluster.restart(5).await.unwrap();
    let (source, target) = at_step(&client, step).await;
    cluster.kill(number(source)).unwrap();
    cluster.kill(number(target)).unwrap();

    let (early, late) = match first {
        First::Source => (source, target),
        First::Target => (target, source),
    };
    cluster.restart(number(early)).await.unwrap();
    let client = cluster.client().await.unwrap();
    if matches!(first, First::Source) && matches!(step, MoveState::Adding | MoveState::TakingBack) {
        // All records are still on the source, so the target is not needed.
        assert_eq!(until("all records are readable", async || all(&client).await).await, expected);
    }
    cluster.restart(number(late)).await.unwrap();
    assert_eq!(until("all records are readable", async || all(&client).await).await, expected);
    until("the move is over", async || match client.tasks().await {
        Ok(tasks) if tasks.moves.is_empty() => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await;
    assert_eq!(all(&client).await.unwrap(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_is_added_and_the_source_is_back_first() {
    both_lose_power(MoveState::Adding, First::Source).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_is_added_and_the_target_is_back_first() {
    both_lose_power(MoveState::Adding, First::Target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_catches_up_and_the_source_is_back_first() {
    both_lose_power(MoveState::CatchingUp, First::Source).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_catches_up_and_the_target_is_back_first() {
    both_lose_power(MoveState::CatchingUp, First::Target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_takes_over_and_the_source_is_back_first() {
    both_lose_power(MoveState::Switching, First::Source).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_takes_over_and_the_target_is_back_first() {
    both_lose_power(MoveState::Switching, First::Target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_is_taken_back_and_the_source_is_back_first() {
    both_lose_power(MoveState::TakingBack, First::Source).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn while_the_new_replica_is_taken_back_and_the_target_is_back_first() {
    both_lose_power(MoveState::TakingBack, First::Target).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_just_started_does_not_say_that_nothing_moves() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    // After a power cut it might not even know that it is registered.
    cluster.stop(1).await.unwrap();
    cluster.kill(2).unwrap();
    cluster.kill(3).unwrap();
    let began = Instant::now();
    cluster.restart(1).await.unwrap();
    until_every(LOOK_INTERVAL, "the node answers", async || client.topics().await).await;
    let told = tokio::time::timeout(Duration::from_secs(1), client.tasks()).await.is_ok_and(|tasks| tasks.is_ok());
    // After ten seconds without the others it says what it knows.
    assert!(!told || began.elapsed() >= Duration::from_secs(10));
    cluster.restart(2).await.unwrap();
    until("it tells its tasks", async || client.tasks().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_has_just_restarted_gets_its_share_of_a_new_topic_however_long_it_was_down() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let client = cluster.client().await.unwrap();
    let address = client.cluster_info().await.unwrap().nodes[2].client_address.to_string();
    // Before, while and after the others begin to count it as down.
    for down_ms in [300, 900, 1_600, 1_900, 3_000] {
        cluster.kill(3).unwrap();
        tokio::time::sleep(Duration::from_millis(down_ms)).await;
        let create = async {
            Client::connect(&address).await.unwrap();
            let config = TopicConfig { partitions: 3, replication_factor: 1, ..TopicConfig::default() };
            client.create_topic(&orders(), config).await.unwrap()
        };
        let (restarted, topic) = tokio::join!(cluster.restart(3), create);
        restarted.unwrap();
        let mut nodes: Vec<u64> = topic.partitions.iter().map(|partition| partition.replicas[0].node.0).collect();
        nodes.sort_unstable();
        assert_eq!(nodes, [1, 2, 3], "after {down_ms} ms");
        client.delete_topic(&orders()).await.unwrap();
    }
}
