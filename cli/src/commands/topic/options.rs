//! Topic options on the command line, shared by `topic create`, `topic alter` and `topic describe`.

use quorate::{TopicName, TopicOptionChanges};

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
    flags: [(&str, &str, bool); 3],
) -> Result<TopicOptionChanges, Failure> {
    let set = set.iter().map(|(name, value)| (name.clone(), Some(value.clone())));
    let changes: TopicOptionChanges = set.chain(reset.iter().map(|name| (name.clone(), None))).collect();
    if let Some((name, flag, _)) = flags.into_iter().find(|(name, _, is_given)| *is_given && changes.names(name)) {
        return Err(Failure::Usage(format!("{flag} and {name} are the same setting, give only one of them")));
    }
    changes.checked().map_err(|error| Failure::Usage(error.to_string()))
}

/// Prints the warning of a view about the default size limit, with the command that lifts the limit.
pub(super) fn warn_of_size_limit(topic: &TopicName, warning: Option<&String>) {
    if let Some(warning) = warning {
        warn(&format!("{warning}: `quorate topic alter {topic} --retention-size unlimited`"));
    }
}
