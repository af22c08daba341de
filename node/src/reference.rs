//! Tests that `docs/reference/metrics.md` and `docs/reference/errors.md` match the code. `make expectations`
//! regenerates both.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::{fmt::Write, fs, path::PathBuf};

use prometheus_client::metrics::MetricType;
use quorate_protocol::{ApiError, ErrorCode};

use crate::metrics::{catalog::SECTIONS, topics::SERIES_MAX};

const GENERATED: &str = "This page is generated from the source code; do not edit it.";

fn path(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").join(name)
}

#[test]
fn the_metrics_reference_matches_the_catalog() {
    let mut page = format!(
        "# Metrics\n\n{GENERATED}\n\nEach node serves its metrics at `/metrics` on its HTTP port, in the OpenMetrics text format, or in the \
         Prometheus text format 0.0.4\nif the `Accept` header prefers `text/plain`. \
         [Monitoring](../operations/operating.md#monitoring) describes\nalerts and dashboards. Counters restart at zero with the process. A metric with \
         labels appears once it has a series. A node exports at most\n{SERIES_MAX} series for topics and consumer groups.\n"
    );
    for (section, metrics) in SECTIONS {
        write!(page, "\n## {section}\n\n| metric | type | labels | description |\n|---|---|---|---|\n").unwrap();
        for metric in *metrics {
            let suffix = match metric.kind {
                MetricType::Counter => "_total",
                MetricType::Histogram => "_seconds",
                _ => "",
            };
            let labels: Vec<_> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
            let name = metric.name;
            let kind = metric.kind.as_str();
            let labels = labels.join(", ");
            let help = metric.help;
            writeln!(page, "| `quorate_{name}{suffix}` | {kind} | {labels} | {help} |").unwrap();
        }
    }
    snapbox::assert_data_eq!(page, snapbox::Data::read_from(&path("docs/reference/metrics.md"), None).raw());
}

/// Returns the doc comment of a variant.
fn description(source: &str, code: ErrorCode) -> String {
    let (before, _) = source.split_once(&format!("\n    {code:?},\n")).unwrap();
    let mut lines: Vec<_> = before.lines().rev().map_while(|line| line.strip_prefix("    /// ")).collect();
    lines.reverse();
    lines.join(" ")
}

#[test]
fn the_error_reference_matches_the_codes() {
    let mut page = format!(
        "# Error codes\n\n{GENERATED}\n\nThe same code appears as `ErrorCode` in the SDK, as `code` in the errors of `quorate --output json` \
         and of the HTTP API, and as the `code`\nlabel of `quorate_refusals_total`. The message of an error gives the cause and the next step.\n\n\
         * *Retryable* means that the same request may succeed later. The SDK retries it until its timeout.\n\
         * *Outcome* is `none` if the request changed nothing, and `unknown` if it may have taken effect.\n\
         * *HTTP* is the status and the problem type, without its prefix `urn:quorate:problem:`.\n\
         * *Kafka* is the usual equivalent. Some Kafka APIs return a more specific code, such as `TOPIC_AUTHORIZATION_FAILED`.\n\n\
         ## Cluster errors\n\n| code | description | retryable | outcome | HTTP | Kafka |\n|---|---|---|---|---|---|\n"
    );
    let source = fs::read_to_string(path("sdk/protocol/src/error.rs")).unwrap();
    // A variant is encoded as its index.
    let mut codes: Vec<ErrorCode> =
        (0_u32..).map_while(|index| bincode::deserialize(&index.to_le_bytes()).ok()).collect();
    codes.sort_by_key(|code| format!("{code:?}"));
    for code in codes {
        let error = ApiError::new(code, "");
        let retryable = if error.is_retryable() { "yes" } else { "no" };
        let outcome = if error.has_no_side_effects() { "none" } else { "unknown" };
        let (status, kind) = quorate_http::problem_type(code);
        let kafka = quorate_node_kafka::error_code(code);
        let status = status.as_u16();
        let description = description(&source, code);
        writeln!(page, "| `{code:?}` | {description} | {retryable} | {outcome} | {status} `{kind}` | `{kafka}` |")
            .unwrap();
    }
    page += "\n## Errors of the HTTP API only\n\n| status | problem type | description |\n|---|---|---|\n";
    for (status, kind, description) in quorate_http::HTTP_ONLY_PROBLEMS {
        writeln!(page, "| {} | `{kind}` | {description} |", status.as_u16()).unwrap();
    }
    page += "\n## Exit codes\n\nSee [CLI conventions](../getting-started.md#cli-conventions).\n";
    snapbox::assert_data_eq!(page, snapbox::Data::read_from(&path("docs/reference/errors.md"), None).raw());
}
