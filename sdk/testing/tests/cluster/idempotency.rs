//! Tests of appends with idempotency keys that are retried until they succeed.

use std::time::Duration;

use futures::TryStreamExt;
use quorate::{Appended, Client, ClientBuilder, ErrorCode, Position, Record, TopicConfig, TopicName};
use quorate_testing::Cluster;
use tokio::{
    sync::watch,
    time::{Instant, sleep, timeout},
};

/// The timeout for a few appends.
const WAIT_MAX: Duration = Duration::from_secs(60);

fn orders() -> TopicName {
    TopicName::parse("orders").unwrap()
}

/// A client with a short timeout, so that the test has to retry many appends.
async fn impatient(cluster: &Cluster) -> Client {
    let builder: ClientBuilder = cluster.servers().parse().unwrap();
    let began = Instant::now();
    // The same short timeout applies to connecting.
    loop {
        match builder.clone().timeout(Duration::from_millis(400)).connect().await {
            Ok(client) => return client,
            Err(error) => assert!(error.is_retryable() && began.elapsed() < WAIT_MAX, "{error}"),
        }
    }
}

/// Repeats the append until it succeeds.
async fn append(client: &Client, number: u32) -> Appended {
    loop {
        let record = Record::new(number.to_string(), 0);
        match client.append(&orders()).records([record]).idempotency_key(format!("invoice {number}")).await {
            Ok(appended) => return appended,
            Err(error) => assert!(error.is_retryable(), "{error}"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_key_is_there_once_though_nodes_lost_power_in_turn() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let config = TopicConfig { partitions: 3, ..TopicConfig::default() };
    cluster.client().await.unwrap().create_topic(&orders(), config).await.unwrap();
    let writer = impatient(&cluster).await;
    // A node may learn of a new topic a moment later. From the first response on, the client accepts no older ones.
    timeout(WAIT_MAX, async {
        while writer.topic(&orders()).await.is_err() {
            sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .unwrap();
    let (done, mut progress) = watch::channel(Vec::<Appended>::new());
    let writing = tokio::spawn(async move {
        // Exits once the receiver is dropped.
        while !done.is_closed() {
            let number = done.borrow().len() as u32;
            let appended = append(&writer, number).await;
            done.send_modify(|all| all.push(appended));
        }
        done.borrow().clone()
    });
    let mut go_on = async |count: usize| {
        let target = progress.borrow().len() + count;
        timeout(WAIT_MAX, progress.wait_for(|all| all.len() >= target)).await.unwrap().unwrap();
    };
    for node in 1..=3 {
        go_on(30).await;
        cluster.kill(node).unwrap();
        go_on(30).await;
        cluster.restart(node).await.unwrap();
    }
    drop(progress);
    let appended = timeout(WAIT_MAX, writing).await.unwrap().unwrap();

    // Another client retries all appends.
    let client = cluster.client().await.unwrap();
    for (number, first) in (0..).zip(&appended) {
        assert_eq!(append(&client, number).await, Appended { duplicate: true, ..*first });
    }
    let records = client.consumer(&orders()).until(Position::Last).build().await.unwrap();
    let mut found: Vec<_> = records.try_collect::<Vec<_>>().await.unwrap();
    found.sort_by_key(|record| (record.partition, record.offset));
    let mut expected: Vec<_> =
        (0..).zip(&appended).map(|(number, at): (u32, _)| (at.partition, at.first_offset, number)).collect();
    expected.sort_unstable();
    let found = found.into_iter().map(|record| {
        let value = record.record.value.unwrap();
        (record.partition, record.offset, std::str::from_utf8(&value).unwrap().parse().unwrap())
    });
    assert_eq!(found.collect::<Vec<_>>(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_was_used_for_other_records_is_refused_and_the_answer_says_what_to_do() {
    let cluster = Cluster::start(1).await.unwrap();
    let client = cluster.client().await.unwrap();
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    client.create_topic(&orders(), config).await.unwrap();
    append(&client, 7).await;
    let other = client.append(&orders()).records([Record::new("other", 0)]).idempotency_key("invoice 7");
    let error = other.await.unwrap_err();
    assert_eq!((error.code(), error.has_no_side_effects()), (Some(ErrorCode::KeyReused), true));
    assert_eq!(
        error.to_string(),
        "cannot append to partition 0 of topic orders: partition 0 has different records under this idempotency key, \
         starting at offset 0; resend the same records, or use another key"
    );
    // Without a key, the same records are appended as often as they come.
    for first_offset in 1..4 {
        assert_eq!(client.append(&orders()).records([Record::new("7", 0)]).await.unwrap().first_offset, first_offset);
    }
}
