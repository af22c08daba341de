//! Writes consumed records to stdout, through a large buffer.

use std::io::{self, BufWriter, IsTerminal, StdoutLock, Write};

use quorate::{ConsumedRecord, Unreadable};
use quorate_views::RecordView;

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
        let view = RecordView { topic: &self.topic, partition, offset, record };
        let format = if record.value.is_some() { &self.format } else { &self.tombstone_format };
        let written = match self.is_terminal {
            true => format.write_readable(&view, &mut self.out),
            false => format.write(&view, &mut self.out),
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
