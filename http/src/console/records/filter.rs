//! The selection of the records of a page, and of their columns.

use std::ops::RangeInclusive;

use quorate::Record;
use quorate_views::{Match, NamedFields, RecordFilter, RecordLayout, RecordView};

use super::{hit::Hit, row::Row};
use crate::records::RECORD_TIME;

/// What a page shows.
#[derive(Debug)]
pub(super) struct Filter {
    pub(super) topic: String,
    pub(super) key: Option<String>,
    pub(super) timestamps: Option<RangeInclusive<i64>>,
    /// The text, the regular expression and the conditions.
    pub(super) criteria: Option<RecordFilter>,
    /// The text that is highlighted.
    pub(super) text: Option<String>,
    /// The columns in place of key and value.
    pub(super) columns: Option<RecordLayout>,
}

/// What may explain why a search finds less than expected.
#[derive(Clone, Debug, Default)]
pub(super) struct Observed {
    pub(super) fields: NamedFields,
    pub(super) has_non_json: bool,
}

impl Observed {
    pub(super) fn merge(&mut self, other: &Self) {
        self.fields.resume(&other.fields.progress());
        self.has_non_json |= other.has_non_json;
    }
}

impl Filter {
    pub(super) fn selects_all(&self) -> bool {
        self.key.is_none() && self.timestamps.is_none() && self.criteria.is_none()
    }

    pub(super) fn check(&self, record: &Record, observed: &mut Observed) -> Match {
        let has_key = self.key.as_ref().is_none_or(|key| record.key.as_deref() == Some(key.as_bytes()));
        if !has_key || self.timestamps.as_ref().is_some_and(|range| !range.contains(&record.timestamp_ms)) {
            return Match::No;
        }
        let found = self.criteria.as_ref().map_or(Match::Yes, |criteria| criteria.check_within(record, RECORD_TIME));
        observed.fields.observe(record, Some(RECORD_TIME));
        observed.has_non_json |= found == Match::NotJson;
        observed.has_non_json |=
            found == Match::Yes && self.columns.as_ref().is_some_and(|columns| columns.lacks_json(record));
        found
    }

    pub(super) fn row(&self, partition: u32, offset: u64, record: &Record, arrival_ms: Option<i64>) -> Row {
        let hit = self.text.as_ref().map_or(Hit::Whole, |text| Hit::of(text, record));
        let row = Row::of(partition, offset, record, hit);
        let view = RecordView { topic: &self.topic, partition, offset, record };
        match &self.columns {
            Some(columns) => row.with_cells(columns.row(&view, arrival_ms)),
            None => row,
        }
    }
}
