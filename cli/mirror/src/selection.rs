//! The topics and the groups that a command applies to.

use quorate::{Name, NamePattern, TopicName, TopicPattern};

/// Patterns of topics and of consumer groups.
#[derive(Clone, Debug)]
pub struct Selection {
    topics: Vec<TopicPattern>,
    groups: Vec<NamePattern>,
    excluded_groups: Vec<NamePattern>,
}

impl Selection {
    /// Selects the topics and the groups that match any pattern. Without patterns for groups, it selects all of them.
    #[must_use]
    pub fn new(topics: Vec<TopicPattern>, groups: Vec<NamePattern>) -> Self {
        Self { topics, groups, excluded_groups: Vec::new() }
    }

    /// Leaves out the groups that match any of these patterns.
    #[must_use]
    pub fn without_groups(self, excluded_groups: Vec<NamePattern>) -> Self {
        Self { excluded_groups, ..self }
    }

    /// Returns true if a pattern matches the name. That is enough to select a topic that is or was a mirror.
    #[must_use]
    pub fn matches(&self, name: &TopicName) -> bool {
        !name.is_system() && self.topics.iter().any(|pattern| pattern.holds(name))
    }

    /// Returns true if a topic is selected even if it was never copied. A name that begins with two underscores needs a
    /// pattern that does too: hosted services keep writing to such topics, which would prevent a promotion.
    #[must_use]
    pub fn has_topic(&self, name: &TopicName) -> bool {
        const INTERNAL: &str = "__";
        let is_internal = name.topic.as_str().starts_with(INTERNAL);
        let includes_internal = |pattern: &TopicPattern| match &pattern.topic {
            NamePattern::Exactly(_) => true,
            NamePattern::Prefix(prefix) => prefix.starts_with(INTERNAL),
            NamePattern::Any => false,
        };
        let mut matching = self.topics.iter().filter(|pattern| pattern.holds(name));
        !name.is_system() && matching.any(|pattern| !is_internal || includes_internal(pattern))
    }

    /// Returns the topics that are named without a wildcard.
    pub fn named_topics(&self) -> impl Iterator<Item = TopicName> {
        self.topics.iter().filter_map(|pattern| match (&pattern.stream, &pattern.topic) {
            (NamePattern::Exactly(stream), NamePattern::Exactly(topic)) => {
                Some(TopicName { stream: stream.clone(), topic: topic.clone() })
            }
            _ => None,
        })
    }

    /// Returns the patterns for groups that match none of these.
    pub(crate) fn unmatched(&self, groups: &[Name]) -> Vec<NamePattern> {
        let is_unmatched = |pattern: &&NamePattern| !groups.iter().any(|group| pattern.holds(group));
        self.groups.iter().filter(|pattern| **pattern != NamePattern::Any).filter(is_unmatched).cloned().collect()
    }

    /// Returns true if a group whose name no pattern can express is selected.
    pub(crate) fn has_invalid_groups(&self) -> bool {
        self.groups.is_empty() && !self.excluded_groups.contains(&NamePattern::Any)
    }

    pub(crate) fn has_group(&self, name: &Name) -> bool {
        let matches = |patterns: &[NamePattern]| patterns.iter().any(|pattern| pattern.holds(name));
        (self.groups.is_empty() || matches(&self.groups)) && !matches(&self.excluded_groups)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_wildcard_selects_internal_names_only_if_it_begins_like_them() {
        let selects = |pattern: &str, name: &str| {
            Selection::new(vec![pattern.parse().unwrap()], Vec::new()).has_topic(&name.parse().unwrap())
        };
        assert!(selects("*/*", "_schemas") && selects("price*", "prices") && selects("__own*", "__own.log"));
        assert!(!selects("*/*", "__debezium") && !selects("_*", "__debezium") && !selects("price*", "orders"));
    }
}
