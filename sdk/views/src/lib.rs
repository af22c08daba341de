//! What a cluster tells its operators: the JSON of `quorate … --output json`, which the HTTP interface answers, too.
//!
//! Everything here is a pure function of what the client library returns. How it looks as text or as a page is decided elsewhere.
//! Programs read these fields, so they keep their names.

mod cluster;
mod group;
mod health;
mod node;
mod record;
mod recovery;
mod replica;
mod reset;
mod tasks;
mod topic;

use std::time::Duration;

use quorate_cluster_config::is_control;

pub use cluster::{ClusterView, MetadataRecoveryView};
pub use group::{
    GroupDeletedView, GroupPartitionView, GroupSummaryView, GroupView, MemberView, ResetPartitionView, ResetView,
};
pub use health::{ConditionView, Health, Trouble};
pub use node::{AddedView, DrainedView, KeptView, NodeView, RemovedView};
pub use record::RecordView;
pub use recovery::{OutlookView, RecoverView, SurvivorView, Verdict};
pub use replica::{ReplicaState, ReplicaView};
pub use reset::{ResetError, ResetOffsets, apply_reset, committed_offsets, plan_reset};
pub use tasks::{CancelledView, LeavingView, MoveView, RebalanceView, TasksView};
pub use topic::{
    AlteredView, CreatedView, PartitionView, RecoveryView, TopicDeletedView, TopicSummaryView, TopicView, TrimmedView,
};

/// `1 record`, `2 records`.
#[must_use]
pub fn count(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

/// Whole milliseconds, for JSON.
#[must_use]
pub fn milliseconds(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}

/// JSON in which all control characters are escaped. By itself, serde escapes only those that the standard demands.
#[must_use]
pub fn readable_json(json: &str) -> String {
    let mut readable = String::with_capacity(json.len());
    for character in json.chars() {
        match character {
            // Between the lines of the document. Those in its texts are escaped already.
            '\n' => readable.push(character),
            // None of them is beyond U+FFFF, where JSON would need two escapes.
            _ if is_control(character) => readable.push_str(&format!("\\u{:04x}", u32::from(character))),
            _ => readable.push(character),
        }
    }
    readable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_says_the_same_without_control_characters() {
        let texts = ["\x1b[2J\n\u{7f}", "\u{9b}31m \u{202e}é 世界\u{2028}"];
        let json = readable_json(&serde_json::to_string_pretty(&texts).unwrap_or_default());
        assert!(json.lines().flat_map(str::chars).all(|character| !is_control(character)), "{json}");
        assert!(json.contains("é 世界"), "{json}");
        assert_eq!(serde_json::from_str::<[String; 2]>(&json).ok(), Some(texts.map(str::to_owned)));
    }

    #[test]
    fn nouns_agree_with_their_number() {
        assert_eq!((count(1, "record"), count(0, "record")), ("1 record".to_owned(), "0 records".to_owned()));
    }
}
