//! Mirrors on whole nodes. The tests append to them as a copier does. `model/` has the tests of their gaps.

mod appends;
mod writes;

use std::ops::Range;

use bytes::Bytes;
use quorate::{
    Client, Error, PartitionId, Record, TopicConfig, TopicInfo, TopicOptionChanges,
    mirror::{CopiedRange, MirrorPromotion, Mirrors},
};
use quorate_record::{
    BatchLimits, Compression, ProducerStamp,
    mirror::{Added, DenseBatches, SourceBatch},
    stamp,
};

use crate::{support::until, validation::batch_of};

pub(crate) const SOURCE: &str = "cluster/topic";
const SOURCE_EPOCH: i32 = 250;

/// Returns the options of a new mirror.
pub(crate) fn mirrored() -> TopicOptionChanges {
    TopicOptionChanges::new().set("mirror.source", SOURCE)
}

/// Creates a mirror with one partition and one replica.
pub(crate) async fn create(sdk: &Client, name: &str, options: TopicOptionChanges) -> TopicInfo {
    until("the cluster supports mirrors", async || Mirrors::of(sdk).list().await).await;
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    sdk.create_topic_with_options(&name.parse().unwrap(), config, options).await.unwrap()
}

/// Returns the batches that a copier sends for these records.
pub(crate) fn batches(records: impl IntoIterator<Item = (u64, Record)>) -> Bytes {
    let limits = BatchLimits { batch_bytes_max: 1 << 20, record_count_max: 1 << 20 };
    let mut dense = DenseBatches::new(limits.batch_bytes_max, limits);
    for (offset, record) in records {
        let batch = batch_of(&[record], Compression::None, ProducerStamp::NONE);
        let head = stamp(&batch, offset.cast_signed(), SOURCE_EPOCH);
        let source = SourceBatch::take(&mut [&head[..], &batch[head.len()..]].concat().into()).unwrap();
        assert_eq!(dense.add(&source, 0).unwrap(), Added::All);
    }
    dense.finish().unwrap()
}

/// Returns batches that have a record at each of these offsets, with the offset as its value.
fn batches_at(offsets: &[u64]) -> Bytes {
    batches(offsets.iter().map(|offset| (*offset, Record::new(offset.to_string(), 1))))
}

/// Appends to a partition, and returns its log start offset.
pub(crate) async fn copy(
    sdk: &Client,
    partition: PartitionId,
    offsets: Range<u64>,
    batches: Bytes,
    log_start_offset: u64,
) -> Result<u64, Error> {
    let range = CopiedRange { offsets, batches, source_epoch: SOURCE_EPOCH, log_start_offset };
    Mirrors::of(sdk).append(partition, range).await
}

pub(crate) async fn promote(sdk: &Client, topic: &TopicInfo, forked_at: Option<Vec<u64>>) {
    let promotion = MirrorPromotion { topic: topic.id, name: topic.name.clone(), forked_at };
    Mirrors::of(sdk).promote(vec![promotion]).await.unwrap();
}

pub(crate) fn first_partition(topic: &TopicInfo) -> PartitionId {
    PartitionId { topic: topic.id, index: 0 }
}
