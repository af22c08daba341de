//! The reasons why the copy of a partition has to begin again, or stop.

use quorate::{
    ErrorCode,
    mirror::{MirrorProblem, Severity},
};
use quorate_kafka_client::Error as SourceError;

/// The reason why an attempt to copy a partition has ended.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum Interruption {
    /// Another copier, or an earlier attempt of the same append, has moved the end of the partition.
    #[error("another copier is writing")]
    Conflict,
    /// The source is behind the copy. A former leader may be, but only for a while.
    #[error("{0}; if that persists, {REMEDY}")]
    Behind(String),
    #[error("{}", .0.message)]
    Problem(MirrorProblem),
}

/// What to do about a copy that differs from its source.
const REMEDY: &str = "promote the mirror with --force to keep it, or delete it to copy the topic again";

impl Interruption {
    pub(crate) fn new(severity: Severity, message: impl Into<String>) -> Self {
        Self::Problem(MirrorProblem { severity, message: message.into() })
    }

    /// The source no longer has records that were copied.
    pub(crate) fn diverged(evidence: &str) -> Self {
        Self::new(Severity::Final, format!("{evidence}, so the source has lost or replaced copied records; {REMEDY}"))
    }

    pub(crate) fn problem(&self) -> Option<MirrorProblem> {
        match self {
            Self::Conflict => None,
            Self::Behind(_) => Some(MirrorProblem { severity: Severity::Stopped, message: self.to_string() }),
            Self::Problem(problem) => Some(problem.clone()),
        }
    }
}

impl From<SourceError> for Interruption {
    fn from(error: SourceError) -> Self {
        // The next attempt finds out at which end of the log the offset is missing.
        let is_out_of_range = error.is_offset_out_of_range();
        // The same settings have worked before, and a broker that is starting may reject them.
        let is_of_connection = matches!(error, SourceError::Tls { .. } | SourceError::Login { .. });
        let is_transient = is_out_of_range || is_of_connection || error.is_retryable() && !error.is_unknown_topic();
        let severity = if is_transient { Severity::Transient } else { Severity::Stopped };
        Self::new(severity, error.to_string())
    }
}

impl From<quorate::Error> for Interruption {
    fn from(error: quorate::Error) -> Self {
        match error.code() {
            Some(ErrorCode::EndOffsetMismatch) => Self::Conflict,
            _ if error.is_retryable() => Self::new(Severity::Transient, error.to_string()),
            _ => Self::new(Severity::Stopped, error.to_string()),
        }
    }
}
