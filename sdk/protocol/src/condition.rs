//! Problems and notices that nodes report about themselves.

use std::collections::BTreeSet;

use quorate_cluster_config::{NodeId, TopicName};
use serde::{Deserialize, Serialize};

/// A problem or notice that a node reports about itself, in addition to the information in
/// [`ClusterInfo`](crate::ClusterInfo).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Condition {
    /// The node that reports it.
    pub node: NodeId,
    /// A machine-readable kind in snake case, such as `disk_full`. Later builds may add kinds.
    pub kind: String,
    /// True if the condition makes the cluster unhealthy: clients cannot read or write normally, or soon will be unable
    /// to.
    pub unhealthy: bool,
    /// A one-line, human-readable message that states what happened, why, and what to do next.
    pub message: String,
}

/// The maximum number of topics that the message of a failed restore names.
const NAMED_MAX: usize = 8;

/// A condition has no field for a topic, so those of restores name it in their messages. Releases write and parse this
/// text, too.
#[doc(hidden)]
impl Condition {
    /// Returns the message of the kind `restore_failed`.
    #[must_use]
    pub fn restore_failed_message(topics: &BTreeSet<TopicName>, why: &str) -> String {
        let what = match topics.len() {
            1..=NAMED_MAX => Vec::from_iter(topics.iter().map(|topic| format!("topic {topic}"))).join(", "),
            _ => "a replica".to_owned(),
        };
        format!("it cannot restore {what}, and keeps trying: {why}")
    }

    /// Returns the message of the kind `restore_waiting`.
    #[must_use]
    pub fn restore_waiting_message(topic: &TopicName, why: &str) -> String {
        format!("topic {topic} waits for the offsets of its groups: {why}")
    }

    /// Returns true if this condition may stop the restore of a topic, or any restore.
    #[must_use]
    pub fn stops_restore(&self, topic: Option<&TopicName>) -> bool {
        let named = self.message.split(':').next().unwrap_or_default().replace(',', " ");
        ["restore_failed", "restore_waiting"].contains(&self.kind.as_str())
            && topic.is_none_or(|topic| !named.contains("topic ") || named.contains(&format!("topic {topic} ")))
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_restore_of_another_topic_is_no_obstacle() {
        let name = |text: &str| TopicName::parse(text).unwrap();
        let stops = |kind: &str, message| {
            Condition { node: NodeId(1), kind: kind.to_owned(), unhealthy: false, message }
                .stops_restore(Some(&name("b")))
        };
        let why = "topic b is in the reason";
        let failed = |topics: &str| {
            stops(
                "restore_failed",
                Condition::restore_failed_message(&topics.split_whitespace().map(name).collect(), why),
            )
        };
        let waiting = |topic| stops("restore_waiting", Condition::restore_waiting_message(&name(topic), why));
        assert_eq!(["a b", "b2", ""].map(failed), [true, false, true]);
        assert_eq!(["b", "b2"].map(waiting), [true, false]);
    }
}
