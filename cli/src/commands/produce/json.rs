//! Converts a line of `consume --format json` into a record.

use bytes::Bytes;
use quorate::ProducerRecord;
use quorate_views::{RecordJsonError, parse_record};

/// The maximum ratio of a line to its record. JSON expands a record most if it consists of empty headers, by a factor
/// of 12.
pub(super) const EXPANSION_MAX: usize = 16;

/// Parses one line. A record without a timestamp gets `now_ms`.
pub(crate) fn record(line: &Bytes, now_ms: i64) -> Result<ProducerRecord, String> {
    parse_record(line, now_ms).map_err(|RecordJsonError { reason, column, is_syntax }| match column {
        None => reason,
        Some(column) if is_syntax => {
            format!(r#"expected one JSON object per line, such as {{"value":"hello"}}: {reason} (column {column})"#)
        }
        Some(column) => format!("{reason} (column {column})"),
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_line_is_rejected_with_the_reason() {
        for (line, why) in [
            ("hello", "expected one JSON object per line"),
            (r#"[{"value":"a"}]"#, "looks like a JSON array: convert it with `jq -c '.[]'`"),
            ("{", "`jq -c .`"),
            (r#"{"value":{"n":NaN}}"#, "expected value (column 15)"),
            (r#"{"vaule":""}"#, "did you mean value?"),
            (r#"{"key":"a"}"#, "the record has no value"),
        ] {
            let error = record(&line.into(), 0).unwrap_err();
            assert!(error.contains(why), "{line}: {error}");
        }
    }
}
