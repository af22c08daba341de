//! The reasons for which an option is rejected.

use super::{OPTIONS_BYTES_MAX, VALUE_BYTES_MAX};

/// An option was rejected. Text from the user is shortened, and quoted with its control characters escaped.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TopicOptionError {
    /// The table has no such option.
    #[error("{name:?} is not a topic option; {}", advice(*similar))]
    Unknown {
        /// The name that was given.
        name: String,
        /// The option that was probably meant.
        similar: Option<&'static str>,
    },
    /// The value has the wrong type or is out of bounds.
    #[error("{name} is {value:?}, but must be {expected}")]
    Invalid {
        /// The option.
        name: &'static str,
        /// The value that was given.
        value: String,
        /// The values that are allowed.
        expected: String,
    },
    /// The value is valid in Kafka, but Quorate would not do what it asks for.
    #[error("{name}={value} is not supported: {reason}")]
    Unsupported {
        /// The option.
        name: &'static str,
        /// The value that was given.
        value: String,
        /// The reason, and what to do instead.
        reason: &'static str,
    },
    /// `min.insync.replicas` is above the majority.
    #[error(
        "min.insync.replicas is {wanted}, but a write waits for a majority of the replicas, which is {majority} of \
         {replicas}: set min.insync.replicas to {majority} or less, or use a higher replication factor"
    )]
    AboveMajority {
        /// The value of the option.
        wanted: i64,
        /// The majority of the replicas.
        majority: u32,
        /// The replication factor.
        replicas: u32,
    },
    /// `min.compaction.lag.ms` is above `max.compaction.lag.ms`.
    #[error(
        "min.compaction.lag.ms is {min}, but must not exceed max.compaction.lag.ms, which is {max}: lower the minimum, \
         or raise the maximum"
    )]
    LagsReversed {
        /// The value of `min.compaction.lag.ms`.
        min: u64,
        /// The value of `max.compaction.lag.ms`.
        max: u64,
    },
    /// The change does not suit a tiered topic.
    #[error("a tiered topic {0}")]
    Tiered(&'static str),
    /// One request changes a setting twice.
    #[error("{0} is given more than once; give it only once")]
    Repeated(String),
    /// A value is longer than [`VALUE_BYTES_MAX`].
    #[error("the value of {0} is longer than {VALUE_BYTES_MAX} bytes; use a shorter one")]
    TooLong(&'static str),
    /// The options of a topic are larger than [`OPTIONS_BYTES_MAX`].
    #[error("the options of a topic are limited to {OPTIONS_BYTES_MAX} bytes in all; reset some of them")]
    TooLarge,
    /// An option of mirrors is set on another topic.
    #[error("{0} cannot be set, because the topic is not a mirror; `quorate mirror run TOPIC` creates mirrors")]
    NotMirrored(&'static str),
    /// The source of a mirror is changed.
    #[error(
        "mirror.source cannot be changed; to make the topic writable, run `quorate mirror promote --from HOST:PORT \
         TOPIC`"
    )]
    MirrorSource,
}

fn advice(similar: Option<&str>) -> String {
    match similar {
        Some(name) => format!("did you mean {name}?"),
        None => "the options have the names of the topic configs of Kafka 4.4".to_owned(),
    }
}

/// Shortens text from a user for an error message.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(64) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}
