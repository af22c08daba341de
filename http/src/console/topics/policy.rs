//! The cleanup policy of a topic, as a form field and as text.

use maud::{Markup, html};
use quorate::{TopicConfig, TopicOptions};

use super::config;
use crate::console::fields::Fields;

const FIELD: &str = "cleanup_policy";
/// The hidden field with the policy that the form showed at first.
const ORIGINAL: &str = "was_cleanup_policy";

/// A value of `cleanup.policy`, and its label.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Policy {
    value: &'static str,
    label: &'static str,
}

const DELETE: Policy = Policy { value: "delete", label: "Delete" };
const COMPACT: Policy = Policy { value: "compact", label: "Compact" };
const BOTH: Policy = Policy { value: "compact,delete", label: "Compact and delete" };
const NEITHER: Policy = Policy { value: "", label: "Keep all records" };

fn of(options: &TopicOptions) -> Policy {
    match (options.is_compacted(), options.has_retention()) {
        (false, true) => DELETE,
        (true, false) => COMPACT,
        (true, true) => BOTH,
        (false, false) => NEITHER,
    }
}

/// Returns the name of a topic's policy.
pub(super) fn label(options: &TopicOptions) -> &'static str {
    of(options).label
}

/// Describes briefly which records a topic keeps.
pub(super) fn summary(config: &TopicConfig, options: &TopicOptions) -> String {
    match of(options) {
        DELETE | NEITHER if options.follows_source_retention() => "follows the source".to_owned(),
        BOTH if options.follows_source_retention() => "compacted, follows the source".to_owned(),
        DELETE => config::kept(config),
        COMPACT => "compacted".to_owned(),
        BOTH => format!("compacted, {}", config::kept(config)),
        _ => "unlimited".to_owned(),
    }
}

/// Returns the selected policy if the user has changed it. An untouched field must not revert a concurrent change.
pub(super) fn read(fields: &Fields) -> Option<&str> {
    fields.raw(FIELD).filter(|policy| Some(*policy) != fields.raw(ORIGINAL))
}

/// Renders the field with the submitted policy, or else the current one.
pub(super) fn input(fields: &Fields, options: &TopicOptions) -> Markup {
    let current = of(options);
    let offered = [DELETE, COMPACT, BOTH].into_iter().chain((current == NEITHER).then_some(NEITHER));
    let selected = fields.raw(FIELD).unwrap_or(current.value);
    html! {
        input type="hidden" name=(ORIGINAL) value=(fields.raw(ORIGINAL).unwrap_or(current.value));
        label {
            span { "Cleanup policy" }
            select name=(FIELD) {
                @for Policy { value, label } in offered {
                    option value=(value) selected[value == selected] { (label) }
                }
            }
            small { "Delete applies the retention time and size. Compact keeps the last record of each key, and \
                 requires keys." }
        }
    }
}
