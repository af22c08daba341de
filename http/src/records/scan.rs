//! One page of a search: a scan of limited duration, whose matches are written as rows.

use std::{
    io::{self, Write},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use quorate::{Error, PartitionIndex, Record};
use quorate_views::{Match, NamedFields, RecordFilter, RecordLayout, RecordRow, RecordView};

use super::{
    Arrivals,
    cursor::Cursor,
    fetch::{Added, Fetch, FetchError, Memory, Sink},
    read::Gap,
};
use crate::{Shared, problem::Problem};

/// The time after which a page ends. The node's rate limit for searches bounds the bytes that it reads meanwhile.
const SCAN_TIME: Duration = Duration::from_secs(1);
/// The longest search of one record.
pub(crate) const RECORD_TIME: Duration = Duration::from_secs(1);
pub(super) const READ_BYTES: usize = 1 << 20;
/// The size after which a page takes no further row, and the size of the largest row.
const PAGE_BYTES_MAX: usize = 8 << 20;
const ROW_BYTES_MAX: usize = 16 << 20;

/// The format of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Json,
    Csv,
}

impl Format {
    fn write(self, row: RecordRow<'_>, out: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Json => row.write_json(out),
            Self::Csv => row.write_csv(out),
        }
    }
}

/// What a search selects, and how it writes that.
pub(super) struct Selection {
    pub(super) topic: String,
    pub(super) filter: RecordFilter,
    pub(super) layout: RecordLayout,
    pub(super) format: Format,
    /// The fields that earlier pages have found.
    pub(super) fields: NamedFields,
}

/// The matches of one page.
#[derive(Default)]
pub(super) struct Matches {
    /// The text of the rows, in parts that hold their memory.
    pub(super) parts: Vec<Bytes>,
    pub(super) rows: usize,
    pub(super) not_json: u64,
    /// The fields that this page and the earlier ones have found.
    pub(super) fields: NamedFields,
    bytes: usize,
}

/// Scans the partitions in order, and advances `next` toward `ends`. An error after some progress is left to the next
/// page.
pub(super) async fn scan(
    shared: &Shared,
    mut fetch: Fetch<'_>,
    selection: Selection,
    next: &mut Cursor,
    ends: &Cursor,
    rows_max: usize,
) -> Result<Result<Matches, Gap>, Problem> {
    let mut page = Matches { fields: selection.fields.clone(), ..Matches::default() };
    let selection = Arc::new(selection);
    let deadline = Instant::now() + SCAN_TIME;
    let with_short_timeout = fetch.budget.with_short_timeout();
    for partition in ends.partitions() {
        while let Some((from, end)) = next.get(partition).zip(ends.get(partition)).filter(|(from, end)| from < end) {
            if page.rows >= rows_max
                || page.bytes >= PAGE_BYTES_MAX
                || fetch.timeout.is_some() && Instant::now() >= deadline
            {
                return Ok(Ok(page));
            }
            let selection = selection.clone();
            let limits = Limits { count_max: rows_max - page.rows, bytes_max: PAGE_BYTES_MAX - page.bytes, deadline };
            let rows = Rows {
                selection,
                partition,
                offsets: from..end,
                limits,
                text: Vec::new(),
                count: 0,
                scanned: 0,
                not_json: 0,
                fields: page.fields.clone(),
                too_slow_at: None,
                arrivals: Arrivals::default(),
            };
            let budget = if page.parts.is_empty() { fetch.budget } else { &with_short_timeout };
            let fetched = match (Fetch { budget, partition, from, ..fetch }).run(rows, 2 * READ_BYTES).await {
                Ok(fetched) => fetched,
                Err(_) if fetch.timeout.is_some() => return Ok(Ok(page)),
                Err(FetchError::Client(Error::OffsetOutOfRange { log_start_offset, end_offset, .. })) => {
                    let to = if from < log_start_offset { log_start_offset } else { end_offset };
                    return Ok(Err(Gap { partition, from, to, unreadable: None }));
                }
                Err(FetchError::Unreadable(found)) => {
                    return Ok(Err(Gap { partition, from, to: found.offsets.end, unreadable: Some(found) }));
                }
                Err(FetchError::Client(error)) => return Err(error.into()),
                Err(FetchError::Problem(problem)) => return Err(problem),
            };
            let Rows { offsets, mut text, count, not_json, fields, too_slow_at, .. } = fetched.decoded.sink;
            let reached = match fetched.decoded.is_complete {
                true if fetch.key.is_some() && fetched.next_offset >= fetched.end_offset => end,
                true => fetched.next_offset.min(end),
                false => offsets.start,
            };
            if reached <= from {
                let detail = match too_slow_at {
                    Some(offset) => format!(
                        "the filter takes too long for the record at offset {offset} of partition {partition}: \
                         simplify it, or use quorate consume, which has no time limit"
                    ),
                    None => format!(
                        "the match at or after offset {from} of partition {partition} exceeds {ROW_BYTES_MAX} bytes as \
                         text: select fewer fields"
                    ),
                };
                return if fetched.decoded.is_complete || fetch.timeout.is_some() {
                    Ok(Ok(page))
                } else {
                    Err(Problem::too_large(detail))
                };
            }
            next.set(partition, reached);
            page.fields = fields;
            page.rows += count;
            page.bytes += text.len();
            page.not_json += not_json;
            text.shrink_to_fit();
            page.parts.extend((count > 0).then(|| fetched.decoded.claim.hold(text.into())));
            // Only the first read waits long for a leader or the archive.
            fetch.timeout = Some(SCAN_TIME);
            shared.searches.pay(fetched.bytes as u64).await;
        }
    }
    Ok(Ok(page))
}

/// The number of rows, their size and the time at which a sink is full.
#[derive(Clone, Copy, Debug)]
struct Limits {
    count_max: usize,
    bytes_max: usize,
    deadline: Instant,
}

/// A sink for the matches of one read.
struct Rows {
    selection: Arc<Selection>,
    partition: PartitionIndex,
    /// The offsets that are still to be scanned.
    offsets: std::ops::Range<u64>,
    limits: Limits,
    text: Vec<u8>,
    count: usize,
    scanned: u64,
    not_json: u64,
    fields: NamedFields,
    /// The offset of the record for which the filter has run out of time.
    too_slow_at: Option<u64>,
    arrivals: Arrivals,
}

impl Sink for Rows {
    fn is_slow(&self) -> bool {
        true
    }

    fn arrivals(&mut self) -> Option<&mut Arrivals> {
        self.selection.layout.has_arrival().then_some(&mut self.arrivals)
    }

    fn add(&mut self, offset: u64, record: Record, memory: &mut Memory) -> Added {
        if offset >= self.offsets.end {
            self.offsets.start = self.offsets.end;
            return Added::Last;
        }
        let Selection { topic, filter, layout, format, .. } = &*self.selection;
        let found = filter.check_within(&record, RECORD_TIME);
        if found == Match::TooSlow {
            self.too_slow_at = Some(offset);
            return Added::Last;
        }
        self.fields.observe(&record, Some(RECORD_TIME));
        if found == Match::Yes {
            let view = RecordView { topic, partition: self.partition, offset, record: &record };
            let row = layout.row(&view, self.arrivals.of(offset));
            let mut size = Size(0);
            if format.write(row, &mut size).is_err() {
                return Added::Last;
            }
            if !memory.keep(size.0) {
                return Added::Rejected;
            }
            self.count += usize::from(format.write(row, &mut self.text).is_ok());
        }
        self.offsets.start = offset + 1;
        self.scanned += 1;
        self.not_json += u64::from(found == Match::NotJson || found == Match::Yes && layout.lacks_json(&record));
        let Limits { count_max, bytes_max, deadline } = self.limits;
        // After a slow read, the page would otherwise advance by one record.
        if self.scanned == 1 {
            self.limits.deadline = deadline.max(Instant::now() + SCAN_TIME / 4);
        }
        if self.count >= count_max || self.text.len() >= bytes_max || Instant::now() >= self.limits.deadline {
            Added::Last
        } else {
            Added::More
        }
    }
}

/// Counts the bytes of a row, and fails if it is too large.
struct Size(usize);

impl Write for Size {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        if self.0 > ROW_BYTES_MAX { Err(io::ErrorKind::FileTooLarge.into()) } else { Ok(bytes.len()) }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
