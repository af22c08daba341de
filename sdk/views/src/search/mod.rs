//! Selection of records and of their fields, for `consume`, `pipe`, HTTP and the console.

mod condition;
mod csv;
mod escapes;
mod field;
mod filter;
mod json;
mod layout;
mod missing;
mod number;
mod pattern;
#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;

pub use filter::{Match, RecordFilter};
pub use json::quote_json_value;
pub use layout::{RecordLayout, RecordRow, write_headers};
pub use missing::NamedFields;

/// The maximum size of a regular expression, a condition or a list of fields.
const TEXT_BYTES_MAX: usize = 1_024;

/// Returns the result of parsing, with an error that quotes the text.
fn parsed<T>(what: &str, text: &str, parse: impl FnOnce(&str) -> Result<T, String>) -> Result<T, String> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(format!("the {what} exceeds {TEXT_BYTES_MAX} bytes; shorten it"));
    }
    parse(text).map_err(|why| {
        quorate_cluster_config::visible(&format!("the {what} '{text}' is invalid: {why}"), "").into_owned()
    })
}
