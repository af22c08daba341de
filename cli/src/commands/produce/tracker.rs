//! Counts acknowledgments in the order of the input while records are still being sent. The number of unacknowledged
//! records is limited: a sender that is too far ahead of the cluster waits.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use quorate::{Delivery, ProduceError};
use tokio::sync::{Notify, mpsc};
use tokio::task::JoinHandle;

/// The maximum number of unacknowledged records. The SDK's buffer limits their bytes.
const UNACKNOWLEDGED_MAX: usize = 1 << 16;

/// Passes sent records on to the task that counts acknowledgments.
#[derive(Debug)]
pub(super) struct Sender {
    deliveries: mpsc::Sender<(Delivery, u64)>,
    progress: Progress,
}

/// A permit for one more record. Reserve it before sending: if the code waited between sending and tracking, an
/// interrupt at that point would leave a record that is appended but not counted.
#[derive(Debug)]
pub(super) struct Slot<'a> {
    permit: mpsc::Permit<'a, (Delivery, u64)>,
    progress: &'a Progress,
}

/// The number of acknowledged records, and their size.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    pub(super) records: u64,
    pub(super) bytes: u64,
}

/// The counts so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Progress(Arc<Mutex<Summary>>);

/// The task that counts acknowledgments, and its result.
#[derive(Debug)]
pub(super) struct Acknowledged {
    failed: Arc<Notify>,
    progress: Progress,
    counting: JoinHandle<()>,
}

/// The outcome of the records.
#[derive(Clone, Debug, Default)]
pub(super) struct Summary {
    /// Records whose outcome is not known yet.
    outstanding: u64,
    /// Acknowledged records.
    pub(super) records: u64,
    /// Acknowledged records before the first one that failed.
    pub(super) records_in_order: u64,
    /// Bytes of the acknowledged records' keys and values.
    pub(super) bytes: u64,
    /// The last acknowledged offset of each partition.
    pub(super) last_offsets: BTreeMap<u32, u64>,
    /// Records that may or may not have been appended.
    pub(super) unknown: u64,
    /// The partition of the first such record, if known.
    pub(super) unknown_partition: Option<u32>,
    /// The first failure.
    pub(super) failure: Option<ProduceError>,
}

/// Starts the task that counts acknowledgments.
pub(super) fn start() -> (Sender, Acknowledged) {
    let (deliveries, receiver) = mpsc::channel(UNACKNOWLEDGED_MAX);
    let failed = Arc::new(Notify::new());
    let progress = Progress::default();
    let counting = tokio::spawn(count(receiver, Arc::clone(&failed), progress.clone()));
    (Sender { deliveries, progress: progress.clone() }, Acknowledged { failed, progress, counting })
}

async fn count(mut deliveries: mpsc::Receiver<(Delivery, u64)>, failed: Arc<Notify>, progress: Progress) {
    while let Some((delivery, bytes)) = deliveries.recv().await {
        let outcome = delivery.await;
        let mut summary = progress.lock();
        summary.outstanding -= 1;
        match outcome {
            Ok(metadata) => {
                summary.records += 1;
                summary.records_in_order += u64::from(summary.failure.is_none());
                summary.bytes += bytes;
                let last = summary.last_offsets.entry(metadata.partition).or_default();
                *last = metadata.offset.max(*last);
            }
            Err(error) => {
                if !error.has_no_side_effects() {
                    summary.unknown += 1;
                    summary.unknown_partition = summary.unknown_partition.or(error.partition());
                }
                summary.failure.get_or_insert(error);
                failed.notify_one();
            }
        }
    }
}

impl Progress {
    fn lock(&self) -> MutexGuard<'_, Summary> {
        self.0.lock()
    }

    /// Acknowledged records, and their bytes.
    pub(super) fn acknowledged(&self) -> Totals {
        let summary = self.lock();
        Totals { records: summary.records, bytes: summary.bytes }
    }
}

impl Sender {
    /// Waits for a free slot. Returns `None` only if the counting task has exited, which it does after the last sender
    /// is dropped.
    pub(super) async fn slot(&self) -> Option<Slot<'_>> {
        let permit = self.deliveries.reserve().await.ok()?;
        Some(Slot { permit, progress: &self.progress })
    }
}

impl Slot<'_> {
    /// Tracks a sent record until its outcome is known.
    pub(super) fn track(self, delivery: Delivery, bytes: u64) {
        self.progress.lock().outstanding += 1;
        self.permit.send((delivery, bytes));
    }
}

impl Acknowledged {
    /// The counts so far.
    pub(super) fn progress(&self) -> Progress {
        self.progress.clone()
    }

    /// Resolves once a record has failed.
    pub(super) async fn failed(&self) {
        self.failed.notified().await;
    }

    /// Resolves once all records have an outcome. Drop the sender first, or this waits for more records.
    pub(super) async fn all(&mut self) {
        // The task neither panics nor is aborted.
        let _ = (&mut self.counting).await;
    }

    /// The outcome of all records. A record without an outcome may still be appended, so it counts as unknown.
    pub(super) fn summary(self) -> Summary {
        self.counting.abort();
        let mut summary = self.progress.lock().clone();
        summary.unknown += std::mem::take(&mut summary.outstanding);
        summary
    }
}
