//! The parser of the search box. The syntax of the input determines the kind of search.

use std::time::{Duration, UNIX_EPOCH};

use quorate_cluster_config::moment;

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
    if let Some(time) = line.strip_prefix('@') {
        return Ok(Search::Time { ms: time_at(time, now_ms)? });
    }
    if let Some(key) = line.strip_prefix("key:") {
        return needle(key).map(Search::Key);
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
    match utc(line, now_ms) {
        Some(ms) => Ok(Search::Time { ms }),
        None => needle(line).map(Search::Text),
    }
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

fn time_at(time: &str, now_ms: i64) -> Result<i64, String> {
    if let Some(ms) = utc(time, now_ms) {
        return Ok(ms);
    }
    let now = UNIX_EPOCH + Duration::from_millis(now_ms.max(0).unsigned_abs());
    moment::parse(time, now)
}

/// Parses a time in the console's format, `2026-01-31 12:00:05.123 UTC`, or a prefix of it.
fn utc(text: &str, now_ms: i64) -> Option<i64> {
    const ZERO: &str = "0000-01-01T00:00:00";
    let text = text.trim_end_matches("UTC").trim_end_matches(['Z', ' ']);
    let is_date = text.len() >= 10
        && text.bytes().take(10).enumerate().all(|(at, byte)| match at {
            4 | 7 => byte == b'-',
            _ => byte.is_ascii_digit(),
        });
    let is_whole =
        matches!(text.len(), 10 | 13 | 16 | 19..) && matches!(text.as_bytes().get(10), None | Some(b' ' | b'T'));
    if !is_date || !is_whole || !text.is_ascii() {
        return None;
    }
    let missing = ZERO.get(text.len()..).unwrap_or_default();
    let whole = format!("{}{missing}Z", text.replacen(' ', "T", 1));
    let now = UNIX_EPOCH + Duration::from_millis(now_ms.max(0).unsigned_abs());
    // A time with a UTC offset is already complete.
    moment::parse(&whole, now).or_else(|_| moment::parse(text, now)).ok()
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
