//! Followers that serve reads learn soon what is committed, however sparse the records are.

use std::time::Duration;

use quorate::{Record, ServeFrom};
use quorate_chaos_tests::harness::{Cluster, NodeKind};
use tokio::time::sleep;

use crate::is_real_time;

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_of_a_follower_gets_each_record_without_waiting_for_the_next() {
    if is_real_time() {
        return;
    }
    const INTERVAL: Duration = Duration::from_secs(2);
    let cluster = Cluster::start(NodeKind::Simulated, 3).await;
    let client = cluster.client().await;
    let topic = cluster.create_topic(&client, "orders", 1).await;
    let mut consumer = client.consumer(&topic).serve_from(ServeFrom::AnyReplica).build().await.unwrap();
    assert!(consumer.poll(INTERVAL).await.unwrap().is_empty());
    for offset in 0..4 {
        client.append(&topic).records([Record::new("order", 0)]).await.unwrap();
        let (polled, ()) = tokio::join!(consumer.poll(INTERVAL), sleep(INTERVAL));
        assert_eq!(Vec::from_iter(polled.unwrap().iter().map(|record| record.offset)), [offset]);
    }
}
