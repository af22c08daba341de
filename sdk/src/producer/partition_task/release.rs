//! Tells a partition that it can forget the producer.

use std::time::{Duration, Instant};

use quorate_protocol::ReleaseRequest;

use super::{PartitionTask, ProducerState};

/// The first version of the client protocol with this request.
const SINCE: u16 = 8;
/// How long the answer is awaited. Nothing depends on the answer, but a program that exits too soon drops the unsent
/// request.
pub(in crate::producer) const RELEASE_TIMEOUT: Duration = Duration::from_millis(500);

impl PartitionTask {
    /// Tells the partition to forget this producer. A partition remembers a limited number of producers, each for at
    /// least half an hour, because a batch may be sent again for so long. This request frees the entry at once.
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
        if self.window.has_strays() {
            return;
        }
        let (topic, partition) = (self.shared.topic, self.partition);
        let request = ReleaseRequest { topic, partition, producer, producer_epoch: 0, next_sequence };
        let released = connection.call(Instant::now() + RELEASE_TIMEOUT, |api, context| async move {
            if api.version < SINCE { Ok(Ok(())) } else { api.release_producer(context, request).await }
        });
        if let Err(failure) = released.await {
            tracing::debug!(partition, reason = failure.reason(), "failed to release the producer id");
        }
    }
}
