//! Decoding of records from NDJSON, in the format that reads return, so that a dump can be posted back.

use std::{borrow::Cow, fmt};

use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use quorate::{Header, PartitionIndex, Record};
use quorate_cluster_config::visible;
use serde::{
    Deserialize, Deserializer,
    de::{Error, IgnoredAny, MapAccess, Visitor},
};

use crate::{problem::Problem, query::unknown};

const FIELDS: [&str; 9] =
    ["key", "key_base64", "value", "value_base64", "headers", "timestamp_ms", "partition", "offset", "topic"];

/// A record, and the partition that it names.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Parsed {
    pub(super) record: Record,
    pub(super) partition: Option<PartitionIndex>,
}

/// Reads all records of a body. Those without a time get `now_ms`.
pub(super) fn records(body: &Bytes, now_ms: i64) -> Result<Vec<Parsed>, Problem> {
    let lines = (1..).zip(body.split(|byte| *byte == b'\n')).filter(|(_, line)| !line.trim_ascii().is_empty());
    let records = lines.map(|(number, line)| {
        let object: Object<'_> = serde_json::from_slice(line).map_err(|error| malformed(number, &error))?;
        object.finish(body, now_ms).map_err(|why| Problem::malformed(format!("line {number}: {why}")))
    });
    records.collect()
}

/// Replaces serde's position suffix with the line number in the body and the column.
fn malformed(number: usize, error: &serde_json::Error) -> Problem {
    let text = error.to_string();
    let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason);
    let hint = match error.is_data() {
        true => "; if the lines are not records but your own JSON, add ?split=lines to store each as a value",
        false => "; each line must be one JSON object, such as {\"value\":\"hello\"}",
    };
    Problem::malformed(format!("line {number}, column {}: {reason}{hint}", error.column()))
}

/// A parsed JSON object that borrows text from the body where possible.
#[derive(Default)]
struct Object<'a> {
    key: Option<Content<'a>>,
    value: Option<Content<'a>>,
    headers: Vec<OneHeader<'a>>,
    timestamp_ms: Option<i64>,
    partition: Option<PartitionIndex>,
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

impl Object<'_> {
    fn finish(self, body: &Bytes, now_ms: i64) -> Result<Parsed, String> {
        let Some(value) = self.value else {
            return Err("the record has no value: use \"value\":null for a null value".to_owned());
        };
        let headers = self.headers.into_iter().map(|header| {
            Ok::<_, String>(Header { key: header.key.into_owned(), value: header.value.bytes(body, "a header")? })
        });
        let record = Record {
            key: self.key.map_or(Ok(None), |key| key.bytes(body, "the key"))?,
            value: value.bytes(body, "the value")?,
            headers: headers.collect::<Result<_, _>>()?,
            timestamp_ms: self.timestamp_ms.unwrap_or(now_ms),
        };
        Ok(Parsed { record, partition: self.partition })
    }
}

impl Content<'_> {
    /// Text without escapes is not copied.
    fn bytes(self, body: &Bytes, what: &str) -> Result<Option<Bytes>, String> {
        match self {
            Self::Null => Ok(None),
            Self::Text(Cow::Borrowed(text)) => Ok(Some(body.slice_ref(text.as_bytes()))),
            Self::Text(Cow::Owned(text)) => Ok(Some(text.into())),
            Self::Base64(text) => match BASE64_STANDARD.decode(text.as_bytes()) {
                Ok(bytes) => Ok(Some(bytes.into())),
                Err(error) => Err(format!("{what} is not valid base64: {error}")),
            },
        }
    }
}

/// Text, borrowed where it has no escapes.
struct Text<'a>(Cow<'a, str>);

impl<'de> Deserialize<'de> for Text<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader;
        impl<'de> Visitor<'de> for Reader {
            type Value = Text<'de>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a string (JSON inside a value must be encoded as a string)")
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

impl<'de> Deserialize<'de> for Object<'de> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Reader;
        impl<'de> Visitor<'de> for Reader {
            type Value = Object<'de>;

            fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
                formatter.write_str("a JSON object")
            }

            fn visit_map<M: MapAccess<'de>>(self, mut object: M) -> Result<Object<'de>, M::Error> {
                let mut read = Object::default();
                while let Some(Text(name)) = object.next_key()? {
                    match &*name {
                        "key" => content(&mut object, &mut read.key, false)?,
                        "key_base64" => content(&mut object, &mut read.key, true)?,
                        "value" => content(&mut object, &mut read.value, false)?,
                        "value_base64" => content(&mut object, &mut read.value, true)?,
                        "headers" => read.headers = object.next_value()?,
                        "timestamp_ms" => read.timestamp_ms = object.next_value()?,
                        "partition" => read.partition = object.next_value()?,
                        // The offset and topic are determined by the append.
                        "offset" | "topic" => _ = object.next_value::<IgnoredAny>()?,
                        other => return Err(M::Error::custom(unknown("field", other, &FIELDS))),
                    }
                }
                Ok(read)
            }
        }
        deserializer.deserialize_map(Reader)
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
                let (mut key, mut value) = (None, None);
                while let Some(Text(name)) = object.next_key()? {
                    match &*name {
                        "key" => key = Some(object.next_value::<Text<'de>>()?.0),
                        "value" => content(&mut object, &mut value, false)?,
                        "value_base64" => content(&mut object, &mut value, true)?,
                        other => {
                            return Err(M::Error::custom(unknown("field", other, &["key", "value", "value_base64"])));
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

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::records::encode::Lines;

    const NOW: i64 = 1_700_000_000_000;

    fn read(body: &str) -> Result<Vec<Parsed>, String> {
        records(&Bytes::copy_from_slice(body.as_bytes()), NOW).map_err(|problem| problem.detail)
    }

    #[test]
    fn what_is_written_is_read_back() {
        let mut full = Record::new("a \"value\"\n", 7).with_key("key").with_header("kind", "order");
        full.headers.push(Header { key: "none".to_owned(), value: None });
        let bytes = Record::new(&b"\xff\0"[..], -1).with_key(&b"\xfe"[..]).with_header("\n", &b"\xfd"[..]);
        let written = [full, bytes, Record::default()];
        let lines = Lines::write("orders", 3, 9, usize::MAX, &written);
        let read = records(lines.text(), NOW).unwrap();
        assert!(read.iter().all(|read| read.partition == Some(3)));
        assert!(read.into_iter().map(|read| read.record).eq(written));
    }

    #[test]
    fn only_the_value_is_needed() {
        let read = read("\r\n{\"value\":\"hello\"}\r\n\n {\"value\":null}").unwrap();
        let records: Vec<_> = read.into_iter().map(|read| read.record).collect();
        assert_eq!(records, [Record::new("hello", NOW), Record { timestamp_ms: NOW, ..Record::default() }]);
    }

    #[test]
    fn mistakes_are_told_with_their_line() {
        for (body, why) in [
            ("{\"value\":\"\"}\n{\"vaule\":\"\"}", "line 2, column 8: unknown field vaule: did you mean value?"),
            ("{\"key\":\"a\"}", "line 1: the record has no value: use \"value\":null"),
            ("{\"value\":{\"a\":1}}", "line 1, column 9: invalid type: map, expected a string"),
            ("{\"value\":\"a\",\"value_base64\":\"\"}", "given twice"),
            ("{\"value_base64\":\"?\"}", "line 1: the value is not valid base64"),
            ("{\"value\":\"\",\"headers\":[{\"key\":\"a\"}]}", "the header a has no value"),
            ("hello", "each line must be one JSON object, such as {\"value\":\"hello\"}"),
            ("[1]", "expected a JSON object"),
        ] {
            let error = read(body).unwrap_err();
            assert!(error.contains(why), "{body}: {error}");
        }
    }
}
