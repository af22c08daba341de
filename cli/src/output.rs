//! Prints results to stdout as a table or as JSON. Every result is a [`View`], which supports both.
//!
//! Results contain untrusted text from nodes and other clients. [`readable`] escapes terminal control sequences in the
//! output of every view. Only the view knows where such text ends, so [`Columns`] and [`fields`] keep it on one line.

use std::borrow::Cow;
use std::io::{self, IsTerminal, Write};
use std::time::Duration;

use comfy_table::{CellAlignment, ContentArrangement, Table, presets};
pub(crate) use quorate_cluster_config::shell_quoted;
use quorate_cluster_config::visible;
pub(crate) use quorate_views::{count, milliseconds, readable_json};
use serde::Serialize;

use crate::error::Failure;

/// The escape sequences that start and end a bold line.
const BOLD: [&str; 2] = ["\x1b[1m", "\x1b[0m"];

/// The format of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Format {
    /// Human-readable tables and text
    Table,
    /// One JSON document on stdout
    Json,
}

/// A result that can be printed as text and as JSON.
pub(crate) trait View: Serialize {
    /// Returns the human-readable text, without a trailing newline.
    fn text(&self) -> String;
}

/// Writes a result to stdout.
pub(crate) fn show(format: Format, view: &impl View) -> Result<(), Failure> {
    let text = match format {
        Format::Table => readable(&view.text()),
        Format::Json => {
            readable_json(&serde_json::to_string_pretty(view).map_err(|error| Failure::Output(error.into()))?)
        }
    };
    let mut stdout = io::stdout().lock();
    let newline = if text.is_empty() { "" } else { "\n" };
    write!(stdout, "{text}{newline}").and_then(|()| stdout.flush()).map_err(Failure::Output)
}

/// Escapes control characters, except for line breaks and the bold headers of [`Columns`].
pub(crate) fn readable(text: &str) -> String {
    text.split('\n').map(readable_line).collect::<Vec<_>>().join("\n")
}

fn readable_line(line: &str) -> Cow<'_, str> {
    let [begin, end] = BOLD;
    match line.strip_prefix(begin).and_then(|line| line.strip_suffix(end)) {
        Some(header) => format!("{begin}{}{end}", visible(header, "")).into(),
        None => visible(line, ""),
    }
}

/// A table without borders. Headers are bold on a terminal.
pub(crate) struct Columns {
    table: Table,
}

impl Columns {
    pub(crate) fn new(headers: &[&str]) -> Self {
        let mut table = Table::new();
        table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled).force_no_tty();
        table.set_header(headers);
        Self { table }
    }

    /// Aligns columns to the right, for numbers.
    pub(crate) fn right(mut self, columns: &[usize]) -> Self {
        for &column in columns {
            if let Some(column) = self.table.column_mut(column) {
                column.set_cell_alignment(CellAlignment::Right);
            }
        }
        self
    }

    /// Adds a row. A cell is one line, whatever is in it.
    pub(crate) fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.table.add_row(cells.iter().map(|cell| visible(cell, "")));
    }

    pub(crate) fn text(&self) -> String {
        let lines: Vec<_> = self.table.lines().map(|line| line.trim_end().to_owned()).collect();
        // The table pads each cell on both sides. Without borders, the padding of the first column is only an indent:
        // remove it.
        let indented = lines.iter().all(|line| line.is_empty() || line.starts_with(' '));
        let mut lines = lines.iter().map(|line| if indented { line.get(1..).unwrap_or("") } else { line });
        let header = lines.next().unwrap_or_default();
        let [begin, end] = if io::stdout().is_terminal() { BOLD } else { [""; 2] };
        let header = format!("{begin}{header}{end}");
        std::iter::once(header.as_str()).chain(lines).collect::<Vec<_>>().join("\n")
    }
}

/// Names and values, one pair per line, whatever is in the values.
pub(crate) fn fields<const N: usize>(fields: [(&str, String); N]) -> String {
    let width = fields.iter().map(|(name, _)| name.len()).max().unwrap_or(0);
    fields.iter().map(|(name, value)| format!("{name:width$}  {}", visible(value, ""))).collect::<Vec<_>>().join("\n")
}

/// A list of nodes in words, such as `nodes 1, 3`.
pub(crate) fn nodes(ids: &[u64]) -> String {
    let named: Vec<String> = ids.iter().map(ToString::to_string).collect();
    match &named[..] {
        [] => "no other node".to_owned(),
        [one] => format!("node {one}"),
        many => format!("nodes {}", many.join(", ")),
    }
}

/// The latest time that RFC 3339 can express, in milliseconds since 1970: the end of the year 9999.
const TIME_MS_MAX: u64 = 253_402_300_799_999;

/// A time in UTC, from milliseconds since 1970.
pub(crate) fn time(ms: i64) -> String {
    let since = Duration::from_millis(u64::try_from(ms).unwrap_or(0).min(TIME_MS_MAX));
    humantime::format_rfc3339_seconds(std::time::UNIX_EPOCH + since).to_string()
}

/// The value, or `-` if it is unknown.
pub(crate) fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_line_up_without_borders_or_trailing_blanks() {
        let mut columns = Columns::new(&["NODE", "STATE"]).right(&[0]);
        columns.row(["1".to_owned(), "up".to_owned()]);
        columns.row(["22".to_owned(), "down".to_owned()]);
        let text = columns.text();
        assert!(text.lines().all(|line| line == line.trim_end()), "{text:?}");
        let lines: Vec<_> = text.lines().collect();
        assert_eq!(lines.len(), 3, "{text:?}");
        assert_eq!(lines[1].find("up"), lines[2].find("down"), "{text:?}");
    }

    #[test]
    fn text_of_others_begins_no_line_and_no_escape_code() {
        let mut columns = Columns::new(&["MEMBER", "CLIENT"]);
        columns.row(["1".to_owned(), "\x1b[2Jbilling\n2  forged".to_owned()]);
        let text = columns.text();
        assert!(text.ends_with("\n1       \\x1b[2Jbilling\\n2  forged") && text.lines().count() == 2, "{text}");
        assert_eq!(fields([("state", "up\nlag 0".to_owned())]), "state  up\\nlag 0");
        let [begin, end] = BOLD;
        let text = format!("{begin}NODE{end}\n1 \x1b[31m\u{9b}2J\r");
        assert_eq!(readable(&text), format!("{begin}NODE{end}\n1 \\x1b[31m\\u{{9b}}2J\\r"));
    }
}
