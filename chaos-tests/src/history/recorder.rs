//! Records the operations of all clients of a run.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Instant,
};

use super::{Call, Keyed, KeyedCall, LedgerCall, Operation, Outcome, PartitionKey, StreamCall};

/// The maximum number of operations and read records that a history may hold: some 2 GiB. When they are reached, the
/// run ends its faults.
const ENTRIES_MAX: usize = 40_000_000;

/// The history so far.
#[derive(Debug)]
pub struct Recorder {
    began: Instant,
    history: Mutex<History>,
    /// Cloned by each check that waits for writes.
    waiters: Arc<()>,
}

/// A handle to an operation in progress.
#[derive(Debug)]
#[must_use = "an operation that never ends is unknown"]
pub struct PendingOperation(u64);

/// A summary of acknowledged sends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Acknowledged {
    /// Their number.
    pub count: u64,
    /// The time at which the latest one began.
    pub invoked_ns: u64,
}

impl Acknowledged {
    fn add(&mut self, other: Self) {
        *self = Self { count: self.count + other.count, invoked_ns: self.invoked_ns.max(other.invoked_ns) };
    }
}

#[derive(Debug, Default)]
struct History {
    operations: Vec<Operation>,
    /// Operations that have begun, by number, with the outcome that they have if their end is never seen.
    begun: BTreeMap<u64, Operation>,
    /// The number of operations that have begun.
    begun_count: u64,
    entries: usize,
    /// The acknowledged sends by producer.
    acknowledged: BTreeMap<(u32, PartitionKey), Acknowledged>,
    /// The next offset of each consumer.
    positions: BTreeMap<(u32, PartitionKey), u64>,
}

impl Recorder {
    /// An empty history that begins now.
    #[must_use]
    pub fn new() -> Self {
        Self { began: Instant::now(), history: Mutex::default(), waiters: Arc::default() }
    }

    /// Nanoseconds since the history began.
    #[must_use]
    pub fn now_ns(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Adds an operation that ends now.
    pub fn record(&self, process: u32, partition: PartitionKey, invoked_ns: u64, call: Call) {
        let completed_ns = self.now_ns();
        self.history().add(Operation { process, partition, invoked_ns, completed_ns, call });
    }

    /// Records the beginning of an operation that changes something. It belongs to the history even if its end is never
    /// seen;
    /// `unseen` is then its result.
    pub fn begin(&self, process: u32, partition: PartitionKey, unseen: Call) -> PendingOperation {
        let now_ns = self.now_ns();
        let mut history = self.history();
        let number = history.begun_count;
        history.begun_count += 1;
        let operation = Operation { process, partition, invoked_ns: now_ns, completed_ns: now_ns, call: unseen };
        history.begun.insert(number, operation);
        PendingOperation(number)
    }

    /// Adds an operation that ends now. Ignored if its process has crashed.
    pub fn end(&self, begun: PendingOperation, call: Call) {
        let completed_ns = self.now_ns();
        let mut history = self.history();
        if let Some(operation) = history.begun.remove(&begun.0) {
            history.add(Operation { completed_ns, call, ..operation });
        }
    }

    /// Records that a process has crashed. The operations that it had begun stay unseen.
    pub fn give_up(&self, process: u32) {
        let now_ns = self.now_ns();
        self.history().give_up(now_ns, |operation| operation.process == process);
    }

    /// Tells the producers that a check needs writes to every partition, until the returned guard is dropped.
    #[must_use]
    pub(crate) fn await_writes(&self) -> impl Send + use<> {
        Arc::clone(&self.waiters)
    }

    /// Returns true while a guard of [`Self::await_writes`] exists.
    pub(crate) fn are_writes_awaited(&self) -> bool {
        Arc::strong_count(&self.waiters) > 1
    }

    /// The acknowledged sends so far, by partition: those of one process, or of all.
    #[must_use]
    pub fn acknowledged(&self, process: Option<u32>) -> BTreeMap<PartitionKey, Acknowledged> {
        let mut by_partition = BTreeMap::<_, Acknowledged>::new();
        for ((of, partition), sends) in &self.history().acknowledged {
            if process.is_none_or(|process| process == *of) {
                by_partition.entry(*partition).or_default().add(*sends);
            }
        }
        by_partition
    }

    /// The next offset that a consumer reads of a partition, after its last poll or seek.
    #[must_use]
    pub fn position(&self, process: u32, partition: PartitionKey) -> u64 {
        self.history().positions.get(&(process, partition)).copied().unwrap_or_default()
    }

    /// The writes to the compacted topic that may have taken effect, with their partitions and their offsets, if known.
    #[must_use]
    pub fn keyed_writes(&self) -> Vec<(u32, Option<u64>, Keyed)> {
        let write = |operation: &Operation| match operation.call {
            Call::Keyed(KeyedCall::Write { record, outcome: Outcome::Ok(offset) }) => {
                Some((operation.partition.index, Some(offset), record))
            }
            Call::Keyed(KeyedCall::Write { record, outcome: Outcome::Info(_) }) => {
                Some((operation.partition.index, None, record))
            }
            _ => None,
        };
        let history = self.history();
        history.operations.iter().chain(history.begun.values()).filter_map(write).collect()
    }

    /// Returns true if the history has reached its limit.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.history().entries >= ENTRIES_MAX
    }

    /// All operations so far, ordered by their ends; unfinished ones come last. Leaves the recorder empty.
    #[must_use]
    pub fn take(&self) -> Vec<Operation> {
        let now_ns = self.now_ns();
        let mut history = std::mem::take(&mut *self.history());
        history.give_up(now_ns, |_| true);
        history.operations
    }

    fn history(&self) -> MutexGuard<'_, History> {
        self.history.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl History {
    fn add(&mut self, operation: Operation) {
        let reads = match &operation.call {
            Call::Poll { outcome: Outcome::Ok(reads) } | Call::Drain { outcome: Outcome::Ok(reads) } => reads.len(),
            Call::Keyed(KeyedCall::Scan { reads, .. } | KeyedCall::Table { outcome: Outcome::Ok(reads), .. }) => {
                reads.len()
            }
            Call::Ledger(LedgerCall::Range { reads, .. }) | Call::Stream(StreamCall::Read { reads, .. }) => reads.len(),
            _ => 0,
        };
        let next = match &operation.call {
            Call::Poll { outcome: Outcome::Ok(reads) } => reads.last().map(|(offset, _)| offset + 1),
            Call::Seek { offset } => Some(*offset),
            _ => None,
        };
        self.positions.extend(next.map(|next| ((operation.process, operation.partition), next)));
        if operation.call.acknowledged().is_some() {
            let send = Acknowledged { count: 1, invoked_ns: operation.invoked_ns };
            self.acknowledged.entry((operation.process, operation.partition)).or_default().add(send);
        }
        self.entries += 1 + reads;
        self.operations.push(operation);
    }

    fn give_up(&mut self, now_ns: u64, which: impl Fn(&Operation) -> bool) {
        let given_up: Vec<Operation> =
            self.begun.extract_if(.., |_, operation| which(operation)).map(|(_, of)| of).collect();
        for operation in given_up {
            self.add(Operation { completed_ns: now_ns, ..operation });
        }
    }
}

impl Default for Recorder {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTITION: PartitionKey = PartitionKey { topic: 0, index: 0 };

    fn send(number: u64, outcome: Outcome<u64>) -> Call {
        Call::Send { number, outcome }
    }

    #[test]
    fn what_has_begun_is_in_the_history_however_it_ends() {
        let recorder = Recorder::new();
        let [acknowledged, crashed, under_way] = [(1, 1), (2, 2), (3, 3)]
            .map(|(process, number)| recorder.begin(process, PARTITION, send(number, Outcome::unseen())));
        recorder.end(acknowledged, send(1, Outcome::Ok(7)));
        recorder.give_up(2);
        // The client may still run for a moment after it was given up.
        recorder.end(crashed, send(2, Outcome::Ok(8)));
        let found: Vec<_> = recorder.take().into_iter().map(|operation| (operation.process, operation.call)).collect();
        let unseen = |number| send(number, Outcome::unseen());
        assert_eq!(found, [(1, send(1, Outcome::Ok(7))), (2, unseen(2)), (3, unseen(3))]);
        recorder.end(under_way, send(3, Outcome::Ok(9)));
        assert!(recorder.take().is_empty());
    }
}
