//! Finds the fields that a search names and no record has, which are probably misspelled.

use std::time::{Duration, Instant};

use quorate::Record;

use super::{RecordFilter, RecordLayout, field::Field, json};

/// The keys, headers and parts of JSON values that a search names, and whether a record has had them.
#[derive(Clone, Debug, Default)]
pub struct NamedFields {
    fields: Vec<Named>,
    has_records: bool,
}

#[derive(Clone, Debug)]
struct Named {
    name: String,
    field: Field,
    is_found: bool,
}

impl NamedFields {
    /// Collects the fields of the conditions and of the columns.
    #[must_use]
    pub fn new(filter: Option<&RecordFilter>, layout: Option<&RecordLayout>) -> Self {
        // The default columns include the key, which many topics do not use.
        let columns = layout.into_iter().flat_map(RecordLayout::fields).filter(|(_, field)| **field != Field::Key);
        let mut fields: Vec<Named> = Vec::new();
        for (name, field) in filter.into_iter().flat_map(RecordFilter::fields).chain(columns) {
            let is_optional = matches!(field, Field::Key | Field::Header(_) | Field::Member(_));
            if is_optional && fields.iter().all(|named| named.field != *field) {
                fields.push(Named { name: name.to_owned(), field: field.clone(), is_found: false });
            }
        }
        Self { fields, has_records: false }
    }

    /// Looks for the fields that no record has had yet. Those for which there is no time within `limit` count as found.
    pub fn observe(&mut self, record: &Record, limit: Option<Duration>) {
        self.has_records = true;
        let mut began = None;
        for named in self.fields.iter_mut().filter(|named| !named.is_found) {
            let is_late = limit.is_some_and(|limit| began.get_or_insert_with(Instant::now).elapsed() > limit);
            named.is_found = is_late
                || match &named.field {
                    Field::Member(path) => matches!(json::find(record.value.as_deref(), path), Ok(Some(_))),
                    field => field.bytes(record).is_some(),
                };
        }
    }

    /// Returns the names of the fields that no record has had, or none if there was no record.
    pub fn missing(&self) -> impl Iterator<Item = &str> {
        self.fields.iter().filter(|named| self.has_records && !named.is_found).map(|named| named.name.as_str())
    }

    /// Returns a `0` or `1` for each field, with which the next page of a search can [resume](Self::resume).
    #[must_use]
    pub fn progress(&self) -> String {
        let fields = self.fields.iter().filter(|_| self.has_records);
        fields.map(|named| if named.is_found { '1' } else { '0' }).collect()
    }

    /// Continues after the records of earlier pages.
    pub fn resume(&mut self, progress: &str) {
        self.has_records |= !progress.is_empty();
        self.fields.iter_mut().zip(progress.chars()).for_each(|(named, digit)| named.is_found |= digit == '1');
    }
}
