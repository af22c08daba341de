//! Validation of the records of a batch, against the limits of readers and the options of the topic.

use std::{ops::RangeInclusive, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::{PartitionIndex, TopicId, limits::BATCH_BYTES_MAX, visible_bytes};
use quorate_coordinator::TransactionRefusal;
use quorate_metadata::MetadataState;
use quorate_node_cluster::budget::ClientBudget;
use quorate_protocol::{ApiError, ErrorCode};
use quorate_raft::BatchKeys;
use quorate_record::{
    BatchError, BatchHeader, Codec, DecodeLimits, RecordError, RecordsCheck, for_each_key, hash_of_key,
    partition_of_hash,
};
use tokio::time::{Instant, timeout_at};

use super::keys::SHOWN_KEY_BYTES_MAX;

/// The memory that each thread claims for a copy of one record, which also limits the number of threads. A batch with a
/// larger record is checked again with the whole budget.
const USUAL_RECORD_BYTES_MAX: usize = BATCH_BYTES_MAX;
/// The size up to which a compressed batch is first tried on the async worker: a change of threads would cost more.
const INLINE_BATCH_BYTES_MAX: usize = 16 << 10;
/// The decompressed size at which that attempt ends.
const INLINE_DECOMPRESSED_BYTES_MAX: usize = 128 << 10;
/// The maximum number of records without a key that a rejection lists.
const KEYLESS_LISTED_MAX: usize = 1_000;

/// The reason why a batch was rejected.
#[derive(Debug)]
pub enum AppendRejection {
    /// The batch is invalid.
    Batch(BatchError),
    /// A record's timestamp is outside the bounds of the topic. The text explains it.
    Timestamp(String),
    /// The topic is compacted, and some records have no key. Lists the first of their positions in the batch.
    NoKey(Vec<i32>),
    /// The topic has a key index, and a key belongs to another partition. The text explains it.
    MisplacedKey(String),
    /// The topic is a mirror. The text explains it.
    ReadOnly(String),
    /// The coordinator of its transaction has rejected it.
    Transaction(TransactionRefusal),
    /// Any other error.
    Refused(ApiError),
}

impl From<ApiError> for AppendRejection {
    fn from(error: ApiError) -> Self {
        Self::Refused(error)
    }
}

impl From<BatchError> for AppendRejection {
    fn from(error: BatchError) -> Self {
        Self::Batch(error)
    }
}

impl From<AppendRejection> for ApiError {
    fn from(rejection: AppendRejection) -> Self {
        match rejection {
            AppendRejection::Batch(error) => crate::errors::of_batch(&error),
            AppendRejection::Timestamp(message)
            | AppendRejection::MisplacedKey(message)
            | AppendRejection::ReadOnly(message) => Self::new(ErrorCode::InvalidRequest, message),
            AppendRejection::NoKey(positions) => {
                let message = format!(
                    "the record batch was rejected: record {} has no key, but the topic is compacted; give every \
                     record a key, or remove compact from the topic's cleanup.policy",
                    positions.first().unwrap_or(&0)
                );
                Self::new(ErrorCode::InvalidRequest, message)
            }
            AppendRejection::Transaction(refusal) => refusal.into(),
            AppendRejection::Refused(error) => error,
        }
    }
}

/// The options of a topic that apply to appends.
#[derive(Clone, Copy, Debug)]
pub(super) struct TopicRules {
    batch_bytes_max: usize,
    pub(super) is_mirror: bool,
    pub(super) has_append_times: bool,
    pub(super) requires_keys: bool,
    /// The partition count, if the topic has a key index.
    pub(super) indexed_partitions: Option<u32>,
    before_max: Option<Duration>,
    after_max: Option<Duration>,
}

impl TopicRules {
    pub(super) fn of(state: &MetadataState, topic: TopicId) -> Self {
        let options = state.topic_options(topic);
        let indexed = options.has_key_index().then(|| state.topic(topic)).flatten();
        Self {
            indexed_partitions: indexed.map(|topic| topic.config.partitions),
            batch_bytes_max: options.max_message_bytes().map_or(BATCH_BYTES_MAX, |bytes| bytes as usize),
            is_mirror: options.is_mirror(),
            has_append_times: options.log_append_time(),
            requires_keys: options.is_compacted(),
            before_max: options.timestamp_before_max(),
            after_max: options.timestamp_after_max(),
        }
    }

    /// Checks the size of a batch as it was sent.
    pub(super) fn check_size(&self, size: usize) -> Result<(), AppendRejection> {
        if size <= self.batch_bytes_max {
            return Ok(());
        }
        let message = format!(
            "the record batch has {size} bytes, but the topic's max.message.bytes is {}; send fewer or smaller \
             records, or raise that option",
            self.batch_bytes_max
        );
        Err(ApiError::new(ErrorCode::TooLarge, message).into())
    }

    /// Checks the earliest and the latest timestamp of a batch. As in Kafka, the bounds do not apply to timestamps that
    /// the leader replaces.
    pub(super) fn check_timestamps(
        &self,
        timestamps: &RangeInclusive<i64>,
        now_ms: i64,
    ) -> Result<(), AppendRejection> {
        if self.has_append_times {
            return Ok(());
        }
        let earliest = *timestamps.start();
        let latest = *timestamps.end();
        let sides = [
            ("before", earliest, earliest < now_ms, self.before_max),
            ("after", latest, latest > now_ms, self.after_max),
        ];
        for (side, time_ms, is_on_side, max) in sides {
            let distance_ms = time_ms.abs_diff(now_ms);
            if let Some(max_ms) = max.map(|max| max.as_millis())
                && is_on_side
                && u128::from(distance_ms) > max_ms
            {
                return Err(AppendRejection::Timestamp(format!(
                    "a record has the timestamp {time_ms}, which is {distance_ms} ms {side} the cluster's time, but \
                     the topic's message.timestamp.{side}.max.ms is {max_ms}; correct the timestamp or the producer's \
                     clock, or raise that option"
                )));
            }
        }
        Ok(())
    }
}

/// The earliest and the latest timestamp of the records of a batch, or `None` if no record has one.
type Timestamps = Option<RangeInclusive<i64>>;

/// The keys of a batch. They are read only if its topic has a key index.
#[derive(Debug, Default)]
pub(super) struct Keys {
    pub(super) hashes: BatchKeys,
    /// The key of all records, if they have the same one.
    pub(super) only_key: Option<Bytes>,
}

type Validated = Result<(Timestamps, Keys), AppendRejection>;

/// The records of an intact batch. They are valid if readers can decode them, and if they have the required keys.
#[derive(Clone, Debug)]
pub(super) struct Records {
    pub(super) batch: Bytes,
    pub(super) header: BatchHeader,
    pub(super) requires_keys: bool,
    /// The partition and the partition count, if each key must be in its own partition.
    pub(super) placement: Option<(PartitionIndex, u32)>,
}

impl Records {
    /// Validates the records, if that takes little time. Otherwise returns `None`.
    pub(super) fn check_at_once(&self) -> Option<Validated> {
        let is_compressed = self.header.compression != Codec::None;
        if is_compressed && self.batch.len() > INLINE_BATCH_BYTES_MAX {
            return None;
        }
        let limits = DecodeLimits { decompressed_bytes_max: INLINE_DECOMPRESSED_BYTES_MAX, ..DecodeLimits::default() };
        let prepare = || RecordsCheck::new(&self.batch, self.header, &limits, USUAL_RECORD_BYTES_MAX);
        match prepare().map_err(AppendRejection::Batch).and_then(|check| self.run(check, prepare)) {
            // Any error may be a consequence of the lower limit.
            Err(_) if is_compressed => None,
            checked => Some(checked),
        }
    }

    /// Validates the records on a blocking thread. Waits for memory up to `until`.
    pub(super) async fn check_on_thread(&self, memory: &ClientBudget, until: Instant) -> Validated {
        match self.clone().run_on_thread(USUAL_RECORD_BYTES_MAX, memory, until).await {
            Err(AppendRejection::Batch(BatchError::MalformedRecord {
                source: RecordError::TooLargeToRead { .. },
                ..
            })) => self.clone().run_on_thread(DecodeLimits::default().decompressed_bytes_max, memory, until).await,
            checked => checked,
        }
    }

    async fn run_on_thread(self, record_bytes_max: usize, memory: &ClientBudget, until: Instant) -> Validated {
        let prepare =
            move |this: &Self| RecordsCheck::new(&this.batch, this.header, &DecodeLimits::default(), record_bytes_max);
        let check = prepare(&self)?;
        let claim = timeout_at(until, memory.claim(check.memory_size())).await.map_err(|_| {
            ApiError::new(ErrorCode::Overloaded, "the node is validating too many compressed batches; try again")
        })?;
        let checked = tokio::task::spawn_blocking(move || {
            // Released by the thread itself, which keeps running even if the caller stops waiting.
            let _claim = claim;
            self.run(check, || prepare(&self))
        });
        let stopped =
            |_| ApiError::new(ErrorCode::NotReady, "the node stopped while it validated the batch; try again");
        checked.await.map_err(stopped)?
    }

    /// Runs a check. `again` prepares another one with the same limits.
    fn run(&self, check: RecordsCheck, again: impl FnOnce() -> Result<RecordsCheck, BatchError>) -> Validated {
        let checked = check.requiring_keys(self.requires_keys).run();
        if !matches!(checked, Err(BatchError::MalformedRecord { source: RecordError::NoKey, .. })) {
            return Ok((checked?, self.keys()?));
        }
        // Kafka clients report each record without a key. The search for them has no limits of its own, so the rest of
        // the batch is checked first.
        again()?.run()?;
        let mut keyless = Vec::new();
        let mut position = 0;
        for_each_key(&self.batch, |_, key, _| {
            if key.is_none() && keyless.len() < KEYLESS_LISTED_MAX {
                keyless.push(position);
            }
            position += 1;
        })?;
        Err(AppendRejection::NoKey(keyless))
    }

    /// Reads the keys of valid records, and checks their placement.
    fn keys(&self) -> Result<Keys, AppendRejection> {
        let Some((partition, partitions)) = self.placement else { return Ok(Keys::default()) };
        let mut hashes = Vec::new();
        let mut first = None;
        let mut has_one_key = true;
        let mut misplaced = None;
        for_each_key(&self.batch, |_, key, _| {
            has_one_key &= first.get_or_insert_with(|| key.map(Bytes::copy_from_slice)).as_deref() == key;
            let Some(key) = key else { return };
            let hash = hash_of_key(key);
            hashes.push(hash);
            let home = partition_of_hash(hash, partitions);
            if home != partition && misplaced.is_none() {
                let shown = visible_bytes(&key[..key.len().min(SHOWN_KEY_BYTES_MAX)], "");
                misplaced = Some(format!(
                    "the record batch was rejected: the key \"{}\" belongs to partition {home}, not {partition}, and \
                     the topic has a key index; omit the partition, and use the default partitioner, which in \
                     librdkafka is partitioner=murmur2_random",
                    String::from_utf8_lossy(&shown)
                ));
            }
        })?;
        hashes.sort_unstable();
        hashes.dedup();
        let keys = Keys { hashes: BatchKeys::Known(hashes), only_key: first.flatten().filter(|_| has_one_key) };
        misplaced.map_or(Ok(keys), |message| Err(AppendRejection::MisplacedKey(message)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: i64 = 1_000_000;
    const BOUNDED: TopicRules = TopicRules {
        batch_bytes_max: 100,
        is_mirror: false,
        has_append_times: false,
        indexed_partitions: None,
        requires_keys: false,
        before_max: Some(Duration::from_millis(500)),
        after_max: Some(Duration::ZERO),
    };

    #[test]
    fn the_bounds_of_a_topic_are_inclusive_and_hold_for_any_timestamp() {
        assert!(BOUNDED.check_size(100).is_ok() && BOUNDED.check_size(101).is_err());
        assert!(BOUNDED.check_timestamps(&(NOW - 500..=NOW), NOW).is_ok());
        for outside in [NOW - 501..=NOW, NOW..=NOW + 1, i64::MIN..=NOW, NOW..=i64::MAX] {
            assert!(matches!(BOUNDED.check_timestamps(&outside, NOW), Err(AppendRejection::Timestamp(_))));
            assert!(TopicRules { has_append_times: true, ..BOUNDED }.check_timestamps(&outside, NOW).is_ok());
        }
        let only_after = TopicRules { before_max: None, ..BOUNDED };
        assert!(only_after.check_timestamps(&(i64::MIN..=0), NOW).is_ok());
    }
}
