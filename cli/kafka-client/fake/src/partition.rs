//! The handle to one partition: its writes, its faults and its true contents.

use std::collections::BTreeMap;

use quorate_kafka_client::Bounds;
use quorate_record::Record;

use crate::{
    Cleaning, CommittedRecord, FakeKafka, Format,
    cleaner::clean,
    encoding::legacy_message,
    log::{Batch, Log},
};

/// A partition of a [`FakeKafka`]. Each append writes one batch, and returns its first offset.
#[derive(Clone, Debug)]
pub struct FakePartition {
    pub(crate) kafka: FakeKafka,
    pub(crate) topic_id: u128,
    pub(crate) index: u32,
}

impl FakePartition {
    /// Appends records without compression or a producer id.
    pub fn append(&self, records: &[Record]) -> u64 {
        self.append_with(records, Format::default())
    }

    /// Appends records outside of a transaction.
    pub fn append_with(&self, records: &[Record], format: Format) -> u64 {
        self.change(|log| log.append(records, format, false))
    }

    /// Appends records to the transaction of the format's producer, and begins one if it has none here.
    pub fn append_in_transaction(&self, records: &[Record], format: Format) -> u64 {
        self.change(|log| log.append(records, format, true))
    }

    /// Appends a commit marker.
    pub fn commit(&self, producer_id: i64) -> u64 {
        self.change(|log| log.end_transaction(producer_id, true))
    }

    /// Appends an abort marker.
    pub fn abort(&self, producer_id: i64) -> u64 {
        self.change(|log| log.end_transaction(producer_id, false))
    }

    /// Appends a batch that spans `offset_count` offsets. Only its offset and leader epoch are set. Its records do not
    /// appear in [`history`](Self::history) or [`retained`](Self::retained).
    pub fn append_raw(&self, batch: &[u8], offset_count: u64) -> u64 {
        self.change(|log| log.append_raw(batch.to_vec(), offset_count))
    }

    /// Appends a message of format 1, as a raw batch.
    pub fn append_legacy(&self, record: &Record) -> u64 {
        self.append_raw(&legacy_message(record), 1)
    }

    /// Moves the end forward without a batch. Consumers cross the gap once a batch follows it.
    pub fn jump_to(&self, offset: u64) {
        self.change(|log| log.end = log.end.max(offset));
    }

    /// Moves the log start forward, also into a batch. Beyond the end, it leaves an empty log that begins there.
    pub fn set_log_start(&self, offset: u64) {
        self.change(|log| log.set_start(offset));
    }

    /// Runs one pass of the cleaner.
    pub fn compact(&self, cleaning: Cleaning) {
        self.change(|log| clean(log, cleaning));
    }

    /// Makes a broker the leader in the next epoch. If it is stopped, the partition has no leader.
    pub fn move_leader(&self, broker: usize) {
        self.change(|log| {
            log.leader = broker;
            log.set_epoch(log.epoch + 1);
        });
    }

    /// Begins this leader epoch at the end of the log.
    pub fn set_epoch(&self, epoch: i32) {
        self.change(|log| log.set_epoch(epoch));
    }

    /// Removes the batch that contains `offset`, and all later ones, as an unclean election or a lost disk cache does.
    /// Transactions whose marker is removed are open again. Returns the new end.
    pub fn truncate(&self, offset: u64, bumps_epoch: bool) -> u64 {
        self.change(|log| {
            log.truncate(offset);
            log.set_epoch(log.epoch + i32::from(bumps_epoch));
            log.end
        })
    }

    /// Returns the broker that leads the partition.
    #[must_use]
    pub fn leader(&self) -> usize {
        self.read(|log| log.leader)
    }

    /// Returns the leader epoch.
    #[must_use]
    pub fn epoch(&self) -> i32 {
        self.read(|log| log.epoch)
    }

    /// Returns the offsets.
    #[must_use]
    pub fn bounds(&self) -> Bounds {
        self.read(Log::bounds)
    }

    /// Returns every record that was ever committed, by offset. An offset has several only after a truncation.
    #[must_use]
    pub fn history(&self) -> BTreeMap<u64, Vec<CommittedRecord>> {
        self.read(|log| log.history.clone())
    }

    /// Returns the committed records from the log start to the last stable offset.
    #[must_use]
    pub fn retained(&self) -> Vec<CommittedRecord> {
        self.read(|log| {
            let visible = log.start..log.bounds().last_stable;
            log.batches.iter().flat_map(Batch::committed).filter(|found| visible.contains(&found.offset)).collect()
        })
    }

    fn read<T>(&self, read: impl FnOnce(&Log) -> T) -> T {
        self.kafka.read(|cluster| read(&cluster.topics[&self.topic_id].logs[self.index as usize]))
    }

    fn change<T>(&self, change: impl FnOnce(&mut Log) -> T) -> T {
        self.kafka.change(|cluster| change(&mut cluster.topic_mut(self.topic_id).logs[self.index as usize]))
    }
}
