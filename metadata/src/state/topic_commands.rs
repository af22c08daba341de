//! Chooses the command that creates or alters a topic with options.
//!
//! The node that receives a request checks the options here, against its table and the level of the cluster. The state
//! machine does not consult the table, so builds with different tables apply a command alike.
//!
//! Below the level of topic options, the older commands express the options that a topic would report anyway: retention
//! within the bounds of [`TopicConfig`], and defaults.

use quorate_cluster_config::{
    NodeId, TopicConfig, TopicId, TopicName, TopicOptionChanges, TopicOptions,
    topic_options::{
        ARCHIVE_LEVEL, CLEANUP_POLICY, KEY_STREAMS_LEVEL, MIRROR_LEVEL, REMOTE_STORAGE_ENABLE, RETENTION_BYTES,
        RETENTION_MS, TopicOption, TopicOptionError,
    },
};

use super::{LevelTooLow, MetadataState, TopicAlteration, levels::COMPACTION, topics::TOPIC_OPTIONS};
use crate::command::MetadataCommand;

/// The reason why there is no command for a request.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TopicCommandError {
    /// An option is invalid.
    #[error(transparent)]
    Option(#[from] TopicOptionError),
    /// Not all nodes support an option yet.
    #[error("cannot set {name} yet: {cause}")]
    Level {
        /// The option.
        name: String,
        /// The level that it needs.
        cause: LevelTooLow,
    },
}

impl TopicAlteration {
    /// Expresses checked `changes` as part of this alteration of a topic with `config`, without storing options.
    ///
    /// # Errors
    /// The name of an option that the topic would not report as set.
    pub fn including<'a>(&self, changes: &'a TopicOptionChanges, config: &TopicConfig) -> Result<Self, &'a str> {
        let mut wanted = self.of(config);
        // Whatever this rejects is also a difference below.
        drop(TopicOptions::default().apply(changes, &mut wanted));
        let is_changed = |name| changes.resets_others() || changes.names(name);
        let alteration = Self {
            retention_time: self.retention_time.or(is_changed(RETENTION_MS).then_some(wanted.retention_time)),
            retention_bytes: self.retention_bytes.or(is_changed(RETENTION_BYTES).then_some(wanted.retention_bytes)),
            ..self.clone()
        };
        TopicOptions::EMPTY.first_difference(changes, &alteration.of(config)).map_or(Ok(alteration), Err)
    }
}

impl MetadataState {
    /// Returns the command that creates a topic with options, which take precedence over `config`.
    ///
    /// # Errors
    /// If an option is invalid, or needs a higher level.
    pub fn topic_creation(
        &self,
        name: TopicName,
        mut config: TopicConfig,
        options: &TopicOptionChanges,
        live: Vec<NodeId>,
    ) -> Result<MetadataCommand, TopicCommandError> {
        let options = options.checked()?;
        TopicOptions::default().apply(&options, &mut config)?;
        if self.stores(&options) {
            self.check_option_levels(&options)?;
            return Ok(MetadataCommand::CreateTopicWithOptions { name, config, options, live });
        }
        TopicOptions::EMPTY.first_difference(&options, &config).map_or(Ok(()), |name| self.check_option_level(name))?;
        Ok(MetadataCommand::CreateTopic { name, config, live })
    }

    /// Returns the command that changes a topic and its options.
    ///
    /// # Errors
    /// If an option is invalid, needs a higher level, or stands for a field that `alteration` changes too.
    pub fn topic_alteration(
        &self,
        topic: TopicId,
        name: TopicName,
        mut alteration: TopicAlteration,
        options: &TopicOptionChanges,
        live: Vec<NodeId>,
    ) -> Result<MetadataCommand, TopicCommandError> {
        let options = options.checked()?;
        if let Some(repeated) = alteration.option_names().find(|name| options.names(name)) {
            return Err(TopicOptionError::Repeated(repeated.to_owned()).into());
        }
        if self.stores(&options) {
            self.check_option_levels(&options)?;
            return Ok(MetadataCommand::AlterTopicWithOptions { topic, name, alteration, options, live });
        }
        if let Some(row) = self.topic(topic) {
            TopicOptions::default().apply(&options, &mut alteration.of(&row.config))?;
            match alteration.including(&options, &row.config) {
                Ok(including) => alteration = including,
                Err(name) => self.check_option_level(name)?,
            }
        }
        Ok(MetadataCommand::AlterTopic { topic, name, alteration, live })
    }

    /// Returns true if the cluster cannot store all options yet, although all of its nodes support them.
    #[must_use]
    pub fn awaits_topic_options(&self) -> bool {
        [TOPIC_OPTIONS, COMPACTION, KEY_STREAMS_LEVEL, ARCHIVE_LEVEL, MIRROR_LEVEL]
            .into_iter()
            .any(|level| self.level() < level && self.level_within_reach() >= Some(level))
    }

    fn stores(&self, options: &TopicOptionChanges) -> bool {
        !options.is_empty() && self.level() >= TOPIC_OPTIONS
    }

    fn check_option_levels(&self, options: &TopicOptionChanges) -> Result<(), TopicCommandError> {
        for (name, value) in options.iter() {
            self.check_option_level(name)?;
            if name == CLEANUP_POLICY && value.is_some_and(|policy| policy.contains("compact")) {
                let checked = self.require_level(COMPACTION, "compacted topics");
                checked.map_err(|cause| TopicCommandError::Level { name: name.to_owned(), cause })?;
            }
            if name == REMOTE_STORAGE_ENABLE && value == Some("true") {
                let checked = self.require_level(ARCHIVE_LEVEL, "tiered topics");
                checked.map_err(|cause| TopicCommandError::Level { name: name.to_owned(), cause })?;
            }
        }
        Ok(())
    }

    fn check_option_level(&self, name: &str) -> Result<(), TopicCommandError> {
        let checked = self.require_level(TopicOption::named(name)?.level, "topic options");
        checked.map(drop).map_err(|cause| TopicCommandError::Level { name: name.to_owned(), cause })
    }
}
