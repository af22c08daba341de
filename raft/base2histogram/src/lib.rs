//! A no-op replacement for the crate of the same name, which provides openraft's histograms.
//!
//! openraft uses the histograms to count how many messages and entries it handles at a time. It updates them several
//! times per message and group, Quorate never reads them, and no setting disables them. With hundreds of busy
//! partitions, these counters are never in the CPU caches: they cost a twelfth of a node's CPU time, and about 30 KiB
//! of memory per replica.
//!
//! This crate provides only the parts that openraft uses. They record nothing.

use std::fmt;

/// A histogram that records nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Histogram<T = ()>(std::marker::PhantomData<T>);

impl Histogram {
    /// Creates an empty histogram.
    #[must_use]
    pub const fn new() -> Self {
        Self(std::marker::PhantomData)
    }

    /// Discards a value.
    #[inline]
    pub const fn record(&mut self, _: u64) {}

    /// Discards a repeated value.
    #[inline]
    pub const fn record_n(&mut self, _: u64, _: u64) {}

    /// Returns all-zero percentiles.
    #[must_use]
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats::default()
    }
}

/// Percentiles; all zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say which")]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("not counted")
    }
}

/// An empty chart of histograms.
#[derive(Clone, Copy, Debug, Default)]
pub struct AsciiChart;

impl AsciiChart {
    /// Creates an empty histogram.
    #[must_use]
    pub const fn new() -> Self {
        Self
    }

    /// Ignores the histogram.
    #[must_use]
    pub fn add(self, _: &str, _: Histogram) -> Self {
        self
    }

    /// Returns the chart unchanged.
    #[must_use]
    pub const fn detailed(self) -> Self {
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ok(())
    }
}
