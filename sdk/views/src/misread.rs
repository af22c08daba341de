//! Detection of files that were probably not meant to be stored with one value per line. Such files are still stored as
//! documented; the CLI and the HTTP API report the same warning.

use serde::de::IgnoredAny;

use crate::record_parser::is_dumped_record;

/// The likely format of a file that does not have one value per line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Misread {
    /// Records in their JSON form.
    Dump,
    /// A JSON array.
    JsonArray,
    /// JSON objects that span several lines.
    PrettyJson,
    /// Lines that end in `\r` alone.
    CarriageReturns,
    /// UTF-16 without a byte-order mark.
    Utf16 {
        /// True if the high byte of each code unit comes first.
        big_endian: bool,
    },
}

impl Misread {
    /// Examines the first line of a file that is not blank. `is_only` is true if the file has no other such line.
    #[must_use]
    pub fn of(line: &[u8], is_only: bool) -> Option<Self> {
        let text = line.trim_ascii();
        let is_ascii = |byte: &u8| byte.is_ascii_graphic() || byte.is_ascii_whitespace();
        let units = line.as_chunks::<2>().0;
        let is_utf16 =
            |high: usize| units.len() >= 2 && units.iter().all(|unit| unit[high] == 0 && is_ascii(&unit[1 - high]));
        if is_utf16(0) || is_utf16(1) {
            return Some(Self::Utf16 { big_endian: is_utf16(0) });
        }
        if is_only && text.contains(&b'\r') {
            return Some(Self::CarriageReturns);
        }
        let is_unfinished = || serde_json::from_slice::<IgnoredAny>(text).is_err_and(|error| error.is_eof());
        match text {
            [b'[', rest @ ..] if is_only && rest.trim_ascii().starts_with(b"{") => Some(Self::JsonArray),
            [b'[', ..] if !is_only && is_unfinished() => Some(Self::JsonArray),
            [b'{', ..] if !is_only && is_unfinished() => Some(Self::PrettyJson),
            [b'{', ..] if is_dumped_record(text) => Some(Self::Dump),
            _ => None,
        }
    }

    /// Returns the warning for a file that was stored with one value per line. `as_dump` is the option that reads a
    /// dump.
    #[must_use]
    pub fn warning(self, as_dump: &str) -> String {
        let (format, filter) = self.conversion();
        let advice = match filter {
            Some(filter) => format!("convert it with `{filter}`"),
            None => format!("use {as_dump} to restore keys, headers and timestamps"),
        };
        let stored =
            if self == Self::CarriageReturns { "it became one record" } else { "each line was stored as a value" };
        format!("the input looks like {format}, but {stored}, {advice}")
    }

    /// Returns the name of the format, and the shell filter that converts it to one item per line.
    pub(crate) fn conversion(self) -> (&'static str, Option<&'static str>) {
        match self {
            Self::Dump => ("a JSON dump", None),
            Self::JsonArray => ("a JSON array", Some("jq -c '.[]'")),
            Self::PrettyJson => ("JSON that spans several lines", Some("jq -c .")),
            Self::CarriageReturns => (r"lines that end in \r alone", Some(r"tr '\r' '\n'")),
            Self::Utf16 { big_endian: true } => ("UTF-16", Some("iconv -f UTF-16BE -t UTF-8")),
            Self::Utf16 { big_endian: false } => ("UTF-16", Some("iconv -f UTF-16LE -t UTF-8")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_formats_are_told_from_values() {
        for (line, is_only, misread) in [
            (r#"{"topic":"orders","partition":3,"offset":9,"value":"hello"}"#, true, Some(Misread::Dump)),
            (r#"{"key": "a", "timestamp_ms": 7, "value": "hello"}"#, false, Some(Misread::Dump)),
            (r#"[{"id":1},{"id":2}]"#, true, Some(Misread::JsonArray)),
            ("[\r", false, Some(Misread::JsonArray)),
            (r#"{ "id": 1,"#, false, Some(Misread::PrettyJson)),
            ("a\rb\r", true, Some(Misread::CarriageReturns)),
            ("a\0b\0", false, Some(Misread::Utf16 { big_endian: false })),
            ("\0a\0b\0", false, Some(Misread::Utf16 { big_endian: true })),
            (r#"{"topic":"news","value":"hello"}"#, true, None),
            (r#"[{"id":1}]"#, false, None),
            ("[INFO] started", false, None),
            ("[1,2]", true, None),
            ("a\r", true, None),
            ("\0\0\0\0", true, None),
        ] {
            assert_eq!(Misread::of(line.as_bytes(), is_only), misread, "{line:?}");
        }
    }
}
