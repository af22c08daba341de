//! Reads a topic back.

use std::time::{Duration, Instant};

use quorate::{Client, Position, TopicName};

use super::{Cluster, Consumed, Journal, check};

const READ_MAX: Duration = Duration::from_secs(30);
const POLL_WAIT: Duration = Duration::from_millis(200);

/// All records below the current end offsets, in the order in which they arrive.
///
/// # Panics
/// If that fails or takes too long.
pub async fn consume_all(client: &Client, topic: &TopicName) -> Vec<Consumed> {
    read_all(client, topic).await.unwrap_or_else(|why| panic!("{why}"))
}

/// Like [`consume_all`], but returns the reason for a failure.
pub(crate) async fn read_all(client: &Client, topic: &TopicName) -> Result<Vec<Consumed>, String> {
    let failed = |error: quorate::Error| format!("cannot read {topic}: {error}");
    let mut consumer = client.consumer(topic).from(Position::First).build().await.map_err(failed)?;
    let ends = consumer.end_offsets().await.map_err(failed)?;
    let deadline = Instant::now() + READ_MAX;
    let mut records = Vec::new();
    while ends.iter().any(|(partition, end)| consumer.position(*partition).is_none_or(|position| position < *end)) {
        if Instant::now() >= deadline {
            return Err(format!("{topic} was not read within {READ_MAX:?}: {consumer:?}"));
        }
        let polled = consumer.poll(POLL_WAIT).await.map_err(failed)?;
        records.extend(polled.into_iter().map(|consumed| Consumed {
            partition: consumed.partition,
            offset: consumed.offset,
            value: consumed.record.value.unwrap_or_default(),
        }));
    }
    Ok(records)
}

/// Checks that no record failed, and that the topic contains exactly the acknowledged records, once and in order.
///
/// # Panics
/// If the check fails.
pub async fn assert_exactly_once(what: &str, cluster: &Cluster, topic: &TopicName, journal: &Journal) {
    assert!(journal.failure().is_none(), "{what}: {:?}", journal.failure());
    let acknowledged = journal.acknowledged();
    let consumed = consume_all(&cluster.client().await, topic).await;
    check(&acknowledged, &consumed).unwrap_or_else(|violation| panic!("{what}: {violation}"));
    assert_eq!(consumed.len(), acknowledged.len(), "{what}: every record was acknowledged in the end");
}
