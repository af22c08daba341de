//! The topics that a pipe writes, and the records that they accept.

use std::time::Duration;

use bytes::Bytes;
use quorate::{Client, ConsumedRecord, Record, TopicName, large_record_advice};

use super::command::{BatchError, ErrorKind};
use crate::commands::produce::now_ms;
use crate::error::Failure;

/// The bytes that the encoding adds to a batch, to a large record, and to a header.
const BATCH_OVERHEAD: usize = 61;
const RECORD_OVERHEAD: usize = 11;
const HEADER_OVERHEAD: usize = 2;
/// The timestamp of a record that has none.
pub(super) const NO_TIMESTAMP: i64 = -1;

/// A topic that a pipe writes. Its checks reject what would abort the transaction, while the record that has caused it
/// is still known.
pub(super) struct Target {
    pub(super) name: TopicName,
    pub(super) is_compacted: bool,
    record_bytes_max: usize,
    /// How far a timestamp may be in the past and in the future.
    before_max: Option<Duration>,
    after_max: Option<Duration>,
}

impl Target {
    pub(super) async fn find(client: &Client, name: &TopicName) -> Result<Self, Failure> {
        let topic = client.topic(name).await?;
        let options = client.topic_options(&topic).await?;
        let record_bytes_max = options
            .max_message_bytes()
            .map_or(quorate::record_bytes_max(&options), |bytes| (bytes as usize).saturating_sub(BATCH_OVERHEAD));
        let keeps_timestamps = !options.log_append_time();
        Ok(Self {
            name: topic.name,
            is_compacted: options.is_compacted(),
            record_bytes_max,
            before_max: options.timestamp_before_max().filter(|_| keeps_timestamps),
            after_max: options.timestamp_after_max().filter(|_| keeps_timestamps),
        })
    }

    pub(super) fn dead_letter(&self, consumed: &ConsumedRecord, error: &BatchError) -> Record {
        let ConsumedRecord { topic, partition, offset, record, .. } = consumed;
        let source = format!("{topic}/{partition}@{offset}");
        let label = |mut record: Record, why: String| {
            record.key = record.key.or(self.is_compacted.then(|| source.clone().into()));
            if self.check_timestamp(&record).is_err() {
                record.timestamp_ms = now_ms();
            }
            let letter = record.with_header("quorate-source", source.clone()).with_header("quorate-error", why);
            match String::from_utf8_lossy(error.stderr.trim_ascii()).into_owned() {
                stderr if stderr.is_empty() => letter,
                stderr => letter.with_header("quorate-stderr", stderr),
            }
        };
        let whole = Some(label(record.clone(), error.why.clone())).filter(|letter| self.check_size(letter).is_ok());
        whole.unwrap_or_else(|| {
            label(Record::new("", record.timestamp_ms), format!("{}; the record is too large to copy", error.why))
        })
    }

    pub(super) fn check(&self, result: &Record) -> Result<(), BatchError> {
        if self.is_compacted && result.key.is_none() {
            return Err(ErrorKind::Rejected.because(format!(
                "a result has no key, which the compacted topic {} requires (--keep-keys, --each and --format json \
                 keep keys)",
                self.name
            )));
        }
        self.check_size(result)?;
        self.check_timestamp(result)
    }

    pub(super) fn check_size(&self, result: &Record) -> Result<(), BatchError> {
        if size(result) <= self.record_bytes_max {
            return Ok(());
        }
        Err(ErrorKind::Rejected.because(format!(
            "a result exceeds the {} bytes that topic {} allows ({})",
            self.record_bytes_max,
            self.name,
            large_record_advice(self.record_bytes_max)
        )))
    }

    fn check_timestamp(&self, result: &Record) -> Result<(), BatchError> {
        if self.before_max.is_none() && self.after_max.is_none() || result.timestamp_ms == NO_TIMESTAMP {
            return Ok(());
        }
        let now_ms = now_ms();
        let (limit, side) =
            if result.timestamp_ms < now_ms { (self.before_max, "before") } else { (self.after_max, "after") };
        if limit.is_none_or(|limit| Duration::from_millis(result.timestamp_ms.abs_diff(now_ms)) <= limit) {
            return Ok(());
        }
        Err(ErrorKind::Rejected.because(format!(
            "the timestamp {} of a result exceeds message.timestamp.{side}.max.ms of topic {}",
            result.timestamp_ms, self.name
        )))
    }
}

/// Returns the approximate size of an encoded record.
pub(super) fn size(record: &Record) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    RECORD_OVERHEAD
        + length(&record.key)
        + length(&record.value)
        + record.headers.iter().map(|header| HEADER_OVERHEAD + header.key.len() + length(&header.value)).sum::<usize>()
}
