//! The limits on records. They are checked before anything is sent, because the leader rejects whole batches.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};

use quorate_cluster_config::{
    TopicOptions,
    limits::{BATCH_BYTES_MAX, RECORD_BYTES_MAX},
};
use quorate_record::{Compression, DecodeLimits, HEADER_SIZE, Record};
use tokio::sync::Mutex;

/// Returns the size above which the SDK does not send a record to a topic with these options, in bytes as encoded.
///
/// The limit is [1 MiB](crate::limits::RECORD_BYTES_MAX), unless the topic sets `max.message.bytes`. In that case it is
/// the size of the largest batch, and the leader rejects the batches that exceed the option.
#[must_use]
pub fn record_bytes_max(options: &TopicOptions) -> usize {
    options.max_message_bytes().map_or(RECORD_BYTES_MAX, |_| BATCH_BYTES_MAX - HEADER_SIZE)
}

/// Returns what to do about a record that exceeds `bytes_max`. A topic can allow no more than the largest batch.
#[must_use]
pub const fn large_record_advice(bytes_max: usize) -> &'static str {
    if bytes_max < BATCH_BYTES_MAX - HEADER_SIZE {
        "split it, store a reference, or set the topic's max.message.bytes to 8388608"
    } else {
        "split it or store a reference"
    }
}

/// Fails with the reason if the record has more headers than readers accept.
pub(super) fn check_headers(record: &Record) -> Result<(), String> {
    let count = record.headers.len();
    let count_max = DecodeLimits::default().header_count_max;
    if count > count_max {
        return Err(format!("a record has {count} headers, the limit is {count_max}; move them into its value"));
    }
    Ok(())
}

/// The size limits of a producer, which follow the `max.message.bytes` of its topic.
#[derive(Debug, Default)]
pub(super) struct SizeLimits {
    record_bytes_max: AtomicUsize,
    batch_bytes_max: AtomicUsize,
    /// True if the leader has rejected a batch as too large since the last lookup.
    is_outdated: AtomicBool,
    /// Held during a lookup, so that concurrent senders wait for its result.
    lookup: Mutex<()>,
}

impl SizeLimits {
    pub(super) fn follow(&self, options: &TopicOptions, compression: Compression) {
        let batch_bytes_max = options.max_message_bytes().map_or(BATCH_BYTES_MAX, |bytes| bytes as usize);
        // The option applies after compression, so only an uncompressed record is known to exceed it.
        let fits = if compression == Compression::None { batch_bytes_max } else { BATCH_BYTES_MAX };
        self.record_bytes_max.store(record_bytes_max(options).min(fits.saturating_sub(HEADER_SIZE)), Relaxed);
        self.batch_bytes_max.store(batch_bytes_max, Relaxed);
    }

    pub(super) fn record_bytes_max(&self) -> usize {
        self.record_bytes_max.load(Relaxed)
    }

    pub(super) fn batch_bytes_max(&self) -> usize {
        self.batch_bytes_max.load(Relaxed)
    }

    pub(super) fn note_too_large(&self) {
        self.is_outdated.store(true, Relaxed);
    }

    /// Returns true if the options must be looked up before a record of this size is accepted or rejected.
    pub(super) fn needs_lookup(&self, record_bytes: usize) -> bool {
        record_bytes > self.record_bytes_max() || self.is_outdated.load(Relaxed)
    }

    /// Runs `look_up`, unless a concurrent lookup makes it unnecessary.
    pub(super) async fn refresh(&self, record_bytes: usize, look_up: impl Future<Output = ()>) {
        let _turn = self.lookup.lock().await;
        if self.needs_lookup(record_bytes) {
            look_up.await;
            self.is_outdated.store(false, Relaxed);
        }
    }
}
