//! Benchmark results. Benchmarks of other systems can print the same fields for comparison.

use std::time::Duration;

use bytesize::ByteSize;
use hdrhistogram::Histogram;
use serde::Serialize;

use crate::error::Failure;
use crate::output::{View, fields};

/// Latencies of acknowledgments, in microseconds, to three digits.
pub(super) type Latencies = Histogram<u64>;

/// 48 hours: longer than any delivery timeout.
const LATENCY_US_MAX: u64 = 48 * 60 * 60 * 1_000_000;

/// An empty histogram.
pub(super) fn latencies() -> Result<Latencies, Failure> {
    // Fixed bounds, because `saturating_record` clamps to the current bounds even if the histogram could grow.
    Histogram::new_with_bounds(1, LATENCY_US_MAX, 3)
        .map_err(|error| Failure::message(format!("cannot measure latencies, {error}")))
}

/// The result of a run. Megabytes are 10⁶ bytes.
#[derive(Debug, Serialize)]
pub(super) struct Report {
    system: &'static str,
    workload: &'static str,
    messages: u64,
    size_bytes: u64,
    partitions: u32,
    replicas: u32,
    seconds: f64,
    messages_per_s: f64,
    mb_per_s: f64,
    ack_ms: Option<Milliseconds>,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    work: Option<Work>,
}

/// The work done by the cluster during the measurement.
#[derive(Clone, Copy, Debug, Serialize)]
struct Work {
    /// Acknowledgments per second, including those of earlier messages. If this is below the send rate, the cluster is
    /// falling behind.
    acked_per_s: f64,
    /// CPU time of all nodes per acknowledged message.
    #[serde(skip_serializing_if = "Option::is_none")]
    node_cpu_us_per_message: Option<f64>,
}

/// Percentiles of latencies, in milliseconds.
#[derive(Debug, Serialize)]
pub(super) struct Milliseconds {
    p50: f64,
    p99: f64,
    p999: f64,
    max: f64,
}

impl Milliseconds {
    pub(super) fn of(latencies: &Latencies) -> Self {
        let quantile = |quantile| latencies.value_at_quantile(quantile) as f64 / 1e3;
        Self { p50: quantile(0.5), p99: quantile(0.99), p999: quantile(0.999), max: latencies.max() as f64 / 1e3 }
    }

    pub(super) fn text(&self) -> String {
        let Self { p50, p99, p999, max } = self;
        format!("p50 {p50:.2} ms, p99 {p99:.2} ms, p99.9 {p999:.2} ms, max {max:.2} ms")
    }
}

/// The data that a run read or wrote, and the layout of its topic.
#[derive(Clone, Copy, Debug)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    pub(super) messages: u64,
    /// Bytes of all values.
    pub(super) bytes: u64,
    pub(super) partitions: u32,
    pub(super) replicas: u32,
}

impl Report {
    pub(super) fn new(workload: Workload, took: Duration, latencies: Option<&Latencies>) -> Self {
        let Workload { name, messages, bytes, partitions, replicas } = workload;
        // Avoids a division by zero if the run was shorter than the clock's resolution.
        let seconds = took.as_secs_f64().max(1e-9);
        Self {
            system: "quorate",
            workload: name,
            messages,
            size_bytes: bytes.checked_div(messages).unwrap_or(0),
            partitions,
            replicas,
            seconds,
            messages_per_s: messages as f64 / seconds,
            mb_per_s: bytes as f64 / 1e6 / seconds,
            ack_ms: latencies.map(Milliseconds::of),
            work: None,
        }
    }

    /// Adds the number of messages acknowledged during the measurement, and the nodes' CPU time for them.
    pub(super) fn with_work(self, acknowledged: u64, node_time: Option<Duration>) -> Self {
        let per_message = |time: Duration| time.as_secs_f64() * 1e6 / acknowledged.max(1) as f64;
        let work = Work {
            acked_per_s: acknowledged as f64 / self.seconds,
            node_cpu_us_per_message: node_time.map(per_message),
        };
        Self { work: Some(work), ..self }
    }

    /// Acknowledgments per second.
    pub(super) fn acked_per_s(&self) -> f64 {
        self.work.map_or(self.messages_per_s, |work| work.acked_per_s)
    }
}

impl View for Report {
    fn text(&self) -> String {
        let mut text = fields([
            ("Workload", format!("{}, {} messages of {}", self.workload, self.messages, ByteSize(self.size_bytes))),
            ("Topic", format!("{} partitions, replication factor {}", self.partitions, self.replicas)),
            ("Time", format!("{:.3} s", self.seconds)),
            ("Throughput", format!("{:.0} messages/s, {:.1} MB/s", self.messages_per_s, self.mb_per_s)),
        ]);
        if let Some(ack_ms) = &self.ack_ms {
            text += &format!("\nAck         {}", ack_ms.text());
        }
        if let Some(time) = self.work.and_then(|work| work.node_cpu_us_per_message) {
            text += &format!("\nNodes       {time:.1} µs of CPU time per message");
        }
        text
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const WORKLOAD: Workload =
        Workload { name: "produce", messages: 1000, bytes: 1_024_000, partitions: 4, replicas: 3 };

    #[test]
    fn the_json_has_the_fields_that_others_print_too() {
        let mut latencies = latencies().unwrap();
        (0..1_000).for_each(|_| latencies.saturating_record(2_000));
        let report = Report::new(WORKLOAD, Duration::from_secs(2), Some(&latencies));
        assert_eq!(
            serde_json::to_value(&report).unwrap(),
            serde_json::json!({
                "system": "quorate", "workload": "produce", "messages": 1000, "size_bytes": 1024, "partitions": 4,
                "replicas": 3, "seconds": 2.0, "messages_per_s": 500.0, "mb_per_s": 0.512,
                "ack_ms": { "p50": 2.0, "p99": 2.0, "p999": 2.0, "max": 2.0 },
            })
        );
    }

    #[test]
    fn work_counts_for_each_acknowledged_message() {
        let report = Report::new(WORKLOAD, Duration::from_secs(2), None);
        let json = serde_json::to_value(report.with_work(1_250, Some(Duration::from_millis(250)))).unwrap();
        assert_eq!((&json["acked_per_s"], &json["node_cpu_us_per_message"]), (&625.0.into(), &200.0.into()));
        let report = Report::new(WORKLOAD, Duration::from_secs(2), None).with_work(0, None);
        assert_eq!(serde_json::to_value(report).unwrap().get("node_cpu_us_per_message"), None);
    }

    #[test]
    fn what_was_not_measured_is_null() {
        let report = Report::new(Workload { messages: 0, bytes: 0, ..WORKLOAD }, Duration::ZERO, None);
        let json = serde_json::to_value(&report).unwrap();
        assert!(json["ack_ms"].is_null());
        assert_eq!((json["size_bytes"].as_u64(), json["mb_per_s"].as_f64()), (Some(0), Some(0.0)));
    }
}
