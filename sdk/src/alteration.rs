//! Changes to a topic's settings.

use std::time::Duration;

use quorate_cluster_config::{TopicOptionChanges, topic_options::SEGMENT_BYTES};

/// A change to a topic's settings. Settings that are not specified keep their values.
///
/// ```
/// let more = quorate::TopicAlteration::default().partitions(12).retention_bytes(None).option("segment.ms", 60_000);
/// # let _ = more;
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct TopicAlteration {
    pub(crate) partitions: Option<u32>,
    pub(crate) replication_factor: Option<u32>,
    pub(crate) retention_time: Option<Option<Duration>>,
    pub(crate) retention_bytes: Option<Option<u64>>,
    pub(crate) options: TopicOptionChanges,
}

impl TopicAlteration {
    /// Sets the number of partitions, which can only increase. Afterward, a key may map to a different partition than
    /// before.
    pub fn partitions(mut self, partitions: u32) -> Self {
        self.partitions = Some(partitions);
        self
    }

    /// Sets the number of replicas of each partition.
    pub fn replication_factor(mut self, replication_factor: u32) -> Self {
        self.replication_factor = Some(replication_factor);
        self
    }

    /// Sets the retention time. `None` means unlimited.
    pub fn retention_time(mut self, time: Option<Duration>) -> Self {
        self.retention_time = Some(time);
        self
    }

    /// Sets the number of bytes that each partition retains before older records are deleted. `None` means unlimited.
    pub fn retention_bytes(mut self, bytes: Option<u64>) -> Self {
        self.retention_bytes = Some(bytes);
        self
    }

    /// Sets the size at which a segment is sealed. Sealed segments keep their size.
    pub fn segment_bytes(self, bytes: u64) -> Self {
        self.option(SEGMENT_BYTES, bytes)
    }

    /// Sets `cleanup.policy` to `compact`: the topic keeps the latest record of each key, and retention does not apply.
    pub fn compacted(self) -> Self {
        Self { options: self.options.compacted(), ..self }
    }

    /// Sets one of the [topic options](crate::topic_options::TOPIC_OPTIONS).
    pub fn option(self, name: impl Into<String>, value: impl ToString) -> Self {
        Self { options: self.options.set(name, value), ..self }
    }

    /// Resets a topic option to its default.
    pub fn reset_option(self, name: impl Into<String>) -> Self {
        Self { options: self.options.reset(name), ..self }
    }

    /// Adds several changes of topic options.
    pub fn options(mut self, changes: &TopicOptionChanges) -> Self {
        self.options.extend(changes.iter().map(|(name, value)| (name.to_owned(), value.map(str::to_owned))));
        if changes.resets_others() {
            self.options = self.options.reset_others();
        }
        self
    }
}
