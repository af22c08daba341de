//! Encoding of records as JSON lines, in the same format as `quorate consume --format json`.

use std::borrow::Borrow;

use bytes::Bytes;
use quorate::{PartitionIndex, Record};
use quorate_views::RecordView;

use crate::budget::ReadersClaim;

/// Consecutive records of one partition, as one JSON object per line.
#[derive(Clone, Debug, Default)]
pub(super) struct Lines {
    pub(super) partition: PartitionIndex,
    /// The offset of the first record.
    pub(super) first: u64,
    text: Bytes,
    /// The end of each line in `text`, including its newline.
    ends: Vec<usize>,
}

impl Lines {
    /// Encodes consecutive records of one partition, and stops once the text reaches `text_bytes_max`.
    pub(super) fn write<R: Borrow<Record>>(
        topic: &str,
        partition: PartitionIndex,
        first: u64,
        text_bytes_max: usize,
        records: impl IntoIterator<Item = R>,
    ) -> Self {
        let (mut text, mut ends) = (Vec::new(), Vec::new());
        for (offset, record) in (first..).zip(records) {
            let record: &Record = record.borrow();
            // Writing to a `Vec` cannot return an error.
            let written = serde_json::to_writer(&mut text, &RecordView { topic, partition, offset, record });
            debug_assert!(written.is_ok(), "{written:?}");
            text.push(b'\n');
            ends.push(text.len());
            if text.len() >= text_bytes_max {
                break;
            }
        }
        Self { partition, first, text: text.into(), ends }
    }

    /// Holds a memory reservation for as long as any part of the text is in use.
    pub(super) fn held(self, claim: ReadersClaim) -> Self {
        Self { text: claim.hold(self.text), ..self }
    }

    /// Returns an empty placeholder for records that are not available here.
    pub(super) fn missing(partition: PartitionIndex, next_offset: u64) -> Self {
        Self { partition, first: next_offset, ..Self::default() }
    }

    /// The offset after the last record.
    pub(super) fn next_offset(&self) -> u64 {
        self.first + self.ends.len() as u64
    }

    pub(super) fn len(&self) -> usize {
        self.ends.len()
    }

    /// Returns the whole text.
    pub(super) fn text(&self) -> &Bytes {
        &self.text
    }

    /// Returns each record with its offset, without the newline.
    pub(super) fn iter(&self) -> impl Iterator<Item = (u64, Bytes)> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        let lines = starts.zip(&self.ends).map(|(start, end)| self.text.slice(start..end - 1));
        (self.first..).zip(lines)
    }

    /// Returns at most `count` records, starting at offset `from`.
    pub(super) fn part(&self, from: u64, count: usize) -> Self {
        let skipped = (from.saturating_sub(self.first) as usize).min(self.ends.len());
        let kept = skipped.saturating_add(count).min(self.ends.len());
        let start = skipped.checked_sub(1).map_or(0, |last| self.ends[last]);
        let end = kept.checked_sub(1).map_or(0, |last| self.ends[last]).max(start);
        Self {
            partition: self.partition,
            first: self.first + skipped as u64,
            text: self.text.slice(start..end),
            ends: self.ends[skipped..kept].iter().map(|end| end - start).collect(),
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate::Header;

    use super::*;

    fn lines() -> Lines {
        let header =
            |value: Option<&'static [u8]>| Header { key: "a".to_owned(), value: value.map(Bytes::from_static) };
        let mut full = Record::new("value", 1_700_000_000_000).with_key("key");
        full.headers = vec![header(Some(b"1")), header(None)];
        let odd = Record::new(&b"\xff\xfe\xfd"[..], 0).with_key("");
        Lines::write("orders", 2, 42, usize::MAX, [full, odd, Record::default()])
    }

    #[test]
    fn a_line_is_what_the_command_line_prints() {
        let lines = lines();
        let text = str::from_utf8(lines.text()).unwrap();
        assert!(
            text.starts_with(
                "{\"topic\":\"orders\",\"partition\":2,\"offset\":42,\"timestamp_ms\":1700000000000,\"key\":\"key\",\
                 \"value\":\"value\",\"headers\":[{\"key\":\"a\",\"value\":\"1\"},{\"key\":\"a\",\"value\":null}]}\n"
            ),
            "{text}"
        );
        assert!(text.contains("\"key\":\"\",\"value_base64\":\"//79\",\"headers\":[]}\n"), "{text}");
        assert!(text.ends_with("\"key\":null,\"value\":null,\"headers\":[]}\n"), "{text}");
    }

    #[test]
    fn a_part_has_the_records_from_an_offset_on() {
        let lines = lines();
        let offsets = |lines: &Lines| lines.iter().map(|(offset, _)| offset).collect::<Vec<_>>();
        assert_eq!((offsets(&lines), lines.next_offset()), (vec![42, 43, 44], 45));
        let part = lines.part(43, 1);
        assert_eq!((offsets(&part), part.next_offset()), (vec![43], 44));
        assert_eq!(part.iter().next(), lines.iter().nth(1));
        assert_eq!(offsets(&lines.part(0, usize::MAX)), [42, 43, 44]);
        for none in [lines.part(45, 9), lines.part(43, 0)] {
            assert!(none.text().is_empty() && none.len() == 0);
        }
        let first = Lines::write("orders", 2, 42, 1, [Record::default(), Record::default()]);
        assert_eq!(first.len(), 1, "one record is always written");
    }
}
