//! Pagination of long tables.

use maud::{Markup, html};

use super::{display::number, fields::Fields};

/// The number of rows per page.
const ROWS: usize = 100;

/// A page of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// The first row, from 0.
    pub(super) from: usize,
    all: usize,
}

impl Part {
    /// Returns the page that the `from` parameter selects in a table of `all` rows.
    pub(super) fn of(fields: &Fields, all: usize) -> Self {
        let from = fields.get("from").parse().unwrap_or(0_usize);
        Self { from: from.min(all.saturating_sub(1)) / ROWS * ROWS, all }
    }

    /// The rows of this part.
    pub(super) fn rows<T>(self, of: &[T]) -> &[T] {
        of.get(self.from..(self.from + ROWS).min(of.len())).unwrap_or_default()
    }

    /// Renders the previous and next links. `address` returns the URL of the page that starts at a given row.
    pub(super) fn links(self, address: impl Fn(usize) -> String) -> Markup {
        let end = (self.from + ROWS).min(self.all);
        html! {
            @if self.all > ROWS {
                nav.row aria-label="Table pages" {
                    @if self.from > 0 { a href=(address(self.from - ROWS)) { "Previous" } }
                    span.muted { (number(self.from as u64 + 1)) " to " (number(end as u64)) " of " (number(self.all as u64)) }
                    @if end < self.all { a href=(address(end)) { "Next" } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(from: &str, all: usize) -> Part {
        Part::of(&Fields::posted(&[("from", from)]), all)
    }

    #[test]
    fn each_row_is_in_one_part() {
        let rows: Vec<usize> = (0..250).collect();
        assert_eq!((part("", 250).rows(&rows).len(), part("200", 250).rows(&rows)), (100, &rows[200..]));
        assert_eq!(part("999999", 250), part("200", 250), "the table has become shorter");
        assert_eq!(part("x", 0).rows(&rows[..0]), [0_usize; 0]);
        let links = part("100", 250).links(|from| format!("?from={from}")).into_string();
        for part in ["?from=0", "?from=200", "101 to 200 of 250"] {
            assert!(links.contains(part), "{part} is missing in {links}");
        }
        assert_eq!(part("", 100).links(|from| from.to_string()).into_string(), "");
    }
}
