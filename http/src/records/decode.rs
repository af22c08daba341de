//! Decoding of records from NDJSON, in the format that reads return, so that a dump can be posted back.

use bytes::Bytes;
use quorate::{PartitionIndex, ProducerRecord, Record};
use quorate_views::{RecordJsonError, parse_record, quote_json_value};

use crate::problem::Problem;

/// A record, and the partition that it names.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Parsed {
    pub(super) record: Record,
    pub(super) partition: Option<PartitionIndex>,
}

/// Reads all records of a body. Those without a time get `now_ms`.
pub(super) fn records(body: &Bytes, now_ms: i64, has_json_values: bool) -> Result<Vec<Parsed>, Problem> {
    let hint = "; if the lines are not records but your own JSON, add ?split=lines to store each as a value";
    let records = lines(body, has_json_values).map(|(number, line)| {
        let parsed = parse_record(&line, now_ms).map_err(|error| malformed(number, error, hint))?;
        let ProducerRecord { record, partition } = parsed;
        Ok(Parsed { record, partition })
    });
    records.collect()
}

/// Returns the lines that are not blank, with their numbers.
pub(super) fn lines(body: &Bytes, has_json_values: bool) -> impl Iterator<Item = (usize, Bytes)> {
    let lines = (1..).zip(body.split(|byte| *byte == b'\n')).filter(|(_, line)| !line.trim_ascii().is_empty());
    let convert = if has_json_values { quote_json_value } else { std::convert::identity };
    lines.map(move |(number, line)| (number, convert(body.slice_ref(line))))
}

/// Returns the error for a line. `hint` is added if the line is valid JSON.
pub(super) fn malformed(
    number: usize,
    RecordJsonError { reason, column, is_syntax }: RecordJsonError,
    hint: &str,
) -> Problem {
    let Some(column) = column else { return Problem::malformed(format!("line {number}: {reason}")) };
    let hint = match is_syntax {
        false => hint,
        true => "; each line must be one JSON object, such as {\"value\":\"hello\"}",
    };
    Problem::malformed(format!("line {number}, column {column}: {reason}{hint}"))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate::Header;

    use super::*;
    use crate::records::encode::Lines;

    const NOW: i64 = 1_700_000_000_000;

    fn read(body: &str) -> Result<Vec<Parsed>, String> {
        records(&Bytes::copy_from_slice(body.as_bytes()), NOW, false).map_err(|problem| problem.detail)
    }

    #[test]
    fn what_is_written_is_read_back() {
        let mut full = Record::new("a \"value\"\n", 7).with_key("key").with_header("kind", "order");
        full.headers.push(Header { key: "none".to_owned(), value: None });
        let bytes = Record::new(&b"\xff\0"[..], -1).with_key(&b"\xfe"[..]).with_header("\n", &b"\xfd"[..]);
        let written = [full, bytes, Record::default()];
        let lines = Lines::of(3, &[9, 10, 11], &written);
        let read = records(&lines.pieces().next().unwrap(), NOW, false).unwrap();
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
