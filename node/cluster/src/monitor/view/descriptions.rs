//! Keeps the descriptions of all topics for the pages of the console, and renews only those of partitions that have
//! changed.

use std::{
    collections::{BTreeMap, BTreeSet},
    mem,
    sync::Arc,
};

use quorate_cluster_config::{NodeId, TopicId};
use quorate_metadata::MetadataState;
use quorate_protocol::TopicInfo;

use super::{Snapshot, partitions_of};
use crate::{
    JoinedNode,
    health::partition_changes::{Changed, Reader},
};

/// The descriptions as of the last update. A node must have only one, because each change is reported once.
#[derive(Debug, Default)]
pub struct Descriptions {
    state: Arc<MetadataState>,
    up: BTreeSet<NodeId>,
    topics: Arc<Vec<TopicInfo>>,
}

impl Descriptions {
    /// Returns all topics, sorted by name.
    pub fn current(&mut self, joined: &JoinedNode) -> Arc<Vec<TopicInfo>> {
        let changed = joined.changed_partitions(Reader::Descriptions);
        self.update(&Snapshot::take(joined), changed);
        self.topics.clone()
    }

    /// Moves on to a newer snapshot. Returns the number of partitions that it has described.
    pub(super) fn update(&mut self, snapshot: &Snapshot, changed: Changed) -> usize {
        let state = &snapshot.view.state;
        let before = mem::replace(&mut self.state, state.clone());
        let up_before = mem::replace(&mut self.up, snapshot.view.nodes.keys().copied().collect());
        let mut partitions = state.changed_partitions(&before);
        let mut known: BTreeMap<TopicId, TopicInfo> = BTreeMap::new();
        if let Changed::Listed(listed) = changed
            && up_before == self.up
        {
            partitions.extend(listed);
            known.extend(Arc::unwrap_or_clone(mem::take(&mut self.topics)).into_iter().map(|topic| (topic.id, topic)));
        }
        let mut described = 0;
        let topics = state.topics().map(|row| {
            let Some(known) = known.remove(&row.id).filter(|known| known.partitions.len() == row.partitions.len())
            else {
                described += row.partitions.len();
                return snapshot.topic(row);
            };
            let mut topic = snapshot.topic_with(row, partitions_of(&partitions, row));
            described += topic.partitions.len();
            for partition in mem::replace(&mut topic.partitions, known.partitions) {
                let index = partition.index as usize;
                topic.partitions[index] = partition;
            }
            topic
        });
        self.topics = Arc::new(topics.collect());
        described
    }

    #[cfg(test)]
    pub(super) fn topics(&self) -> &[TopicInfo] {
        &self.topics
    }
}
