//! The settings that are not part of [`NodeConfig`](crate::NodeConfig), which cannot get new fields.

use std::{ops::RangeInclusive, path::PathBuf, time::Duration};

use serde::{Deserialize, Deserializer, de::IntoDeserializer};

use crate::bounds::{self, OutOfBounds};
use crate::text::duration;

const OFF: &str = "off";
const REBUILD_AFTER: &str = "healing.rebuild_after";
/// Default of `healing.rebuild_after`: longer than the reboot of a machine.
const REBUILD_AFTER_DEFAULT: Duration = Duration::from_secs(15 * 60);
/// Bounds of `healing.rebuild_after`.
const REBUILD_AFTER_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_secs(30 * 86_400);

/// Further settings of a node. [`NodeConfig::load_extended`](crate::NodeConfig::load_extended) loads them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ExtendedConfig {
    /// The response to failed nodes.
    pub healing: HealingConfig,
    /// A directory on which a separate file system must be mounted, or the node does not start. Without it, a node
    /// whose volume is not mounted finds an empty data directory, and joins as a new node.
    pub required_mount: Option<PathBuf>,
}

/// Settings for the response to failed nodes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct HealingConfig {
    /// The time for which a node must be down, or unable to store records, before its replicas are rebuilt on other
    /// nodes. `off` disables rebuilds, and the rejoining of damaged nodes. The value of the metadata leader applies, so
    /// use the same one on all nodes. Default 15 min, bounds 10 s to 30 days.
    #[serde(deserialize_with = "duration_or_off")]
    pub rebuild_after: Option<Duration>,
}

impl Default for HealingConfig {
    fn default() -> Self {
        Self { rebuild_after: Some(REBUILD_AFTER_DEFAULT) }
    }
}

fn duration_or_off<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Duration>, D::Error> {
    let text = String::deserialize(deserializer)?;
    (text != OFF).then(|| duration::deserialize(text.into_deserializer())).transpose()
}

impl ExtendedConfig {
    /// The top-level keys of these settings.
    pub(crate) const SECTIONS: [&str; 2] = ["healing", "required_mount"];

    /// Returns each key with its value.
    pub(crate) fn settings(&self) -> Vec<(&'static str, String)> {
        vec![
            (REBUILD_AFTER, self.healing.rebuild_after.map_or_else(|| OFF.to_owned(), duration::format)),
            ("required_mount", self.required_mount.iter().map(|path| path.display().to_string()).collect()),
        ]
    }

    pub(crate) fn validate(&self) -> Result<(), OutOfBounds> {
        let check = |time| bounds::check(REBUILD_AFTER, time, &REBUILD_AFTER_BOUNDS, duration::format);
        self.healing.rebuild_after.map_or(Ok(()), check)
    }
}
