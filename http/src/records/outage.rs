//! Partitions that have no leader. Who reads several partitions goes on with the others meanwhile.

use std::{collections::BTreeSet, time::Duration};

use futures::{
    StreamExt,
    future::{BoxFuture, join_all},
    stream::FuturesUnordered,
};
use quorate::{Client, OffsetQuery, PartitionIndex, TopicName};
use tokio::time::{sleep, timeout};

/// How long one partition may keep a reader from the others. Most changes of leaders take less.
pub(super) const PATIENCE: Duration = Duration::from_secs(1);

/// Returns the partition once it answers, also with a refusal that does not pass: the next read tells of that.
///
/// It asks for the end, since a read would hold memory for all that time.
async fn until_answered(client: Client, topic: TopicName, partition: PartitionIndex) -> PartitionIndex {
    while client.offset(&topic, partition, OffsetQuery::Last).await.is_err_and(|error| error.is_retryable()) {
        sleep(PATIENCE).await;
    }
    partition
}

/// The partitions that do not answer in time.
pub(super) async fn silent(client: &Client, topic: &TopicName, partitions: &[PartitionIndex]) -> Vec<PartitionIndex> {
    let asked = partitions.iter().map(|partition| async move {
        timeout(PATIENCE, until_answered(client.clone(), topic.clone(), *partition))
            .await
            .is_err()
            .then_some(*partition)
    });
    join_all(asked).await.into_iter().flatten().collect()
}

/// The partitions that a reader of a whole topic has left out.
#[derive(Debug)]
pub(super) struct LeftOut {
    pub(super) silent: Vec<PartitionIndex>,
    /// How many partitions the topic had. Such a reader names its partitions, so it also leaves out all later ones.
    pub(super) of: u32,
}

impl LeftOut {
    /// Returns once one of them can be read.
    pub(super) async fn until_missed(self, client: Client, topic: TopicName) {
        let answered = |partition| until_answered(client.clone(), topic.clone(), partition);
        let mut back: FuturesUnordered<_> = self.silent.into_iter().map(answered).collect();
        let grown = async {
            while !client.topic(&topic).await.is_ok_and(|now| now.config.partitions > self.of) {
                sleep(PATIENCE).await;
            }
        };
        tokio::select! {
            _ = back.next() => {}
            () = grown => {}
        }
    }
}

/// The partitions that a follower has put aside until they answer.
#[derive(Debug, Default)]
pub(super) struct Awaited {
    partitions: BTreeSet<PartitionIndex>,
    /// Only few followers need it at a time.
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
            sleep(PATIENCE).await;
            until_answered(client, topic, partition).await
        }));
    }

    /// The next one that answers; `None` at once if there is none to wait for.
    pub(super) async fn next(&mut self) -> Option<PartitionIndex> {
        let partition = self.answers.as_mut()?.next().await?;
        self.partitions.remove(&partition);
        Some(partition)
    }
}
