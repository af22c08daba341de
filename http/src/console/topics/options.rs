//! Topic options as a form field with one `NAME=VALUE` per line, and as a table.

use std::collections::BTreeSet;

use maud::{Markup, html};
use quorate::{
    TopicConfig, TopicInfo, TopicOptionChanges, TopicOptions,
    topic_options::{CLEANUP_POLICY, MIRROR_SOURCE, RETENTION_BYTES, RETENTION_MS},
};
use quorate_views::{OptionView, size_limit_warning};

use super::policy;
use crate::console::{fields::Fields, text::text};

const FIELD: &str = "options";
/// The hidden field with the options that the form showed at first.
const ORIGINAL: &str = "was_options";

/// Returns the changes that the user made to the field and to the cleanup policy. A removed line resets its option.
/// Untouched lines must not revert a concurrent change.
pub(super) fn read(fields: &Fields) -> Result<TopicOptionChanges, String> {
    let (mut submitted, original) = match fields.raw(FIELD) {
        Some(submitted) => (lines(submitted)?, lines(fields.get(ORIGINAL))?),
        None => Default::default(),
    };
    if let Some(policy) = policy::read(fields) {
        if submitted.iter().any(|(name, _)| *name == CLEANUP_POLICY) {
            return Err(format!("Cleanup policy and {CLEANUP_POLICY} are the same setting: change only one of them"));
        }
        submitted.insert((CLEANUP_POLICY, policy));
    }
    let owned = |(name, value): (&str, Option<&str>)| (name.to_owned(), value.map(str::to_owned));
    let all: TopicOptionChanges = submitted.iter().map(|(name, value)| owned((name, Some(value)))).collect();
    all.checked().map_err(|error| format!("Options: {error}"))?;
    let set = submitted.difference(&original).map(|(name, value)| (*name, Some(*value)));
    let reset = original.iter().filter(|(name, _)| !all.names(name)).map(|(name, _)| (*name, None));
    let changes: TopicOptionChanges = set.chain(reset).map(owned).collect();
    changes.checked().map_err(|error| format!("Options: {error}"))
}

fn lines(field: &str) -> Result<BTreeSet<(&str, &str)>, String> {
    let lines = field.lines().filter(|line| !line.trim().is_empty());
    let pairs = lines.map(|line| line.split_once('=').map(|(name, value)| (name.trim(), value.trim())));
    pairs.collect::<Option<_>>().ok_or_else(|| "Options: enter one NAME=VALUE per line".to_owned())
}

/// Returns the configuration and the options that result from the other fields, `wanted`, and from the changes of
/// options.
pub(super) fn result(
    before: &TopicConfig,
    options: &TopicOptions,
    wanted: &TopicConfig,
    changes: &TopicOptionChanges,
) -> Result<(TopicConfig, TopicOptions), String> {
    let limits = [
        (RETENTION_MS, "Retention time", wanted.retention_time != before.retention_time),
        (RETENTION_BYTES, "Retention size", wanted.retention_bytes != before.retention_bytes),
    ];
    for (option, label, is_changed) in limits {
        if is_changed && changes.names(option) {
            return Err(format!("{label} and {option} are the same setting: change only one of them"));
        }
    }
    let mut config = wanted.clone();
    let changed_limits = limits.iter().filter(|(.., is_changed)| *is_changed).map(|(option, ..)| *option);
    let changes = options.effective_changes(changes, changed_limits).map_err(|error| format!("Options: {error}"))?;
    let mut options = options.clone();
    options.apply(&changes, &mut config).map_err(|error| format!("Options: {error}"))?;
    Ok((config, options))
}

/// Renders the field with the submitted text, or else the options that are set. Retention and the cleanup policy have
/// fields of their own, and the source of a mirror cannot be changed.
pub(super) fn input(fields: &Fields, options: &TopicOptions) -> Markup {
    let shown = options
        .iter()
        .filter(|(name, _)| ![CLEANUP_POLICY, MIRROR_SOURCE, RETENTION_MS, RETENTION_BYTES].contains(name));
    let current: String = shown.flat_map(|(name, value)| [name, "=", value, "\n"]).collect();
    html! {
        (policy::input(fields, options))
        input type="hidden" name=(ORIGINAL) value=(fields.raw(ORIGINAL).unwrap_or(&current));
        label {
            span { "Options" }
            textarea.short name=(FIELD) rows="4" autocapitalize="off" spellcheck="false" { "\n" (fields.raw(FIELD).unwrap_or(&current)) }
            small { "Kafka's topic configs, one per line, such as max.message.bytes=1048576. Remove a line to reset \
                 its option." }
        }
    }
}

/// Renders what a topic deletes, and the warnings about its settings.
pub(super) fn warning(topic: &TopicInfo, options: &TopicOptions) -> Markup {
    html! {
        @if let Some(warning) = size_limit_warning(&topic.name, &topic.config, options) {
            p.note role="status" { "The " (text(&warning)) "." }
        }
        @for warning in options.contradictions(&topic.name, &topic.config, |name| options.get(name).is_some()) {
            p.note role="status" { "Warning: " (text(&warning)) "." }
        }
        @if !topic.name.has_coordinators() { p { "The " (text(&options.describe_deletion(&topic.name, &topic.config))) "." } }
    }
}

/// Renders all options of a topic, beginning with those that are set.
pub(super) fn table(config: &TopicConfig, options: &TopicOptions) -> Markup {
    let mut all = OptionView::all(config, options);
    all.sort_by_key(|option| !option.is_set);
    html! {
        details.more {
            summary { "All options" }
            div.scroll {
                table {
                    thead { tr { th { "Option" } th { "Value" } th { "Source" } th { "Description" } } }
                    tbody {
                        @for option in all {
                            tr {
                                td { code { (option.name) } }
                                td { code { (text(&option.value)) } }
                                td { @if option.is_set { "topic" } @else { "default" } }
                                td.text { (option.description) }
                            }
                        }
                    }
                }
            }
        }
    }
}
