//! Encoding of records as JSON lines, in the same format as `quorate consume --format json`.

use std::sync::Arc;

use bytes::Bytes;
use quorate::{PartitionIndex, Record};
use quorate_views::RecordView;

use super::fetch::{Added, Memory, Sink};
use crate::budget::ReadersClaim;

/// The longest line that is encoded in advance. It fits any record of 1 MiB in base64.
const ENCODED_LINE_BYTES_MAX: usize = 3 << 19;
/// The size of a smaller record's line is estimated, not computed.
const MEASURED_RECORD_BYTES_MIN: usize = 64 << 10;
/// The most text that a byte of a field becomes, as in `\u0001`.
const ESCAPED_BYTES_MAX: usize = 6;
/// The most text of a line besides its topic and fields, and of a header besides its fields.
const LINE_SYNTAX_BYTES_MAX: usize = 192;
const HEADER_SYNTAX_BYTES_MAX: usize = 40;
/// The approximate size of the pieces in which a line is sent.
pub(super) const PIECE_BYTES: usize = 64 << 10;
/// The memory for the pieces of a large line that are being sent.
const PIECES_BYTES: usize = 8 * PIECE_BYTES;

/// A sink that encodes consecutive records of one partition.
#[derive(Debug)]
pub(super) struct Encoder {
    topic: String,
    partition: PartitionIndex,
    /// Encoding stops once the text has this size, or this many lines.
    text_bytes_max: usize,
    line_count_max: usize,
    offsets: Vec<u64>,
    text: Vec<u8>,
    ends: Vec<usize>,
    /// A first record that is too large to encode in advance, and the size of its line.
    large: Option<(Record, usize)>,
}

impl Encoder {
    pub(super) fn new(topic: String, partition: PartitionIndex, text_bytes_max: usize, line_count_max: usize) -> Self {
        let offsets = Vec::new();
        let text = Vec::new();
        let ends = Vec::new();
        Self { topic, partition, text_bytes_max, line_count_max, offsets, text, ends, large: None }
    }

    /// Returns the lines, if there are any. They hold `claim` for as long as any part of them is in use.
    pub(super) fn finish(self, claim: ReadersClaim) -> Option<Lines> {
        let Self { topic, partition, offsets, mut text, ends, large, .. } = self;
        let lines = Lines { partition, first: *offsets.first()?, offsets, ..Lines::default() };
        Some(match large {
            Some((record, size)) => {
                Lines { large: Some(Arc::new(LargeLine { topic, record, size, _claim: claim })), ..lines }
            }
            None => {
                text.shrink_to_fit();
                Lines { text: claim.hold(text.into()), ends, ..lines }
            }
        })
    }
}

impl Sink for Encoder {
    // The line of a smaller record is never large: a header takes at least two bytes.
    const KEPT_RECORD_BYTES_MIN: usize = MEASURED_RECORD_BYTES_MIN;

    fn add(&mut self, offset: u64, record: Record, memory: &mut Memory) -> Added {
        let view = RecordView { topic: &self.topic, partition: self.partition, offset, record: &record };
        let size_max = line_size_max(&view);
        if size_max > ENCODED_LINE_BYTES_MAX {
            if !self.offsets.is_empty() || !memory.keep(PIECES_BYTES) {
                return Added::Rejected;
            }
            memory.keep_record();
            self.offsets.push(offset);
            self.large = Some((record, size_max));
            return Added::Last;
        }
        if !memory.keep(size_max) {
            return Added::Rejected;
        }
        let start = self.text.len();
        // Writing to a `Vec` cannot return an error.
        let written = serde_json::to_writer(&mut self.text, &view);
        debug_assert!(written.is_ok(), "{written:?}");
        self.text.push(b'\n');
        memory.release(size_max.saturating_sub(self.text.len() - start));
        self.offsets.push(offset);
        self.ends.push(self.text.len());
        let is_full = self.text.len() >= self.text_bytes_max || self.ends.len() >= self.line_count_max;
        if is_full { Added::Last } else { Added::More }
    }
}

/// Returns an upper bound on the size of a record's line, including its newline. It is exact for a large record.
fn line_size_max(view: &RecordView<'_>) -> usize {
    let Record { key, value, headers, .. } = view.record;
    let size = |field: &Option<Bytes>| field.as_ref().map_or(0, Bytes::len);
    let fields =
        size(key) + size(value) + headers.iter().map(|header| header.key.len() + size(&header.value)).sum::<usize>();
    if fields + 2 * headers.len() >= MEASURED_RECORD_BYTES_MIN {
        return view.json_size() + 1;
    }
    LINE_SYNTAX_BYTES_MAX + view.topic.len() + HEADER_SYNTAX_BYTES_MAX * headers.len() + ESCAPED_BYTES_MAX * fields
}

/// Consecutive records of one partition, as one JSON object per line. Compaction and transactions may have left gaps
/// between them.
#[derive(Clone, Debug, Default)]
pub(super) struct Lines {
    pub(super) partition: PartitionIndex,
    /// The start of the covered range: no record from here up to [`next_offset`](Self::next_offset) is left out.
    pub(super) first: u64,
    /// The offset of each record.
    offsets: Vec<u64>,
    text: Bytes,
    /// The end of each line in `text`, including its newline.
    ends: Vec<usize>,
    /// The only line, instead of `text`.
    large: Option<Arc<LargeLine>>,
}

/// A record that is encoded while it is sent.
#[derive(Debug)]
struct LargeLine {
    topic: String,
    record: Record,
    /// The size of the line in bytes, including its newline.
    size: usize,
    _claim: ReadersClaim,
}

/// The text of one line, without its newline.
pub(super) enum Line<'a> {
    Encoded(Bytes),
    /// Pieces of about [`PIECE_BYTES`], each encoded on demand.
    Large(Box<dyn Iterator<Item = String> + Send + 'a>),
}

/// Yields the text in pieces. Those of an encoded line may split characters.
impl Iterator for Line<'_> {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        match self {
            Self::Encoded(text) => (!text.is_empty()).then(|| text.split_to(text.len().min(PIECE_BYTES))),
            Self::Large(pieces) => pieces.next().map(Bytes::from),
        }
    }
}

impl Lines {
    /// Returns lines that hold no memory reservation.
    #[cfg(test)]
    pub(super) fn of(partition: PartitionIndex, offsets: &[u64], records: &[Record]) -> Self {
        let mut text = Vec::new();
        let mut ends = Vec::new();
        for (offset, record) in offsets.iter().copied().zip(records) {
            let view = RecordView { topic: "orders", partition, offset, record };
            let line = serde_json::to_string(&view).unwrap_or_default() + "\n";
            assert!(line.len() <= line_size_max(&view));
            text.extend(line.into_bytes());
            ends.push(text.len());
        }
        Self { partition, first: offsets[0], offsets: offsets.to_vec(), text: text.into(), ends, large: None }
    }

    /// Returns an empty placeholder for records that are not available here.
    pub(super) fn missing(partition: PartitionIndex, next_offset: u64) -> Self {
        Self { partition, first: next_offset, ..Self::default() }
    }

    /// The offset after the last record.
    pub(super) fn next_offset(&self) -> u64 {
        self.offsets.last().map_or(self.first, |last| last + 1)
    }

    /// Returns the offset of the line with this index, which must be less than the length.
    pub(super) fn offset(&self, index: usize) -> u64 {
        self.offsets[index]
    }

    pub(super) fn len(&self) -> usize {
        self.offsets.len()
    }

    /// Returns true if this is one line that is encoded while it is sent.
    pub(super) fn is_large(&self) -> bool {
        self.large.is_some()
    }

    /// Returns the size of the whole text in bytes.
    pub(super) fn size(&self) -> usize {
        self.large.as_ref().map_or(self.text.len(), |large| large.size)
    }

    /// Returns the whole text, in pieces.
    pub(super) fn pieces(&self) -> impl Iterator<Item = Bytes> + Send {
        let newline = self.is_large().then(|| Bytes::from_static(b"\n"));
        self.large_line().unwrap_or_else(|| Line::Encoded(self.text.clone())).chain(newline)
    }

    /// Returns the line with this index, which must be less than the length.
    pub(super) fn line(&self, index: usize) -> Line<'_> {
        self.large_line().unwrap_or_else(|| Line::Encoded(self.text.slice(self.start(index)..self.ends[index] - 1)))
    }

    fn large_line(&self) -> Option<Line<'_>> {
        let LargeLine { topic, record, .. } = self.large.as_deref()?;
        let view = RecordView { topic, partition: self.partition, offset: self.offset(0), record };
        Some(Line::Large(view.json_pieces(PIECE_BYTES)))
    }

    /// Returns the position in `text` of the line with this index.
    fn start(&self, index: usize) -> usize {
        index.checked_sub(1).map_or(0, |last| self.ends[last])
    }

    /// Splits encoded lines into parts of at least `part_bytes`, except for the last one.
    pub(super) fn split(&self, part_bytes: usize) -> Vec<Self> {
        let mut parts = Vec::new();
        let mut index = 0;
        while index < self.ends.len() {
            let count = self.ends[index..].partition_point(|end| *end < self.start(index) + part_bytes) + 1;
            parts.push(self.part(self.offset(index), count));
            index += count;
        }
        parts
    }

    /// Returns at most `count` records, starting at offset `from`.
    pub(super) fn part(&self, from: u64, count: usize) -> Self {
        let skipped = self.offsets.partition_point(|offset| *offset < from);
        let kept = skipped.saturating_add(count).min(self.len());
        let first = skipped.checked_sub(1).map_or(self.first, |before| self.offset(before) + 1);
        let part = Self { offsets: self.offsets[skipped..kept].to_vec(), ..Self::missing(self.partition, first) };
        if self.is_large() || kept == skipped {
            return Self { large: self.large.clone().filter(|_| kept > skipped), ..part };
        }
        let start = self.start(skipped);
        Self {
            text: self.text.slice(start..self.start(kept)),
            ends: self.ends[skipped..kept].iter().map(|end| end - start).collect(),
            ..part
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
        Lines::of(2, &[42, 43, 50], &[full, odd, Record::default()])
    }

    #[test]
    fn a_line_is_what_the_command_line_prints() {
        let lines = lines();
        let text = str::from_utf8(&lines.text).unwrap();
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
        let offsets = |lines: &Lines| lines.offsets.clone();
        assert_eq!((offsets(&lines), lines.next_offset()), (vec![42, 43, 50], 51));
        let part = lines.part(43, 1);
        assert_eq!((offsets(&part), part.next_offset()), (vec![43], 44));
        assert!(part.line(0).eq(lines.line(1)));
        assert_eq!(offsets(&lines.part(0, usize::MAX)), [42, 43, 50]);
        assert_eq!((offsets(&lines.part(47, 9)), lines.part(47, 9).first), (vec![50], 44));
        for none in [lines.part(51, 9), lines.part(43, 0)] {
            assert!(none.size() == 0 && none.len() == 0);
        }
        assert_eq!(lines.split(1).iter().map(offsets).collect::<Vec<_>>(), [[42], [43], [50]]);
        assert_eq!(lines.split(usize::MAX / 2).iter().map(offsets).collect::<Vec<_>>(), [[42, 43, 50]]);
    }
}
