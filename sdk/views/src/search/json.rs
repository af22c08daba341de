//! Finds parts of JSON text without converting them, so that numbers stay exact.

use std::{borrow::Cow, fmt};

use bytes::Bytes;
use serde::de::{Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use crate::record_parser::Text;

/// The error for bytes that are not one JSON value.
pub(super) struct NotJson;

/// Returns the JSON text at a path, if there is any. Of members with the same name, the last one counts.
pub(super) fn find<'a>(bytes: Option<&'a [u8]>, path: &[impl AsRef<str>]) -> Result<Option<&'a str>, NotJson> {
    let mut text =
        str::from_utf8(bytes.ok_or(NotJson)?).map_err(|_| NotJson)?.trim_start_matches('\u{feff}').trim_ascii();
    if path.is_empty() || !text.starts_with(['{', '[']) {
        serde_json::from_str::<IgnoredAny>(text).map_err(|_| NotJson)?;
    }
    for name in path {
        if !text.starts_with(['{', '[']) {
            return Ok(None);
        }
        let mut reader = serde_json::Deserializer::from_str(text);
        let found = reader.deserialize_any(Member(name.as_ref())).and_then(|found| reader.end().map(|()| found));
        let Some(found) = found.map_err(|_| NotJson)? else { return Ok(None) };
        text = found.get();
    }
    Ok(Some(text))
}

/// Returns the contents of a JSON string, and any other JSON text unchanged.
pub(super) fn unquoted(json: &str) -> Cow<'_, str> {
    let string = json.starts_with('"').then(|| serde_json::from_str::<Text<'_>>(json).ok());
    string.flatten().map_or(json.into(), |text| text.0)
}

/// Returns true if a value that is this JSON text can be written as it is. A string and null already stand for text and
/// a tombstone.
pub(super) fn is_embeddable(json: &str) -> bool {
    !json.starts_with(['"', 'n'])
}

/// Converts the JSON form of a record whose value is an object, an array, a number or a boolean to the form with a
/// string.
#[must_use]
pub fn quote_json_value(line: Bytes) -> Bytes {
    let Some(value) = find(Some(&line), &["value"]).ok().flatten().filter(|value| is_embeddable(value)) else {
        return line;
    };
    let start = value.as_ptr().addr() - line.as_ptr().addr();
    let quoted = serde_json::Value::from(value).to_string();
    [&line[..start], quoted.as_bytes(), &line[start + value.len()..]].concat().into()
}

/// Selects the member of an object with this name, or the element of an array with this index.
struct Member<'a>(&'a str);

impl<'de> Visitor<'de> for Member<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object or an array")
    }

    fn visit_map<M: MapAccess<'de>>(self, mut object: M) -> Result<Self::Value, M::Error> {
        let mut found = None;
        while let Some((Text(name), value)) = object.next_entry()? {
            found = (name == self.0).then_some(value).or(found);
        }
        Ok(found)
    }

    fn visit_seq<S: SeqAccess<'de>>(self, mut array: S) -> Result<Self::Value, S::Error> {
        let mut found = None;
        let mut skipped = self.0.parse::<usize>().ok();
        while let Some(element) = array.next_element()? {
            found = (skipped == Some(0)).then_some(element).or(found);
            skipped = skipped.and_then(|count| count.checked_sub(1));
        }
        Ok(found)
    }
}
