//! What clients have got from this process: refusals, answers of the HTTP port, and how long their appends took.

use std::{
    collections::BTreeMap,
    fmt::{Display, Error},
    sync::atomic::Ordering::Relaxed,
};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet},
    metrics::{MetricType, counter::ConstCounter},
    registry::Unit,
};
use quorate_node_broker::counters::{APPEND_BOUNDS_MS, COUNTERS};

static HTTP_REQUESTS: Mutex<BTreeMap<u16, u64>> = Mutex::new(BTreeMap::new());

/// Counts an answer of the HTTP port.
pub(crate) fn answered_http(status: u16) {
    *HTTP_REQUESTS.lock().entry(status).or_default() += 1;
}

/// The metrics made of these.
#[derive(Debug)]
pub(super) struct Answers;

impl Collector for Answers {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        let help = "Requests of clients that this node has refused, by the code of the error";
        family(&mut encoder, ("refusals", help), "code", &COUNTERS.errors.lock())?;
        let help = "Requests that the HTTP port has answered, by the status";
        family(&mut encoder, ("http_requests", help), "status", &HTTP_REQUESTS.lock())?;
        let counts = COUNTERS.append_durations.each_ref().map(|count| count.load(Relaxed));
        let bounds = APPEND_BOUNDS_MS.iter().map(|ms| *ms as f64 / 1e3).chain([f64::MAX]);
        let buckets: Vec<(f64, u64)> = bounds.zip(counts).collect();
        let help = "How long appends took, from the arrival of a batch until a majority had it on stable storage";
        let mut histogram =
            encoder.encode_descriptor("append_duration", help, Some(&Unit::Seconds), MetricType::Histogram)?;
        let sum = COUNTERS.append_durations_us.load(Relaxed) as f64 / 1e6;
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
