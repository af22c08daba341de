//! Writes selected fields of records as JSON or CSV.

use std::{
    borrow::Cow,
    io::{self, Write},
};

use base64::{display::Base64Display, prelude::BASE64_STANDARD};
use quorate::Header;
use quorate_cluster_config::moment;

use super::{csv::cell, field::Field, json, parsed};
use crate::{RecordView, record::Headers};

/// The fields of a whole record, in the order of its JSON form.
const ALL: &str = "topic,partition,offset,timestamp_ms,key,value,headers";

/// The fields of records that are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordLayout {
    fields: Vec<(String, Field)>,
    has_json_values: bool,
}

/// The contents of a field.
enum Content<'a> {
    Number(i128),
    Bytes(Option<&'a [u8]>),
    Json(&'a str),
    Headers,
    /// A time in the format of RFC 3339.
    Time(String),
}

/// The selected fields of one record.
#[derive(Clone, Copy, Debug)]
pub struct RecordRow<'a> {
    layout: &'a RecordLayout,
    view: RecordView<'a>,
    arrival_ms: Option<i64>,
}

impl Default for RecordLayout {
    fn default() -> Self {
        Self { fields: list(ALL).unwrap_or_default(), has_json_values: false }
    }
}

impl RecordLayout {
    /// Parses a list such as `offset,key,value.user.name`; without one, the whole record is written. With
    /// `has_json_values`, JSON output has a value that is a JSON object, array, number or boolean as such, and not as a
    /// string.
    ///
    /// # Errors
    /// A message that names the invalid part.
    pub fn new(fields: Option<&str>, has_json_values: bool) -> Result<Self, String> {
        Ok(Self { fields: parsed("list of fields", fields.unwrap_or(ALL), list)?, has_json_values })
    }

    /// The names of the fields, as they were given.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().map(|(name, _)| name.as_str())
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &Field)> {
        self.fields.iter().map(|(name, field)| (name.as_str(), field))
    }

    /// Returns true if a field is the arrival time, which the caller must [look up](quorate::Client::arrival_times).
    #[must_use]
    pub fn has_arrival(&self) -> bool {
        self.fields.iter().any(|(_, field)| matches!(field, Field::Arrival | Field::ArrivalUtc))
    }

    /// Returns true if some fields of a record are empty because its value is not JSON.
    #[must_use]
    pub fn lacks_json(&self, record: &quorate::Record) -> bool {
        let has_parts = self.fields.iter().any(|(_, field)| matches!(field, Field::Member(_)));
        has_parts && record.value.as_deref().is_some_and(|value| json::find(Some(value), &[""; 0]).is_err())
    }

    /// Selects the fields of a record that arrived at `arrival_ms`.
    #[must_use]
    pub fn row<'a>(&'a self, view: &RecordView<'a>, arrival_ms: Option<i64>) -> RecordRow<'a> {
        RecordRow { layout: self, view: *view, arrival_ms }
    }

    /// [`RecordRow::cells`] without an arrival time.
    pub fn cells<'a>(&'a self, view: &'a RecordView<'a>) -> impl Iterator<Item = Option<Cow<'a, [u8]>>> {
        self.row(view, None).cells()
    }

    /// The first row of CSV.
    #[must_use]
    pub fn csv_header(&self) -> String {
        let is_plain =
            |name: &str| name.chars().all(|character| character.is_alphanumeric() || "._-[]".contains(character));
        let names = self.names().map(|name| if is_plain(name) { name.to_owned() } else { cell(Some(name.as_bytes())) });
        names.collect::<Vec<_>>().join(",") + "\r\n"
    }

    /// [`RecordRow::write_csv`] without an arrival time.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_csv(&self, view: &RecordView<'_>, out: &mut impl Write) -> io::Result<()> {
        self.row(view, None).write_csv(out)
    }

    /// [`RecordRow::write_json`] without an arrival time.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_json(&self, view: &RecordView<'_>, out: &mut impl Write) -> io::Result<()> {
        self.row(view, None).write_json(out)
    }
}

impl<'a> RecordRow<'a> {
    /// The fields as text, or `None` where they are missing.
    pub fn cells(self) -> impl Iterator<Item = Option<Cow<'a, [u8]>>> {
        self.layout.fields.iter().map(move |(_, field)| match self.content(field) {
            Content::Number(number) => Some(number.to_string().into_bytes().into()),
            Content::Bytes(bytes) => bytes.map(Cow::from),
            Content::Json(json) => Some(json::unquoted(json).into_owned().into_bytes().into()),
            Content::Time(time) => Some(time.into_bytes().into()),
            Content::Headers => {
                let mut text = Vec::new();
                write_headers(&self.view.record.headers, &mut text).ok()?;
                (!text.is_empty()).then(|| text.into())
            }
        })
    }

    /// Writes one row of CSV.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_csv(self, out: &mut impl Write) -> io::Result<()> {
        for (position, ((_, field), text)) in self.layout.fields.iter().zip(self.cells()).enumerate() {
            out.write_all(if position == 0 { b"" } else { b"," })?;
            match (field, text) {
                (Field::Partition | Field::Offset | Field::Timestamp | Field::Arrival, Some(number)) => {
                    out.write_all(&number)?
                }
                // Readers of CSV skip empty lines.
                (_, None) if self.layout.fields.len() == 1 => out.write_all(b"\"\"")?,
                (_, text) => out.write_all(cell(text.as_deref()).as_bytes())?,
            }
        }
        out.write_all(b"\r\n")
    }

    /// Writes one line with a JSON object.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_json(self, out: &mut impl Write) -> io::Result<()> {
        for (position, (name, field)) in self.layout.fields.iter().enumerate() {
            let value = (self.layout.has_json_values && *field == Field::Value)
                .then(|| json::find(field.bytes(self.view.record), &[""; 0]).ok()?);
            let content = value
                .flatten()
                .filter(|value| json::is_embeddable(value))
                .map_or_else(|| self.content(field), Content::Json);
            let text = if let Content::Bytes(Some(bytes)) = content {
                str::from_utf8(bytes).map(Some).map_err(|_| bytes)
            } else {
                Ok(None)
            };
            out.write_all(if position == 0 { b"{" } else { b"," })?;
            serde_json::to_writer(
                &mut *out,
                &if text.is_ok() { Cow::from(name) } else { format!("{name}_base64").into() },
            )?;
            out.write_all(b":")?;
            match (content, text) {
                (Content::Number(number), _) => write!(out, "{number}")?,
                (Content::Time(time), _) => write!(out, "\"{time}\"")?,
                (Content::Bytes(_), Ok(text)) => serde_json::to_writer(&mut *out, &text)?,
                (Content::Bytes(_), Err(bytes)) => write!(out, "\"{}\"", Base64Display::new(bytes, &BASE64_STANDARD))?,
                // In valid JSON, these occur only between tokens.
                (Content::Json(json), _) => {
                    json.split(['\n', '\r', '\t']).try_for_each(|part| out.write_all(part.as_bytes()))?
                }
                (Content::Headers, _) => serde_json::to_writer(&mut *out, &Headers(&self.view.record.headers))?,
            }
        }
        out.write_all(b"}\n")
    }

    fn content(self, field: &Field) -> Content<'a> {
        let view = self.view;
        match field {
            Field::Topic => Content::Bytes(Some(view.topic.as_bytes())),
            Field::Partition => Content::Number(view.partition.into()),
            Field::Offset => Content::Number(view.offset.into()),
            Field::Timestamp => Content::Number(view.record.timestamp_ms.into()),
            Field::TimestampUtc => utc(Some(view.record.timestamp_ms)),
            Field::Arrival => self.arrival_ms.map_or(Content::Bytes(None), |ms| Content::Number(ms.into())),
            Field::ArrivalUtc => utc(self.arrival_ms),
            Field::Key | Field::Value | Field::Header(_) => Content::Bytes(field.bytes(view.record)),
            Field::Headers => Content::Headers,
            Field::Member(path) => match json::find(view.record.value.as_deref(), path) {
                Ok(Some("null") | None) | Err(json::NotJson) => Content::Bytes(None),
                Ok(Some(json)) => Content::Json(json),
            },
        }
    }
}

fn list(mut text: &str) -> Result<Vec<(String, Field)>, String> {
    let mut fields = Vec::new();
    loop {
        let (field, rest) = Field::parse(text)?;
        let name = text[..text.len() - rest.len()].trim();
        if name.contains(char::is_control) || fields.iter().any(|(_, other)| *other == field) {
            return Err(format!("{name} is given twice, or has a control character; remove it"));
        }
        fields.push((name.to_owned(), field));
        if matches!(rest.trim(), "" | ",") {
            return Ok(fields);
        }
        text = rest.strip_prefix(',').ok_or("separate the fields with commas, as in key,value.user")?;
    }
}

/// A time before 1970 or after 9999 is written as missing. Kafka's producers use -1 for that.
fn utc(time_ms: Option<i64>) -> Content<'static> {
    let time_ms = time_ms.filter(|ms| (0..=moment::TIME_MAX_MS).contains(ms));
    time_ms.map_or(Content::Bytes(None), |ms| Content::Time(moment::format(ms)))
}

/// Writes headers as `a=1,b=2`.
///
/// # Errors
/// Those of `out`.
pub fn write_headers(headers: &[Header], out: &mut impl Write) -> io::Result<()> {
    headers.iter().enumerate().try_for_each(|(position, header)| {
        write!(out, "{}{}=", if position == 0 { "" } else { "," }, header.key)?;
        out.write_all(header.value.as_deref().unwrap_or_default())
    })
}
