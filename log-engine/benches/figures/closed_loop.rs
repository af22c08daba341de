//! Producers with a fixed number of batches in flight. Each appends a new batch when one is acknowledged.
//!
//! One thread runs all producers. On a machine with few cores, one thread each would measure the scheduler.

use std::{
    sync::mpsc::channel,
    time::{Duration, Instant},
};

use super::{support::Producer, table::microseconds};

/// The acknowledged appends.
#[derive(Debug, Default)]
pub(crate) struct Acknowledged {
    pub(crate) count: usize,
    /// Bytes of batches.
    pub(crate) bytes: u64,
    /// From the first append to the last acknowledgement.
    pub(crate) elapsed: Duration,
    /// The latency of each append in microseconds, by producer.
    pub(crate) latencies: Vec<Vec<f64>>,
}

impl Acknowledged {
    pub(crate) fn mib_per_second(&self) -> f64 {
        self.bytes as f64 / f64::from(1 << 20) / self.elapsed.as_secs_f64()
    }
}

/// Appends while `go_on` returns true, then waits for the rest. `go_on` gets the number of acknowledged batches.
pub(crate) fn closed_loop(
    producers: &mut [Producer],
    in_flight: usize,
    go_on: impl Fn(usize, Duration) -> bool,
) -> Acknowledged {
    let (sender, acknowledgements) = channel();
    let append = |at: usize, producer: &mut Producer| {
        let sender = sender.clone();
        let asked = Instant::now();
        producer.append(1, Box::new(move |result| drop(sender.send((at, asked.elapsed(), result)))));
    };
    let start = Instant::now();
    let mut outcome = Acknowledged { latencies: vec![Vec::new(); producers.len()], ..Acknowledged::default() };
    for (at, producer) in producers.iter_mut().enumerate() {
        (0..in_flight).for_each(|_| append(at, producer));
    }
    let mut open = producers.len() * in_flight;
    while open > 0 {
        let (at, latency, result) = acknowledgements.recv().unwrap();
        result.unwrap();
        outcome.count += 1;
        outcome.bytes += producers[at].batch.len() as u64;
        outcome.latencies[at].push(microseconds(latency));
        if go_on(outcome.count, start.elapsed()) { append(at, &mut producers[at]) } else { open -= 1 }
    }
    outcome.elapsed = start.elapsed();
    outcome
}
