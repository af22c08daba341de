//! A record as a table row.

use maud::{Markup, html};
use quorate::{Record, TopicName};
use quorate_views::{RecordLayout, RecordRow};

use super::{hit::Hit, paths, preview::Preview};
use crate::console::{
    display::{count, size, when},
    text::text,
};

/// The displayed parts of a record. The rest is not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Row {
    pub(super) partition: u32,
    pub(super) offset: u64,
    pub(super) timestamp_ms: i64,
    key: Option<Preview>,
    value: Option<Preview>,
    value_bytes: usize,
    header_count: usize,
    /// The header that matched the search.
    header: Option<(Preview, Option<Preview>)>,
    /// The selected columns, which are shown in place of key, value and size.
    cells: Vec<Option<Preview>>,
}

impl Row {
    pub(super) fn of(partition: u32, offset: u64, record: &Record, hit: Hit) -> Self {
        let (in_key, in_value, header) = match hit {
            Hit::Whole => (0..0, 0..0, None),
            Hit::Key(range) => (range, 0..0, None),
            Hit::Value(range) => (0..0, range, None),
            Hit::Header(number) => (0..0, 0..0, record.headers.get(number)),
        };
        Self {
            partition,
            offset,
            timestamp_ms: record.timestamp_ms,
            key: record.key.as_ref().map(|key| Preview::of(key, in_key)),
            value: record.value.as_ref().map(|value| Preview::of(value, in_value)),
            value_bytes: record.value.as_ref().map_or(0, |value| value.len()),
            header_count: record.headers.len(),
            header: header.map(|header| {
                let value = header.value.as_ref().map(|value| Preview::of(value, 0..0));
                (Preview::of(header.key.as_bytes(), 0..0), value)
            }),
            cells: Vec::new(),
        }
    }

    pub(super) fn with_cells(self, row: RecordRow<'_>) -> Self {
        Self { cells: row.cells().map(|cell| cell.map(|bytes| Preview::of(&bytes, 0..0))).collect(), ..self }
    }

    /// A line of the table of [`table`].
    fn html(&self, topic: &TopicName, is_compacted: bool) -> Markup {
        let Self { partition, offset, .. } = *self;
        html! {
            tr id=(format!("r{partition}-{offset}")) {
                th scope="row" { a href=(paths::record(topic, partition, offset)) { (partition) "@" (offset) } }
                td.when { (when(self.timestamp_ms)) }
                @if self.cells.is_empty() { (self.contents(topic, is_compacted)) }
                @for cell in &self.cells { td.field { (or_nothing(cell.as_ref())) } }
            }
        }
    }

    fn contents(&self, topic: &TopicName, is_compacted: bool) -> Markup {
        let Self { partition, offset, .. } = *self;
        html! {
            td.key { (or_nothing(self.key.as_ref())) }
            td.value {
                @if let Some(value) = &self.value { (value.expandable(&paths::record(topic, partition, offset))) }
                @else if is_compacted && self.key.is_some() { span.state.off { "tombstone" } }
                @else { (or_nothing(None)) }
                @if let Some((name, value)) = &self.header {
                    div.muted { "header " (name.html()) ": " (or_nothing(value.as_ref())) }
                }
            }
            td.n.muted {
                (size(self.value_bytes as u64))
                @if self.header_count > 0 { " " span.headers { (count(self.header_count as u64, "header")) } }
            }
        }
    }
}

/// A key or a value may be missing, which is not the same as empty.
fn or_nothing(preview: Option<&Preview>) -> Markup {
    match preview {
        Some(preview) => preview.html(),
        None => html! { span.muted { "null" } },
    }
}

/// Records in a table. In a compacted topic, a record with a key and without a value is marked as a tombstone.
pub(super) fn table(topic: &TopicName, rows: &[Row], columns: Option<&RecordLayout>, is_compacted: bool) -> Markup {
    html! {
        div.scroll tabindex="0" role="region" aria-label="Records" {
            table.records[columns.is_none()] {
                caption { "Records" }
                thead {
                    tr {
                        th scope="col" { "Record" }
                        th scope="col" { "Timestamp" }
                        @if let Some(columns) = columns {
                            @for name in columns.names() { th scope="col" { (text(name)) } }
                        } @else {
                            th scope="col" { "Key" }
                            th scope="col" { "Value" }
                            th.n scope="col" { "Size" }
                        }
                    }
                }
                tbody #records data-compacted[is_compacted] { @for row in rows { (row.html(topic, is_compacted)) } }
            }
        }
    }
}

#[cfg(test)]
impl Row {
    /// A record with nothing but its place and its time.
    pub(super) fn at(partition: u32, offset: u64, timestamp_ms: i64) -> Self {
        let key = None;
        let value = None;
        let header = None;
        Self { partition, offset, timestamp_ms, key, value, value_bytes: 0, header_count: 0, header, cells: Vec::new() }
    }
}
