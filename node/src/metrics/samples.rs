//! The values of one scrape, and their encoding in the OpenMetrics text format.

use std::{fmt::Error, ptr};

use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, text},
    metrics::MetricType,
    registry::{Registry, Unit},
};

use super::catalog::Metric;

/// The value of one series.
#[derive(Debug)]
pub(super) enum Value {
    Integer(u64),
    Float(f64),
    /// A histogram of durations in seconds: their sum, and the upper bound and count of each bucket.
    Durations(f64, Vec<(f64, u64)>),
}

impl From<u64> for Value {
    fn from(value: u64) -> Self {
        Self::Integer(value)
    }
}

impl From<f64> for Value {
    fn from(value: f64) -> Self {
        Self::Float(value)
    }
}

impl Value {
    /// Builds a histogram. `counts` has one more element than `bounds`, for the bucket without an upper bound.
    pub(super) fn durations(sum_us: u64, bounds: impl Iterator<Item = f64>, counts: &[u64]) -> Self {
        Self::Durations(sum_us as f64 / 1e6, bounds.chain([f64::INFINITY]).zip(counts.iter().copied()).collect())
    }

    fn encode(&self, kind: MetricType, to: &mut MetricEncoder<'_>) -> Result<(), Error> {
        match (self, kind) {
            (Self::Integer(value), MetricType::Counter) => to.encode_counter::<NoLabelSet, _, u64>(value, None),
            (Self::Float(value), MetricType::Counter) => to.encode_counter::<NoLabelSet, _, u64>(value, None),
            (Self::Integer(value), _) => to.encode_gauge(value),
            (Self::Float(value), _) => to.encode_gauge(value),
            (Self::Durations(sum, buckets), _) => {
                let count = buckets.iter().map(|(_, count)| count).sum();
                to.encode_histogram::<NoLabelSet>(*sum, count, buckets, None)
            }
        }
    }
}

/// The label values and the value of one series.
type Series = (Vec<String>, Value);

/// The series of one scrape, by metric.
#[derive(Debug, Default)]
pub(super) struct Samples(Vec<(&'static Metric, Vec<Series>)>);

impl Samples {
    /// Adds a series. `labels` are the values of the metric's labels, in their order.
    pub(super) fn add(&mut self, metric: &'static Metric, labels: &[&str], value: impl Into<Value>) {
        debug_assert_eq!(labels.len(), metric.labels.len(), "the labels of {}", metric.name);
        self.declare(metric).push((labels.iter().map(|label| (*label).to_owned()).collect(), value.into()));
    }

    /// Lists a metric even if it has no series.
    pub(super) fn declare(&mut self, metric: &'static Metric) -> &mut Vec<Series> {
        let index = self.0.iter().rposition(|(known, _)| ptr::eq(*known, metric)).unwrap_or_else(|| {
            self.0.push((metric, Vec::new()));
            self.0.len() - 1
        });
        let (_, series) = &mut self.0[index];
        series
    }

    pub(super) fn render(self) -> String {
        let mut registry = Registry::with_prefix("quorate");
        registry.register_collector(Box::new(self));
        let mut text = String::new();
        match text::encode(&mut text, &registry) {
            Ok(()) => text,
            // Writing to a string does not fail.
            Err(error) => format!("# {error}\n"),
        }
    }
}

impl Collector for Samples {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), Error> {
        for (metric, series) in &self.0 {
            let unit = matches!(metric.kind, MetricType::Histogram).then_some(&Unit::Seconds);
            let mut family = encoder.encode_descriptor(metric.name, metric.help, unit, metric.kind)?;
            for (values, value) in series {
                let labels: Vec<_> = metric.labels.iter().copied().zip(values.iter().map(String::as_str)).collect();
                if labels.is_empty() {
                    value.encode(metric.kind, &mut family)?;
                } else {
                    value.encode(metric.kind, &mut family.encode_family(&labels)?)?;
                }
            }
        }
        Ok(())
    }
}
