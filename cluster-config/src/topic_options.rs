//! Topic options: the settings of a topic under the names of Kafka's topic configs.
//!
//! [`TOPIC_OPTIONS`] is the one table from which all interfaces take names, types, defaults and descriptions. A topic
//! stores only the options that were set, as text, so a new option needs a row in the table but no new wire format.
//!
//! Three options stand for fields of [`TopicConfig`](crate::TopicConfig), which the rest of the code keeps reading.

mod changes;
mod compaction;
mod deletion;
mod error;
mod linked;
mod mirror;
mod option;
mod options;
mod protection;
mod table;
#[cfg(test)]
mod tests;
mod tiering;

pub use changes::TopicOptionChanges;
pub use compaction::CompactionPolicy;
pub use error::TopicOptionError;
pub use option::{OptionClass, OptionType, TopicOption};
pub use options::{OptionValue, TopicOptions};
pub use table::{
    ARCHIVE, ARCHIVE_LEVEL, CLEANUP_POLICY, DELETE_RETENTION_MS, INDEX_KEYS, KEY_STREAMS_LEVEL, LOCAL_RETENTION_BYTES,
    LOCAL_RETENTION_MS, MAX_COMPACTION_LAG_MS, MAX_MESSAGE_BYTES, MIN_CLEANABLE_DIRTY_RATIO, MIN_COMPACTION_LAG_MS,
    MIN_INSYNC_REPLICAS, MIRROR_LEVEL, MIRROR_OVERRIDES, MIRROR_SOURCE, PROTECTED, REMOTE_STORAGE_ENABLE,
    RETENTION_BYTES, RETENTION_MS, SEGMENT_BYTES, SEGMENT_MS, TIMESTAMP_AFTER_MAX_MS, TIMESTAMP_BEFORE_MAX_MS,
    TIMESTAMP_TYPE, TOPIC_OPTIONS,
};

/// The maximum length of the value of an option, in bytes.
pub const VALUE_BYTES_MAX: usize = 512;

/// The maximum size of the names and values of all options of a topic, in bytes.
pub const OPTIONS_BYTES_MAX: usize = 4096;
