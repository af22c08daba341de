//! Watches for new partitions of a topic when the consumer reads all of its partitions.

use std::{
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use quorate_cluster_config::{PartitionId, PartitionIndex, TopicId, TopicName};
use quorate_protocol::PartitionCountRequest;
use tokio::sync::mpsc;

use super::engine::AbortOnDrop;
use crate::{client::Client, error::Error, partition_count::ask};

/// The long-poll timeout. The next request may go to another node with newer metadata.
const HELD_MAX: Duration = Duration::from_secs(20);
/// The minimum interval between requests, because nodes that run older builds respond immediately.
const INTERVAL: Duration = Duration::from_secs(5);

/// Reports new partitions of a topic.
#[derive(Debug)]
pub(super) struct PartitionWatcher {
    topic: TopicId,
    name: Arc<TopicName>,
    known: PartitionIndex,
    counts: mpsc::Receiver<PartitionIndex>,
    _task: AbortOnDrop,
}

impl PartitionWatcher {
    /// Watches a topic that has `known` partitions now.
    pub(super) fn watch(client: Client, topic: TopicId, name: Arc<TopicName>, known: PartitionIndex) -> Self {
        let (sender, counts) = mpsc::channel(1);
        let task = tokio::spawn(look(client, topic, known, sender)).abort_handle();
        Self { topic, name, known, counts, _task: AbortOnDrop(task) }
    }

    /// The partitions that are new since the last call, if there are any by now.
    pub(super) fn poll_new(&mut self, context: &mut Context<'_>) -> Option<(Vec<PartitionId>, Arc<TopicName>)> {
        let Poll::Ready(Some(count)) = self.counts.poll_recv(context) else { return None };
        let new = (self.known..count).map(|index| PartitionId { topic: self.topic, index }).collect();
        self.known = self.known.max(count);
        Some((new, Arc::clone(&self.name)))
    }
}

async fn look(client: Client, topic: TopicId, mut known: PartitionIndex, grown: mpsc::Sender<PartitionIndex>) {
    loop {
        let asked_at = Instant::now();
        match count(&client, topic, known).await {
            Ok(count) if count > known => {
                tracing::info!(%topic, known, count, "the topic has new partitions");
                known = count;
                if grown.send(count).await.is_err() {
                    return;
                }
            }
            Ok(_) => {}
            Err(error) if error.is_retryable() => tracing::debug!(%topic, %error, "failed to check for new partitions"),
            // The topic is deleted. Its consumer learns that from the partitions.
            Err(_) => return,
        }
        // Spreads the requests of many consumers over time.
        let interval = INTERVAL.mul_f64(rand::random_range(0.8..=1.0));
        tokio::time::sleep(interval.saturating_sub(asked_at.elapsed())).await;
    }
}

/// Asks the leader of a random partition: the consumer is connected to it, and a node that is cut off does not lead for
/// long.
async fn count(client: &Client, topic: TopicId, known: PartitionIndex) -> Result<PartitionIndex, Error> {
    let mut call = client.call(format!("check for new partitions of topic {topic}"));
    call.timeout += HELD_MAX;
    call.wait = HELD_MAX;
    let request = PartitionCountRequest { topic, known, max_wait: HELD_MAX };
    let partition = rand::random_range(0..known.max(1));
    client.router().call_leader(topic, partition, call, |api, context| ask(api, context, request)).await
}
