//! Command failures: the error line or JSON object, and the exit code.

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use quorate_cluster_config::visible;
use serde_json::json;

use crate::output::{Format, count, readable_json};

const FAILED: u8 = 1;
const USAGE: u8 = 2;

/// The reason why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// An error of the SDK. Its message says what failed and why.
    #[error("{0}")]
    Client(#[from] quorate::Error),
    /// The same, with a message whose remedy is a command.
    #[error("{1}")]
    Explained(Box<quorate::Error>, String),
    /// The SDK could not deliver a record.
    #[error("{0}")]
    Produce(#[from] quorate::ProduceError),
    /// The cluster did not respond in time, and the SDK's own timeout had not fired.
    #[error("{what} timed out after {}, raise --timeout or check the cluster with `quorate cluster health`", humantime::format_duration(*.timeout))]
    Timeout {
        /// The operation that timed out.
        what: String,
        /// The timeout that elapsed.
        timeout: Duration,
    },
    /// A line of the input could not be sent.
    #[error("line {number} of {input}: {source}")]
    Line {
        /// The line's number, from 1.
        number: u64,
        /// The input's name.
        input: String,
        /// The reason why it could not be sent.
        source: Box<quorate::ProduceError>,
    },
    /// `produce` stopped before the end of its input.
    #[error("{source}; {} acknowledged before that{besides}", records(*.acknowledged))]
    Partial {
        /// The acknowledged records before the first one that was not.
        acknowledged: u64,
        /// More about the other records; usually empty.
        besides: String,
        /// The reason why `produce` stopped.
        source: Box<Failure>,
    },
    /// A transaction failed, or its outcome is unknown.
    #[error("{source}{advice}")]
    Transaction {
        /// The error of the SDK.
        source: Box<quorate::TransactionError>,
        /// The next step; may be empty.
        advice: String,
    },
    /// `produce --atomic` failed without any effect.
    #[error("{0}; no records were committed")]
    Uncommitted(Box<Failure>),
    /// Nothing listens at any of the servers.
    #[error("cannot reach the cluster, {0}, correct --server or start a cluster with `quorate local start`")]
    Unreachable(String),
    /// Any other failure, as one line: what failed, why, and what to do.
    #[error("{0}")]
    Message(String),
    /// Arguments that are each valid but cannot be combined.
    #[error("{0}")]
    Usage(String),
    /// Standard output cannot be written.
    #[error("cannot write to standard output, {0}")]
    Output(io::Error),
}

impl Failure {
    /// A failure with this line as its message.
    pub(crate) fn message(line: impl Into<String>) -> Self {
        Self::Message(line.into())
    }

    /// Reports the failure on stderr and returns the exit code. If the reader of stdout has closed the pipe, it has all
    /// it wanted: then this reports nothing and returns success.
    pub(crate) fn report(&self, format: Format) -> ExitCode {
        if self.is_closed_pipe() {
            return ExitCode::SUCCESS;
        }
        let message = one_line(&self.to_string());
        let line = match format {
            Format::Json if !matches!(self, Self::Usage(_)) => {
                let error =
                    json!({ "error": { "message": message, "code": self.code(), "retryable": self.is_retryable() } });
                readable_json(&error.to_string())
            }
            // Errors in the command line are always plain text, like those of clap.
            _ => format!("quorate: {}", visible(&message, "\t")),
        };
        // If stderr is closed, the failure cannot be reported.
        let _ = writeln!(io::stderr(), "{line}");
        ExitCode::from(if matches!(self, Self::Usage(_)) { USAGE } else { FAILED })
    }

    /// Whether the reader of stdout has closed the pipe.
    pub(crate) fn is_closed_pipe(&self) -> bool {
        matches!(self, Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe)
    }

    /// Whether the cluster rejected the request with this code.
    pub(crate) fn is(&self, code: quorate::ErrorCode) -> bool {
        matches!(self, Self::Client(error) if error.code() == Some(code))
    }

    fn code(&self) -> Option<String> {
        let code = match self {
            Self::Client(error) => error.code(),
            Self::Explained(error, _) => error.code(),
            Self::Produce(error) => error.code(),
            Self::Line { source, .. } => source.code(),
            Self::Transaction { source, .. } => source.code(),
            Self::Partial { source, .. } | Self::Uncommitted(source) => return source.code(),
            _ => None,
        };
        code.map(|code| format!("{code:?}"))
    }

    pub(crate) fn is_retryable(&self) -> bool {
        match self {
            Self::Client(error) => error.is_retryable(),
            Self::Explained(error, _) => error.is_retryable(),
            Self::Produce(error) => error.is_retryable(),
            Self::Line { source, .. } => source.is_retryable(),
            Self::Transaction { source, .. } => source.is_retryable(),
            Self::Partial { source, .. } | Self::Uncommitted(source) => source.is_retryable(),
            Self::Timeout { .. } | Self::Unreachable(_) => true,
            Self::Message(_) | Self::Usage(_) | Self::Output(_) => false,
        }
    }
}

fn records(acknowledged: u64) -> String {
    let verb = if acknowledged == 1 { "was" } else { "were" };
    format!("{} {verb}", count(acknowledged, "record"))
}

/// Prints clap's output: help and version to stdout with exit code 0, errors to stderr with exit code 2.
pub(crate) fn usage_exit(usage: &clap::Error) -> ExitCode {
    // If the pipe is closed, the help has no reader.
    let _ = usage.print();
    ExitCode::from(if usage.use_stderr() { USAGE } else { 0 })
}

/// Prints a warning to stderr; the command continues.
pub(crate) fn warn(message: &str) {
    let _ = writeln!(io::stderr(), "quorate: warning: {}", visible(&one_line(message), "\t"));
}

/// Warns that the output may lack records. Scripts test for the prefix, so it must not change.
pub(crate) fn warn_of_incomplete(message: &str) {
    warn(&format!("incomplete: {message}"));
}

/// Prints a note to stderr, since stdout is for results only.
pub(crate) fn note(message: &str) {
    let _ = writeln!(io::stderr(), "{}", visible(message, "\t"));
}

/// The text without its line breaks. Messages of nodes may have some, and are easier to read without `\n` in them.
fn one_line(text: &str) -> String {
    text.split(['\n', '\r']).map(str::trim).filter(|part| !part.is_empty()).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_is_always_one_line() {
        assert_eq!(one_line("first\n  second\r\n\nthird"), "first second third");
    }
}
