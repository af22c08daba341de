//! The task that delivers the batches of one partition.

mod producer_id;
mod release;

use std::{
    convert::Infallible,
    pin::Pin,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant, SystemTime},
};

use futures::{StreamExt, stream::FuturesUnordered};
use quorate_cluster_config::{NodeId, PartitionId, PartitionIndex};
use quorate_protocol::{ApiError, ErrorCode, ProduceRequest, ProduceResponse};
use tokio::time::sleep_until;

use super::{
    accumulator::{Accumulator, OpenBatch},
    delivery::{BatchAck, BatchCompletion},
    error::ProduceError,
    handle::Shared,
    producer_state::ProducerState,
    sent_batch::{PendingBatch, SentBatch},
    window::{BatchNumber, Failed, Verdict, Window},
};
use crate::{
    active_clock,
    backoff::Backoff,
    connection::{CallFailure, Connection, NodeApi},
    place::Place,
    routing::{Refreshed, attempt_timeout},
};
pub(super) use release::RELEASE_TIMEOUT;

/// An idle task wakes at least this often. Only limits the damage of a missed wake-up.
const TIMER_MAX: Duration = Duration::from_secs(3600);

type Answer = (BatchNumber, Result<ProduceResponse, CallFailure>);

/// Delivers the batches of one partition in order, each exactly once (at most once if the producer is not idempotent).
/// The [`Window`] decides about order and retries; this task adds time, the network and the records' deliveries.
pub(super) struct PartitionTask {
    partition: PartitionIndex,
    shared: Arc<Shared>,
    accumulator: Arc<Accumulator>,
    window: Window<SentBatch>,
    in_flight: FuturesUnordered<Pin<Box<dyn Future<Output = Answer> + Send>>>,
    /// The leader's connection. All batches in flight use one connection, because only its requests arrive in order.
    route: Option<(NodeId, Connection)>,
    producer: Option<ProducerState>,
    backoff: Backoff,
    /// The leader epoch of the last attempt. Once a later epoch is known, we retry without waiting.
    tried_epoch: u64,
    /// The reason batches are waiting: the last root-cause failure, and its node if known.
    last_failure: Option<(Option<NodeId>, CallFailure)>,
}

impl PartitionTask {
    /// Starts the task of a partition. It ends when the accumulator it returns is closed and everything is delivered.
    pub(super) fn spawn(partition: PartitionIndex, shared: &Arc<Shared>) -> Arc<Accumulator> {
        let deadlines = Arc::clone(&shared.client.linger_deadlines);
        let accumulator =
            Arc::new(Accumulator::new(partition, shared.settings.batching, deadlines, Arc::clone(&shared.failures)));
        let epoch = shared.transaction.as_ref().map_or(0, |transaction| transaction.producer.epoch);
        let task = Self {
            partition,
            shared: Arc::clone(shared),
            accumulator: Arc::clone(&accumulator),
            window: Window::new(shared.settings.in_flight),
            in_flight: FuturesUnordered::new(),
            route: None,
            producer: Some(ProducerState { epoch, ..ProducerState::new(shared.producer_id) }),
            backoff: Backoff::default(),
            tried_epoch: 0,
            last_failure: None,
        };
        let task = tokio::spawn(task.run());
        if let Some(transaction) = &shared.transaction {
            transaction.add_task(task.abort_handle());
        }
        accumulator
    }

    async fn run(mut self) {
        loop {
            self.expire();
            if self.window.is_recovering() {
                self.recover().await;
                continue;
            }
            self.fill_window().await;
            self.issue().await;
            if self.window.is_recovering() {
                continue;
            }
            if self.window.is_empty() && self.accumulator.is_drained() {
                return self.release().await;
            }
            let timer = self.next_timer();
            tokio::select! {
                Some((number, answer)) = self.in_flight.next(), if !self.in_flight.is_empty() => {
                    self.note_answer(number, answer);
                }
                () = self.accumulator.changed() => {}
                () = sleep_until(active_clock::timer(timer).into()) => {}
            }
        }
    }

    fn delivery_timeout(&self) -> Duration {
        self.shared.settings.delivery_timeout
    }

    /// Returns the next wake-up time. Like all batch deadlines, it is measured by `active_clock`.
    fn next_timer(&self) -> Instant {
        let due = self.accumulator.next_due().filter(|_| self.may_take());
        [due, self.first_deadline()].into_iter().flatten().min().unwrap_or_else(|| active_clock::now() + TIMER_MAX)
    }

    fn first_deadline(&self) -> Option<Instant> {
        let sent = self.window.first().map(|(_, batch)| batch.deadline);
        let waiting = self.accumulator.oldest_opened_at().map(|opened_at| opened_at + self.delivery_timeout());
        [sent, waiting].into_iter().flatten().min()
    }

    /// A batch under a new producer id must not overtake batches under the old id. A conditional batch goes alone,
    /// because other batches in flight would move the end offset that it expects.
    fn may_take(&self) -> bool {
        let conditional_ahead = self.window.first().is_some_and(|(_, batch)| batch.expected_end_offset.is_some());
        let goes_alone = conditional_ahead || self.accumulator.next_is_conditional();
        self.window.has_room() && (self.window.is_empty() || (self.producer.is_some() && !goes_alone))
    }

    /// Fails the batches that have waited longer than the delivery timeout.
    fn expire(&mut self) {
        let now = active_clock::now();
        while let Some((number, batch)) = self.window.first() {
            if !batch.is_over(now) {
                break;
            }
            let timed_out = self.timed_out();
            let failed = self.window.fail_from(number);
            self.fail(failed, timed_out);
        }
        let expired = now.checked_sub(self.delivery_timeout()).map(|limit| self.accumulator.take_opened_until(limit));
        for batch in expired.into_iter().flatten() {
            let error = self.timed_out()(false);
            self.pending(batch.completion, batch.reserved).end(Err(error));
        }
        if let Some(reason) = self.shared.stopped() {
            for batch in self.accumulator.take_opened_until(now) {
                let place = self.place(None);
                let reason = reason.to_owned();
                let error = ProduceError::EarlierBatchFailed { place, reason, outcome_unknown: false };
                self.pending(batch.completion, batch.reserved).end(Err(error));
            }
        }
        self.accumulator.forget_finished();
    }

    /// Handles a rejection that would be the same if the batch were sent again.
    fn refuse_from(&mut self, number: BatchNumber, refusal: ApiError) {
        let ApiError { code, message, .. } = refusal;
        let asked = self.route.as_ref().map(|(node, _)| *node);
        let place = self.place(asked.or_else(|| self.last_failure.as_ref().and_then(|(node, _)| *node)));
        let failed = self.window.fail_from(number);
        let certain = failed.iter().all(|failed| !failed.outcome_unknown);
        let Some(first) = failed.first() else { return };
        let base_sequence = first.batch.base_sequence;
        let expected = first.batch.expected_end_offset;
        match (code, expected) {
            // The partition forgets producers that were idle for too long. Batches that are certainly not in the log
            // are safe to send under a new producer id.
            (ErrorCode::UnknownProducer, _) if certain && base_sequence > 0 && self.shared.transaction.is_none() => {
                self.send_under_new_id(failed)
            }
            (ErrorCode::EndOffsetMismatch, Some(expected)) => {
                let producer = self.producer.take();
                self.fail(failed, |outcome_unknown| ProduceError::EndOffsetMismatch {
                    place,
                    expected,
                    message,
                    outcome_unknown,
                });
                // No batch was sent after the rejected one, so the next batch takes its sequence. A new producer id for
                // each mismatch would fill the partition's table of producers.
                let free = |producer| ProducerState { next_sequence: base_sequence, ..producer };
                self.producer = producer.filter(|_| certain).map(free);
            }
            _ => self.fail(failed, |outcome_unknown| ProduceError::Refused { place, code, message, outcome_unknown }),
        }
    }

    /// Fails batches permanently: the first with the error from `cause`, the others with `EarlierBatchFailed`. Their
    /// sequences are lost, so the partition continues under a new producer id.
    fn fail(&mut self, failed: Vec<Failed<SentBatch>>, cause: impl FnOnce(bool) -> ProduceError) {
        let mut failed = failed.into_iter();
        let Some(first) = failed.next() else { return };
        self.producer = None;
        let error = cause(first.outcome_unknown);
        tracing::warn!(partition = self.partition, %error, "batches failed permanently");
        let reason = error.to_string();
        let place = self.place(error.node());
        first.batch.pending.end(Err(error));
        for batch in failed {
            batch.batch.pending.end(Err(ProduceError::EarlierBatchFailed {
                place: place.clone(),
                reason: reason.clone(),
                outcome_unknown: batch.outcome_unknown,
            }));
        }
        self.accumulator.forget_finished();
    }

    fn place(&self, node: Option<NodeId>) -> Box<Place> {
        self.shared.place(self.partition).at(node)
    }

    /// Returns a constructor for the error of a timed-out batch. Its argument is `outcome_unknown`.
    fn timed_out(&self) -> impl FnOnce(bool) -> ProduceError + use<> {
        let (node, reason, code) = match &self.last_failure {
            Some((node, failure)) => (*node, failure.reason().to_owned(), failure.code()),
            None => (None, "none; records are produced faster than the partition accepts them".into(), None),
        };
        let place = self.place(node);
        let waited = self.delivery_timeout();
        move |outcome_unknown| ProduceError::TimedOut { place, waited, reason, code, outcome_unknown }
    }

    /// Gives due batches their sequences.
    async fn fill_window(&mut self) {
        // Once the producer has stopped, `expire` fails the remaining batches.
        while self.may_take() && self.shared.stopped().is_none() {
            if self.accumulator.next_due().is_none_or(|due| due > active_clock::now()) {
                return;
            }
            if !self.ensure_producer().await {
                return;
            }
            if let Some(batch) = self.accumulator.take_due(active_clock::now()) {
                self.stamp(batch);
            }
        }
    }

    fn stamp(&mut self, batch: OpenBatch) {
        let OpenBatch { opened_at, expected_end_offset, .. } = batch;
        let deadline = opened_at + self.delivery_timeout();
        let pending = self.pending(batch.completion, batch.reserved);
        let Some(producer) = &mut self.producer else { return };
        // A batch has at most its bytes in records.
        let record_count = batch.builder.len() as i32;
        let base_sequence = producer.next_sequence;
        match batch.builder.build(producer.stamp()) {
            Ok(bytes) => {
                producer.advance(record_count);
                self.window.push(SentBatch {
                    bytes,
                    base_sequence,
                    expected_end_offset,
                    opened_at,
                    deadline,
                    stamped_at: producer.id.map(|_| SystemTime::now()),
                    pending,
                });
            }
            Err(error) => pending.end(Err(ProduceError::Encode(error.to_string()))),
        }
    }

    fn pending(&self, completion: Arc<BatchCompletion>, reserved: usize) -> PendingBatch {
        PendingBatch::new(self.partition, completion, reserved, Arc::clone(&self.shared))
    }

    /// Sends the waiting batches, in order.
    async fn issue(&mut self) {
        if !self.window.has_waiting() {
            return;
        }
        let Some(connection) = self.connect().await else {
            self.window.interrupt();
            return;
        };
        while let Some((number, batch)) = self.window.issue() {
            let attempt = Instant::now() + attempt_timeout(self.shared.settings.delivery_timeout);
            let last = active_clock::timer(batch.deadline);
            let deadline = attempt.min(last);
            let request = ProduceRequest {
                topic: self.shared.topic,
                partition: self.partition,
                batch: batch.bytes.clone(),
                expected_end_offset: batch.expected_end_offset,
                timeout: deadline.saturating_duration_since(Instant::now()),
            };
            let connection = connection.clone();
            let id = self.shared.transaction.as_ref().map(|transaction| transaction.id.clone());
            // Unconstrained, because tokio's cooperative budget could keep a first poll from queuing the request.
            let mut call: Pin<Box<dyn Future<Output = Answer> + Send>> =
                Box::pin(tokio::task::coop::unconstrained(async move {
                    let produce = |api: NodeApi, context| api.produce_in(id, context, request);
                    (number, connection.call_in_turn(deadline, last, produce).await)
                }));
            // The first poll queues the request: this is what keeps the batches in order on the wire.
            match futures::poll!(call.as_mut()) {
                Poll::Ready((number, answer)) => self.note_answer(number, answer),
                Poll::Pending => self.in_flight.push(call),
            }
        }
    }

    /// The connection for the next batches: the same as for the batches in flight, if there are any.
    async fn connect(&mut self) -> Option<Connection> {
        if self.in_flight.is_empty() {
            let deadline = active_clock::timer(self.first_deadline()?);
            let router = self.shared.client.router();
            self.tried_epoch = router.topology().leader_epoch(self.shared.topic, self.partition);
            let timeout = attempt_timeout(self.delivery_timeout());
            match router.leader_connection(self.shared.topic, self.partition, timeout, deadline).await {
                Ok(route) => self.route = Some(route),
                Err(CallFailure::Refused(refusal)) if refusal.code == ErrorCode::TopicDeleted => {
                    self.route = None;
                    let (number, _) = self.window.first()?;
                    self.refuse_from(number, refusal);
                }
                Err(failure) => {
                    self.last_failure = Some((None, failure));
                    self.route = None;
                }
            }
        }
        self.route.as_ref().map(|(_, connection)| connection.clone())
    }

    fn note_answer(&mut self, number: BatchNumber, answer: Result<ProduceResponse, CallFailure>) {
        match answer {
            Ok(ProduceResponse { base_offset, duplicate, .. }) => {
                self.backoff.reset();
                self.last_failure = None;
                if let Some(batch) = self.window.acknowledge(number) {
                    batch.pending.end(Ok(BatchAck { base_offset, duplicate }));
                    self.accumulator.forget_finished();
                }
            }
            Err(failure) if !self.shared.settings.idempotent && failure.may_have_effects() => {
                self.answer_lost(number, failure);
            }
            Err(CallFailure::Refused(refusal)) => {
                if self.window.refuse(number, &refusal) == Verdict::Fatal {
                    self.refuse_from(number, refusal);
                } else {
                    // A node that does not serve the partition may never respond to the other batches. A node that
                    // serves
                    // it will, and sending those batches again now would be useless.
                    let serves = matches!(
                        refusal.code,
                        ErrorCode::Overloaded
                            | ErrorCode::DiskFull
                            | ErrorCode::OutOfOrderSequence
                            | ErrorCode::UnknownProducer
                    );
                    self.note_failure(CallFailure::Refused(refusal));
                    if !serves {
                        self.in_flight.clear();
                    }
                }
            }
            Err(failure) => {
                self.window.lose(number);
                self.note_failure(failure);
                // The other batches wait for the same node on the same connection, so resend them immediately.
                self.in_flight.clear();
            }
        }
    }

    /// Fails a batch that may have been appended, because the partition would not recognize it if it was sent again.
    fn answer_lost(&mut self, number: BatchNumber, failure: CallFailure) {
        let place = self.place(self.route.as_ref().map(|(node, _)| *node));
        let reason = failure.reason().to_owned();
        let failed = self.window.fail_from(number);
        self.note_failure(failure);
        self.fail(failed, |_| ProduceError::AnswerLost { place, reason });
        // Look up the leader before anything else is sent.
        self.window.interrupt();
    }

    fn note_failure(&mut self, failure: CallFailure) {
        // The rejections of later batches are consequences; the first failure is the reason.
        let is_consequence = matches!(&failure, CallFailure::Refused(refusal)
            if matches!(refusal.code, ErrorCode::OutOfOrderSequence | ErrorCode::UnknownProducer));
        let node = self.route.as_ref().map(|(node, _)| *node);
        let failure = match node {
            Some(node) => {
                let router = self.shared.client.router();
                router.note_failure(self.shared.topic, self.partition, node, failure)
            }
            None => failure,
        };
        if !(is_consequence && self.last_failure.is_some()) {
            self.last_failure = Some((node, failure));
        }
    }

    /// Waits for outstanding responses, pauses, looks up the leader, and lets the window start over.
    async fn recover(&mut self) {
        while let Some((number, answer)) = self.in_flight.next().await {
            self.note_answer(number, answer);
        }
        self.route = None;
        let pause = self.backoff.next();
        let deadline = self.first_deadline().map_or_else(Instant::now, active_clock::timer);
        tracing::debug!(partition = self.partition, failure = ?self.last_failure, ?pause, "resending");
        let until = (Instant::now() + pause).min(deadline);
        let pause = async {
            sleep_until(until.into()).await;
            Ok::<(), Infallible>(())
        };
        let place = PartitionId { topic: self.shared.topic, index: self.partition };
        let router = self.shared.client.router();
        // An overloaded node is still the leader, and a lookup would add to its load.
        if self.last_failure.as_ref().is_some_and(|(_, failure)| failure.code() == Some(ErrorCode::Overloaded)) {
            let Ok(()) = pause.await;
        } else if let Ok(Refreshed::Gone(refusal)) =
            router.look_for_leader(place, self.tried_epoch, deadline, pause).await
            && let Some((number, _)) = self.window.first()
        {
            self.refuse_from(number, refusal);
        }
        #[cfg(feature = "planted-bugs")]
        if quorate_planted_bugs::PlantedBug::RetryWithNewSequence.is_planted()
            && let Some((number, _)) = self.window.first()
        {
            let unacknowledged = self.window.fail_from(number);
            self.send_under_new_id(unacknowledged);
        }
        self.window.resume();
    }
}

impl Drop for PartitionTask {
    /// The runtime shuts down: the remaining batches will not be delivered.
    fn drop(&mut self) {
        self.accumulator.close();
        for batch in self.accumulator.flush() {
            batch.complete(Err(ProduceError::Stopped { place: self.place(None) }));
        }
        self.accumulator.end();
    }
}
