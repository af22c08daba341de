//! The state of this node's key indexes: whether each key is in its partition, and which indexes are incomplete.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use quorate_cluster_config::{PartitionId, TopicId, TopicOptions};
use quorate_metadata::MetadataState;

use crate::peers::KeyPlacement;

/// The last complete check of the keys of each indexed topic.
///
/// Invariant: a result is returned only while the topic has the options with which it was checked.
#[derive(Debug, Default)]
pub(crate) struct KeyPlacements(Mutex<BTreeMap<TopicId, CheckedKeys>>);

impl KeyPlacements {
    pub(crate) fn get(&self, state: &MetadataState, topic: TopicId) -> Option<KeyPlacement> {
        self.0.lock().get(&topic).filter(|checked| checked.applies_to(state, topic)).map(|checked| checked.placement)
    }

    /// Stores the result that `decide` derives from the earlier one, if any. `before` is the metadata from before the
    /// leaders were asked.
    pub(crate) fn update(
        &self,
        before: &MetadataState,
        topic: TopicId,
        decide: impl FnOnce(Option<KeyPlacement>) -> Option<KeyPlacement>,
    ) {
        let Some(options) = before.shared_topic_options(topic).filter(|options| options.has_key_index()) else {
            return;
        };
        let mut known = self.0.lock();
        let earlier = known.get(&topic).filter(|checked| checked.applies_to(before, topic));
        if let Some(placement) = decide(earlier.map(|checked| checked.placement)) {
            known.insert(topic, CheckedKeys { placement, options: options.clone() });
        }
    }

    pub(crate) fn remove_outdated(&self, state: &MetadataState) {
        self.0.lock().retain(|topic, checked| checked.applies_to(state, *topic));
    }
}

/// The partitions whose key index this node still builds from the archive. Only the indexing task changes the list.
#[derive(Debug, Default)]
pub(crate) struct IndexingFromArchive(Mutex<Vec<PartitionId>>);

impl IndexingFromArchive {
    pub(crate) fn set(&self, partitions: Vec<PartitionId>) {
        *self.0.lock() = partitions;
    }

    pub(crate) fn partitions(&self) -> Vec<PartitionId> {
        self.0.lock().clone()
    }

    pub(crate) fn contains(&self, partition: PartitionId) -> bool {
        self.0.lock().contains(&partition)
    }
}

/// The result for one topic.
#[derive(Debug)]
struct CheckedKeys {
    placement: KeyPlacement,
    /// The options of the topic before the leaders were asked.
    options: Arc<TopicOptions>,
}

impl CheckedKeys {
    /// Returns false if the index may have been removed since, even briefly, so that the leaders have accepted any key.
    fn applies_to(&self, state: &MetadataState, topic: TopicId) -> bool {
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
