//! `report.html`: a summary of a run and its results in a single self-contained file.

mod chart;
mod page;

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{
    nemesis::{Entry, in_force},
    verdict::Verdict,
};
use crate::{
    checker::{self, Missing},
    history::{Operation, PartitionKey},
};
use chart::{Bar, Chart, Line, Mark};

/// The number of columns for the rate and the latencies.
const BINS: usize = 240;
/// The maximum number of points of a chart. If there are more, evenly chosen ones are drawn.
const POINTS_MAX: usize = 2_000;

/// A change of a partition's leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(super) struct Led {
    /// Nanoseconds since the run began.
    pub(super) at_ns: u64,
    pub(super) partition: PartitionKey,
    pub(super) term: u64,
    pub(super) node: u64,
}

/// The data for a report.
#[derive(Debug)]
pub(super) struct Material<'a> {
    pub(super) verdict: &'a Verdict,
    pub(super) history: &'a [Operation],
    pub(super) journal: &'a [Entry],
    /// Ordered by time.
    pub(super) leaders: &'a [Led],
}

/// The report as HTML.
pub(super) fn html(material: &Material<'_>) -> String {
    let end_ns = material.history.iter().map(|operation| operation.completed_ns).max().unwrap_or(1).max(1);
    let mut charts = vec![rate(material, end_ns), latencies(material, end_ns), faults(material, end_ns)];
    charts.push(leaders(material, end_ns));
    let lost = checker::missing(material.history);
    charts.push(losses(&lost, end_ns));
    for partition in concerned(material, &lost) {
        charts.push(offsets(material, partition, &lost, end_ns));
    }
    page::render(material.verdict, &charts)
}

fn bin(at_ns: u64, end_ns: u64) -> usize {
    ((at_ns as f64 / end_ns as f64) * BINS as f64).min((BINS - 1) as f64) as usize
}

fn acknowledged(history: &[Operation]) -> impl Iterator<Item = (&Operation, u64)> {
    history.iter().filter_map(|operation| Some((operation, operation.call.acknowledged()?)))
}

fn rate(material: &Material<'_>, end_ns: u64) -> Chart {
    let mut counts = vec![0.0; BINS];
    let per_second = BINS as f64 / (end_ns as f64 / 1e9);
    for (operation, _) in acknowledged(material.history) {
        counts[bin(operation.completed_ns, end_ns)] += per_second;
    }
    Chart::lines("Acknowledged writes per second", end_ns, vec![Line::filled("acknowledged", "a", counts)])
}

fn latencies(material: &Material<'_>, end_ns: u64) -> Chart {
    let mut times: Vec<Vec<u64>> = vec![Vec::new(); BINS];
    for (operation, _) in acknowledged(material.history) {
        times[bin(operation.invoked_ns, end_ns)].push(operation.completed_ns - operation.invoked_ns);
    }
    times.iter_mut().for_each(|times| times.sort_unstable());
    let percentile = |percent: usize| -> Vec<f64> {
        let at = |count: usize| (count * percent / 100).min(count.saturating_sub(1));
        times.iter().map(|times| times.get(at(times.len())).map_or(0.0, |ns| *ns as f64 / 1e6)).collect()
    };
    let lines = vec![Line::plain("p99", "b", percentile(99)), Line::plain("p50", "a", percentile(50))];
    Chart::logarithmic("Latency of acknowledged writes by send time, ms", end_ns, lines)
}

fn faults(material: &Material<'_>, end_ns: u64) -> Chart {
    let mut bars = Vec::new();
    for (entry, healed_ns) in in_force(material.journal) {
        bars.push(Bar {
            lane: entry.kind.name().to_owned(),
            from_ns: entry.at_ns,
            to_ns: healed_ns.min(end_ns),
            class: "fault".to_owned(),
            title: format!("fault {}: {}", entry.fault, entry.detail),
        });
    }
    Chart::lanes("Faults", end_ns, bars)
}

fn leaders(material: &Material<'_>, end_ns: u64) -> Chart {
    let mut by_partition: BTreeMap<PartitionKey, Vec<Led>> = BTreeMap::new();
    for led in material.leaders {
        by_partition.entry(led.partition).or_default().push(*led);
    }
    let mut bars = Vec::new();
    for (partition, leds) in by_partition {
        for (at, led) in leds.iter().enumerate() {
            bars.push(Bar {
                lane: format!("{}/{}", partition.topic, partition.index),
                from_ns: led.at_ns,
                to_ns: leds.get(at + 1).map_or(end_ns, |next| next.at_ns),
                class: format!("node n{}", led.node % 8),
                title: format!("{partition}: node {} in term {}", led.node, led.term),
            });
        }
    }
    Chart::lanes("Leaders: one color per node, one boundary per term", end_ns, bars)
}

fn losses(lost: &[Missing], end_ns: u64) -> Chart {
    let bars = thinned(lost.iter().collect()).map(|lost| Bar {
        lane: format!("{}/{}", lost.partition.topic, lost.partition.index),
        from_ns: lost.sent_ns,
        to_ns: lost.sent_ns,
        class: "bad".to_owned(),
        title: format!("{} at offset {}", lost.value, lost.offset),
    });
    Chart::lanes("Lost and unseen records by send time", end_ns, bars.collect())
}

/// At most `POINTS_MAX` points, evenly chosen.
fn thinned<T>(points: Vec<T>) -> impl Iterator<Item = T> {
    let every = points.len().div_ceil(POINTS_MAX).max(1);
    points.into_iter().step_by(every)
}

/// The partitions with anomalies or missing records.
fn concerned(material: &Material<'_>, lost: &[Missing]) -> BTreeSet<PartitionKey> {
    let examples = material.verdict.anomalies.iter().flat_map(|(_, found)| &found.examples);
    examples.map(|example| example.partition).chain(lost.iter().map(|lost| lost.partition)).collect()
}

/// Offsets over time: the acknowledged ones, the missing ones among them, and other anomalies.
fn offsets(material: &Material<'_>, partition: PartitionKey, lost: &[Missing], end_ns: u64) -> Chart {
    let mark = |at_ns, offset: u64, class: &str, title: String| Mark {
        at_ns,
        value: offset as f64,
        class: class.to_owned(),
        title,
    };
    // When each offset was first acknowledged.
    let mut times: BTreeMap<u64, u64> = BTreeMap::new();
    for (operation, offset) in acknowledged(material.history).filter(|(operation, _)| operation.partition == partition)
    {
        times.entry(offset).or_insert(operation.completed_ns);
    }
    let all = times.iter().map(|(offset, at_ns)| mark(*at_ns, *offset, "ok", String::new()));
    let mut marks: Vec<Mark> = thinned(all.collect()).collect();
    let gone: Vec<&Missing> = lost.iter().filter(|lost| lost.partition == partition).collect();
    marks
        .extend(thinned(gone).map(|lost| mark(lost.sent_ns, lost.offset, "bad", format!("{} is missing", lost.value))));
    for (kind, found) in material.verdict.anomalies.iter() {
        for example in found.examples.iter().filter(|example| example.partition == partition) {
            let Some(offset) = example.offset else { continue };
            let at_ns = times.range(offset..).next().map_or(end_ns, |(_, at_ns)| *at_ns);
            marks.push(mark(at_ns, offset, "bad", format!("{kind}: {}", example.detail)));
        }
    }
    Chart::marks(&format!("Offsets acknowledged in {partition}; anomalies in red"), end_ns, marks)
}

#[cfg(test)]
mod tests;
