//! The request metrics that exist before the node has joined a cluster: errors, HTTP responses and append durations.

use std::{collections::BTreeMap, sync::atomic::Ordering::Relaxed};

use parking_lot::Mutex;
use quorate_node_broker::counters::{APPEND_BOUNDS_MS, COUNTERS};

use super::{
    catalog,
    samples::{Samples, Value},
};

static HTTP_REQUESTS: Mutex<BTreeMap<u16, u64>> = Mutex::new(BTreeMap::new());

/// Counts a response of the HTTP port.
pub(crate) fn count_http_response(status: u16) {
    *HTTP_REQUESTS.lock().entry(status).or_default() += 1;
}

pub(super) fn collect(samples: &mut Samples) {
    for (code, count) in COUNTERS.errors.lock().iter() {
        samples.add(&catalog::REFUSALS, &[code], *count);
    }
    for (status, count) in HTTP_REQUESTS.lock().iter() {
        samples.add(&catalog::HTTP_REQUESTS, &[&status.to_string()], *count);
    }
    let bounds = APPEND_BOUNDS_MS.iter().map(|ms| *ms as f64 / 1e3);
    let counts = COUNTERS.append_durations.each_ref().map(|count| count.load(Relaxed));
    let sum_us = COUNTERS.append_durations_us.load(Relaxed);
    samples.add(&catalog::APPEND_DURATION, &[], Value::durations(sum_us, bounds, &counts));
}
