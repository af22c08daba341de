//! Readers, compaction and retention at the last stable offset.

use futures::StreamExt;
use quorate::{OffsetQuery, PartitionId, TopicOptionChanges};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn the_end_of_committed_records_is_the_last_stable_offset() {
    let (_cluster, client) = start(1).await;
    let topic = client.topic(&orders()).await.unwrap();
    let mut producer = producer(&client, "billing").await;
    append_plain(&client, &orders(), "before").await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &orders(), "open").await;
    append_plain(&client, &orders(), "behind").await;

    assert_eq!(committed(&client, &orders()).await, ["before"]);
    assert_eq!(client.lag(PartitionId { topic: topic.id, index: 0 }, 0).await.unwrap().records, 1);
    for offset in 1..=3 {
        let read = client.read(&topic, 0, offset, 1).await.unwrap();
        assert_eq!((read.records, read.next_offset), (vec![], offset));
    }
    assert_eq!(client.read_isolated(&topic, 0, 1, 1, Isolation::Uncommitted).await.unwrap().records[0].offset, 1);
    let table = client.table(&orders()).await.unwrap();
    assert_eq!(table.get("b").unwrap().record, record("before"));
    let mut consumer = client.consumer(&orders()).from(Position::Last).build().await.unwrap();
    assert_eq!(consumer.poll(MOMENT).await.unwrap(), []);

    // The sync includes the acknowledged record behind the transaction.
    let (synced, written) = tokio::join!(table.sync(), transaction.commit());
    assert_eq!((synced, written.unwrap().len(), table.get("b").unwrap().record), (Ok(()), 1, record("behind")));
    let followed = consumer.take(2).map(|found| value(found.unwrap())).collect::<Vec<_>>();
    assert_eq!(timeout(WAIT_MAX, followed).await.unwrap(), ["open", "behind"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_pass_long_gaps_without_reporting_missed_deletes() {
    let (_cluster, client) = start(1).await;
    let mut producer = client.transactional("billing").batch_bytes(1).build().await.unwrap();
    let mut transaction = producer.begin();
    for _ in 0..100 {
        transaction.send_to(&orders(), 0, record("aborted")).await.unwrap();
    }
    put(&client, &mut transaction, &orders(), "aborted too").await;
    transaction.abort().await.unwrap();
    let topic = client.topic(&orders()).await.unwrap();
    let read = client.read(&topic, 0, 0, 1).await.unwrap();
    assert_eq!((read.records, read.next_offset, read.end_offset), (vec![], 102, 102));
    let table = client.table(&orders()).fetch_bytes(1).await.unwrap();
    assert_eq!((table.iter().count(), table.reloads()), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn compaction_stops_at_an_open_transaction_and_drops_aborted_records() {
    let (_cluster, client) = start(3).await;
    let prices = TopicName::parse("prices").unwrap();
    let options = TopicOptionChanges::new().compacted();
    client.create_topic_with_options(&prices, TopicConfig::default(), options).await.unwrap();
    let mut producer = producer(&client, "billing").await;
    append_plain(&client, &prices, "a1").await;
    append_plain(&client, &prices, "a2").await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &prices, "a3").await;
    transaction.abort().await.unwrap();
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &prices, "a4").await;

    // Neither the open record nor the aborted one may replace the last committed value.
    let job = client.compact(&prices).await.unwrap();
    assert!(job.wait(Duration::from_secs(5)).await.is_err());
    assert_eq!(committed(&client, &prices).await.last().unwrap(), "a2");
    transaction.commit().await.unwrap();
    job.wait(WAIT_MAX).await.unwrap();
    assert_eq!(read(&client, &prices, Isolation::Uncommitted).await, ["a4"]);
    assert_eq!(committed(&client, &prices).await, ["a4"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn retention_stops_at_an_open_transaction() {
    let (_cluster, client) = start(3).await;
    let clicks = TopicName::parse("clicks").unwrap();
    let retention = Duration::from_secs(2);
    client
        .create_topic(&clicks, TopicConfig { retention_time: Some(retention), ..TopicConfig::default() })
        .await
        .unwrap();
    let first = async || client.offset(&clicks, 0, OffsetQuery::First).await.unwrap();
    let mut producer = producer(&client, "billing").await;
    append_plain(&client, &clicks, "old").await;
    let mut transaction = producer.begin();
    put(&client, &mut transaction, &clicks, "open").await;
    sleep(5 * retention).await;
    assert!(first().await <= 1);
    assert!(read(&client, &clicks, Isolation::Uncommitted).await.contains(&"open".to_owned()));
    transaction.abort().await.unwrap();
    until("retention deletes the records", async || first().await == 3).await;
}
