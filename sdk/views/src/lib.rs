//! The JSON types shared by `quorate … --output json` and the HTTP API.
//!
//! The views are pure functions of SDK responses; the CLI and the console render them as text or HTML. Applications
//! read these fields, so field names must not change.
//!
//! Only the functions that take a client send requests.

mod archive;
mod cluster;
mod compaction;
mod group;
mod health;
mod lag;
mod leaders;
mod mirror;
mod misread;
mod newest;
mod node;
mod record;
mod record_parser;
mod record_pieces;
mod recovery;
mod replica;
mod reset;
mod search;
mod storage;
mod suggestion;
mod tasks;
mod topic;
mod topic_options;
mod transactions;

use std::time::Duration;

use quorate_cluster_config::is_control;

pub use archive::{ArchivePointView, ArchiveView, PeriodView, PointsView, RestoreProgressView};
pub use cluster::{ClusterView, MetadataRecoveryView};
pub use compaction::{CompactionView, ErasureView, PassView, misplaced_keys};
pub use group::{
    GroupDeletedView, GroupPartitionView, GroupSummaryView, GroupView, MemberView, OffsetsDeletedView,
    ResetPartitionView, ResetView,
};
pub use health::{ConditionView, Health, LastResort, Trouble};
pub use lag::RetainedOffsets;
pub use leaders::{check_leaders, drop_leaders_without_majority};
pub use mirror::{MirrorPartitionView, MirrorView};
pub use misread::Misread;
pub use newest::{NewestError, Stamps, last_records, newest_records};
pub use node::{AddedView, DrainedView, KeptView, NodeView, RemovedView};
pub use record::RecordView;
pub use record_parser::{RecordJsonError, parse_addressed_record, parse_record};
pub use recovery::{OutlookView, RecoverView, RecoveryPlanView, SurvivorView, Verdict};
pub use replica::{ReplicaState, ReplicaView};
pub use reset::{ResetError, ResetOffsets, apply_reset, committed_offsets, plan_reset};
pub use search::{Match, NamedFields, RecordFilter, RecordLayout, RecordRow, quote_json_value, write_headers};
pub use storage::{StorageView, storage};
pub use suggestion::unknown_name;
pub use tasks::{CancelledView, LeavingView, MoveView, RebalanceView, TasksView};
pub use topic::{
    AlteredView, CreatedView, PartitionView, RecoveryView, TopicDeletedView, TopicSummaryView, TopicView, TrimmedView,
};
pub use topic_options::{OptionView, size_limit_warning};
pub use transactions::{
    OpenTransactionView, ParticipantView, TransactionView, open_transactions, participants, readable_offset,
    transactions_at_risk,
};

/// Formats a number with a noun: `1 record`, `2 records`.
#[must_use]
pub fn count(number: u64, noun: &str) -> String {
    if number == 1 { format!("1 {noun}") } else { format!("{number} {noun}s") }
}

/// Converts a duration to whole milliseconds, for JSON.
#[must_use]
pub fn milliseconds(duration: Duration) -> u64 {
    duration.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Escapes all control characters in a JSON document. serde escapes only those that the standard requires.
#[must_use]
pub fn readable_json(json: &str) -> String {
    let mut readable = String::with_capacity(json.len());
    for character in json.chars() {
        match character {
            // A line break between tokens. Line breaks inside strings are already escaped.
            '\n' => readable.push(character),
            // No control character is above U+FFFF, where JSON would need two escapes.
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
