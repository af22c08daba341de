//! The last result of checking that each key of an indexed topic is in its partition.

use std::sync::Arc;

use quorate_cluster_config::{TopicId, TopicOptions};
use quorate_metadata::MetadataState;

use crate::peers::KeyPlacement;

/// The result for one topic.
#[derive(Debug)]
pub(crate) struct CheckedKeys {
    pub(crate) placement: KeyPlacement,
    /// The options of the topic before the leaders were asked.
    pub(crate) options: Arc<TopicOptions>,
}

impl CheckedKeys {
    /// Returns false if the index may have been removed since, even briefly, so that the leaders have accepted any key.
    pub(crate) fn applies_to(&self, state: &MetadataState, topic: TopicId) -> bool {
        state.shared_topic_options(topic).is_some_and(|options| Arc::ptr_eq(options, &self.options))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_cluster_config::{TopicConfig, TopicOptionChanges};
    use quorate_metadata::Row;

    use super::*;

    #[test]
    fn a_result_is_void_once_the_index_was_removed_and_added_again() {
        let topic = TopicId(1);
        let mut indexed = TopicOptions::default();
        indexed.apply(&TopicOptionChanges::new().index_keys(), &mut TopicConfig::default()).unwrap();
        let row = |options: &TopicOptions| Row::TopicOptions { topic, options: options.clone() };
        let mut state = MetadataState::default();
        state.load(vec![row(&indexed)]);
        let options = state.shared_topic_options(topic).unwrap().clone();
        let checked = CheckedKeys { placement: KeyPlacement::Correct, options };
        assert!(checked.applies_to(&state.clone(), topic));
        state.load(vec![row(TopicOptions::EMPTY), row(&indexed)]);
        assert!(!checked.applies_to(&state, topic));
    }
}
