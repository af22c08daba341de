//! Merges the sources of settings. Each source overrides the earlier ones.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;

use figment::Figment;
use figment::providers::Serialized;

use super::{ConfigError, Loaded, Origin, Setting, file, flag_name, is_service_link, variable_name};
use crate::{ExtendedConfig, FOREIGN_VARIABLES, NodeConfig, NodeConfigError, Resources, visible};

/// The merged values of the sources added so far.
///
/// Invariant: `origins` and `values` have the same keys, and all of them are settings.
pub(super) struct Layers {
    values: Figment,
    origins: BTreeMap<&'static str, Origin>,
    keys: Vec<&'static str>,
}

impl Layers {
    /// Begins without any source: only defaults apply.
    pub(super) fn new() -> Self {
        let settings = NodeConfig::new("").settings().into_iter().chain(ExtendedConfig::default().settings());
        let keys = settings.map(|(key, _)| key).collect();
        Self { values: Figment::new(), origins: BTreeMap::new(), keys }
    }

    /// Adds the settings of a TOML file.
    pub(super) fn add_file(&mut self, path: &Path) -> Result<(), ConfigError> {
        let table = file::read(path)?;
        let origin = Origin::File(path.to_owned());
        for key in file::keys(&table) {
            let key = self.known_key(&key, &origin)?;
            self.origins.insert(key, origin.clone());
        }
        self.merge(Serialized::defaults(table));
        Ok(())
    }

    /// Adds the setting of an environment variable. Ignores variables that are not meant for the node.
    pub(super) fn add_variable(&mut self, name: &OsStr, value: &OsStr) -> Result<(), ConfigError> {
        let name = name.to_string_lossy();
        if !name.starts_with("QUORATE_") || FOREIGN_VARIABLES.contains(&name.as_ref()) {
            return Ok(());
        }
        let Some(key) = self.keys.iter().copied().find(|key| variable_name(key) == name) else {
            if is_service_link(&name, &value.to_string_lossy()) {
                return Ok(());
            }
            let known = self.keys.iter().map(|key| variable_name(key)).collect::<Vec<_>>().join(", ");
            return Err(ConfigError::UnknownVariable { variable: visible(&name, "").into_owned(), known });
        };
        let variable = name.into_owned();
        let Some(value) = value.to_str() else {
            return Err(ConfigError::VariableNotUtf8 { variable });
        };
        self.add_text(key, value, Origin::Env(variable));
        Ok(())
    }

    /// Adds the setting of a flag.
    pub(super) fn add_flag(&mut self, key: &str, value: &str) -> Result<(), ConfigError> {
        let origin = Origin::Flag(flag_name(key));
        let key = self.known_key(key, &origin)?;
        self.add_text(key, value, origin);
        Ok(())
    }

    /// Validates the settings and returns them with their origins.
    pub(super) fn into_loaded(self, resources: Option<Resources>) -> Result<(Loaded, ExtendedConfig), ConfigError> {
        if !self.origins.contains_key("data_dir") {
            let key = "data_dir";
            return Err(ConfigError::Missing { key, flag: flag_name(key), variable: variable_name(key) });
        }
        // Lossy, because values of flags and variables are text even if the setting is a number.
        let extended: ExtendedConfig = self.values.extract_lossy().map_err(|error| self.invalid(error))?;
        extended.validate().map_err(|bounds| self.broken(bounds.into()))?;
        let mut values: figment::value::Dict = self.values.extract().map_err(|error| self.invalid(error))?;
        values.retain(|key, _| !ExtendedConfig::SECTIONS.contains(&key));
        let mut config: NodeConfig =
            Figment::from(Serialized::defaults(values)).extract_lossy().map_err(|error| self.invalid(error))?;
        if let Some(resources) = resources {
            resources.adapt(&mut config, |key| !self.origins.contains_key(key));
        }
        config.validate().map_err(|rule| self.broken(rule))?;
        let setting = |(key, value)| Setting { key, value, origin: self.origin(key) };
        let settings = config.settings().into_iter().chain(extended.settings()).map(setting).collect();
        Ok((Loaded { config, settings }, extended))
    }

    fn add_text(&mut self, key: &'static str, value: &str, origin: Origin) {
        self.merge(Serialized::default(key, value));
        self.origins.insert(key, origin);
    }

    fn merge(&mut self, provider: impl figment::Provider) {
        self.values = std::mem::take(&mut self.values).merge(provider);
    }

    fn known_key(&self, key: &str, origin: &Origin) -> Result<&'static str, ConfigError> {
        self.keys.iter().copied().find(|known| *known == key).ok_or_else(|| ConfigError::UnknownKey {
            key: key.to_owned(),
            origin: origin.clone(),
            known: self.keys.join(", "),
        })
    }

    fn origin(&self, key: &str) -> Origin {
        self.origins.get(key).cloned().unwrap_or_default()
    }

    /// Finds the setting of an error. The path of the error may lead into its value, such as to an element of a list.
    fn invalid(&self, error: figment::Error) -> ConfigError {
        let path = error.path.join(".");
        let about = |key: &&str| path.strip_prefix(*key).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'));
        let key = self.keys.iter().copied().find(about).unwrap_or(&path);
        ConfigError::Invalid {
            key: key.to_owned(),
            origin: self.origin(key),
            reason: visible(&error.kind.to_string(), "").into_owned(),
        }
    }

    fn broken(&self, rule: NodeConfigError) -> ConfigError {
        let origins = rule.keys().into_iter().map(|key| format!("{key}: {}", self.origin(key)));
        ConfigError::Rule { origins: origins.collect::<Vec<_>>().join(", "), source: rule }
    }
}
