//! What clients have got from this process: refusals, answers of the HTTP port, and how long their appends took.

use std::{
    collections::BTreeMap,
    fmt::{Display, Error},
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet},
    metrics::{MetricType, counter::ConstCounter},
    registry::Unit,
};
use quorate_protocol::ErrorCode;

/// The upper bounds of the histogram of appends.
const BOUNDS_MS: [u64; 14] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 30_000];

static REFUSALS: Mutex<BTreeMap<String, u64>> = Mutex::new(BTreeMap::new());
static HTTP_REQUESTS: Mutex<BTreeMap<u16, u64>> = Mutex::new(BTreeMap::new());
static APPENDS: [AtomicU64; BOUNDS_MS.len() + 1] = [const { AtomicU64::new(0) }; BOUNDS_MS.len() + 1];
static APPENDS_US: AtomicU64 = AtomicU64::new(0);

/// Counts a request of a client that was refused.
pub(crate) fn refused(code: ErrorCode) {
    *REFUSALS.lock().entry(format!("{code:?}")).or_default() += 1;
}

/// Counts an answer of the HTTP port.
pub(crate) fn answered_http(status: u16) {
    *HTTP_REQUESTS.lock().entry(status).or_default() += 1;
}

/// Counts an append that is on stable storage of a majority, so long after the batch had come.
pub(crate) fn appended(after: Duration) {
    APPENDS[bucket(after)].fetch_add(1, Relaxed);
    APPENDS_US.fetch_add(u64::try_from(after.as_micros()).unwrap_or(u64::MAX), Relaxed);
}

fn bucket(after: Duration) -> usize {
    BOUNDS_MS.partition_point(|bound| Duration::from_millis(*bound) < after)
}

/// The metrics made of these.
#[derive(Debug)]
pub(super) struct Answers;

impl Collector for Answers {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let help = "Requests of clients that this node has refused, by the code of the error";
        family(&mut encoder, ("refusals", help), "code", &REFUSALS.lock())?;
        let help = "Requests that the HTTP port has answered, by the status";
        family(&mut encoder, ("http_requests", help), "status", &HTTP_REQUESTS.lock())?;
        let counts = APPENDS.each_ref().map(|count| count.load(Relaxed));
        let bounds = BOUNDS_MS.iter().map(|ms| *ms as f64 / 1e3).chain([f64::MAX]);
        let buckets: Vec<(f64, u64)> = bounds.zip(counts).collect();
        let help = "How long appends took, from the arrival of a batch until a majority had it on stable storage";
        let mut histogram =
            encoder.encode_descriptor("append_duration", help, Some(&Unit::Seconds), MetricType::Histogram)?;
        let sum = APPENDS_US.load(Relaxed) as f64 / 1e6;
        histogram.encode_histogram::<NoLabelSet>(sum, counts.iter().sum(), &buckets, None)
    }
}

fn family<K: Display>(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help): (&str, &str),
    label: &str,
    counts: &BTreeMap<K, u64>,
) -> Result<(), Error> {
    if counts.is_empty() {
        return Ok(());
    }
    let mut family = encoder.encode_descriptor(name, help, None, MetricType::Counter)?;
    counts.iter().try_for_each(|(value, count)| {
        let labels = [(label, value.to_string())];
        ConstCounter::new(*count).encode(family.encode_family(&labels)?)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_belongs_to_the_first_bound_that_it_keeps() {
        let buckets = [0, 1, 2, 3, 30_000, 30_001].map(|ms| bucket(Duration::from_millis(ms)));
        assert_eq!(buckets, [0, 0, 1, 2, 13, 14]);
    }
}
