//! Topic options on the command line, shared by `topic create`, `topic alter`, `topic list` and `topic describe`.

use std::collections::BTreeMap;

use quorate::topic_options::{
    CLEANUP_POLICY, DELETE_RETENTION_MS, INDEX_KEYS, LOCAL_RETENTION_BYTES, LOCAL_RETENTION_MS, MAX_COMPACTION_LAG_MS,
    MIN_CLEANABLE_DIRTY_RATIO, MIN_COMPACTION_LAG_MS, PROTECTED, REMOTE_STORAGE_ENABLE, RETENTION_BYTES, RETENTION_MS,
};
use quorate::{TopicConfig, TopicName, TopicOptionChanges, TopicOptions};

use crate::error::{Failure, warn};

/// Parses `NAME=VALUE`.
pub(super) fn assignment(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE, such as max.message.bytes=1048576")?;
    Ok((name.trim().to_owned(), value.to_owned()))
}

/// Checks the options to set and to reset. `flags` lists the options that also have a flag of their own, each with that
/// flag and whether it was given.
pub(super) fn changes(
    set: &[(String, String)],
    reset: &[String],
    flags: [(&str, &str, bool); 6],
) -> Result<TopicOptionChanges, Failure> {
    let set = set.iter().map(|(name, value)| (name.clone(), Some(value.clone())));
    let changes: TopicOptionChanges = set.chain(reset.iter().map(|name| (name.clone(), None))).collect();
    if let Some((name, flag, _)) = flags.into_iter().find(|(name, _, is_given)| *is_given && changes.names(name)) {
        return Err(Failure::Usage(format!("{flag} and {name} are the same setting, give only one of them")));
    }
    changes.checked().map_err(|error| Failure::Usage(error.to_string()))
}

/// Returns the value of `cleanup.policy`.
pub(super) fn policy(options: &TopicOptions) -> &str {
    options.get(CLEANUP_POLICY).unwrap_or("delete")
}

/// Returns a policy for display. An empty one keeps all records.
pub(super) fn policy_text(policy: &str) -> String {
    if policy.is_empty() { "none" } else { policy }.to_owned()
}

/// Returns the end of a result line: the cleanup policy, the key index and the protection, if they are set.
pub(super) fn policy_suffix(options: &BTreeMap<String, String>) -> String {
    let policy = options.get(CLEANUP_POLICY).map(|policy| format!(", cleanup policy {}", policy_text(policy)));
    let flag = |name, text| if options.get(name).is_some_and(|value| value == "true") { text } else { "" };
    policy.unwrap_or_default()
        + flag(INDEX_KEYS, ", indexed by key")
        + flag(PROTECTED, ", protected")
        + flag(REMOTE_STORAGE_ENABLE, ", tiered")
}

/// Returns true if a command has set a retention limit other than unlimited, with an option or with the flag for the time
/// or the size. `config` is the result of the command.
pub(super) fn sets_limit(config: &TopicConfig, changes: &TopicOptionChanges, time: bool, size: bool) -> bool {
    let sets = |option| changes.iter().any(|(name, value)| name == option && value.is_some());
    (time || sets(RETENTION_MS)) && config.retention_time.is_some()
        || (size || sets(RETENTION_BYTES)) && config.retention_bytes.is_some()
}

/// Warns of settings that a command has set, and that have no effect under the topic's cleanup policy.
pub(super) fn warn_of_unused(
    topic: &TopicName,
    options: &TopicOptions,
    changes: &TopicOptionChanges,
    sets_limit: bool,
) {
    let warn_of = |setting: &str, lacking: &str| {
        let both = options.is_compacted() || options.has_retention();
        let policy = if both { "compact,delete" } else { lacking };
        warn(&format!(
            "{setting} has no effect, because the cleanup policy of topic {topic} does not include {lacking}; to apply \
             it, run `quorate topic alter {topic} --cleanup-policy {policy}`"
        ));
    };
    if sets_limit && !options.has_retention() {
        warn_of("the retention limit", "delete");
    }
    let of_compaction = [DELETE_RETENTION_MS, MAX_COMPACTION_LAG_MS, MIN_CLEANABLE_DIRTY_RATIO, MIN_COMPACTION_LAG_MS];
    for (name, value) in changes.iter() {
        if value.is_some() && of_compaction.contains(&name) && !options.is_compacted() {
            warn_of(name, "compact");
        }
        if value.is_some() && [LOCAL_RETENTION_MS, LOCAL_RETENTION_BYTES].contains(&name) && !options.is_tiered() {
            warn(&format!(
                "{name} has no effect, because topic {topic} is not tiered; use --local-time or --local-size"
            ));
        }
    }
}

/// Prints the warning of a view about the default size limit, with the command that lifts the limit.
pub(super) fn warn_of_size_limit(topic: &TopicName, warning: Option<&String>) {
    if let Some(warning) = warning {
        warn(&format!("{warning}: `quorate topic alter {topic} --retention-size unlimited`"));
    }
}
