//! The output formats of `consume` and `table`. A format is parsed once and then applied to each record.
//!
//! The format specifiers, such as `%v`, are the common ones of kcat and rpk. Where those disagree, kcat counts.

mod escape;

use std::io::{self, Write};
use std::str::FromStr;

use quorate_cluster_config::visible_bytes;
use quorate_views::{RecordLayout, RecordView, write_headers};

pub(crate) use self::escape::{EscapeError, separator};
use crate::error::Failure;
use crate::output::{Format, readable_json};

/// A parsed format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RecordFormat {
    /// A template with fields of the record. Nothing is appended, not even a newline.
    Text(Vec<Piece>),
    /// One JSON object per line.
    Json,
    /// The same with selected fields, or with JSON values.
    JsonFields(RecordLayout),
    /// A header row, and one row per record.
    Csv(RecordLayout),
}

/// A part of a text format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Piece {
    Literal(Vec<u8>),
    Topic,
    Partition,
    Offset,
    Key,
    Value,
    KeySize,
    ValueSize,
    Timestamp,
    Headers,
}

/// An invalid format string.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FormatError {
    #[error(
        "unknown format specifier %{0}: use %t topic, %p partition, %o offset, %k key, %v value, %d timestamp in ms, \
         %h headers, %% for a percent sign"
    )]
    Letter(char),
    #[error(transparent)]
    Escape(#[from] EscapeError),
    #[error("incomplete format specifier at the end: use %% for a literal %")]
    End,
    #[error("unknown format: use json, csv, or a template with placeholders, such as '%k %v\\n'")]
    Name,
}

impl RecordFormat {
    /// The default format: one value per line.
    pub(crate) fn values() -> Self {
        Self::Text(vec![Piece::Value, Piece::Literal(b"\n".to_vec())])
    }

    /// The default format of a table: a key, a tab and a value per line.
    pub(crate) fn keys_and_values() -> Self {
        Self::Text(vec![Piece::Key, Piece::Literal(b"\t".to_vec()), Piece::Value, Piece::Literal(b"\n".to_vec())])
    }

    /// Returns the format that `--output` and `--format` select together.
    pub(crate) fn select(output: Format, asked: Option<Self>, default: Self) -> Result<Self, Failure> {
        match (output, asked) {
            (Format::Table, asked) => Ok(asked.unwrap_or(default)),
            (Format::Json, None | Some(Self::Json)) => Ok(Self::Json),
            (Format::Json, Some(_)) => Err(Failure::Usage(
                "--output json prints records as JSON and cannot be combined with another --format, omit one of them"
                    .to_owned(),
            )),
        }
    }

    /// Returns the format for records without a value: a template has `null` in place of the value. The other formats
    /// have their own notation.
    pub(crate) fn with_null(&self, null: &str) -> Self {
        let Self::Text(pieces) = self else { return self.clone() };
        let replaced = |piece: &Piece| if *piece == Piece::Value { Piece::Literal(null.into()) } else { piece.clone() };
        Self::Text(pieces.iter().map(replaced).collect())
    }

    /// Returns the selected fields, if there are any.
    pub(crate) fn layout(&self) -> Option<&RecordLayout> {
        if let Self::Csv(layout) | Self::JsonFields(layout) = self { Some(layout) } else { None }
    }

    /// Returns the output that precedes the first record.
    pub(crate) fn header(&self) -> String {
        if let Self::Csv(layout) = self { layout.csv_header() } else { String::new() }
    }

    /// Applies `--fields` and `--json-values`.
    pub(crate) fn with_fields(self, fields: &[String], has_json_values: bool) -> Result<Self, Failure> {
        let list = (!fields.is_empty()).then(|| fields.join(","));
        let layout = RecordLayout::new(list.as_deref(), has_json_values).map_err(Failure::Usage)?;
        match self {
            _ if fields.is_empty() && !has_json_values => Ok(self),
            Self::Json => Ok(Self::JsonFields(layout)),
            Self::Csv(_) if !has_json_values => Ok(Self::Csv(layout)),
            _ => Err(Failure::Usage(
                "--fields needs --format json or csv, and --json-values needs --format json, change the format"
                    .to_owned(),
            )),
        }
    }

    /// Writes one record. `arrival_ms` is needed only if the selected fields include it.
    pub(crate) fn write(
        &self,
        record: &RecordView<'_>,
        arrival_ms: Option<i64>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        match self {
            Self::Text(pieces) => pieces.iter().try_for_each(|piece| piece.write(record, out)),
            Self::Csv(layout) => layout.row(record, arrival_ms).write_csv(out),
            Self::JsonFields(layout) => layout.row(record, arrival_ms).write_json(out),
            Self::Json => {
                serde_json::to_writer(&mut *out, record)?;
                out.write_all(b"\n")
            }
        }
    }

    /// Writes one record to a terminal. Control characters in keys, values and headers are escaped, except for tabs and
    /// line breaks. Those in the format itself are preserved, so that a format can use colors.
    pub(crate) fn write_readable(
        &self,
        record: &RecordView<'_>,
        arrival_ms: Option<i64>,
        out: &mut impl Write,
    ) -> io::Result<()> {
        let pieces = match self {
            Self::Text(pieces) => pieces,
            Self::Json | Self::JsonFields(_) => {
                let mut line = Vec::new();
                self.write(record, arrival_ms, &mut line)?;
                return out.write_all(readable_json(&String::from_utf8_lossy(&line)).as_bytes());
            }
            Self::Csv(_) => return self.write(record, arrival_ms, out),
        };
        pieces.iter().try_for_each(|piece| {
            if matches!(piece, Piece::Literal(_)) {
                return piece.write(record, out);
            }
            let mut text = Vec::new();
            piece.write(record, &mut text)?;
            out.write_all(&visible_bytes(&text, "\t\n"))
        })
    }
}

impl FromStr for RecordFormat {
    type Err = FormatError;

    fn from_str(text: &str) -> Result<Self, FormatError> {
        match text {
            "json" => return Ok(Self::Json),
            "csv" => return Ok(Self::Csv(RecordLayout::default())),
            // As a template, a word would be printed in place of each record, and a group would commit them all.
            _ if text.contains(char::is_alphabetic) && !text.contains(['%', '\\']) => return Err(FormatError::Name),
            _ => {}
        }
        let mut pieces = Vec::new();
        let mut literal = Vec::new();
        let mut characters = text.chars();
        while let Some(character) = characters.next() {
            match character {
                '\\' => literal.push(escape::escaped(&mut characters)?),
                '%' => match characters.next().ok_or(FormatError::End)? {
                    '%' => literal.push(b'%'),
                    letter => {
                        let piece = Piece::of(letter)?;
                        if !literal.is_empty() {
                            pieces.push(Piece::Literal(std::mem::take(&mut literal)));
                        }
                        pieces.push(piece);
                    }
                },
                other => literal.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        if !literal.is_empty() {
            pieces.push(Piece::Literal(literal));
        }
        Ok(Self::Text(pieces))
    }
}

impl Piece {
    fn of(letter: char) -> Result<Self, FormatError> {
        match letter {
            't' => Ok(Self::Topic),
            'p' => Ok(Self::Partition),
            'o' => Ok(Self::Offset),
            'k' => Ok(Self::Key),
            'v' | 's' => Ok(Self::Value),
            'K' => Ok(Self::KeySize),
            'S' | 'V' => Ok(Self::ValueSize),
            'd' | 'T' => Ok(Self::Timestamp),
            'h' => Ok(Self::Headers),
            other => Err(FormatError::Letter(other)),
        }
    }

    fn write(&self, view: &RecordView<'_>, out: &mut impl Write) -> io::Result<()> {
        let RecordView { topic, partition, offset, record } = view;
        match self {
            Self::Literal(bytes) => out.write_all(bytes),
            Self::Topic => out.write_all(topic.as_bytes()),
            Self::Partition => write!(out, "{partition}"),
            Self::Offset => write!(out, "{offset}"),
            Self::Key => out.write_all(record.key.as_deref().unwrap_or_default()),
            Self::Value => out.write_all(record.value.as_deref().unwrap_or_default()),
            Self::KeySize => write!(out, "{}", record.key.as_ref().map_or(-1, |key| key.len().cast_signed())),
            Self::ValueSize => write!(out, "{}", record.value.as_ref().map_or(-1, |value| value.len().cast_signed())),
            Self::Timestamp => write!(out, "{}", record.timestamp_ms),
            Self::Headers => write_headers(&record.headers, out),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use bytes::Bytes;
    use quorate::{Header, Record};

    use super::*;

    fn record() -> Record {
        let header = |value| Header { key: "a".to_owned(), value };
        let headers = vec![header(bytes(b"1")), header(None)];
        Record { key: bytes(b"key"), value: bytes(b"value"), headers, timestamp_ms: 1_700_000_000_000 }
    }

    fn bytes(bytes: &[u8]) -> Option<Bytes> {
        Some(Bytes::copy_from_slice(bytes))
    }

    fn view(record: &Record) -> RecordView<'_> {
        RecordView { topic: "orders", partition: 2, offset: 42, record }
    }

    fn written(format: &str, record: &Record) -> Vec<u8> {
        let mut out = Vec::new();
        format.parse::<RecordFormat>().unwrap().write(&view(record), None, &mut out).unwrap();
        out
    }

    #[test]
    fn each_letter_writes_its_part_and_nothing_is_added() {
        let out = written("%t %p %o %k %v %d [%h]", &record());
        assert_eq!(out, b"orders 2 42 key value 1700000000000 [a=1,a=]");
        assert_eq!(written("%s %T %K %S", &Record { key: None, ..record() }), b"value 1700000000000 -1 5");
    }

    #[test]
    fn json_output_is_json_records_and_nothing_else() {
        let select = |output, asked| RecordFormat::select(output, asked, RecordFormat::values());
        let text = || Some(RecordFormat::values());
        assert_eq!(select(Format::Json, None).ok(), Some(RecordFormat::Json));
        assert_eq!(select(Format::Table, None).ok(), text());
        assert_eq!(select(Format::Table, Some(RecordFormat::Json)).ok(), Some(RecordFormat::Json));
        assert!(matches!(select(Format::Json, text()), Err(Failure::Usage(_))));
    }

    #[test]
    fn escapes_and_percent_signs_are_literals() {
        assert_eq!(written(r"100%%\t\0\r\n\\\x1eé", &record()), "100%\t\0\r\n\\\x1eé".as_bytes());
        assert_eq!(written("", &record()), b"");
    }

    #[test]
    fn what_is_no_format_is_refused() {
        for (text, error) in [
            ("%x", FormatError::Letter('x')),
            ("%é", FormatError::Letter('é')),
            (r"\y", FormatError::Escape(EscapeError::Unknown('y'))),
            ("%v%", FormatError::End),
            ("tsv", FormatError::Name),
            ("JSON", FormatError::Name),
            ("key,value", FormatError::Name),
            (r"%v\", FormatError::Escape(EscapeError::End)),
        ] {
            assert_eq!(text.parse::<RecordFormat>(), Err(error), "{text:?}");
        }
    }

    #[test]
    fn the_default_passes_any_bytes_and_ends_the_line() {
        let mut out = Vec::new();
        RecordFormat::values().write(&view(&Record { value: bytes(b"\xff\r\0"), ..record() }), None, &mut out).unwrap();
        RecordFormat::values().write(&view(&Record { value: None, ..record() }), None, &mut out).unwrap();
        assert_eq!(out, b"\xff\r\0\n\n");
    }

    #[test]
    fn on_a_terminal_text_stays_text_and_everything_else_is_written_out() {
        let readable = |format: &str, value: &[u8]| {
            let mut out = Vec::new();
            let record = Record { key: bytes(b"\x1b[2J"), value: bytes(value), ..record() };
            format.parse::<RecordFormat>().unwrap().write_readable(&view(&record), None, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let text = "{\"Größe\":\t\"世界\"}\r\n\tnext line";
        assert_eq!(readable(r"%v\n", text.as_bytes()), format!("{text}\n"));
        assert_eq!(readable(r"\x1b[1m%k\x1b[0m %v", b"a\rb\x07\xff"), "\x1b[1m\\x1b[2J\x1b[0m a\\rb\\x07\\xff");
        let json = readable("json", "\u{9b}2J\u{202e}".as_bytes());
        assert!(json.contains(r#""key":"\u001b[2J","value":"\u009b2J\u202e""#) && json.ends_with("}\n"), "{json}");
    }

    #[test]
    fn json_is_one_line_that_tells_null_from_empty_and_bytes_from_text() {
        let full = String::from_utf8(written("json", &record())).unwrap();
        assert_eq!(
            full,
            "{\"topic\":\"orders\",\"partition\":2,\"offset\":42,\"timestamp_ms\":1700000000000,\"key\":\"key\",\
             \"value\":\"value\",\"headers\":[{\"key\":\"a\",\"value\":\"1\"},{\"key\":\"a\",\"value\":null}]}\n"
        );
        let odd = Record { key: bytes(b""), value: bytes(b"\xff\xfe\xfd"), headers: vec![], ..record() };
        let odd = String::from_utf8(written("json", &odd)).unwrap();
        assert!(odd.contains("\"key\":\"\",\"value_base64\":\"//79\",\"headers\":[]"), "{odd}");
        let null = Record { key: None, value: None, headers: vec![], ..record() };
        let null = String::from_utf8(written("json", &null)).unwrap();
        assert!(null.contains("\"key\":null,\"value\":null"), "{null}");
    }
}
