//! Releases a producer's state on a partition when the producer closes.

use std::time::{Duration, Instant};

use quorate_protocol::ReleaseRequest;

use super::{PartitionTask, ProducerState};

/// The first version of the client protocol with this request.
const SINCE: u16 = 8;
/// The response timeout. Nothing depends on the response, but a process that exits too early would drop the unsent
/// request.
pub(in crate::producer) const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);

impl PartitionTask {
    /// Releases this producer's entry on the partition. A partition tracks a limited number of producers, each for at
    /// least 30 minutes, because a batch may be retried for that long. This request frees the entry immediately.
    ///
    /// Not sent if a copy of a batch may still reach the partition. Once the partition has forgotten the producer, it
    /// would append that copy a second time.
    pub(super) async fn release(&mut self) {
        let Some(ProducerState { id: Some(producer), next_sequence: next_sequence @ 1.., .. }) = self.producer else {
            return;
        };
        let Some((_, connection)) = self.route.as_ref().filter(|(_, connection)| connection.is_usable()) else {
            return;
        };
        if self.window.has_strays() || self.shared.transaction.is_some() {
            return;
        }
        let topic = self.shared.topic;
        let partition = self.partition;
        let request = ReleaseRequest { topic, partition, producer, producer_epoch: 0, next_sequence };
        let released = connection.call(Instant::now() + RELEASE_TIMEOUT, |api, context| async move {
            if api.version < SINCE { Ok(Ok(())) } else { api.release_producer(context, request).await }
        });
        if let Err(failure) = released.await {
            tracing::debug!(partition, reason = failure.reason(), "failed to release the producer id");
        }
    }
}
