//! Converts an input line into a record.

use std::time::{SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use quorate::{Header, Record};
use quorate_views::Misread;

/// The settings and state for converting lines into records.
#[derive(Debug)]
pub(super) struct LineParser {
    /// The bytes between key and value.
    pub(super) separator: Option<Vec<u8>>,
    /// True if each line is the key of a record without a value.
    pub(super) is_tombstone: bool,
    /// Whether to drop a `\r` at the end of a line.
    pub(super) crlf: bool,
    /// True if the user has specified that the lines are values, whatever they look like.
    pub(super) is_explicit: bool,
    pub(super) headers: Vec<Header>,
    pub(super) seen: Seen,
}

/// Counts of the lines so far, for warnings at the end.
#[derive(Debug, Default)]
pub(super) struct Seen {
    lines: u64,
    /// Lines that had the separator.
    keyed: u64,
    /// Lines that end in `\r`.
    returns: u64,
    /// The first line that is not blank, and whether another one follows.
    first: Option<Bytes>,
    has_second: bool,
}

impl LineParser {
    pub(super) fn record(&mut self, mut line: Bytes) -> Record {
        let Seen { lines, keyed, returns, first, has_second } = &mut self.seen;
        if !*has_second && !line.trim_ascii().is_empty() {
            *has_second = first.is_some();
            first.get_or_insert_with(|| line.clone());
        }
        let text = line.strip_suffix(b"\r").unwrap_or(&line).len();
        *lines += 1;
        *returns += u64::from(text < line.len());
        if self.crlf {
            line.truncate(text);
        }
        let (key, value) = split_key(line, self.separator.as_deref());
        *keyed += u64::from(key.is_some());
        let (key, value) = if self.is_tombstone { (Some(value), None) } else { (key, Some(value)) };
        Record { key, value, headers: self.headers.clone(), timestamp_ms: now_ms() }
    }

    /// Warnings about lines that were accepted but look like a mistake.
    pub(super) fn remarks(&self) -> Vec<String> {
        let Seen { lines, keyed, returns, ref first, has_second } = self.seen;
        let misread = first.as_ref().filter(|_| !self.is_explicit).and_then(|first| Misread::of(first, !has_second));
        let mut remarks = Vec::from_iter(misread.map(|misread| misread.warning("--format json")));
        if let Some(separator) = self.separator.as_deref().filter(|_| keyed < lines) {
            let separator = separator.escape_ascii();
            remarks.push(match keyed {
                0 => format!("no line contains the separator \"{separator}\", so no record has a key"),
                _ => format!("{} of {lines} lines lack the separator \"{separator}\" and have no key", lines - keyed),
            });
        }
        if returns > 0 && !self.crlf && misread != Some(Misread::CarriageReturns) {
            // The last line of a file often lacks its \r\n.
            let is_all = returns == lines || returns > 1 && returns + 1 == lines;
            let which = if is_all { "the".to_owned() } else { format!("{returns} of {lines}") };
            let part = if self.is_tombstone { "keys" } else { "values" };
            remarks.push(format!(
                r"{which} lines end in \r\n, and \r is part of the {part}, use --crlf to strip it as the HTTP API does"
            ));
        }
        remarks
    }
}

/// The key is the text before the first separator.
fn split_key(mut line: Bytes, separator: Option<&[u8]>) -> (Option<Bytes>, Bytes) {
    let found = separator.and_then(|separator| {
        let start = line.windows(separator.len()).position(|window| window == separator)?;
        Some((start, separator.len()))
    });
    match found {
        Some((start, length)) => {
            let key = line.split_to(start);
            (Some(key), line.slice(length..))
        }
        None => (None, line),
    }
}

pub(crate) fn now_ms() -> i64 {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shape(separator: Option<&str>) -> LineParser {
        let separator = separator.map(|separator| separator.as_bytes().to_vec());
        LineParser {
            separator,
            is_tombstone: false,
            crlf: false,
            is_explicit: false,
            headers: Vec::new(),
            seen: Seen::default(),
        }
    }

    fn split(line: &'static [u8], separator: Option<&str>) -> (Option<Vec<u8>>, Vec<u8>) {
        let record = shape(separator).record(Bytes::from_static(line));
        (record.key.map(|key| key.to_vec()), record.value.unwrap_or_default().to_vec())
    }

    #[test]
    fn the_first_separator_ends_the_key() {
        assert_eq!(split(b"k:v:w", Some(":")), (Some(b"k".to_vec()), b"v:w".to_vec()));
        assert_eq!(split(b"k=>v", Some("=>")), (Some(b"k".to_vec()), b"v".to_vec()));
        assert_eq!(split(b":", Some(":")), (Some(Vec::new()), Vec::new()));
    }

    #[test]
    fn a_line_without_separator_is_a_value() {
        assert_eq!(split(b"value", Some(":")), (None, b"value".to_vec()));
        assert_eq!(split(b"k:v", None), (None, b"k:v".to_vec()));
        assert_eq!(split(b"", Some("::")), (None, Vec::new()));
    }

    #[test]
    fn a_return_at_the_end_stays_unless_it_is_to_go() {
        let line = Bytes::from_static(b"a\rb\r\r");
        assert_eq!(shape(None).record(line.clone()).value, Some(line.clone()));
        let mut crlf = LineParser { crlf: true, ..shape(None) };
        assert_eq!(crlf.record(line).value.as_deref(), Some(&b"a\rb\r"[..]));
    }

    #[test]
    fn what_all_lines_lack_or_have_is_remarked() {
        let remarks = |separator, lines: &[&'static str]| {
            let mut shape = shape(separator);
            lines.iter().for_each(|line| drop(shape.record(Bytes::from_static(line.as_bytes()))));
            shape.remarks().join("; ")
        };
        assert_eq!(remarks(Some("\t"), &["a b"]), r#"no line contains the separator "\t", so no record has a key"#);
        assert_eq!(remarks(Some("\t"), &["a b", "a\tb"]), r#"1 of 2 lines lack the separator "\t" and have no key"#);
        assert_eq!(remarks(Some("\t"), &["a\tb"]), "");
        assert_eq!(remarks(Some("\t"), &[]), "");
        assert!(remarks(None, &["a\r", "b\r", "c"]).contains("--crlf"));
        assert!(remarks(None, &["a\r", "b", "c"]).starts_with(r"1 of 3 lines end in \r\n"));
        assert!(remarks(None, &["", "{", "}"]).contains("`jq -c .`"));
        assert_eq!(remarks(None, &["a"]), "");
        assert!(remarks(None, &["a\rb\r"]).contains("became one record"));
    }
}
