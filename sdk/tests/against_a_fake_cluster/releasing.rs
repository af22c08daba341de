//! Releasing producer state on partitions.

use std::time::Duration;

use quorate::{ErrorCode, NodeId, Producer, Record};
use quorate_protocol::{ApiError, ReleaseRequest};

use crate::cluster::{FakeCluster, orders};

/// Handles a release request in the fake cluster.
pub(crate) fn release(cluster: &FakeCluster, node: NodeId, request: ReleaseRequest) -> Result<(), ApiError> {
    let mut state = cluster.state();
    let partition = state.led_by(node, request.topic, request.partition)?;
    partition.released.push((request.producer.0, request.next_sequence));
    Ok(())
}

async fn producer(cluster: &FakeCluster) -> Producer {
    cluster.client().await.producer(&orders()).linger(Duration::ZERO).partition(Some(1)).build().await.unwrap()
}

async fn send(producer: &Producer) {
    producer.send(Record::new("value", 0).into()).await.unwrap().await.unwrap();
}

fn released(cluster: &FakeCluster) -> Vec<Vec<(u64, i32)>> {
    cluster.state().partitions.iter().map(|partition| partition.released.clone()).collect()
}

#[tokio::test]
async fn a_producer_that_closes_tells_the_partitions_it_wrote_to() {
    let cluster = FakeCluster::start(3, 2).await;
    let producer = producer(&cluster).await;
    // After a definite rejection no copy of the batch is in flight.
    cluster.state().refuse_produce = [ErrorCode::Overloaded].map(Some).into();
    send(&producer).await;
    send(&producer).await;
    assert_eq!(released(&cluster), [vec![], vec![]]);
    producer.close().await.unwrap();
    let id = cluster.state().producer_ids;
    assert_eq!(released(&cluster), [vec![], vec![(id, 2)]]);
}

#[tokio::test]
async fn one_that_may_have_a_copy_on_its_way_does_not() {
    let cluster = FakeCluster::start(3, 2).await;
    for fault in 0..2 {
        let producer = producer(&cluster).await;
        match fault {
            0 => cluster.state().lose_produce_answers = 1,
            _ => cluster.state().refuse_produce = [ErrorCode::Unavailable].map(Some).into(),
        }
        send(&producer).await;
        send(&producer).await;
        producer.close().await.unwrap();
    }
    assert_eq!(cluster.state().partitions[1].end_offset(), 4);
    assert_eq!(released(&cluster), [vec![], vec![]]);
}
