//! Parses the JSON form of a record, as [`RecordView`](crate::RecordView) writes it.

use std::{borrow::Cow, fmt, marker::PhantomData};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use quorate::{Header, PartitionIndex, ProducerRecord, Record};
use quorate_cluster_config::visible;
use serde::{
    Deserialize, Deserializer,
    de::{DeserializeOwned, Error, IgnoredAny, MapAccess, Visitor},
};

use crate::{Misread, unknown_name};

const FIELDS: [&str; 9] =
    ["key", "key_base64", "value", "value_base64", "headers", "timestamp_ms", "partition", "offset", "topic"];

/// The reason why a line is not a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordJsonError {
    /// The cause, without a position.
    pub reason: String,
    /// The column at which parsing stopped. `None` if the reason concerns the line as a whole.
    pub column: Option<usize>,
    /// True if the line is not valid JSON.
    pub is_syntax: bool,
}

/// Parses one JSON object. A record without a timestamp gets `now_ms`. Text without escapes is not copied.
///
/// # Errors
/// See [`RecordJsonError`].
pub fn parse_record(line: &Bytes, now_ms: i64) -> Result<ProducerRecord, RecordJsonError> {
    parse::<IgnoredAny>(line, now_ms).map(|(_, record)| record)
}

/// Like [`parse_record`], but also returns the field `topic`.
///
/// # Errors
/// See [`RecordJsonError`].
pub fn parse_addressed_record(line: &Bytes, now_ms: i64) -> Result<(Option<String>, ProducerRecord), RecordJsonError> {
    parse(line, now_ms)
}

fn parse<T: DeserializeOwned>(line: &Bytes, now_ms: i64) -> Result<(Option<T>, ProducerRecord), RecordJsonError> {
    let mut object: Object<'_, T> = serde_json::from_slice(line).map_err(|error| {
        let misread = Misread::of(line, false).or_else(|| Misread::of(line, true));
        if let Some((format, Some(filter))) = misread.map(Misread::conversion) {
            let reason = format!(
                "expected one JSON object per line, but the input looks like {format}: convert it with `{filter}`"
            );
            return RecordJsonError { reason, column: None, is_syntax: !error.is_data() };
        }
        // A value that is not valid JSON would be reported as one of the wrong type.
        let syntax = error.is_data().then(|| serde_json::from_slice::<IgnoredAny>(line).err()).flatten();
        let error = syntax.unwrap_or(error);
        let text = error.to_string();
        let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason).to_owned();
        RecordJsonError { reason, column: Some(error.column()), is_syntax: !error.is_data() }
    })?;
    let topic = object.topic.take();
    let record = object.finish(line, now_ms);
    Ok((topic, record.map_err(|reason| RecordJsonError { reason, column: None, is_syntax: false })?))
}

/// Returns true if the line is a record with a partition or a timestamp, which users' own JSON rarely is.
pub(crate) fn is_dumped_record(line: &[u8]) -> bool {
    let object = serde_json::from_slice::<Object<'_, IgnoredAny>>(line);
    object.is_ok_and(|object| object.value.is_some() && (object.partition.is_some() || object.timestamp_ms.is_some()))
}

/// A parsed JSON object that borrows text from the line where possible.
struct Object<'a, T> {
    key: Option<Content<'a>>,
    value: Option<Content<'a>>,
    headers: Vec<OneHeader<'a>>,
    timestamp_ms: Option<i64>,
    partition: Option<PartitionIndex>,
    topic: Option<T>,
}

/// A key or a value as it is written.
enum Content<'a> {
    Null,
    Text(Cow<'a, str>),
    Base64(Cow<'a, str>),
}

struct OneHeader<'a> {
    key: Cow<'a, str>,
    value: Content<'a>,
}

impl<T> Object<'_, T> {
    fn finish(self, line: &Bytes, now_ms: i64) -> Result<ProducerRecord, String> {
        let Some(value) = self.value else {
            return Err("the record has no value: use \"value\":null for a null value".to_owned());
        };
        let headers = self.headers.into_iter().map(|header| {
            Ok::<_, String>(Header { key: header.key.into_owned(), value: header.value.bytes(line, "a header")? })
        });
        let record = Record {
            key: self.key.map_or(Ok(None), |key| key.bytes(line, "the key"))?,
            value: value.bytes(line, "the value")?,
            headers: headers.collect::<Result<_, _>>()?,
            timestamp_ms: self.timestamp_ms.unwrap_or(now_ms),
        };
        Ok(ProducerRecord { record, partition: self.partition })
    }
}

impl Content<'_> {
    /// Text without escapes is not copied.
    fn bytes(self, line: &Bytes, what: &str) -> Result<Option<Bytes>, String> {
        match self {
            Self::Null => Ok(None),
            Self::Text(Cow::Borrowed(text)) => Ok(Some(line.slice_ref(text.as_bytes()))),
            Self::Text(Cow::Owned(text)) => Ok(Some(text.into())),
            Self::Base64(text) => match BASE64_STANDARD.decode(text.as_bytes()) {
                Ok(bytes) => Ok(Some(bytes.into())),
                Err(error) => Err(format!("{what} is not valid base64: {error}")),
            },
        }
    }
}

/// Text, borrowed where it has no escapes.
pub(crate) struct Text<'a>(pub(crate) Cow<'a, str>);

impl<'de> Deserialize<'de> for Text<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader;
        impl<'de> Visitor<'de> for Reader {
            type Value = Text<'de>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str(
                    "a string (JSON inside a value must be encoded as a string, or needs --json-values \
                     or ?json_values)",
                )
            }

            fn visit_borrowed_str<E: Error>(self, text: &'de str) -> Result<Text<'de>, E> {
                Ok(Text(Cow::Borrowed(text)))
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<Text<'de>, E> {
                Ok(Text(Cow::Owned(text.to_owned())))
            }
        }
        deserializer.deserialize_str(Reader)
    }
}

/// Reads a key or value under one of its two names.
fn content<'de, M: MapAccess<'de>>(
    object: &mut M,
    read: &mut Option<Content<'de>>,
    is_base64: bool,
) -> Result<(), M::Error> {
    if read.is_some() {
        return Err(M::Error::custom("a key or value is given twice: remove one"));
    }
    *read = Some(match object.next_value::<Option<Text<'de>>>()? {
        None => Content::Null,
        Some(Text(text)) if is_base64 => Content::Base64(text),
        Some(Text(text)) => Content::Text(text),
    });
    Ok(())
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Object<'de, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Reader<T> {
            type Value = Object<'de, T>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a JSON object")
            }

            fn visit_map<M: MapAccess<'de>>(self, mut object: M) -> Result<Object<'de, T>, M::Error> {
                let mut read = Object {
                    key: None,
                    value: None,
                    headers: Vec::new(),
                    timestamp_ms: None,
                    partition: None,
                    topic: None,
                };
                while let Some(Text(name)) = object.next_key()? {
                    match &*name {
                        "key" => content(&mut object, &mut read.key, false)?,
                        "key_base64" => content(&mut object, &mut read.key, true)?,
                        "value" => content(&mut object, &mut read.value, false)?,
                        "value_base64" => content(&mut object, &mut read.value, true)?,
                        "headers" => read.headers = object.next_value()?,
                        "timestamp_ms" => read.timestamp_ms = object.next_value()?,
                        "partition" => read.partition = object.next_value()?,
                        "topic" => read.topic = object.next_value()?,
                        // The offset is determined by the append.
                        "offset" => _ = object.next_value::<IgnoredAny>()?,
                        other => return Err(M::Error::custom(unknown_name("field", other, &FIELDS))),
                    }
                }
                Ok(read)
            }
        }
        deserializer.deserialize_map(Reader(PhantomData))
    }
}

impl<'de> Deserialize<'de> for OneHeader<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader;
        impl<'de> Visitor<'de> for Reader {
            type Value = OneHeader<'de>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a header, such as {\"key\":\"kind\",\"value\":\"order\"}")
            }

            fn visit_map<M: MapAccess<'de>>(self, mut object: M) -> Result<OneHeader<'de>, M::Error> {
                let mut key = None;
                let mut value = None;
                while let Some(Text(name)) = object.next_key()? {
                    match &*name {
                        "key" => key = Some(object.next_value::<Text<'de>>()?.0),
                        "value" => content(&mut object, &mut value, false)?,
                        "value_base64" => content(&mut object, &mut value, true)?,
                        other => {
                            return Err(M::Error::custom(unknown_name(
                                "field",
                                other,
                                &["key", "value", "value_base64"],
                            )));
                        }
                    }
                }
                let key = key.ok_or_else(|| M::Error::custom("a header has no key"))?;
                let missing = || M::Error::custom(format!("the header {} has no value", visible(&key, "")));
                let value = value.ok_or_else(missing)?;
                Ok(OneHeader { key, value })
            }
        }
        deserializer.deserialize_map(Reader)
    }
}
