//! The table of all topic options: every topic config of Kafka 4.4, and five of Quorate's own.
//!
//! The node that receives a request checks it against this table; the metadata state machine does not. A build may
//! therefore add options and values, provided that it gives them the metadata level at which all nodes honor them.

use super::{
    OptionClass::{self, Accepted, Implemented, Rejected},
    OptionType::{self, Boolean, Int, Long, Ratio, Replicas, Text, Word, Words},
    TopicOption,
};
use crate::limits;

/// The option that includes a topic's records in the archive.
pub const ARCHIVE: &str = "archive";
/// The option that makes a topic tiered.
pub const REMOTE_STORAGE_ENABLE: &str = "remote.storage.enable";
/// The option for the bytes that a partition of a tiered topic keeps on disk.
pub const LOCAL_RETENTION_BYTES: &str = "local.retention.bytes";
/// The option for the time for which a tiered topic keeps a record on disk.
pub const LOCAL_RETENTION_MS: &str = "local.retention.ms";
/// The option that selects retention, compaction, or both.
pub const CLEANUP_POLICY: &str = "cleanup.policy";
/// The option for the time that compaction keeps a tombstone.
pub const DELETE_RETENTION_MS: &str = "delete.retention.ms";
/// The option that gives a topic an index by record key.
pub const INDEX_KEYS: &str = "index.keys";
/// The option that makes a topic a mirror, and identifies its source.
pub const MIRROR_SOURCE: &str = "mirror.source";
/// The option that lists the options which a mirror does not take from its source.
pub const MIRROR_OVERRIDES: &str = "mirror.overrides";
/// The option that protects the records of a topic from deletion.
pub const PROTECTED: &str = "protected";
/// The option for the age at which a record forces a compaction pass.
pub const MAX_COMPACTION_LAG_MS: &str = "max.compaction.lag.ms";
/// The option for the share of uncompacted bytes at which a compaction pass is due.
pub const MIN_CLEANABLE_DIRTY_RATIO: &str = "min.cleanable.dirty.ratio";
/// The option for the age below which a record is not compacted.
pub const MIN_COMPACTION_LAG_MS: &str = "min.compaction.lag.ms";
/// The option for the maximum size of a batch.
pub const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
/// The option for the number of replicas that a write needs.
pub const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";
/// The option for the retention size.
pub const RETENTION_BYTES: &str = "retention.bytes";
/// The option for the retention time.
pub const RETENTION_MS: &str = "retention.ms";
/// The option for the segment size.
pub const SEGMENT_BYTES: &str = "segment.bytes";
/// The option for the age at which a segment is sealed.
pub const SEGMENT_MS: &str = "segment.ms";
/// The option for the bound on timestamps in the future.
pub const TIMESTAMP_AFTER_MAX_MS: &str = "message.timestamp.after.max.ms";
/// The option for the bound on timestamps in the past.
pub const TIMESTAMP_BEFORE_MAX_MS: &str = "message.timestamp.before.max.ms";
/// The option for the kind of timestamp that records have.
pub const TIMESTAMP_TYPE: &str = "message.timestamp.type";

/// The metadata level that introduces [`INDEX_KEYS`] and [`PROTECTED`].
pub const KEY_STREAMS_LEVEL: u32 = 10;

/// The metadata level that introduces the archive, [`ARCHIVE`] and tiered topics.
pub const ARCHIVE_LEVEL: u32 = 11;

/// The metadata level that introduces mirrors.
pub const MIRROR_LEVEL: u32 = 13;

pub(super) const LOG_APPEND_TIME: &str = "LogAppendTime";

const INT_MAX: i64 = i32::MAX as i64;
const LONG_MAX: &str = "9223372036854775807";

const NO_COPY_LAG: &str = "Has no effect: records are copied to the archive at its own interval.";
const STAYS_TIERED: &str =
    "Has no effect: a tiered topic stays tiered, and its records are always copied to the archive.";
const NO_RECOMPRESSION: &str = "Has no effect: batches keep the compression that the producer chose.";
const NO_THROTTLE: &str =
    "Has no effect: the node setting raft.catch_up_bytes_per_second limits all replicas that catch up.";
const ALWAYS_SYNCED: &str = "Always met: every write is synced before it is acknowledged.";
const NO_INDEX_TUNING: &str = "Has no effect: indexes need no tuning.";

/// All topic options, by class and then by name.
pub static TOPIC_OPTIONS: &[TopicOption] = &[
    option(
        ARCHIVE,
        Boolean,
        "Whether the archive has the topic's records. With false, a restore brings the topic back empty.",
        Implemented,
    )
    .default("true")
    .since(ARCHIVE_LEVEL),
    option(
        CLEANUP_POLICY,
        Words(&["delete", "compact"]),
        "With delete, retention deletes old records. With compact, compaction keeps the last record of each key. An \
             empty list keeps all records.",
        Implemented,
    )
    .default("delete")
    .synonym("log.cleanup.policy"),
    option(
        DELETE_RETENTION_MS,
        Long(0),
        "The minimum time in milliseconds for which a tombstone stays after compaction has removed the older records \
             of its key.",
        Implemented,
    )
    .default("86400000")
    .synonym("log.cleaner.delete.retention.ms"),
    option(
        INDEX_KEYS,
        Boolean,
        "Whether the topic has an index by key, which makes reads of one key fast and allows conditions on a key. Each \
         key must be in the partition of the default partitioner, and no partitions can be added.",
        Implemented,
    )
    .default("false")
    .since(KEY_STREAMS_LEVEL),
    option(
        LOCAL_RETENTION_BYTES,
        Long(-2),
        "With remote.storage.enable, the minimum number of bytes that each replica keeps on disk, or -1 or -2 for \
             no limit.",
        Implemented,
    )
    .default("-2")
    .synonym("log.local.retention.bytes"),
    option(
        LOCAL_RETENTION_MS,
        Long(-2),
        "With remote.storage.enable, the minimum time for which a record stays on disk in milliseconds, or -1 or -2 \
             for no limit.",
        Implemented,
    )
    .default("-2")
    .synonym("log.local.retention.ms"),
    option(
        MAX_COMPACTION_LAG_MS,
        Long(1),
        "The age in milliseconds at which an uncompacted record forces a compaction pass.",
        Implemented,
    )
    .default(LONG_MAX)
    .synonym("log.cleaner.max.compaction.lag.ms"),
    option(
        MAX_MESSAGE_BYTES,
        Int(0, INT_MAX),
        "The maximum size of a batch in bytes, after compression. At most 8388608.",
        Implemented,
    )
    .default("8388608")
    .synonym("message.max.bytes"),
    option(
        TIMESTAMP_AFTER_MAX_MS,
        Long(0),
        "How far a record's timestamp may be ahead of the cluster's time, in milliseconds. Ignored with \
             LogAppendTime.",
        Implemented,
    )
    .default(LONG_MAX)
    .synonym("log.message.timestamp.after.max.ms"),
    option(
        TIMESTAMP_BEFORE_MAX_MS,
        Long(0),
        "How far a record's timestamp may be behind the cluster's time, in milliseconds. Ignored with \
             LogAppendTime.",
        Implemented,
    )
    .default(LONG_MAX)
    .synonym("log.message.timestamp.before.max.ms"),
    option(
        TIMESTAMP_TYPE,
        Word(&["CreateTime", LOG_APPEND_TIME]),
        "Whether a record has the producer's timestamp or the time at which the leader received it.",
        Implemented,
    )
    .default("CreateTime")
    .synonym("log.message.timestamp.type"),
    option(
        MIN_CLEANABLE_DIRTY_RATIO,
        Ratio,
        "The share of a partition's bytes that must be uncompacted before a compaction pass is due.",
        Implemented,
    )
    .default("0.5")
    .synonym("log.cleaner.min.cleanable.ratio"),
    option(
        MIN_COMPACTION_LAG_MS,
        Long(0),
        "The age in milliseconds below which a record is not compacted. At most max.compaction.lag.ms.",
        Implemented,
    )
    .default("0")
    .synonym("log.cleaner.min.compaction.lag.ms"),
    option(
        MIRROR_OVERRIDES,
        Text,
        "The options that a mirror does not copy from its source. Setting an option of a mirror adds it to this list, \
         and resetting it removes it.",
        Implemented,
    )
    .since(MIRROR_LEVEL),
    option(
        MIRROR_SOURCE,
        Text,
        "The cluster ID and the topic ID from which a mirror is copied. The topic is read-only while this is set. \
         `quorate mirror run TOPIC` sets it on new topics, and only `quorate mirror promote TOPIC` removes it.",
        Implemented,
    )
    .since(MIRROR_LEVEL),
    option(
        PROTECTED,
        Boolean,
        "Whether the topic rejects deletion, trims, a shorter retention, compaction and more partitions. Setting it \
         removes the default retention limits. Only an administrator can lift it.",
        Implemented,
    )
    .default("false")
    .since(KEY_STREAMS_LEVEL),
    option(
        REMOTE_STORAGE_ENABLE,
        Boolean,
        "Whether the topic is tiered: records beyond the local retention are read from the archive. It requires \
             the archive, excludes compaction, and cannot be turned off again.",
        Implemented,
    )
    .default("false"),
    option(
        RETENTION_BYTES,
        Long(i64::MIN),
        "The minimum number of bytes that each partition keeps, or -1 for unlimited. At least 1 MiB is kept.",
        Implemented,
    )
    .default("-1")
    .synonym("log.retention.bytes"),
    option(
        RETENTION_MS,
        Long(-1),
        "The minimum time for which a record is kept in milliseconds, or -1 for unlimited. Records are kept for at \
             least 1 s.",
        Implemented,
    )
    .default("604800000")
    .synonym("log.retention.ms"),
    option(
        SEGMENT_BYTES,
        Int(1 << 20, 4 << 30),
        "The size in bytes at which a segment is sealed. Retention deletes whole segments.",
        Implemented,
    )
    .default("268435456")
    .synonym("log.segment.bytes"),
    option(
        SEGMENT_MS,
        Long(1),
        "The age in milliseconds at which a segment is sealed even if it is not full.",
        Implemented,
    )
    .default(LONG_MAX)
    .synonym("log.roll.ms"),
    option("compression.gzip.level", Int(-1, 9), NO_RECOMPRESSION, Accepted)
        .default("-1")
        .synonym("compression.gzip.level"),
    option("compression.lz4.level", Int(1, 17), NO_RECOMPRESSION, Accepted)
        .default("9")
        .synonym("compression.lz4.level"),
    option(
        "compression.type",
        Word(&["producer", "uncompressed", "gzip", "snappy", "lz4", "zstd"]),
        NO_RECOMPRESSION,
        Accepted,
    )
    .default("producer")
    .synonym("compression.type"),
    option("compression.zstd.level", Int(-131_072, 22), NO_RECOMPRESSION, Accepted)
        .default("3")
        .synonym("compression.zstd.level"),
    option(
        "file.delete.delay.ms",
        Long(0),
        "Has no effect: the files of expired segments are deleted without a delay.",
        Accepted,
    )
    .default("60000")
    .synonym("log.segment.delete.delay.ms"),
    option("flush.messages", Long(1), ALWAYS_SYNCED, Accepted).default(LONG_MAX).synonym("log.flush.interval.messages"),
    option("flush.ms", Long(0), ALWAYS_SYNCED, Accepted).default(LONG_MAX).synonym("log.flush.interval.ms"),
    option("follower.replication.throttled.replicas", Replicas, NO_THROTTLE, Accepted).default(""),
    option("index.interval.bytes", Int(0, INT_MAX), NO_INDEX_TUNING, Accepted)
        .default("4096")
        .synonym("log.index.interval.bytes"),
    option("leader.replication.throttled.replicas", Replicas, NO_THROTTLE, Accepted).default(""),
    option(
        MIN_INSYNC_REPLICAS,
        Int(1, INT_MAX),
        "A write always waits for a majority of the replicas, which is the default and the maximum.",
        Accepted,
    )
    .synonym("min.insync.replicas"),
    option("preallocate", Boolean, "Has no effect: the log decides how to allocate its files.", Accepted)
        .default("false")
        .synonym("log.preallocate"),
    option("remote.copy.lag.bytes", Long(-1), NO_COPY_LAG, Accepted).default("-1").synonym("log.remote.copy.lag.bytes"),
    option("remote.copy.lag.ms", Long(-1), NO_COPY_LAG, Accepted).default("0").synonym("log.remote.copy.lag.ms"),
    option("remote.log.copy.disable", Boolean, STAYS_TIERED, Accepted).default("false"),
    option("remote.log.delete.on.disable", Boolean, STAYS_TIERED, Accepted).default("false"),
    option("segment.index.bytes", Int(4, INT_MAX), NO_INDEX_TUNING, Accepted)
        .default("10485760")
        .synonym("log.index.size.max.bytes"),
    option("segment.jitter.ms", Long(0), "Has no effect: segments are sealed without a random offset.", Accepted)
        .default("0")
        .synonym("log.roll.jitter.ms"),
    option(
        "errors.deadletterqueue.group.enable",
        Boolean,
        "A topic cannot be the dead-letter queue of a share group.",
        Rejected("share groups are not implemented; omit the option"),
    )
    .default("false"),
    option(
        "internal.segment.bytes",
        Int(i32::MIN as i64, INT_MAX),
        "Internal to Kafka.",
        Rejected("it exists only for Kafka's own tests; use segment.bytes"),
    ),
    option(
        "max.decompressed.message.bytes",
        Int(1, 2_147_483_639),
        "A topic has no limit of its own on decompressed records.",
        Rejected(
            "the limit on decompressed records is the same for all topics; use max.message.bytes to limit batches",
        ),
    )
    .default("2147483639")
    .synonym("max.decompressed.message.bytes"),
    option(
        "unclean.leader.election.enable",
        Boolean,
        "Only a replica that has all acknowledged records becomes the leader.",
        Rejected(
            "a replica that lacks acknowledged records is never elected; omit the option, and see `quorate topic \
             recover --help` for the loss of a majority",
        ),
    )
    .default("false")
    .synonym("unclean.leader.election.enable"),
];

/// Returns the reason why a value of the right type is not supported.
pub(super) fn unsupported(option: &TopicOption, value: &str) -> Option<&'static str> {
    match option.class {
        Rejected(reason) if option.default != Some(value) => Some(reason),
        _ if option.name == MAX_MESSAGE_BYTES && value.parse().is_ok_and(|n: usize| n > limits::BATCH_BYTES_MAX) => {
            Some("no batch can be larger than 8388608 bytes; use that value or a lower one")
        }
        _ => None,
    }
}

/// An option of the first metadata level that has options.
const fn option(
    name: &'static str,
    value_type: OptionType,
    description: &'static str,
    class: OptionClass,
) -> TopicOption {
    TopicOption { name, value_type, default: None, class, level: 7, broker_synonym: None, description }
}

impl TopicOption {
    const fn default(self, value: &'static str) -> Self {
        Self { default: Some(value), ..self }
    }

    const fn since(self, level: u32) -> Self {
        Self { level, ..self }
    }

    const fn synonym(self, name: &'static str) -> Self {
        Self { broker_synonym: Some(name), ..self }
    }
}
