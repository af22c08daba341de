//! The filters of `consume` and `pipe`, with their progress.

use std::io::{self, IsTerminal};
use std::time::{Duration, Instant};

use clap::Args;
use indicatif::ProgressBar;
use quorate::Record;
use quorate_views::{Match, NamedFields, RecordFilter, RecordLayout};

use crate::error::{Failure, note, warn};
use crate::output::count;

pub(crate) const HELP: &str = "--where compares key, header.NAME, timestamp_ms, value, or a part of a JSON value such \
     as value.user.name, value.items[0] or value.\"a.b\", with =, !=, <, <=, > or >=. Numbers are compared exactly, \
     and quoted operands as text. =~ and !~ search the field for a regular expression. A missing field never matches, \
     not even != or !~. Values that are not JSON, and fields that no record has, are reported on stderr. --grep also \
     finds text that JSON has escaped, and '(?i)text' ignores case.";

/// The bytes after which the clock is read.
const CHECK_BYTES: usize = 64 << 10;
/// The time between updates on a terminal, and between lines otherwise.
const BAR_INTERVAL: Duration = Duration::from_millis(250);
const LINE_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
pub(crate) struct FilterArgs {
    /// Select the records whose value matches this regular expression
    #[arg(long, value_name = "REGEX")]
    grep: Option<String>,
    /// Select the records that meet this condition, such as 'value.user.name=alice'; may be repeated
    #[arg(long = "where", value_name = "CONDITION")]
    conditions: Vec<String>,
}

impl FilterArgs {
    /// Returns `None` if all records are selected.
    pub(crate) fn filter(&self) -> Result<Option<RecordFilter>, Failure> {
        let is_given = self.grep.is_some() || !self.conditions.is_empty();
        is_given.then(|| RecordFilter::new(self.grep.as_deref(), &self.conditions)).transpose().map_err(Failure::Usage)
    }
}

pub(crate) fn warn_of_non_json(records: u64) {
    if records > 0 {
        warn(&format!("{} did not match, because the value is not JSON", count(records, "record")));
    }
}

/// Warns of the fields that no record has had, at the latest when it is dropped.
#[derive(Debug)]
pub(crate) struct FieldCheck {
    fields: NamedFields,
    has_records: bool,
    follows: bool,
    has_warned_of_non_json: bool,
}

impl FieldCheck {
    pub(crate) fn new(filter: Option<&RecordFilter>, layout: Option<&RecordLayout>, follows: bool) -> Self {
        Self { fields: NamedFields::new(filter, layout), has_records: false, follows, has_warned_of_non_json: false }
    }

    pub(crate) fn observe(&mut self, record: &Record) {
        self.fields.observe(record, None);
        self.has_records = true;
    }

    /// Warns of the first printed record that has empty fields because its value is not JSON.
    pub(crate) fn observe_printed(&mut self, layout: Option<&RecordLayout>, record: &Record) {
        if !self.has_warned_of_non_json && layout.is_some_and(|layout| layout.lacks_json(record)) {
            self.has_warned_of_non_json = true;
            warn("some values are not JSON, so their parts are empty; add value to --fields to see them");
        }
    }

    /// Reports after the first records of a read that follows its topic, which Ctrl-C ends without a summary.
    pub(crate) fn report_if_following(&mut self) {
        if self.follows && self.has_records {
            self.report(" so far");
        }
    }

    fn report(&mut self, when: &str) {
        for name in std::mem::take(&mut self.fields).missing() {
            warn(&format!("no record{when} has the field {name}; check its spelling"));
        }
    }
}

impl Drop for FieldCheck {
    fn drop(&mut self) {
        self.report("");
    }
}

/// A filter that reports on stderr.
#[derive(Debug)]
pub(crate) struct Search {
    pub(crate) filter: RecordFilter,
    /// The number of offsets to scan, if it is known.
    pub(crate) total: Option<u64>,
    scanned: u64,
    matched: u64,
    not_json: u64,
    unchecked_bytes: usize,
    shown_at: Instant,
    bar: Option<ProgressBar>,
    is_terminal: bool,
    follows: bool,
}

impl Search {
    pub(crate) fn new(filter: RecordFilter, follows: bool) -> Self {
        let shown_at = Instant::now();
        let is_terminal = io::stderr().is_terminal();
        Self {
            filter,
            total: None,
            scanned: 0,
            matched: 0,
            not_json: 0,
            unchecked_bytes: 0,
            shown_at,
            bar: None,
            is_terminal,
            follows,
        }
    }

    pub(crate) fn accepts(&mut self, record: &Record) -> bool {
        let found = self.filter.check(record);
        self.scanned += 1;
        self.matched += u64::from(found == Match::Yes);
        self.not_json += u64::from(found == Match::NotJson);
        // Ctrl-C ends a read that follows the topic without a summary.
        if found == Match::NotJson && self.follows && self.not_json == 10_u64.pow(self.not_json.ilog10()) {
            self.hide();
            warn_of_non_json(self.not_json);
        }
        self.unchecked_bytes += size_of::<Record>() + record.value.as_ref().map_or(0, |value| value.len());
        found == Match::Yes
    }

    /// Returns true if the progress should be shown again.
    pub(crate) fn is_due(&mut self) -> bool {
        self.unchecked_bytes >= CHECK_BYTES && {
            self.unchecked_bytes = 0;
            self.shown_at.elapsed() >= if self.is_terminal { BAR_INTERVAL } else { LINE_INTERVAL }
        }
    }

    pub(crate) fn show(&mut self) {
        let total = self.total.map(|total| format!(" of up to {total}")).unwrap_or_default();
        let line = format!("scanned {}{total} records, {} matched", self.scanned, self.matched);
        self.shown_at = Instant::now();
        match self.is_terminal {
            true => self.bar.get_or_insert_with(ProgressBar::new_spinner).set_message(line),
            false => note(&line),
        }
    }

    /// Removes the progress from the terminal, before a record is printed there.
    pub(crate) fn hide(&mut self) {
        self.bar.take().inspect(ProgressBar::finish_and_clear);
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.hide();
        warn_of_non_json(self.not_json);
    }
}
