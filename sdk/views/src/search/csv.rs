//! Cells of CSV (RFC 4180) that are safe to open in a spreadsheet.
//!
//! The output is for reading, not for restoring a topic: formulas, control characters and invalid UTF-8 are escaped.

use quorate_cluster_config::visible_bytes;

/// The characters that start a formula. Some spreadsheets also accept their full-width forms.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '\u{ff1d}', '\u{ff0b}', '\u{ff0d}', '\u{ff20}'];

/// Returns a quoted cell, or an empty one for null. A `'` makes a spreadsheet treat a formula as text.
///
/// Spreadsheets in some locales split at `;` or tabs and ignore the quotes, so a formula is also escaped after those
/// and after a line break.
pub(super) fn cell(bytes: Option<&[u8]>) -> String {
    let Some(bytes) = bytes else { return String::new() };
    let bytes = visible_bytes(bytes, "\t\n");
    let text = String::from_utf8_lossy(&bytes);
    let mut cell = String::from('"');
    for part in text.split_inclusive([';', '\t', '\n']) {
        let is_negative_number = part.starts_with('-') && part.parse::<f64>().is_ok_and(f64::is_finite);
        let start = part.trim_start_matches(|character: char| character.is_whitespace() || character == '"');
        if start.starts_with(FORMULA_STARTS) && !is_negative_number {
            cell.push('\'');
        }
        cell += &part.replace('"', "\"\"");
    }
    cell + "\""
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_is_quoted_and_is_never_a_formula() {
        for (text, expected) in [
            ("", "\"\""),
            ("a,\"é\"\r\nb", "\"a,\"\"é\"\"\r\nb\""),
            ("=1+1", "\"'=1+1\""),
            ("+1", "\"'+1\""),
            ("-1+1", "\"'-1+1\""),
            ("@SUM(A1)", "\"'@SUM(A1)\""),
            ("\t =1", "\"\t' =1\""),
            ("x;=1;\"@a\"\n+1", "\"x;'=1;'\"\"@a\"\"\n'+1\""),
            ("\r=1", "\"\\r=1\""),
            ("-1.5", "\"-1.5\""),
        ] {
            assert_eq!(cell(Some(text.as_bytes())), expected);
        }
        assert_eq!(cell(Some(b"\x1b\xff")), r#""\x1b\xff""#);
        assert_eq!(cell(None), "");
    }
}
