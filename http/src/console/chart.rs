//! Charts of recent history: SVG lines, HTML labels, and a data table.
//!
//! Labels are outside the SVG so that they stay readable in a narrow chart. Only attributes and classes are used,
//! because the content security policy forbids inline styles.

use std::fmt::Write;

use maud::{Markup, html};

use super::display::{rate, size};

/// The size of the SVG view box. The page scales it.
const WIDTH: f64 = 600.0;
const HEIGHT: f64 = 100.0;

/// The unit of a chart's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Count,
    Bytes,
}

/// A line.
#[derive(Clone, Debug)]
pub(super) struct Series<'a> {
    /// The label.
    pub(super) name: &'a str,
    /// Evenly spaced values, oldest first; `None` where there is no sample.
    pub(super) values: &'a [Option<f64>],
}

/// A chart with one or two lines from `from` until now.
pub(super) fn chart(title: &str, from: &str, series: &[Series<'_>], unit: Unit) -> Markup {
    let greatest = series.iter().flat_map(|series| series.values).flatten().copied().fold(0.0, f64::max);
    let top = unit.top(greatest);
    let show = |value| unit.show(value);
    html! {
        figure.chart {
            figcaption {
                (title)
                @if let [Series { values: [.., Some(last)], .. }] = series { strong { (show(*last)) } }
            }
            div.up aria-hidden="true" { span { (show(top)) } span { (show(top / 2.0)) } span { "0" } }
            svg viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) preserveAspectRatio="none" role="img" aria-label=(title) {
                @for height in [0.0, HEIGHT / 2.0, HEIGHT] { line.grid x1="0" x2=(WIDTH) y1=(height) y2=(height) {} }
                @for (at, series) in series.iter().enumerate() {
                    g {
                        title { (series.name) }
                        @if at == 0 { path.area d=(path(series.values, top, true)) {} }
                        path.line.second[at > 0] d=(path(series.values, top, false)) {}
                    }
                }
            }
            div.along aria-hidden="true" { span { (from) } span { "now" } }
            (numbers(series, unit))
        }
    }
}

/// Renders the data as a table of at most 15 rows, as an accessible alternative to the lines.
fn numbers(series: &[Series<'_>], unit: Unit) -> Markup {
    const ROWS: usize = 15;
    let length = series.iter().map(|series| series.values.len()).max().unwrap_or_default();
    let part = length.div_ceil(ROWS).max(1);
    html! {
        details {
            summary { "Data table" }
            table {
                thead { tr { th scope="col" { "Minutes ago" } @for series in series { th.n scope="col" { (series.name) } } } }
                tbody {
                    @for row in (0..length.div_ceil(part)).rev() {
                        tr {
                            th scope="row" { (length.div_ceil(part) - 1 - row) }
                            @for series in series {
                                td.n { @if let Some(mean) = mean(series.values.chunks(part).nth(row).unwrap_or_default()) { (unit.show(mean)) } }
                            }
                        }
                    }
                }
            }
        }
    }
}

/// Renders a sparkline for a table row.
pub(super) fn spark(values: &[Option<f64>]) -> Markup {
    let greatest = values.iter().flatten().copied().fold(0.0, f64::max);
    html! {
        svg.spark viewBox=(format!("0 0 {WIDTH} {HEIGHT}")) preserveAspectRatio="none" aria-hidden="true" {
            @if greatest > 0.0 { path.area d=(path(values, greatest, true)) {} path.line d=(path(values, greatest, false)) {} }
        }
    }
}

/// Returns the mean of the available samples.
pub(super) fn mean(values: &[Option<f64>]) -> Option<f64> {
    let (sum, count) = values.iter().flatten().fold((0.0, 0_u32), |(sum, count), value| (sum + value, count + 1));
    (count > 0).then(|| sum / f64::from(count))
}

impl Unit {
    fn show(self, value: f64) -> String {
        match self {
            Self::Count => rate(value),
            Self::Bytes => size(value as u64),
        }
    }

    /// Returns the round number at which the scale ends.
    fn top(self, greatest: f64) -> f64 {
        // Avoid half a byte as the midpoint of the scale.
        let greatest = if self == Self::Bytes { greatest.max(2.0) } else { greatest };
        let mut unit = 1.0;
        while self == Self::Bytes && greatest / unit > 1_000.0 {
            unit *= 1_024.0;
        }
        let power = unit * 10_f64.powf((greatest / unit).max(1.0).log10().floor());
        [1.0, 2.0, 4.0, 6.0, 8.0].iter().map(|step| step * power).find(|top| *top >= greatest).unwrap_or(10.0 * power)
    }
}

/// The line through the values, with gaps where there are none. With `closed`, the area below it.
fn path(values: &[Option<f64>], top: f64, closed: bool) -> String {
    let step = WIDTH / values.len().saturating_sub(1).max(1) as f64;
    let mut path = String::with_capacity(values.len() * 10);
    for (run, first) in runs(values) {
        let x = |at: usize| (first + at) as f64 * step;
        for (at, value) in run.iter().flatten().enumerate() {
            let command = if at == 0 { 'M' } else { 'L' };
            _ = write!(path, "{command}{:.1} {:.1}", x(at), HEIGHT * (1.0 - (value / top).clamp(0.0, 1.0)));
        }
        if closed {
            _ = write!(path, "L{:.1} {HEIGHT}L{:.1} {HEIGHT}Z", x(run.len() - 1), x(0));
        }
    }
    path
}

/// Returns the gap-free runs of values, each with its start index.
fn runs(values: &[Option<f64>]) -> impl Iterator<Item = (&[Option<f64>], usize)> {
    let mut at = 0;
    values.chunk_by(|one, next| one.is_some() == next.is_some()).filter_map(move |run| {
        let first = at;
        at += run.len();
        run[0].is_some().then_some((run, first))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_has_gaps_where_nothing_was_measured() {
        let values = [Some(0.0), Some(5.0), None, Some(10.0)];
        assert_eq!(path(&values, 10.0, false), "M0.0 100.0L200.0 50.0M600.0 0.0");
        assert_eq!(
            path(&values, 10.0, true),
            "M0.0 100.0L200.0 50.0L200.0 100L0.0 100ZM600.0 0.0L600.0 100L600.0 100Z"
        );
        assert_eq!(path(&[], 1.0, true), "");
    }

    #[test]
    fn the_scale_ends_at_a_round_number() {
        let counts = [0.0, 0.3, 1.0, 1.1, 4.5, 99.0, 1_234.0].map(|greatest| Unit::Count.top(greatest));
        assert_eq!(counts, [1.0, 1.0, 1.0, 2.0, 6.0, 100.0, 2_000.0]);
        let sizes = [0.0, 900.0, 1_001.0, 3_000.0, 1e6, 2e6].map(|greatest| size(Unit::Bytes.top(greatest) as u64));
        assert_eq!(sizes, ["2 B", "1000 B", "1.0 KiB", "4.0 KiB", "1000 KiB", "2.0 MiB"]);
    }

    #[test]
    fn the_numbers_stand_beside_the_lines() {
        let values: Vec<_> = (0..30).map(|value| Some(f64::from(value))).collect();
        let chart = chart("Records", "15 min ago", &[Series { name: "written", values: &values }], Unit::Count);
        let chart = chart.into_string();
        for part in ["<strong>29</strong>", "<title>written</title>", "<span>40</span>", ">29<", ">0.5<"] {
            assert!(chart.contains(part), "{part} is missing in {chart}");
        }
        assert!(!chart.contains("style"));
    }
}
