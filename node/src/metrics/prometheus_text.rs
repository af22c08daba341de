//! The Prometheus text format 0.0.4, for scrapers that do not read OpenMetrics.

/// Converts OpenMetrics text. The samples are the same, but the older format has no units and no end marker, and it
/// names a counter with the suffix `_total` of its samples.
pub(crate) fn from_open_metrics(open_metrics: &str) -> String {
    let mut text = String::with_capacity(open_metrics.len());
    let mut help = "";
    for line in open_metrics.split_inclusive('\n') {
        if let Some(described) = line.strip_prefix("# HELP ") {
            help = described.split_once(' ').map_or("\n", |(_, help)| help);
        } else if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|typed| typed.split_once(' ')) {
            let suffix = if kind == "counter\n" { "_total" } else { "" };
            text.extend(["# HELP ", name, suffix, " ", help, "# TYPE ", name, suffix, " ", kind]);
        } else if !line.starts_with('#') {
            text.push_str(line);
        }
    }
    text
}
