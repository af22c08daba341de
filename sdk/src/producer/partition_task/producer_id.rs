//! Replaces the producer id of a partition when its sequences cannot be continued.

use quorate_protocol::ApiError;

use super::{Failed, PartitionTask, ProduceError, ProducerState, SentBatch};
use crate::{active_clock, connection::CallFailure};

impl PartitionTask {
    /// Gets a new producer id if the old one cannot be used anymore. False if there is no usable id yet.
    pub(super) async fn ensure_producer(&mut self) -> bool {
        let is_idle = self.window.is_empty();
        self.producer.take_if(|producer| producer.is_retired(is_idle));
        if self.producer.is_some() {
            return true;
        }
        if self.shared.transaction.is_some() {
            // A transaction has only one producer id. Any failure stops the producer before this point.
            let message = "a transaction has too many records for one partition; commit more often";
            self.shared.note_failed(&ProduceError::Encode(message.to_owned()));
            return false;
        }
        if !self.window.is_empty() {
            return false;
        }
        let Some(deadline) = self.first_deadline() else {
            return false;
        };
        let left = deadline.saturating_duration_since(active_clock::now());
        let id = match self.shared.settings.idempotent {
            true => self.shared.client.allocate_producer_id(left).await.map(Some),
            false => Ok(None),
        };
        match id {
            Ok(id) => {
                self.producer = Some(ProducerState::new(id));
                // The window is empty, so outstanding responses belong to failed batches. They must not affect the next
                // batches.
                self.in_flight.clear();
                true
            }
            Err(error) => {
                let reason = error.to_string();
                let node = error.node();
                let failure = match error.code() {
                    Some(code) => CallFailure::Refused(ApiError::new(code, reason)),
                    None => CallFailure::Unreachable(reason),
                };
                if !error.is_retryable()
                    && let Some(batch) = self.accumulator.take_due(active_clock::now())
                {
                    self.pending(batch.completion, batch.reserved).end(Err(ProduceError::Setup(error)));
                }
                self.last_failure = Some((node, failure));
                // Back to the loop, which checks the deadline.
                tokio::time::sleep(self.backoff.next()).await;
                false
            }
        }
    }

    /// Puts sent batches back in front of unsent ones, to be sent again under a new producer id.
    pub(super) fn send_under_new_id(&mut self, batches: Vec<Failed<SentBatch>>) {
        tracing::debug!(
            partition = self.partition,
            batches = batches.len(),
            "the producer's state has expired on the partition"
        );
        self.producer = None;
        let compression = self.shared.settings.batching.compression;
        let mut open = Vec::with_capacity(batches.len());
        for Failed { batch, .. } in batches {
            match batch.reopen(compression) {
                Ok(batch) => open.push(batch),
                Err((pending, error)) => pending.end(Err(ProduceError::Encode(error.to_string()))),
            }
        }
        self.accumulator.put_back(open);
    }
}
