//! Converts a line of `consume --format json` into a record, by the same rules as an NDJSON append over HTTP.

use bytes::Bytes;
use quorate::{Header, PartitionIndex, ProducerRecord, Record};
use quorate_cluster_config::limits::RECORD_BYTES_MAX;
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer};

/// The longest line. JSON expands a record most if it consists of empty headers, by a factor of 12.
pub(super) const LINE_BYTES_MAX: usize = 16 * RECORD_BYTES_MAX;

/// A field that may be absent (`None`) or null (`Some(None)`).
type Field = Option<Option<String>>;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Object {
    #[serde(default, deserialize_with = "present")]
    key: Field,
    #[serde(default, deserialize_with = "present")]
    key_base64: Field,
    #[serde(default, deserialize_with = "present")]
    value: Field,
    #[serde(default, deserialize_with = "present")]
    value_base64: Field,
    #[serde(default)]
    headers: Vec<HeaderObject>,
    timestamp_ms: Option<i64>,
    partition: Option<PartitionIndex>,
    // The append determines the topic and the offset.
    #[serde(rename = "topic")]
    _topic: Option<IgnoredAny>,
    #[serde(rename = "offset")]
    _offset: Option<IgnoredAny>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct HeaderObject {
    key: String,
    #[serde(default, deserialize_with = "present")]
    value: Field,
    #[serde(default, deserialize_with = "present")]
    value_base64: Field,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Field, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// Parses one line. A record without a timestamp gets `now_ms`.
pub(super) fn record(line: &[u8], now_ms: i64) -> Result<ProducerRecord, String> {
    // serde would also accept an array of the fields.
    if !line.trim_ascii_start().starts_with(b"{") {
        return Err(r#"expected one JSON object per line, such as {"value":"hello"}"#.to_owned());
    }
    let object: Object = serde_json::from_slice(line).map_err(|error| {
        let text = error.to_string();
        // serde's line number is always 1.
        let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason);
        format!("{reason} at column {}", error.column())
    })?;
    let header = |HeaderObject { key, value, value_base64 }| {
        let value = bytes("value", value, value_base64)?.ok_or_else(|| format!("the header {key} has no value"))?;
        Ok::<_, String>(Header { key, value })
    };
    let record = Record {
        key: bytes("key", object.key, object.key_base64)?.flatten(),
        value: bytes("value", object.value, object.value_base64)?
            .ok_or(r#"the record has no value (a null value is "value":null)"#)?,
        headers: object.headers.into_iter().map(header).collect::<Result<_, _>>()?,
        timestamp_ms: object.timestamp_ms.unwrap_or(now_ms),
    };
    Ok(ProducerRecord { partition: object.partition, record })
}

/// Returns true if `consume --format json` appears to have written the line.
pub(super) fn is_dump(line: &[u8]) -> bool {
    line.starts_with(br#"{"topic":"#) && record(line, 0).is_ok_and(|record| record.partition.is_some())
}

/// Returns the contents of the field `name` or `name_base64`, or `None` if both are absent.
fn bytes(name: &str, text: Field, base64: Field) -> Result<Option<Option<Bytes>>, String> {
    match (text, base64) {
        (Some(_), Some(_)) => Err(format!("both {name} and {name}_base64 are given")),
        (Some(text), None) => Ok(Some(text.map(Bytes::from))),
        (None, Some(Some(base64))) => match decode_base64(&base64) {
            Some(bytes) => Ok(Some(Some(bytes.into()))),
            None => Err(format!("{name}_base64 is not valid base64")),
        },
        (None, Some(None)) => Ok(Some(None)),
        (None, None) => Ok(None),
    }
}

/// Decodes standard base64 with padding (RFC 4648).
fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let digits = text.trim_end_matches('=');
    if !text.len().is_multiple_of(4) || text.len() - digits.len() > 2 {
        return None;
    }
    let mut bytes = Vec::with_capacity(digits.len() * 3 / 4);
    for group in digits.as_bytes().chunks(4) {
        let mut bits = 0;
        for (&digit, shift) in group.iter().zip([18, 12, 6, 0]) {
            let value = match digit {
                b'A'..=b'Z' => digit - b'A',
                b'a'..=b'z' => digit - b'a' + 26,
                b'0'..=b'9' => digit - b'0' + 52,
                b'+' => 62,
                b'/' => 63,
                _ => return None,
            };
            bits |= u32::from(value) << shift;
        }
        bytes.extend_from_slice(&u32::to_be_bytes(bits)[1..group.len()]);
    }
    Some(bytes)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_views::RecordView;

    use super::*;

    #[test]
    fn what_consume_writes_is_read_back() {
        let binary = |length: u8| Record::new((length..=255).collect::<Vec<u8>>(), -1).with_key(&b"\xfe"[..]);
        let mut full = Record::new("a \"value\"\n", 7).with_key("").with_header("kind", &b"\xfd\0"[..]);
        full.headers.push(Header { key: "none".to_owned(), value: None });
        for written in [full, binary(0), binary(1), binary(2), Record::default()] {
            let line =
                serde_json::to_vec(&RecordView { topic: "orders", partition: 3, offset: 9, record: &written }).unwrap();
            assert!(is_dump(&line));
            assert_eq!(record(&line, 5), Ok(ProducerRecord { partition: Some(3), record: written }));
        }
        assert_eq!(record(b" {\"value\":\"hello\"}\r", 5), Ok(Record::new("hello", 5).into()));
        assert!(!is_dump(br#"{"topic":"news","value":"hello"}"#));
    }

    #[test]
    fn an_invalid_line_is_rejected_with_the_reason() {
        for (line, why) in [
            ("[]", "expected one JSON object"),
            (r#"{"vaule":""}"#, "unknown field `vaule`"),
            (r#"{"key":"a"}"#, "the record has no value"),
            (r#"{"value":{}}"#, "expected a string at column"),
            (r#"{"value":"","value_base64":""}"#, "both value and value_base64"),
            (r#"{"value":"","headers":[{"key":"a"}]}"#, "the header a has no value"),
            (r#"{"value_base64":"AAA"}"#, "not valid base64"),
            (r#"{"value_base64":"A==="}"#, "not valid base64"),
            (r#"{"value_base64":"A=AA"}"#, "not valid base64"),
        ] {
            let error = record(line.as_bytes(), 0).unwrap_err();
            assert!(error.contains(why), "{line}: {error}");
        }
    }
}
