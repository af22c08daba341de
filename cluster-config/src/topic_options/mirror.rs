//! The rules of mirrored topics. The metadata state machine runs this code, so its results must never change.

use std::collections::BTreeSet;

use super::{
    MIRROR_OVERRIDES, MIRROR_SOURCE, RETENTION_BYTES, RETENTION_MS, TopicOptionChanges, TopicOptionError, TopicOptions,
};
use crate::TopicName;

impl TopicOptionChanges {
    /// Returns true if these changes follow the source of a mirror. A copier names that source, so that its changes
    /// fail once the topic is promoted.
    #[must_use]
    pub fn are_copied(&self) -> bool {
        self.sets(MIRROR_SOURCE) && !self.resets_others()
    }
}

impl TopicOptions {
    /// Returns true if the topic is a mirror that has not been promoted.
    #[must_use]
    pub fn is_mirror(&self) -> bool {
        self.get(MIRROR_SOURCE).is_some()
    }

    /// Returns the options that a mirror does not take from its source.
    pub fn mirror_overrides(&self) -> impl Iterator<Item = &str> {
        self.get(MIRROR_OVERRIDES).into_iter().flat_map(|names| names.split(','))
    }

    /// Returns true if the topic is a mirror that deletes records when its source does, instead of applying its own
    /// retention: its records arrived later than in the source.
    #[must_use]
    pub fn follows_source_retention(&self) -> bool {
        let has_own = self.mirror_overrides().any(|name| [RETENTION_MS, RETENTION_BYTES].contains(&name));
        self.is_mirror() && !self.is_protected() && !has_own
    }

    /// Rejects an `action`, such as "write to it", if the topic is a mirror.
    ///
    /// # Errors
    /// The message for the user.
    pub fn check_not_mirror(&self, topic: &TopicName, action: &str) -> Result<(), String> {
        if !self.is_mirror() {
            return Ok(());
        }
        Err(format!(
            "topic {topic} is a read-only mirror; to {action}, first run `quorate mirror promote --from HOST:PORT \
             {topic}`"
        ))
    }

    /// Returns the changes that take effect on an existing topic with these options. In a mirror, what a user sets
    /// overrides the source until it is reset. `also_set` names the options that the same request sets in another way.
    ///
    /// # Errors
    /// If they change `mirror.source`.
    pub fn effective_changes<'a>(
        &'a self,
        changes: &'a TopicOptionChanges,
        also_set: impl Iterator<Item = &'a str>,
    ) -> Result<TopicOptionChanges, TopicOptionError> {
        if changes.iter().any(|(name, value)| name == MIRROR_SOURCE && value != self.get(MIRROR_SOURCE)) {
            let is_mirror = self.is_mirror();
            return Err(if is_mirror {
                TopicOptionError::MirrorSource
            } else {
                TopicOptionError::NotMirrored(MIRROR_SOURCE)
            });
        }
        if !self.is_mirror() {
            return Ok(changes.clone());
        }
        if changes.are_copied() {
            return Ok(self.mirror_overrides().fold(changes.clone(), TopicOptionChanges::without));
        }
        let listed = changes.iter().find(|(name, _)| *name == MIRROR_OVERRIDES);
        let mut overrides: BTreeSet<&str> = match listed {
            Some((_, names)) => names.into_iter().flat_map(|names| names.split(',')).collect(),
            None => self.mirror_overrides().collect(),
        };
        // A tool that replaces all options repeats those that it does not change.
        overrides.retain(|name| !changes.resets_others() || changes.sets(name));
        for (name, value) in changes.iter().filter(|(name, _)| ![MIRROR_OVERRIDES, MIRROR_SOURCE].contains(name)) {
            if value.is_none() {
                overrides.remove(name);
            } else if !changes.resets_others() || value != self.get(name) {
                overrides.insert(name);
            }
        }
        overrides.extend(also_set);
        let names = (!overrides.is_empty()).then(|| Vec::from_iter(overrides).join(","));
        let mut effective = changes.clone().without(MIRROR_OVERRIDES);
        effective.extend([(MIRROR_OVERRIDES.to_owned(), names)]);
        Ok(effective)
    }

    /// Returns the options that a mirror has after its promotion.
    #[must_use]
    pub fn promoted(mut self) -> Self {
        self.put(MIRROR_SOURCE, None);
        self.put(MIRROR_OVERRIDES, None);
        self
    }
}
