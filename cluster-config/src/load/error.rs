//! Errors from loading the settings of a node.

use std::io;
use std::path::PathBuf;

use super::Origin;
use crate::{EncodingError, NodeConfigError};

/// An error from loading the settings of a node. Each message is one line that says what to do.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {}: {source}; check the path and its permissions", path.display())]
    FileUnreadable {
        /// The file.
        path: PathBuf,
        /// The operating system error.
        source: io::Error,
    },
    /// The file is not text.
    #[error("cannot read the configuration file {}: {source}", path.display())]
    FileNotText {
        /// The file.
        path: PathBuf,
        /// The decoding error.
        source: EncodingError,
    },
    /// The file is not valid TOML.
    #[error("{}:{line}:{column}: not valid TOML: {message}; correct the file", path.display())]
    FileSyntax {
        /// The file.
        path: PathBuf,
        /// The line of the first error, starting at 1.
        line: usize,
        /// The column of the first error, in characters, starting at 1.
        column: usize,
        /// The message of the parser.
        message: String,
    },
    /// A key in the file or the flags is not a setting.
    #[error("unknown setting {key:?} in {origin}: remove it or use one of {known}")]
    UnknownKey {
        /// The dotted key.
        key: String,
        /// The source that contains the key.
        origin: Origin,
        /// The dotted keys of all settings, separated by commas.
        known: String,
    },
    /// An environment variable begins with `QUORATE_` but is not a setting.
    #[error("unknown environment variable {variable}: unset it or use one of {known}")]
    UnknownVariable {
        /// The variable.
        variable: String,
        /// The variables of all settings, separated by commas.
        known: String,
    },
    /// The value of an environment variable is not UTF-8.
    #[error("environment variable {variable} is not valid UTF-8: set it to a UTF-8 value")]
    VariableNotUtf8 {
        /// The variable.
        variable: String,
    },
    /// A required setting was not given.
    #[error("{key} is not set: pass {flag}, set {variable}, or add {key} to the configuration file")]
    Missing {
        /// The dotted key.
        key: &'static str,
        /// Its flag.
        flag: String,
        /// Its environment variable.
        variable: String,
    },
    /// A value does not have the type of the setting.
    #[error("{key} from {origin} is not valid: {reason}")]
    Invalid {
        /// The dotted key.
        key: String,
        /// The source of the value.
        origin: Origin,
        /// The value that was found, and what was expected.
        reason: String,
    },
    /// The settings fail validation.
    #[error("{source} ({origins})")]
    Rule {
        /// The validation error.
        source: NodeConfigError,
        /// The origins of the settings involved.
        origins: String,
    },
}
