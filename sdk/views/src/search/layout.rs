//! Writes selected fields of records as JSON or CSV.

use std::{
    borrow::Cow,
    io::{self, Write},
};

use base64::{display::Base64Display, prelude::BASE64_STANDARD};
use quorate::Header;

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
}

impl Default for RecordLayout {
    fn default() -> Self {
        Self { fields: list(ALL).unwrap_or_default(), has_json_values: false }
    }
}

impl RecordLayout {
    /// Parses a list such as `offset,key,value.user.name`; without one, the whole record is written. With `has_json_values`, JSON
    /// output has a value that is a JSON object, array, number or boolean as such, and not as a string.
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

    /// The fields of a record as text, or `None` where they are missing.
    pub fn cells<'a>(&'a self, view: &'a RecordView<'a>) -> impl Iterator<Item = Option<Cow<'a, [u8]>>> {
        self.fields.iter().map(|(_, field)| match content(field, view) {
            Content::Number(number) => Some(number.to_string().into_bytes().into()),
            Content::Bytes(bytes) => bytes.map(Cow::from),
            Content::Json(json) => Some(json::unquoted(json).into_owned().into_bytes().into()),
            Content::Headers => {
                let mut text = Vec::new();
                write_headers(&view.record.headers, &mut text).ok()?;
                (!text.is_empty()).then(|| text.into())
            }
        })
    }

    /// The first row of CSV.
    #[must_use]
    pub fn csv_header(&self) -> String {
        let is_plain =
            |name: &str| name.chars().all(|character| character.is_alphanumeric() || "._-[]".contains(character));
        let names = self.names().map(|name| if is_plain(name) { name.to_owned() } else { cell(Some(name.as_bytes())) });
        names.collect::<Vec<_>>().join(",") + "\r\n"
    }

    /// Writes one row of CSV.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_csv(&self, view: &RecordView<'_>, out: &mut impl Write) -> io::Result<()> {
        for (position, ((_, field), text)) in self.fields.iter().zip(self.cells(view)).enumerate() {
            out.write_all(if position == 0 { b"" } else { b"," })?;
            match (field, text) {
                (Field::Partition | Field::Offset | Field::Timestamp, Some(number)) => out.write_all(&number)?,
                // Readers of CSV skip empty lines.
                (_, None) if self.fields.len() == 1 => out.write_all(b"\"\"")?,
                (_, text) => out.write_all(cell(text.as_deref()).as_bytes())?,
            }
        }
        out.write_all(b"\r\n")
    }

    /// Writes one line with a JSON object.
    ///
    /// # Errors
    /// Those of `out`.
    pub fn write_json(&self, view: &RecordView<'_>, out: &mut impl Write) -> io::Result<()> {
        for (position, (name, field)) in self.fields.iter().enumerate() {
            let value = (self.has_json_values && *field == Field::Value)
                .then(|| json::find(field.bytes(view.record), &[""; 0]).ok()?);
            let content = value
                .flatten()
                .filter(|value| json::is_embeddable(value))
                .map_or_else(|| content(field, view), Content::Json);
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
                (Content::Bytes(_), Ok(text)) => serde_json::to_writer(&mut *out, &text)?,
                (Content::Bytes(_), Err(bytes)) => write!(out, "\"{}\"", Base64Display::new(bytes, &BASE64_STANDARD))?,
                // In valid JSON, these occur only between tokens.
                (Content::Json(json), _) => {
                    json.split(['\n', '\r', '\t']).try_for_each(|part| out.write_all(part.as_bytes()))?
                }
                (Content::Headers, _) => serde_json::to_writer(&mut *out, &Headers(&view.record.headers))?,
            }
        }
        out.write_all(b"}\n")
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

fn content<'a>(field: &Field, view: &RecordView<'a>) -> Content<'a> {
    match field {
        Field::Topic => Content::Bytes(Some(view.topic.as_bytes())),
        Field::Partition => Content::Number(view.partition.into()),
        Field::Offset => Content::Number(view.offset.into()),
        Field::Timestamp => Content::Number(view.record.timestamp_ms.into()),
        Field::Key | Field::Value | Field::Header(_) => Content::Bytes(field.bytes(view.record)),
        Field::Headers => Content::Headers,
        Field::Member(path) => match json::find(view.record.value.as_deref(), path) {
            Ok(Some("null") | None) | Err(json::NotJson) => Content::Bytes(None),
            Ok(Some(json)) => Content::Json(json),
        },
    }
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
