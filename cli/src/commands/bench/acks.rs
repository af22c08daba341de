//! Measures acknowledgment latency.

use std::time::{Duration, Instant};

use futures::future::try_join_all;
use parking_lot::Mutex;
use quorate::Delivery;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::report::{Latencies, latencies};
use crate::error::Failure;

/// The maximum number of unacknowledged records per partition. The producer's buffer limits their bytes.
const UNACKNOWLEDGED_MAX: usize = 1 << 16;

/// An unacknowledged record, and the instant its latency counts from.
type Sent = (Delivery, Instant);

/// Holds the records that a producer has sent, in one queue per partition. Acknowledgments are ordered only within a
/// partition, so a shared queue would make fast partitions wait for slow ones.
pub(super) struct Outbox {
    partitions: Vec<mpsc::Sender<Sent>>,
}

/// The receiving end of an [`Outbox`]: records whose acknowledgment is awaited.
pub(super) struct Acks {
    partitions: Vec<mpsc::Receiver<Sent>>,
    /// Records due before this instant are not measured.
    from: Instant,
}

/// The latencies of acknowledged records.
#[derive(Debug)]
pub(super) struct Measured {
    pub(super) latencies: Latencies,
    /// The arrival time of the last acknowledgment.
    pub(super) last: Option<Instant>,
    /// All records acknowledged since the measurement began, including those due earlier. Only this number reflects the
    /// cluster's throughput: about as many records are in flight at the start as at the end.
    pub(super) acknowledged: u64,
}

/// An outbox and its receiving end, for `partitions` partitions.
pub(super) fn acks(partitions: usize, from: Instant) -> (Outbox, Acks) {
    let (senders, receivers) = (0..partitions).map(|_| mpsc::channel(UNACKNOWLEDGED_MAX)).unzip();
    (Outbox { partitions: senders }, Acks { partitions: receivers, from })
}

impl Outbox {
    /// Tracks a record sent to the partition at index `place`. Returns false if the receiver has stopped, in which case
    /// the receiver reports the error.
    pub(super) async fn note(&self, place: usize, delivery: Delivery, due: Instant) -> bool {
        match self.partitions.get(place) {
            Some(partition) => partition.send((delivery, due)).await.is_ok(),
            None => false,
        }
    }
}

impl Acks {
    /// Measures until the outbox is dropped and every record in it is acknowledged.
    pub(super) async fn measure(self) -> Result<Measured, Failure> {
        // Shared by all partitions, because a histogram takes 200 KB.
        let measured = Mutex::new(Measured::nothing()?);
        try_join_all(self.partitions.into_iter().map(|sent| measure(sent, self.from, &measured))).await?;
        Ok(measured.into_inner())
    }
}

async fn measure(mut sent: mpsc::Receiver<Sent>, from: Instant, measured: &Mutex<Measured>) -> Result<(), Failure> {
    while let Some((delivery, due)) = sent.recv().await {
        delivery.await?;
        measured.lock().note(due, Instant::now(), from);
    }
    Ok(())
}

impl Measured {
    pub(super) fn nothing() -> Result<Self, Failure> {
        Ok(Self { latencies: latencies()?, last: None, acknowledged: 0 })
    }

    /// Records the acknowledgment of a record that was due at `due`. No latency is recorded for records due before
    /// `from`, the start of the measurement.
    pub(super) fn note(&mut self, due: Instant, acknowledged: Instant, from: Instant) {
        self.acknowledged += u64::from(acknowledged >= from);
        if due < from {
            return;
        }
        let latency = acknowledged.saturating_duration_since(due).as_micros();
        self.latencies.saturating_record(u64::try_from(latency).unwrap_or(u64::MAX));
        self.last = Some(acknowledged);
    }

    /// The time from `from` to the last acknowledgment.
    pub(super) fn took(&self, from: Instant) -> Duration {
        self.last.map_or(Duration::ZERO, |last| last.saturating_duration_since(from))
    }

    /// Sums the measurements of several tasks. Dropping this future, after a failure or Ctrl-C, aborts all tasks.
    pub(super) async fn gather(mut tasks: JoinSet<Result<Self, Failure>>) -> Result<Self, Failure> {
        let mut all = Self::nothing()?;
        while let Some(ended) = tasks.join_next().await {
            let measured = ended.map_err(|error| Failure::message(format!("a producer stopped, {error}")))??;
            all.add(measured)?;
        }
        Ok(all)
    }

    pub(super) fn sum(parts: Vec<Self>) -> Result<Self, Failure> {
        let mut parts = parts.into_iter();
        let mut all = parts.next().map_or_else(Self::nothing, Ok)?;
        parts.try_for_each(|part| all.add(part))?;
        Ok(all)
    }

    fn add(&mut self, other: Self) -> Result<(), Failure> {
        self.latencies
            .add(other.latencies)
            .map_err(|error| Failure::message(format!("cannot merge latency histograms, {error}")))?;
        self.last = self.last.max(other.last);
        self.acknowledged += other.acknowledged;
        Ok(())
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn a_latency_counts_from_when_the_record_was_due() {
        let due = Instant::now();
        let mut measured = Measured::nothing().unwrap();
        measured.note(due, due + Duration::from_millis(7), due);
        measured.note(due + Duration::from_millis(9), due + Duration::from_millis(8), due);
        assert_eq!(measured.latencies.max(), 7_003, "to three digits");
        assert_eq!((measured.latencies.len(), measured.latencies.min()), (2, 0));
        assert_eq!(measured.took(due), Duration::from_millis(8));
    }

    #[test]
    fn a_record_from_the_warm_up_counts_only_as_work() {
        let from = Instant::now();
        let due = from - Duration::from_millis(5);
        let mut measured = Measured::nothing().unwrap();
        measured.note(due, from - Duration::from_millis(1), from);
        measured.note(due, from + Duration::from_millis(1), from);
        measured.note(from, from + Duration::from_millis(2), from);
        assert_eq!((measured.latencies.len(), measured.acknowledged), (1, 2));
    }

    #[test]
    fn parts_add_up() {
        let due = Instant::now();
        let part = |milliseconds| {
            let mut part = Measured::nothing().unwrap();
            part.note(due, due + Duration::from_millis(milliseconds), due);
            part
        };
        let all = Measured::sum(vec![part(2), part(5), part(3)]).unwrap();
        assert_eq!((all.latencies.len(), all.acknowledged, all.took(due)), (3, 3, Duration::from_millis(5)));
        assert_eq!(Measured::sum(Vec::new()).unwrap().took(due), Duration::ZERO);
    }
}
