//! A request to set and reset options.

use serde::{Deserialize, Serialize};

use super::{MAX_COMPACTION_LAG_MS, MIN_COMPACTION_LAG_MS, TopicOption, TopicOptionError};

/// Changes of the options of a topic, which are applied together or not at all.
///
/// ```
/// # use quorate_cluster_config::TopicOptionChanges;
/// let changes = TopicOptionChanges::new().set("max.message.bytes", 65_536).reset("segment.ms");
/// assert!(changes.checked().is_ok());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicOptionChanges {
    resets_others: bool,
    /// `None` resets the option.
    values: Vec<(String, Option<String>)>,
}

impl TopicOptionChanges {
    /// Returns changes that change nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets an option.
    #[must_use]
    pub fn set(mut self, name: impl Into<String>, value: impl ToString) -> Self {
        self.values.push((name.into(), Some(value.to_string())));
        self
    }

    /// Sets `cleanup.policy` to `compact`: the topic keeps the latest record of each key, and retention does not apply.
    #[must_use]
    pub fn compacted(self) -> Self {
        self.set(super::CLEANUP_POLICY, "compact")
    }

    /// Sets `index.keys`: the topic gets an index by key.
    #[must_use]
    pub fn index_keys(self) -> Self {
        self.set(super::INDEX_KEYS, true)
    }

    /// Sets `protected`: the topic rejects deletion, trims and a shorter retention, and has no default retention
    /// limits.
    #[must_use]
    pub fn protected(self) -> Self {
        self.set(super::PROTECTED, true)
    }

    /// Makes the topic tiered: a replica keeps at least these many bytes or the records of this time on disk, whichever
    /// is less. Older records are read from the archive. `None` is no limit.
    #[must_use]
    pub fn tiered(self, time: Option<std::time::Duration>, bytes: Option<u64>) -> Self {
        let limit = |value: Option<u128>| value.map_or(-1, |value| i64::try_from(value).unwrap_or(i64::MAX));
        self.set(super::REMOTE_STORAGE_ENABLE, true)
            .set(super::LOCAL_RETENTION_MS, limit(time.map(|time| time.as_millis())))
            .set(super::LOCAL_RETENTION_BYTES, limit(bytes.map(u128::from)))
    }

    /// Removes the change of an option.
    #[must_use]
    pub fn without(mut self, name: &str) -> Self {
        self.values.retain(|(named, _)| named != name);
        self
    }

    /// Resets an option to its default.
    #[must_use]
    pub fn reset(mut self, name: impl Into<String>) -> Self {
        self.values.push((name.into(), None));
        self
    }

    /// Resets all options that these changes do not set, including retention and the segment size, but not
    /// `archive`, `index.keys`, `mirror.*`, `protected`, and `remote.storage.enable` once it is true.
    #[must_use]
    pub fn reset_others(self) -> Self {
        Self { resets_others: true, ..self }
    }

    /// Returns true if the options that are not named are reset.
    #[must_use]
    pub fn resets_others(&self) -> bool {
        self.resets_others
    }

    /// Returns true if there are no changes.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        !self.resets_others && self.values.is_empty()
    }

    /// Returns true if the option is set or reset by name.
    #[must_use]
    pub fn names(&self, name: &str) -> bool {
        self.iter().any(|(named, _)| named == name)
    }

    /// Returns true if the option gets a value.
    #[must_use]
    pub fn sets(&self, name: &str) -> bool {
        self.iter().any(|(named, value)| named == name && value.is_some())
    }

    /// Returns the named options with their new values; `None` for a reset.
    pub fn iter(&self) -> impl Iterator<Item = (&str, Option<&str>)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_deref()))
    }

    /// Checks the changes against the table, and returns them with their values in canonical form.
    ///
    /// # Errors
    /// For the first option that is unknown, repeated, or has a value that is invalid or not supported, and if
    /// the compaction lags contradict each other.
    pub fn checked(&self) -> Result<Self, TopicOptionError> {
        let mut checked = Self { resets_others: self.resets_others, values: Vec::new() };
        for (name, value) in self.iter() {
            let option = TopicOption::named(name)?;
            if checked.names(name) {
                return Err(TopicOptionError::Repeated(name.to_owned()));
            }
            checked.values.push((name.to_owned(), value.map(|value| option.parse(value)).transpose()?));
        }
        check_lags(|wanted| checked.iter().find(|(name, _)| *name == wanted)?.1)?;
        Ok(checked)
    }
}

/// Checks that the minimum compaction lag does not exceed the maximum. `value` looks an option up.
pub(super) fn check_lags<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Result<(), TopicOptionError> {
    match [MIN_COMPACTION_LAG_MS, MAX_COMPACTION_LAG_MS].map(|name| value(name)?.parse().ok()) {
        [Some(min), Some(max)] if min > max => Err(TopicOptionError::LagsReversed { min, max }),
        _ => Ok(()),
    }
}

/// Adds names with their new values; `None` resets an option.
impl Extend<(String, Option<String>)> for TopicOptionChanges {
    fn extend<I: IntoIterator<Item = (String, Option<String>)>>(&mut self, values: I) {
        self.values.extend(values);
    }
}

/// Collects names with their new values; `None` resets an option.
impl FromIterator<(String, Option<String>)> for TopicOptionChanges {
    fn from_iter<I: IntoIterator<Item = (String, Option<String>)>>(values: I) -> Self {
        Self { resets_others: false, values: values.into_iter().collect() }
    }
}
