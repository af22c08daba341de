//! The JSON form of a record, shared by `quorate consume --format json` and the HTTP API.

use base64::{display::Base64Display, prelude::BASE64_STANDARD};
use quorate::{Header, PartitionIndex, Record};
use serde::{
    Serialize, Serializer,
    ser::{SerializeMap, SerializeSeq},
};

/// A record with its topic, partition and offset. Serializing it does not allocate.
///
/// A key or value that is not UTF-8 is written in base64, in a field whose name ends in `_base64`.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// The topic name.
    pub topic: &'a str,
    /// The partition.
    pub partition: PartitionIndex,
    /// The offset of the record.
    pub offset: u64,
    /// The record.
    pub record: &'a Record,
}

impl Serialize for RecordView<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { topic, partition, offset, record } = self;
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("topic", topic)?;
        object.serialize_entry("partition", partition)?;
        object.serialize_entry("offset", offset)?;
        object.serialize_entry("timestamp_ms", &record.timestamp_ms)?;
        bytes(&mut object, ["key", "key_base64"], record.key.as_deref())?;
        bytes(&mut object, ["value", "value_base64"], record.value.as_deref())?;
        object.serialize_entry("headers", &Headers(&record.headers))?;
        object.end()
    }
}

pub(crate) struct Headers<'a>(pub(crate) &'a [Header]);

impl Serialize for Headers<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.0.len()))?;
        self.0.iter().try_for_each(|header| list.serialize_element(&OneHeader(header)))?;
        list.end()
    }
}

struct OneHeader<'a>(&'a Header);

impl Serialize for OneHeader<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("key", &self.0.key)?;
        bytes(&mut object, ["value", "value_base64"], self.0.value.as_deref())?;
        object.end()
    }
}

/// Writes `bytes` under `name` if they are UTF-8 or null, and otherwise in base64 under `name_base64`.
fn bytes<M: SerializeMap>(
    object: &mut M,
    [name, name_base64]: [&str; 2],
    bytes: Option<&[u8]>,
) -> Result<(), M::Error> {
    match bytes.map(str::from_utf8).transpose() {
        Ok(text) => object.serialize_entry(name, &text),
        Err(_) => object.serialize_entry(name_base64, &Base64(bytes.unwrap_or_default())),
    }
}

struct Base64<'a>(&'a [u8]);

impl Serialize for Base64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&Base64Display::new(self.0, &BASE64_STANDARD))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bytes_that_are_not_utf8_are_written_in_base64() {
        let mut record = Record::new(&b"\xff\xfe"[..], -1).with_key("\"é\n");
        let header = |value: Option<Vec<u8>>| Header { key: "a".to_owned(), value: value.map(Into::into) };
        record.headers = vec![header(Some(vec![0xff])), header(Some(Vec::new())), header(None)];
        let json = serde_json::to_string(&RecordView { topic: "orders", partition: 2, offset: 42, record: &record });
        let expected = concat!(
            r#"{"topic":"orders","partition":2,"offset":42,"timestamp_ms":-1,"key":"\"é\n","value_base64":"//4=","#,
            r#""headers":[{"key":"a","value_base64":"/w=="},{"key":"a","value":""},{"key":"a","value":null}]}"#,
        );
        assert_eq!(json.ok().as_deref(), Some(expected));
    }
}
