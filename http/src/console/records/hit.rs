//! The location of a text in a record, for highlighting.

use std::ops::Range;

use quorate::{Header, Record};

/// The location of a match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Hit {
    /// The record matches as a whole.
    Whole,
    Key(Range<usize>),
    Value(Range<usize>),
    /// In the header with this number: in its name or in its value.
    Header(usize),
}

impl Hit {
    /// Finds a text, ignoring ASCII case. Escaped text and other cases are not highlighted.
    pub(super) fn of(text: &str, record: &Record) -> Self {
        let within = |bytes: Option<&[u8]>| find(bytes?, text.as_bytes());
        let has_it =
            |header: &Header| within(Some(header.key.as_bytes())).or(within(header.value.as_deref())).is_some();
        within(record.value.as_deref())
            .map(Self::Value)
            .or_else(|| within(record.key.as_deref()).map(Self::Key))
            .or_else(|| record.headers.iter().position(has_it).map(Self::Header))
            .unwrap_or(Self::Whole)
    }
}

/// The longest term for the naive search. On repetitive values, longer terms would make it up to a thousand times
/// slower.
const SHORT_BYTES: usize = 32;

fn find(bytes: &[u8], text: &[u8]) -> Option<Range<usize>> {
    if text.len() > SHORT_BYTES {
        return find_long(bytes, text);
    }
    let (first, rest) = text.split_first()?;
    let is_here = |window: &[u8]| match window.split_first() {
        Some((begin, end)) => begin.eq_ignore_ascii_case(first) && end.eq_ignore_ascii_case(rest),
        None => false,
    };
    bytes.windows(text.len()).position(is_here).map(|at| at..at + text.len())
}

/// Knuth-Morris-Pratt search, which never backtracks in `bytes`.
fn find_long(bytes: &[u8], text: &[u8]) -> Option<Range<usize>> {
    if bytes.len() < text.len() {
        return None;
    }
    // For each prefix of the text, the length of its longest border.
    let mut borders = vec![0];
    let mut matched = 0;
    for byte in text.iter().skip(1) {
        matched = matched_with(text, &borders, matched, *byte);
        borders.push(matched);
    }
    matched = 0;
    for (at, byte) in bytes.iter().enumerate() {
        matched = matched_with(text, &borders, matched, *byte);
        if matched == text.len() {
            return Some(at + 1 - matched..at + 1);
        }
    }
    None
}

/// Returns the matched length after one more byte.
fn matched_with(text: &[u8], borders: &[usize], mut matched: usize, byte: u8) -> usize {
    while matched > 0 && !text[matched].eq_ignore_ascii_case(&byte) {
        matched = borders[matched - 1];
    }
    matched + usize::from(text[matched].eq_ignore_ascii_case(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> Record {
        let mut record = Record::new("{\"state\":\"Paid\"}", 0).with_key("order-17");
        record.headers.push(Header { key: "trace".to_owned(), value: Some("ab12".into()) });
        record.headers.push(Header { key: "empty".to_owned(), value: None });
        record
    }

    #[test]
    fn a_text_is_found_wherever_it_is() {
        let find = |text: &str| Hit::of(text, &record());
        assert_eq!(find("paid"), Hit::Value(10..14));
        assert_eq!(find("ORDER"), Hit::Key(0..5));
        assert_eq!(find("AB12"), Hit::Header(0));
        assert_eq!(find("empty"), Hit::Header(1));
        assert_eq!(find("lost"), Hit::Whole);
    }

    #[test]
    fn a_long_text_is_found_among_its_own_beginnings() {
        let text = format!("{}b", "ab".repeat(20));
        let value = format!("{}B{}", "aB".repeat(50), "ab".repeat(50));
        assert_eq!(find(value.as_bytes(), text.as_bytes()), Some(60..101));
        assert_eq!(find("ab".repeat(50).as_bytes(), text.as_bytes()), None);
        assert_eq!(find(b"ab", text.as_bytes()), None);
    }
}
