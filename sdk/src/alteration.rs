//! Changes to a topic's settings.

use std::time::Duration;

/// A change to a topic's settings. Settings that are not specified keep their values.
///
/// ```
/// let more = quorate::TopicAlteration::default().partitions(12).retention_bytes(None);
/// # let _ = more;
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use]
pub struct TopicAlteration {
    pub(crate) partitions: Option<u32>,
    pub(crate) replication_factor: Option<u32>,
    pub(crate) retention_time: Option<Option<Duration>>,
    pub(crate) retention_bytes: Option<Option<u64>>,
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
}
