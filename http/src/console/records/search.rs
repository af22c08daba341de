//! The parser of the search box. The syntax of the input determines the kind of search.

use std::time::{Duration, UNIX_EPOCH};

use maud::{Markup, html};
use quorate::TimeKind;
use quorate_cluster_config::moment;

use crate::console::fields::Fields;

/// The maximum length of a search term in bytes.
const NEEDLE_BYTES_MAX: usize = 1_024;

/// A parsed search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::console) enum Search {
    /// The newest records.
    Newest,
    /// The records from this offset on; without a partition, those that have it.
    Offset { partition: Option<u32>, offset: u64 },
    /// The records from this time on, in milliseconds since 1970.
    Time { ms: i64 },
    /// Records with this key.
    Key(String),
    /// Records that meet this condition on a field.
    Condition(String),
    /// Records with this text in their keys, values or headers.
    Text(String),
}

/// Parses the input of the search box. Quoted input is always a text search.
pub(in crate::console) fn parse(line: &str, now_ms: i64) -> Result<Search, String> {
    let line = line.trim();
    let quoted = line.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).filter(|text| !text.is_empty());
    if let Some(text) = quoted {
        return needle(text).map(Search::Text);
    }
    if line.is_empty() {
        return Ok(Search::Newest);
    }
    match moment::position(line, UNIX_EPOCH + Duration::from_millis(now_ms.max(0).unsigned_abs())) {
        Some(Ok(ms)) => return Ok(Search::Time { ms }),
        Some(Err(why)) if line.starts_with('@') => return Err(why),
        // Text may begin like a date.
        Some(Err(_)) | None => {}
    }
    if let Some(key) = line.strip_prefix("key:") {
        return needle(key).map(Search::Key);
    }
    if is_condition(line) {
        return needle(line).map(Search::Condition);
    }
    if let Ok(offset) = digits(line) {
        return Ok(Search::Offset { partition: None, offset });
    }
    if let Some((partition, offset)) = line.split_once('@')
        && let (Ok(partition), Ok(offset)) = (digits(partition), digits(offset))
    {
        let partition = u32::try_from(partition).map_err(|_| format!("partition {partition} does not exist"))?;
        return Ok(Search::Offset { partition: Some(partition), offset });
    }
    needle(line).map(Search::Text)
}

/// Returns true if the input begins with a field, and has an operator.
fn is_condition(line: &str) -> bool {
    let has_part = ["value.", "value[", "header."].iter().any(|start| line.starts_with(start));
    let is_operator = |text: &str| ["=", "<", ">", "!=", "!~"].iter().any(|operator| text.starts_with(operator));
    let after_name = ["key", "value", "timestamp_ms", "timestamp"].iter().find_map(|name| line.strip_prefix(name));
    has_part && line.contains(['=', '<', '>', '~']) || after_name.is_some_and(|rest| is_operator(rest.trim_start()))
}

/// Only digits: `+1` is a text.
fn digits(text: &str) -> Result<u64, ()> {
    if !text.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(());
    }
    text.parse().map_err(|_| ())
}

fn needle(text: &str) -> Result<String, String> {
    match text.len() {
        1..=NEEDLE_BYTES_MAX => Ok(text.to_owned()),
        0 => Err("the key is missing: enter it after key:".to_owned()),
        _ => Err(format!("the search term exceeds {NEEDLE_BYTES_MAX} bytes: search for a part of it")),
    }
}

/// Returns the time that a form selects. The default is the one that pages show.
pub(in crate::console) fn time_kind(fields: &Fields) -> Result<TimeKind, String> {
    match fields.get("by") {
        "" => Ok(TimeKind::Timestamp),
        by => by.parse().map_err(|error| format!("the by parameter is invalid: {error}")),
    }
}

/// The form control for [`time_kind`].
pub(in crate::console) fn time_kind_select(fields: &Fields) -> Markup {
    html! {
        select name="by" aria-label="Times refer to" {
            option value="timestamp" { "Record timestamp" }
            option value="arrival" selected[time_kind(fields) == Ok(TimeKind::Arrival)] { "Arrival time" }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW_MS: i64 = 1_700_000_000_123;

    fn read(line: &str) -> Result<Search, String> {
        parse(line, NOW_MS)
    }

    #[test]
    fn the_form_tells_what_is_meant() {
        let text = |text: &str| Ok(Search::Text(text.to_owned()));
        assert_eq!(read("  "), Ok(Search::Newest));
        assert_eq!(read(" 42 "), Ok(Search::Offset { partition: None, offset: 42 }));
        assert_eq!(read("3@42"), Ok(Search::Offset { partition: Some(3), offset: 42 }));
        assert_eq!(read("@-10m"), Ok(Search::Time { ms: NOW_MS - 600_000 }));
        assert_eq!(read("@1700000000"), Ok(Search::Time { ms: 1_700_000_000_000 }));
        assert_eq!(read("key:order-17"), Ok(Search::Key("order-17".to_owned())));
        assert_eq!(read("value.total > 1"), Ok(Search::Condition("value.total > 1".to_owned())));
        for line in ["key=1", "key != k", "key=~^k", "value=~denied", "value!~x", "timestamp_ms<5"] {
            assert_eq!(read(line), Ok(Search::Condition(line.to_owned())));
        }
        for line in ["keys=1", "value!", "key value=1"] {
            assert_eq!(read(line), text(line));
        }
        assert_eq!(read("order 17"), text("order 17"));
        for line in ["-1", "+1", "1.5", "3@x", "anna@shop.example", "99999999999999999999", "\"", "\"\""] {
            assert_eq!(read(line), text(line));
        }
        assert_eq!(read("\"42\""), text("42"));
        assert_eq!(read("\"@-10m\""), text("@-10m"));
    }

    #[test]
    fn a_time_may_be_copied_from_a_page_or_typed_in_part() {
        for (line, ms) in [
            ("2023-11-14 22:13:20.123 UTC", 1_700_000_000_123),
            ("2023-11-14T22:13:20Z", 1_700_000_000_000),
            ("2023-11-14 22:13:20", 1_700_000_000_000),
            ("2023-11-14 22:13", 1_699_999_980_000),
            ("2023-11-14", 1_699_920_000_000),
            ("@2023-11-14", 1_699_920_000_000),
            ("@2023-11-14T23:13:20+01:00", 1_700_000_000_000),
            ("2023-11-14T23:13:20+01:00", 1_700_000_000_000),
        ] {
            assert_eq!(read(line), Ok(Search::Time { ms }), "{line}");
        }
        for line in
            ["2023-11-14x", "2023-13-14", "2023-11-14 25:00", "2023-11", "2023-11-14 2", "2023-11-14 22:13:20 Ü"]
        {
            assert_eq!(read(line), Ok(Search::Text(line.to_owned())), "{line}");
        }
    }

    #[test]
    fn what_cannot_be_looked_for_is_refused() {
        assert!(read("@yesterday").is_err_and(|why| why.contains("@-1h")));
        assert!(read("key:").is_err());
        assert!(read("5000000000@1").is_err());
        assert!(read(&"x".repeat(NEEDLE_BYTES_MAX + 1)).is_err());
    }
}
