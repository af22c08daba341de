//! The search form of the Records tab.

use maud::{Markup, html};
use quorate::TopicInfo;

use super::{paths, search::time_kind_select};
use crate::{
    console::{fields::Fields, topics::address},
    records::PARTITIONS_MAX,
};

/// The inputs of one line below the conditions: the parameter, the label and an example.
const INPUTS: [(&str, &str, &str); 5] = [
    ("grep", "Regular expression on the value", "(?i)denied"),
    ("fields", "Columns", "arrival_utc,key,value.user.name"),
    ("from", "From", "first, 42, @-1h or 2026-01-31"),
    ("until", "Until", "last"),
    ("partition", "Partition", "all"),
];

pub(super) fn form(topic: &TopicInfo, fields: &Fields, may_write: bool) -> Markup {
    let is_given = |name| !fields.get(name).is_empty();
    let has_more = is_given("where") || INPUTS.iter().any(|(name, ..)| is_given(name));
    html! {
        form #search method="get" action=(address(&topic.name)) role="search" {
            div.row {
                input type="search" name="q" value=(fields.get("q")) aria-label="Find records" aria-describedby="search-help"
                    placeholder="42, 3@42, @-10m, key:order-17, value.total>100 or text" autocomplete="off" spellcheck="false";
                (time_kind_select(fields))
                button.quiet { "Find" }
                @if topic.partitions.len() <= PARTITIONS_MAX && !is_given("until") {
                    button.quiet #follow type="button" hidden data-follow=(format!("{}/records", paths::api(&topic.name))) { "Follow" }
                }
                @if may_write { a.button href=(format!("{}/write", address(&topic.name))) { "Write a record" } }
            }
            details.more open[has_more] {
                summary { "Conditions, columns and range" }
                div.fields.thirds {
                    label {
                        span { "Conditions, one per line" }
                        textarea.short name="where" placeholder="value.user.name=alice" spellcheck="false" { (fields.get("where")) }
                        small { "Compare key, header.NAME or value.FIELD with =, !=, < or >, or search it with =~ and \
                             a regular expression." }
                    }
                    @for (name, label, example) in INPUTS {
                        label { span { (label) } input name=(name) value=[fields.raw(name)] placeholder=(example) autocomplete="off" spellcheck="false"; }
                    }
                    p.actions { button.quiet { "Apply" } }
                }
            }
        }
        details.more #search-help {
            summary { "Search syntax" }
            dl.facts {
                dt { code { "42" } } dd { "the record at this offset, and the following records" }
                dt { code { "3@42" } } dd { "the same in partition 3" }
                dt { code { "@-10m" } } dd { "records from the last ten minutes, oldest first" }
                dt { code { "2026-01-31 12:00" } } dd { "records at or after this time, in UTC unless an offset such \
                     as +01:00 follows" }
                dt { "Record timestamp" } dd { "times refer to the timestamp that the producer set, which the table \
                     shows (default)" }
                dt { "Arrival time" } dd { "times refer to when the leader received the record, which is the default \
                     of the CLI and the HTTP API" }
                dt { code { "key:order-17" } } dd { "the history of this key, newest first, and its current value if \
                     the topic is indexed or compacted" }
                dt { code { "paid" } } dd { "records that contain this text in their value, key or headers, newest \
                     first" }
                dt { code { "value.total>100" } } dd { "records that meet this condition on key, value, header.NAME, \
                     timestamp_ms or a part of a JSON value" }
                dt { code { "\"42\"" } } dd { "quoted input is always searched as text" }
            }
        }
    }
}
