//! Finds parts of JSON text without converting them, so that numbers stay exact.

use std::borrow::Cow;

use bytes::Bytes;
use serde::de::{Deserialize, IgnoredAny};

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
        let Some(found) = member(text, name.as_ref())? else { return Ok(None) };
        text = found;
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
fn member<'a>(json: &'a str, name: &str) -> Result<Option<&'a str>, NotJson> {
    let mut tokens = Tokens(json);
    let mut found = None;
    if tokens.skip('{') {
        tokens.list('}', |tokens| {
            let (Text(key), _) = tokens.value()?;
            tokens.require(':')?;
            let (IgnoredAny, value) = tokens.value()?;
            found = (key == name).then_some(value).or(found);
            Ok(())
        })?;
    } else if tokens.skip('[') {
        let mut skipped = name.parse::<usize>().ok();
        tokens.list(']', |tokens| {
            let (IgnoredAny, element) = tokens.value()?;
            found = (skipped == Some(0)).then_some(element).or(found);
            skipped = skipped.and_then(|count| count.checked_sub(1));
            Ok(())
        })?;
    }
    Ok(found)
}

/// The unread part of an object or array. `RawValue` of `serde_json` would reject valid JSON that has its reserved key.
struct Tokens<'a>(&'a str);

impl<'a> Tokens<'a> {
    fn rest(&self) -> &'a str {
        self.0.trim_start_matches([' ', '\t', '\r', '\n'])
    }

    /// Skips this character, and returns false if it is not next.
    fn skip(&mut self, punctuation: char) -> bool {
        let Some(rest) = self.rest().strip_prefix(punctuation) else { return false };
        self.0 = rest;
        true
    }

    fn require(&mut self, punctuation: char) -> Result<(), NotJson> {
        if self.skip(punctuation) { Ok(()) } else { Err(NotJson) }
    }

    /// Reads one value, and also returns its text.
    fn value<T: Deserialize<'a>>(&mut self) -> Result<(T, &'a str), NotJson> {
        let rest = self.rest();
        let mut values = serde_json::Deserializer::from_str(rest).into_iter();
        let value = values.next().and_then(Result::ok).ok_or(NotJson)?;
        let (text, after) = rest.split_at_checked(values.byte_offset()).ok_or(NotJson)?;
        self.0 = after;
        Ok((value, text))
    }

    /// Reads items that are separated by commas, up to the closing bracket, which must end the text.
    fn list(mut self, close: char, mut item: impl FnMut(&mut Self) -> Result<(), NotJson>) -> Result<(), NotJson> {
        if !self.skip(close) {
            item(&mut self)?;
            while !self.skip(close) {
                self.require(',')?;
                item(&mut self)?;
            }
        }
        if self.rest().is_empty() { Ok(()) } else { Err(NotJson) }
    }
}
