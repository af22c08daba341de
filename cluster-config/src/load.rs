//! Loads the settings of a node. Flags take precedence over the environment, then TOML, then defaults.
//!
//! A key has one name in each source: `log.writer_threads` in TOML, `QUORATE_LOG__WRITER_THREADS` in the environment
//! and `--log-writer-threads` as a flag. An unknown name is an error in every source, so that a misspelled setting does
//! not silently keep its default. Only variables that Kubernetes adds for a service named `quorate…` are ignored.
//!
//! The node binary parses the command line, and [`NodeConfig::validate`] checks the values.

mod error;
mod file;
mod layers;
mod origin;
mod service_links;
mod sources;

use crate::{ExtendedConfig, NodeConfig, Resources};
use layers::Layers;

pub use error::ConfigError;
pub use origin::{Origin, flag_name, is_variable_of_node, variable_name};
pub use service_links::is_service_link;
pub use sources::{FOREIGN_VARIABLES, Sources};

/// The validated settings of a node, and the origin of each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loaded {
    /// The settings.
    pub config: NodeConfig,
    /// Every setting once, in the order of the fields of [`NodeConfig`] and [`ExtendedConfig`].
    pub settings: Vec<Setting>,
}

/// One loaded setting, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Setting {
    /// The dotted key, such as `log.writer_threads`.
    pub key: &'static str,
    /// The value in environment variable syntax, such as `128MiB`. If a setting was not given and falls back to another
    /// one, as `advertise` does to `listen`, this is the value of the other setting.
    pub value: String,
    /// The source of the value. [`Origin::Default`] also if the setting falls back to another one.
    pub origin: Origin,
}

impl NodeConfig {
    /// Loads the settings of a node from `sources`, and validates them.
    ///
    /// Reads the file that `sources` names, and nothing else: the environment also comes from `sources`.
    ///
    /// # Errors
    ///
    /// The first problem, as a [`ConfigError`] that names the setting, its origin and what to do.
    pub fn load(sources: &Sources) -> Result<Loaded, ConfigError> {
        Self::load_extended(sources).map(|(loaded, _)| loaded)
    }

    /// Like [`load`](Self::load), but also returns the settings that [`NodeConfig`] has no field for.
    ///
    /// # Errors
    ///
    /// The same as [`load`](Self::load).
    pub fn load_extended(sources: &Sources) -> Result<(Loaded, ExtendedConfig), ConfigError> {
        Self::layers(sources)?.into_loaded(None)
    }

    /// Like [`load_extended`](Self::load_extended), but the defaults of threads, caches, budgets and rates follow the
    /// resources of the machine.
    ///
    /// # Errors
    ///
    /// The same as [`load`](Self::load).
    pub fn load_for(sources: &Sources, resources: Resources) -> Result<(Loaded, ExtendedConfig), ConfigError> {
        Self::layers(sources)?.into_loaded(Some(resources))
    }

    fn layers(sources: &Sources) -> Result<Layers, ConfigError> {
        let mut layers = Layers::new();
        if let Some(path) = &sources.file {
            layers.add_file(path)?;
        }
        for (variable, value) in &sources.variables {
            layers.add_variable(variable, value)?;
        }
        for (key, value) in &sources.flags {
            layers.add_flag(key, value)?;
        }
        Ok(layers)
    }
}
