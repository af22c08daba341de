//! The errors of a properties file.

use std::{fmt::Display, path::PathBuf};

/// The reason a properties file cannot be used. It never quotes a secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot use {}: {}", .path.display(), .problem.0)]
pub struct ConfigError {
    pub(super) path: PathBuf,
    pub(super) problem: Problem,
}

/// The cause and the remedy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Problem(pub(super) String);

impl Problem {
    pub(super) fn of(property: &str, problem: impl Display) -> Self {
        Self(format!("{property}: {problem}"))
    }

    pub(super) fn unsupported_login(property: &str, login: &str) -> Self {
        let advice = "use a PLAIN or SCRAM login or a client certificate, or copy with MirrorMaker";
        Self::of(property, format_args!("{login} is not supported; {advice} (see docs/guides/mirror.md)"))
    }
}
