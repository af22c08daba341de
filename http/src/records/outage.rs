//! Handling of partitions without a leader, so that a reader of several partitions continues with the others.

use std::{collections::BTreeSet, time::Duration};

use futures::{
    StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use quorate::{Client, OffsetQuery, PartitionIndex, TopicName};
use tokio::time::{sleep, timeout};

/// The maximum time that one partition may block a reader. Most leader changes take less. The host extends it.
pub(super) const PARTITION_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the partition once it responds, even with a permanent error, which the next read reports.
///
/// It polls the end offset, because a read would hold memory while waiting.
async fn until_answered(client: Client, topic: TopicName, partition: PartitionIndex) -> PartitionIndex {
    while client.offset(&topic, partition, OffsetQuery::Last).await.is_err_and(|error| error.is_retryable()) {
        sleep(PARTITION_TIMEOUT).await;
    }
    partition
}

/// Returns the partitions that do not respond in time.
pub(super) async fn silent(
    client: &Client,
    topic: &TopicName,
    partitions: &[PartitionIndex],
    within: Duration,
) -> Vec<PartitionIndex> {
    let asked = partitions.iter().map(|partition| async move {
        timeout(within, until_answered(client.clone(), topic.clone(), *partition)).await.is_err().then_some(*partition)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The partitions that a reader of a whole topic has left out.
#[derive(Debug)]
pub(super) struct LeftOut {
    pub(super) silent: Vec<PartitionIndex>,
    /// The topic's partition count at the start. Such a reader lists its partitions explicitly, so it also omits later
    /// ones.
    pub(super) of: u32,
}

impl LeftOut {
    /// Returns once one of them can be read.
    pub(super) async fn until_missed(self, client: Client, topic: TopicName) {
        let answered = |partition| until_answered(client.clone(), topic.clone(), partition);
        let mut back: FuturesUnordered<_> = self.silent.into_iter().map(answered).collect();
        let grown = async {
            while !client.topic(&topic).await.is_ok_and(|now| now.config.partitions > self.of) {
                sleep(PARTITION_TIMEOUT).await;
            }
        };
        tokio::select! {
            _ = back.next() => {}
            () = grown => {}
        }
    }
}

/// The partitions that a subscriber skips until they respond.
#[derive(Debug, Default)]
pub(super) struct Awaited {
    partitions: BTreeSet<PartitionIndex>,
    /// Only few subscribers need it at a time.
    answers: Option<FuturesUnordered<BoxFuture<'static, PartitionIndex>>>,
}

impl Awaited {
    pub(super) fn has(&self, partition: PartitionIndex) -> bool {
        self.partitions.contains(&partition)
    }

    pub(super) fn add(&mut self, client: Client, topic: TopicName, partition: PartitionIndex) {
        self.partitions.insert(partition);
        self.answers.get_or_insert_default().push(Box::pin(async move {
            // Its end may be known while it cannot be read.
            sleep(PARTITION_TIMEOUT).await;
            until_answered(client, topic, partition).await
        }));
    }

    /// Returns the next partition that responds, or `None` immediately if none is pending.
    pub(super) async fn next(&mut self) -> Option<PartitionIndex> {
        let partition = self.answers.as_mut()?.next().await?;
        self.partitions.remove(&partition);
        Some(partition)
    }
}
