//! Writes consumed records to stdout, through a large buffer.

use std::collections::HashMap;
use std::io::{self, BufWriter, IsTerminal, StdoutLock, Write};

use quorate::{Client, ConsumedRecord, PartitionIndex, Unreadable};
use quorate_views::{RecordLayout, RecordView};

use crate::error::{Failure, warn};
use crate::format::RecordFormat;
use crate::search::{FieldCheck, Search};

const BUFFER_BYTES: usize = 256 * 1024;
/// The text for the value of a tombstone on a terminal, and among the changes of a table.
pub(crate) const NULL: &str = "<null>";

/// Writes records and counts how many are still wanted.
#[derive(Debug)]
pub(crate) struct RecordWriter {
    topic: String,
    format: RecordFormat,
    /// The format of records without a value.
    tombstone_format: RecordFormat,
    /// Records still to be written, if `--count` limits them.
    wanted: Option<u64>,
    /// True if stdout is a terminal. Files and pipes receive the records byte for byte, except as CSV.
    is_terminal: bool,
    /// True with `--skip-unreadable`.
    pub(super) skips_unreadable: bool,
    pub(super) search: Option<Search>,
    out: BufWriter<StdoutLock<'static>>,
    fields: FieldCheck,
    /// The arrival times of the records that were last [looked up](Self::look_up), by partition and offset.
    arrivals: HashMap<(PartitionIndex, u64), i64>,
}

impl RecordWriter {
    /// Creates a writer and writes the header of the format, if it has one. `null` is the text for a missing value.
    pub(crate) fn new(
        topic: String,
        format: RecordFormat,
        null: Option<&str>,
        wanted: Option<u64>,
    ) -> Result<Self, Failure> {
        let out = io::stdout().lock();
        let is_terminal = out.is_terminal();
        let mut out = BufWriter::with_capacity(BUFFER_BYTES, out);
        out.write_all(format.header().as_bytes()).map_err(Failure::Output)?;
        let tombstone_format = format.with_null(null.unwrap_or(if is_terminal { NULL } else { "" }));
        let fields = FieldCheck::new(None, format.layout(), false);
        Ok(Self {
            topic,
            format,
            tombstone_format,
            wanted,
            is_terminal,
            skips_unreadable: false,
            search: None,
            out,
            fields,
            arrivals: HashMap::new(),
        })
    }

    /// Writes only the records that a search selects, if there is one.
    pub(super) fn select(&mut self, search: Option<Search>, follows: bool) {
        self.fields = FieldCheck::new(search.as_ref().map(|search| &search.filter), self.format.layout(), follows);
        self.search = search;
    }

    /// Whether all wanted records are written.
    pub(super) fn is_full(&self) -> bool {
        self.wanted == Some(0)
    }

    /// Looks up the arrival times of the records that are written next, if the format has them.
    pub(super) async fn look_up(&mut self, client: &Client, records: &[ConsumedRecord]) -> Result<(), Failure> {
        if !self.format.layout().is_some_and(RecordLayout::has_arrival) {
            return Ok(());
        }
        self.arrivals.clear();
        for records in records.chunk_by(|one, next| one.id() == next.id() && one.offset < next.offset) {
            let offsets: Vec<u64> = records.iter().map(|record| record.offset).collect();
            let times = client.arrival_times(records[0].id(), &offsets).await?;
            let known =
                records.iter().zip(times).filter_map(|(record, ms)| Some(((record.partition, record.offset), ms?)));
            self.arrivals.extend(known);
        }
        Ok(())
    }

    /// Writes records until no more are wanted.
    pub(super) async fn write_all(&mut self, client: &Client, records: &[ConsumedRecord]) -> Result<(), Failure> {
        self.look_up(client, records).await?;
        records.iter().try_for_each(|record| if self.is_full() { Ok(()) } else { self.write(record) })
    }

    pub(crate) fn write(&mut self, consumed: &ConsumedRecord) -> Result<(), Failure> {
        let ConsumedRecord { partition, offset, ref record, .. } = *consumed;
        self.fields.observe(record);
        if let Some(search) = &mut self.search {
            if search.is_due() {
                self.out.flush().map_err(Failure::Output)?;
                search.show();
            }
            if !search.accepts(record) {
                return Ok(());
            }
            if self.is_terminal {
                search.hide();
            }
        }
        self.fields.observe_printed(self.format.layout(), record);
        let view = RecordView { topic: &self.topic, partition, offset, record };
        let format = if record.value.is_some() { &self.format } else { &self.tombstone_format };
        let arrival_ms = self.arrivals.get(&(partition, offset)).copied();
        let written = match self.is_terminal {
            true => format.write_readable(&view, arrival_ms, &mut self.out),
            false => format.write(&view, arrival_ms, &mut self.out),
        };
        written.map_err(Failure::Output)?;
        self.wanted = self.wanted.map(|wanted| wanted.saturating_sub(1));
        Ok(())
    }

    /// Reports that unreadable records are skipped, or fails if that is not allowed.
    pub(super) fn report_skip(&mut self, unreadable: &Unreadable) -> Result<(), Failure> {
        if !self.skips_unreadable {
            return Err(unreadable.error("add --skip-unreadable to continue with the next record").into());
        }
        self.flush()?;
        warn(&format!("skipped {unreadable}"));
        Ok(())
    }

    pub(crate) fn flush(&mut self) -> Result<(), Failure> {
        self.fields.report_if_following();
        self.out.flush().map_err(Failure::Output)
    }
}
