//! A coordinator's view of the topics in this node's metadata.

use std::sync::Arc;

use quorate_cluster_config::{TopicId, TopicName};
use quorate_coordinator::{Recovered, Topics};
use quorate_metadata::{MetadataState, RecoveryRow};
use quorate_node_cluster::JoinedNode;

pub(crate) struct KnownTopics {
    index: u64,
    state: Arc<MetadataState>,
    now_ms: i64,
}

impl KnownTopics {
    pub(crate) fn of(joined: &JoinedNode) -> Self {
        // Read the index first, so that metadata applied in between is examined again.
        let index = *joined.metadata.applied_end().borrow();
        Self { index, state: joined.metadata.state(), now_ms: joined.replicas.environment().clock.now_ms() }
    }
}

impl Topics for KnownTopics {
    fn metadata_index(&self) -> u64 {
        self.index
    }

    fn metadata_version(&self) -> u64 {
        // Groups store the version, and a build below this level would wait for an index that high.
        let recoveries = self.state.allows_healing().map_or(0, |()| self.state.metadata_recoveries().count() as u64);
        recoveries << 48 | self.index
    }

    fn find(&self, name: &TopicName) -> Option<(TopicId, u32)> {
        let topic = self.state.topic_named(name).filter(|topic| topic.name.is_for_readers())?;
        Some((topic.id, u32::try_from(topic.partitions.len()).unwrap_or(u32::MAX)))
    }

    fn names(&self) -> Vec<TopicName> {
        self.state.topics().map(|topic| &topic.name).filter(|name| !name.is_system()).cloned().collect()
    }

    fn was_deleted(&self, topic: TopicId) -> bool {
        self.state.was_deleted(topic)
    }

    fn is_mirror(&self, topic: TopicId) -> bool {
        self.state.topic_options(topic).is_mirror()
    }

    fn recovered_since(&self, metadata_index: u64) -> Vec<Recovered> {
        let new = self.state.recoveries().filter(|row| row.index >= metadata_index);
        let recovered = |row: &RecoveryRow| Recovered {
            partition: row.decided.partition,
            // Beyond this offset, the replica's records may differ from those that were consumed.
            kept_until: row.decided.high_watermark.min(row.decided.log_end_offset),
            decided_at_ms: row.decided.decided_at_ms,
        };
        new.map(recovered).collect()
    }

    fn generation(&self) -> u32 {
        self.state.archive().generation
    }

    fn now_ms(&self) -> i64 {
        self.now_ms
    }
}
