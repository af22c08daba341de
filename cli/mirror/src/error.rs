//! The errors of a whole command. Those of single partitions are in `partition/interruption.rs`.

use crate::StrandedRange;

/// The message for patterns that select nothing.
pub const NO_MATCH: &str = "no topic of the source matches; give names or prefixes such as 'price*', not regular \
     expressions, and check that the source lets you describe the topics";

/// The reason why a copier could not start, or a promotion has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum MirrorError {
    /// A request to the source has failed.
    #[error(transparent)]
    Source(#[from] quorate_kafka_client::Error),
    /// A request to the target has failed.
    #[error(transparent)]
    Target(#[from] quorate::Error),
    /// No selected topic can be copied or promoted. The text says why.
    #[error("{0}")]
    NoTopics(String),
    /// A check before the promotion has failed.
    #[error("nothing was promoted: {0}")]
    NotReady(String),
    /// The topics are promoted, but the source may have records or offsets that they lack.
    #[error("the topics are promoted, but {0}")]
    Incomplete(String),
    /// The source has records that writable topics have never received.
    #[error(
        "{situation} these offsets of the source were not copied: {}; stop the producers of the source, then copy \
         topics that do not exist here with `quorate mirror run TOPIC`, and produce the records of promoted ones again",
        listed(ranges)
    )]
    Stranded {
        /// The beginning of the message, which says whether anything was promoted.
        situation: &'static str,
        /// Their offsets. The message has only the first few ranges.
        ranges: Vec<StrandedRange>,
    },
}

/// Joins the first few items, and counts the others.
pub(crate) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    const SHOWN_MAX: usize = 10;
    let mut items = items.into_iter();
    let shown: Vec<String> = items.by_ref().take(SHOWN_MAX).map(|item| item.to_string()).collect();
    match items.count() {
        0 => shown.join(", "),
        more => format!("{}, and {more} more", shown.join(", ")),
    }
}
