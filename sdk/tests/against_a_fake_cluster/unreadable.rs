//! Stored records that cannot be decoded, as earlier releases accepted them.

use quorate::{Client, CommitMode, Error, Name, Record};

use crate::{
    cluster::{FakeCluster, orders},
    consuming::{SOON, read},
};

/// Returns a partition with one batch of four records, of which those at offsets 1 and 3 are unreadable.
async fn with_unreadable() -> (FakeCluster, Client) {
    let cluster = FakeCluster::start(1, 1).await;
    let client = cluster.client().await;
    let bad = Record::new("bad", 0).with_header("AAAAA", "");
    client.append(&orders()).records([Record::new("0", 0), bad.clone(), Record::new("2", 0), bad]).await.unwrap();
    let mut batch = cluster.state().partitions[0].batches[0].to_vec();
    while let Some(key) = batch.windows(5).position(|bytes| bytes == b"AAAAA") {
        // Adding the polynomial of CRC-32C keeps the checksum, and makes the key invalid UTF-8.
        batch[key..].iter_mut().zip([0xf1, 0x76, 0xec, 0x05, 0x01]).for_each(|(byte, term)| *byte ^= term);
    }
    cluster.state().partitions[0].batches[0] = batch.into();
    (cluster, client)
}

fn check(error: &Error, remedy: &str) {
    let text = error.to_string();
    assert!(text.starts_with("cannot read offset 1 of partition 0 of topic orders: "), "{text}");
    assert!(text.contains("a header key is not valid UTF-8") && text.ends_with(remedy), "{text}");
    assert!(!error.is_retryable());
}

#[tokio::test]
async fn a_consumer_stops_at_unreadable_records_until_it_skips_them() {
    let (_cluster, client) = with_unreadable().await;
    let mut consumer = client.consumer(&orders()).build().await.unwrap();
    assert_eq!(read(&mut consumer, 1).await, [0]);
    assert_eq!(consumer.skip_unreadable(), None, "only what was reported is skipped");
    for _ in 0..2 {
        check(&consumer.poll(SOON).await.unwrap_err(), "seek to offset 2");
    }
    assert_eq!(consumer.skip_unreadable().unwrap().offsets, 1..2);
    assert_eq!(read(&mut consumer, 1).await, [2]);

    let topic = client.topic(&orders()).await.unwrap();
    assert_eq!(client.read(&topic, 0, 0, 1).await.unwrap().next_offset, 1);
    check(&client.read(&topic, 0, 1, 1).await.unwrap_err(), "continue at offset 2");
    assert_eq!(client.read(&topic, 0, 2, 1).await.unwrap().records.len(), 1);
}

#[tokio::test]
async fn a_group_commits_the_unreadable_records_that_it_skips() {
    let (_cluster, client) = with_unreadable().await;
    let group = Name::parse("billing").unwrap();
    let builder = client.group_consumer(&group, [orders()]).commit_mode(CommitMode::Manual);
    let mut member = builder.build().await.unwrap();
    let mut offsets = Vec::new();
    let mut skipped = Vec::new();
    while skipped.len() < 2 {
        match member.poll(SOON).await {
            Ok(records) => offsets.extend(records.iter().map(|record| record.offset)),
            Err(_) => skipped.push(member.skip_unreadable().unwrap().offsets),
        }
    }
    assert_eq!((offsets, skipped), (vec![0, 2], vec![1..2, 3..4]));
    member.commit().await.unwrap();
    let committed = client.group(&group).await.unwrap().committed;
    assert_eq!(committed.iter().map(|(_, committed)| committed.offset).collect::<Vec<_>>(), [4]);
}

#[tokio::test]
async fn unreadable_records_stop_a_table_unless_it_skips_them() {
    let (_cluster, client) = with_unreadable().await;
    check(&client.table(&orders()).await.unwrap_err(), "build the table with skip_unreadable");
    assert_eq!(client.table(&orders()).skip_unreadable(true).await.unwrap().error(), None);
}
