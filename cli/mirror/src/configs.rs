//! Translates the configs of a topic in the source into the options of its mirror. Pure functions.

use std::{collections::BTreeMap, time::Duration};

use quorate::{
    TopicConfig, TopicOptionChanges, TopicOptions,
    topic_options::{
        CLEANUP_POLICY, DELETE_RETENTION_MS, MIN_INSYNC_REPLICAS, MIRROR_OVERRIDES, MIRROR_SOURCE, PROTECTED,
        REMOTE_STORAGE_ENABLE, RETENTION_BYTES, RETENTION_MS, TopicOption,
    },
};
use quorate_kafka_client::Config;

use crate::identity::SourceId;

/// The configs that describe the replicas of the source.
const OF_REPLICAS: [&str; 3] =
    [MIN_INSYNC_REPLICAS, "follower.replication.throttled.replicas", "leader.replication.throttled.replicas"];

/// The configs of a topic in the source, including those that it has from its brokers.
#[derive(Clone, Debug, Default)]
pub(crate) struct SourceConfigs {
    /// The values that the mirror should have, in canonical form.
    values: BTreeMap<&'static str, String>,
    /// The configs that someone has chosen and that are not copied, as `NAME=VALUE`.
    pub(crate) omitted: Vec<String>,
}

impl SourceConfigs {
    pub(crate) fn new(configs: &[Config]) -> Self {
        let mut copied = Self::default();
        for Config { name, value, is_default, is_of_topic } in configs {
            if [MIRROR_SOURCE, MIRROR_OVERRIDES].contains(&name.as_str()) {
                continue;
            }
            let option = TopicOption::named(name).ok().filter(|option| !OF_REPLICAS.contains(&option.name));
            let parsed = option.and_then(|option| option.parse(value).ok());
            // Most clusters have a default for the replicas of all their topics.
            let is_chosen = if OF_REPLICAS.contains(&name.as_str()) { *is_of_topic } else { !is_default };
            if parsed.is_none() && is_chosen {
                copied.omitted.push(format!("{name}={value}"));
            }
            let value = parsed.or_else(|| option?.default.map(str::to_owned));
            copied.values.extend(option.map(|option| option.name).zip(value));
        }
        copied
    }

    /// Returns the time for which the source keeps a tombstone, if it compacts the topic.
    pub(crate) fn tombstone_retention(&self) -> Option<Duration> {
        self.values.get(CLEANUP_POLICY).filter(|policy| policy.contains("compact"))?;
        // A source that does not say so may remove them at once.
        let ms = self.values.get(DELETE_RETENTION_MS).and_then(|ms| ms.parse().ok());
        Some(Duration::from_millis(ms.unwrap_or(0)))
    }

    /// Returns the options of a new mirror with `config`.
    pub(crate) fn for_creation(
        &self,
        source: &SourceId,
        config: &TopicConfig,
        overrides: &TopicOptionChanges,
    ) -> TopicOptionChanges {
        let keeps_all = overrides.iter().any(|(name, value)| name == PROTECTED && value == Some("true"));
        let mut options = overrides.clone().set(MIRROR_SOURCE, source);
        for (name, value) in self.values(keeps_all).filter(|(name, _)| !overrides.names(name)) {
            // Some kinds of topics lose a retention that is not set explicitly.
            if is_retention(name) || differs(TopicOptions::EMPTY, config, name, value) {
                options = options.set(name, value);
            }
        }
        let names: Vec<_> = overrides.iter().map(|(name, _)| name).collect();
        if names.is_empty() { options } else { options.set(MIRROR_OVERRIDES, names.join(",")) }
    }

    /// Returns the options of an existing mirror that have to change.
    pub(crate) fn changes(&self, options: &TopicOptions, config: &TopicConfig) -> TopicOptionChanges {
        let is_override = |name: &str| options.mirror_overrides().any(|listed| listed == name);
        let is_fixed = |name: &str| is_override(name) || name == REMOTE_STORAGE_ENABLE && options.is_tiered();
        let values = self.values(options.is_protected() && is_override(PROTECTED));
        let changed = values.filter(|(name, value)| !is_fixed(name) && differs(options, config, name, value));
        changed.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).collect()
    }

    /// A mirror that is protected only here `keeps_all` records, so it does not get the retention of the source.
    fn values(&self, keeps_all: bool) -> impl Iterator<Item = (&str, &str)> {
        let values = self.values.iter().map(|(name, value)| (*name, value.as_str()));
        values.filter(move |(name, _)| !keeps_all || !is_retention(name))
    }
}

fn is_retention(name: &str) -> bool {
    [RETENTION_MS, RETENTION_BYTES].contains(&name)
}

fn differs(options: &TopicOptions, config: &TopicConfig, name: &str, value: &str) -> bool {
    let current = TopicOption::named(name).ok().and_then(|option| options.value(option, config));
    current.is_none_or(|current| current.value != value)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn source(chosen: &[(&str, &str)]) -> SourceConfigs {
        let config = |name: &str, value: &str, is_default: bool| Config {
            name: name.into(),
            value: value.into(),
            is_default,
            is_of_topic: !is_default,
        };
        let defaults = [("retention.ms", "604800000"), ("retention.bytes", "-1"), ("message.format.version", "3.0")];
        let defaults = defaults.iter().map(|(name, value)| config(name, value, true));
        let configs: Vec<_> = defaults.chain(chosen.iter().map(|(name, value)| config(name, value, false))).collect();
        SourceConfigs::new(&configs)
    }

    fn created(configs: &SourceConfigs, overrides: &TopicOptionChanges) -> (TopicOptions, TopicConfig) {
        let mut config = TopicConfig::default();
        let mut options = TopicOptions::default();
        let changes = configs.for_creation(&SourceId::new("a b", 7), &config, overrides);
        options.apply(&changes.checked().unwrap(), &mut config).unwrap();
        assert!(configs.changes(&options, &config).is_empty());
        (options, config)
    }

    #[test]
    fn chosen_configs_that_cannot_be_copied_are_reported() {
        let chosen = [
            ("cleanup.policy", "compact"),
            ("min.insync.replicas", "3"),
            ("max.message.bytes", "99999999"),
            ("confluent.tier.enable", "true"),
            ("mirror.source", "other/1"),
        ];
        let configs = source(&chosen);
        assert_eq!(
            configs.omitted,
            ["min.insync.replicas=3", "max.message.bytes=99999999", "confluent.tier.enable=true"]
        );
        let (options, config) = created(&configs, &TopicOptionChanges::new());
        assert!(options.is_compacted() && options.follows_source_retention() && options.max_message_bytes().is_none());
        assert_eq!((config.retention_bytes, SourceId::of(&options)), (None, SourceId::new("a b", 7)));
    }

    #[test]
    fn overrides_outlast_changes_in_the_source() {
        let overrides = TopicOptionChanges::new().set("retention.ms", "5000");
        let (options, config) = created(&source(&[]), &overrides);
        assert!(!options.follows_source_retention());
        let changes = source(&[("retention.ms", "9000"), ("segment.ms", "60000")]).changes(&options, &config);
        assert_eq!(changes, TopicOptionChanges::new().set("segment.ms", "60000"));
    }

    #[test]
    fn a_mirror_that_is_protected_only_here_keeps_all_records() {
        let (_, config) = created(&source(&[]), &TopicOptionChanges::new().protected());
        assert_eq!((config.retention_time, config.retention_bytes), (None, None));
        let (_, config) = created(&source(&[("protected", "true")]), &TopicOptionChanges::new());
        assert_eq!(config.retention_time, Some(Duration::from_secs(604_800)));
    }
}
