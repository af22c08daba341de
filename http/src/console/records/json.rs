//! JSON pretty-printing that preserves key order and number notation.

use serde::de::IgnoredAny;

/// Returns the text with one member per line, truncated to about `bytes_max`, and whether it is complete. Returns
/// `None` unless the text is a JSON object or array.
pub(super) fn indented(text: &str, bytes_max: usize) -> Option<(String, bool)> {
    let is_nested = text.trim_start().starts_with(['{', '[']);
    if !is_nested || serde_json::from_str::<IgnoredAny>(text).is_err() {
        return None;
    }
    let mut shown = String::with_capacity(bytes_max.min(text.len() * 2));
    let mut depth = 0;
    let mut is_in_text = false;
    let mut is_escaped = false;
    let mut last = ' ';
    for character in text.chars() {
        if shown.len() >= bytes_max {
            return Some((shown, false));
        }
        if is_in_text {
            shown.push(character);
            is_in_text = is_escaped || character != '"';
            is_escaped = character == '\\' && !is_escaped;
            continue;
        }
        // Whitespace between tokens is replaced by indentation.
        if character.is_ascii_whitespace() {
            continue;
        }
        let closes = matches!(character, '}' | ']');
        if closes {
            depth -= 1;
        }
        let is_empty = closes && matches!(last, '{' | '[');
        if !is_empty && (closes || matches!(last, '{' | '[' | ',')) {
            shown.push('\n');
            shown.extend(std::iter::repeat_n("  ", depth));
        }
        shown.push(character);
        match character {
            '{' | '[' => depth += 1,
            ':' => shown.push(' '),
            _ => is_in_text = character == '"',
        }
        last = character;
    }
    Some((shown, true))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn order_and_numbers_stay() {
        let text =
            r#"{"z":1.10,"a":[1e400,-0.0,{}],"text":"a: {\"b\", ü}\\","none":[ ],"big":12345678901234567890123}"#;
        let shown = r#"{
  "z": 1.10,
  "a": [
    1e400,
    -0.0,
    {}
  ],
  "text": "a: {\"b\", ü}\\",
  "none": [],
  "big": 12345678901234567890123
}"#;
        assert_eq!(indented(text, 1_000), Some((shown.to_owned(), true)));
        assert_eq!(indented(shown, 1_000), Some((shown.to_owned(), true)), "once more changes nothing");
        assert_eq!(indented("[1,2]", 1_000), Some(("[\n  1,\n  2\n]".to_owned(), true)));
    }

    #[test]
    fn only_json_with_members_has_lines() {
        for text in ["", "hello", "42", "\"text\"", "{", "{\"a\":}", "[1,]", "{} {}", &"[".repeat(100_000)] {
            assert_eq!(indented(text, 1_000), None, "{text:.20}");
        }
    }

    #[test]
    fn what_is_shown_has_a_bound() {
        let deep = format!("{}{}{}", "[".repeat(100), "1,".repeat(50_000), format_args!("1{}", "]".repeat(100)));
        let shown = indented(&deep, 4_096);
        assert!(shown.is_some_and(|(shown, is_all)| !is_all && shown.len() < 5_000));
    }
}
