//! Selects how input lines become records, according to `--format`.

use bytes::Bytes;
use quorate::limits::RECORD_BYTES_MAX;
use quorate::{Header, PartitionIndex, ProducerRecord};

use super::json;
use super::line::{LineParser, now_ms};
use crate::error::Failure;

/// A value of `--format`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum InputFormat {
    Lines,
    Json,
}

impl InputFormat {
    /// Returns the format that `--format` and `--json-values` select together.
    pub(crate) fn select(format: Option<Self>, has_json_values: bool) -> Result<Option<Self>, Failure> {
        match format {
            Some(Self::Lines) if has_json_values => {
                Err(Failure::Usage("--json-values cannot be combined with --format lines, omit one".to_owned()))
            }
            _ => Ok(format.or(has_json_values.then_some(Self::Json))),
        }
    }
}

/// A parser for one of the input formats.
#[derive(Debug)]
pub(super) enum Parser {
    Lines(LineParser),
    Json {
        /// Overrides the partition of each record.
        partition: Option<PartitionIndex>,
        /// Added after the headers of each record.
        headers: Vec<Header>,
        has_json_values: bool,
    },
}

impl Parser {
    /// Returns the length of the longest line that can be a record.
    pub(super) fn line_bytes_max(&self, record_bytes_max: usize) -> usize {
        match self {
            Self::Lines(parser) => record_bytes_max + parser.separator.as_ref().map_or(0, Vec::len),
            Self::Json { .. } => json::EXPANSION_MAX * record_bytes_max.max(RECORD_BYTES_MAX),
        }
    }

    /// Returns the record of a line, or `None` for a blank line between JSON objects.
    pub(super) fn record(&mut self, line: Bytes) -> Result<Option<ProducerRecord>, String> {
        match self {
            Self::Lines(parser) => Ok(Some(parser.record(line).into())),
            Self::Json { .. } if line.trim_ascii().is_empty() => Ok(None),
            Self::Json { partition, headers, has_json_values } => {
                let line = if *has_json_values { quorate_views::quote_json_value(line) } else { line };
                let mut parsed = json::record(&line, now_ms())?;
                parsed.partition = partition.or(parsed.partition);
                parsed.record.headers.extend_from_slice(headers);
                Ok(Some(parsed))
            }
        }
    }

    /// Returns warnings about lines that were accepted but look like a mistake.
    pub(super) fn remarks(&self) -> Vec<String> {
        match self {
            Self::Lines(parser) => parser.remarks(),
            Self::Json { .. } => Vec::new(),
        }
    }
}
