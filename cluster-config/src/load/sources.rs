//! The sources of a node's settings.

use std::ffi::OsString;
use std::path::PathBuf;

/// Environment variables that begin with `QUORATE_` but are not settings of a node. They belong to the command line
/// `quorate` and to the log filter. Loading ignores them.
pub const FOREIGN_VARIABLES: &[&str] =
    &["QUORATE_SERVER", "QUORATE_CONTEXT", "QUORATE_TOKEN", "QUORATE_LOG_FILTER", "QUORATE_NODE_BIN"];

/// The sources of a node's settings besides the defaults. Empty by default.
///
/// ```
/// # use quorate_cluster_config::{NodeConfig, Sources};
/// let flags = vec![("data_dir".to_owned(), "/var/lib/quorate".to_owned())];
/// let sources = Sources { flags, ..Sources::default() };
/// assert_eq!(NodeConfig::load(&sources)?.config, NodeConfig::new("/var/lib/quorate"));
/// # Ok::<(), quorate_cluster_config::ConfigError>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sources {
    /// The path of a TOML file, which must exist.
    pub file: Option<PathBuf>,
    /// Environment variables, as name and value. Names that do not begin with `QUORATE_`, the [`FOREIGN_VARIABLES`],
    /// and service variables ([`is_service_link`](crate::is_service_link)) are ignored.
    pub variables: Vec<(OsString, OsString)>,
    /// Settings from the command line: dotted key and value, such as `("log.writer_threads", "4")`. If a key is
    /// repeated, the last value wins.
    pub flags: Vec<(String, String)>,
}

impl Sources {
    /// Adds the current environment of this process.
    #[must_use]
    pub fn with_process_environment(mut self) -> Self {
        let ours = |name: &OsString| name.as_encoded_bytes().starts_with(b"QUORATE_");
        self.variables = std::env::vars_os().filter(|(name, _)| ours(name)).collect();
        self
    }
}
