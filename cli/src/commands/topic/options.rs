//! Topic options on the command line, shared by `topic create`, `topic alter`, `topic list` and `topic describe`.

use std::collections::BTreeMap;

use quorate::topic_options::{
    CLEANUP_POLICY, INDEX_KEYS, MIRROR_SOURCE, PROTECTED, REMOTE_STORAGE_ENABLE, RETENTION_BYTES, RETENTION_MS,
};
use quorate::{TopicInfo, TopicName, TopicOptionChanges, TopicOptions};

use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::output::Format;

/// Parses `NAME=VALUE`.
pub(crate) fn assignment(text: &str) -> Result<(String, String), String> {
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
        + if options.contains_key(MIRROR_SOURCE) { ", a read-only mirror" } else { "" }
}

/// The retention flags that a command was given.
#[derive(Clone, Copy, Debug)]
pub(super) struct RetentionFlags {
    pub(super) has_time: bool,
    pub(super) has_size: bool,
}

/// Warns of contradictory settings, and says what the topic deletes.
pub(super) fn explain(
    context: &Context,
    topic: &TopicInfo,
    options: &TopicOptions,
    changes: &TopicOptionChanges,
    flags: RetentionFlags,
) {
    let is_given = |name: &str| {
        changes.sets(name) || flags.has_time && name == RETENTION_MS || flags.has_size && name == RETENTION_BYTES
    };
    options.contradictions(&topic.name, &topic.config, is_given).iter().for_each(|warning| warn(warning));
    if context.format == Format::Table && !topic.name.has_coordinators() {
        note(&options.describe_deletion(&topic.name, &topic.config));
    }
}

/// Prints the warning of a view about the default size limit, with the command that lifts the limit.
pub(super) fn warn_of_size_limit(topic: &TopicName, warning: Option<&String>) {
    if let Some(warning) = warning {
        warn(&format!("{warning}: `quorate topic alter {topic} --retention-size unlimited`"));
    }
}
