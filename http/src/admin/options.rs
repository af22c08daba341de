//! The field `options` in the bodies that create and alter topics.

use quorate::{
    TopicInfo, TopicOptionChanges, TopicOptions,
    topic_options::{RETENTION_BYTES, RETENTION_MS, SEGMENT_BYTES},
};
use serde_json::Value;
use utoipa::PartialSchema;

use super::fields::Fields;
use crate::problem::Problem;

/// The options that also have a field of their own.
const FIELDS: [(&str, &str); 3] =
    [(RETENTION_MS, "retention_time"), (RETENTION_BYTES, "retention_bytes"), (SEGMENT_BYTES, "segment_bytes")];

/// Removes the field `options`, and returns the checked changes that it describes.
pub(super) fn take<T: PartialSchema>(given: &mut Fields<T>) -> Result<TopicOptionChanges, Problem> {
    let malformed = || {
        Problem::malformed(
            "options must be an object of strings, numbers, booleans or null, such as {\"segment.ms\": \"60000\"}",
        )
    };
    let options = match given.take("options") {
        None => return Ok(TopicOptionChanges::new()),
        Some(Value::Object(options)) => options,
        Some(_) => return Err(malformed()),
    };
    let change = |(name, value)| match value {
        Value::Null => Ok((name, None)),
        Value::String(text) => Ok((name, Some(text))),
        Value::Number(_) | Value::Bool(_) => Ok((name, Some(value.to_string()))),
        Value::Array(_) | Value::Object(_) => Err(malformed()),
    };
    let changes: TopicOptionChanges = options.into_iter().map(change).collect::<Result<_, _>>()?;
    let is_repeated =
        |(option, field): &(&str, &str)| changes.names(option) && given.names().any(|name| name == *field);
    if let Some((option, field)) = FIELDS.into_iter().find(is_repeated) {
        return Err(Problem::malformed(format!("{field} and {option} are the same setting: specify only one of them")));
    }
    changes.checked().map_err(|error| Problem::malformed(error.to_string()))
}

/// Adds the contradictions in the settings of a request to the warning of its response.
pub(super) fn warn<T: PartialSchema>(
    warning: &mut Option<String>,
    topic: &TopicInfo,
    options: &TopicOptions,
    given: &Fields<T>,
    changes: &TopicOptionChanges,
) {
    let is_given = |option: &str| changes.sets(option) || given.names().any(|field| FIELDS.contains(&(option, field)));
    let all: Vec<_> =
        warning.take().into_iter().chain(options.contradictions(&topic.name, &topic.config, is_given)).collect();
    *warning = (!all.is_empty()).then(|| all.join("; "));
}
