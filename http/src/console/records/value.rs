//! Rendering of a record value as text, indented JSON or hex.

use maud::{Markup, html};
use quorate_cluster_config::{is_control, limits::RECORD_BYTES_MAX};

use super::json;
use crate::console::control_chars::signs;

/// The number of bytes shown by default.
pub(super) const FIRST_BYTES: usize = 4 << 10;
/// The largest value that is shown in full. Larger ones would overload the browser.
pub(super) const WHOLE_BYTES_MAX: usize = 256 << 10;
/// The maximum factor by which indentation may expand JSON.
const JSON_GROWTH: usize = 8;
/// Text has at most one control character per this many bytes.
const CONTROL_SHARE: usize = 4;
/// The number of bytes per line of hex.
const HEX_LINE: usize = 16;

/// The display format of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Text,
    Json,
    Hex,
}

pub(super) const FORMS: [(Form, &str, &str); 3] =
    [(Form::Text, "text", "Text"), (Form::Json, "json", "JSON"), (Form::Hex, "hex", "Hex")];

impl Form {
    /// The one that suits a value best.
    pub(super) fn of(value: &[u8]) -> Self {
        if value.len() > RECORD_BYTES_MAX {
            // Examining all of it would block the thread for too long.
            let first = value[..FIRST_BYTES].utf8_chunks().next().map_or("", |chunk| chunk.valid());
            let is_text = first.len() + char::MAX.len_utf8() > FIRST_BYTES && is_readable(first);
            return if is_text { Self::Text } else { Self::Hex };
        }
        match str::from_utf8(value) {
            Ok(text) if json::indented(text, 1).is_some() => Self::Json,
            Ok(text) if is_readable(text) => Self::Text,
            _ => Self::Hex,
        }
    }
}

/// Returns true for human-readable text. Binary numbers mostly consist of small bytes, which happen to be valid UTF-8.
fn is_readable(text: &str) -> bool {
    let controls = text.chars().filter(|&character| is_control(character) && !character.is_whitespace()).count();
    controls <= text.len() / CONTROL_SHARE
}

/// Renders the value or its beginning, and returns whether it is complete. Returns `None` if the format does not apply.
pub(super) fn show(value: &[u8], form: Form, is_whole: bool) -> Option<(Markup, bool)> {
    let bytes_max = if is_whole { WHOLE_BYTES_MAX } else { FIRST_BYTES };
    let first = &value[..value.len().min(bytes_max)];
    let is_all = first.len() == value.len();
    match form {
        Form::Json if value.len() > RECORD_BYTES_MAX => None,
        Form::Json => {
            let bytes_max = if is_whole && is_all { bytes_max * JSON_GROWTH } else { bytes_max };
            let (text, is_all) = json::indented(str::from_utf8(value).ok()?, bytes_max)?;
            Some((signs(&text, "\n"), is_all))
        }
        Form::Text => Some((signs(&String::from_utf8_lossy(first), "\n\t"), is_all)),
        Form::Hex => Some((hex(first), is_all)),
    }
}

/// Lines as `xxd` prints them.
fn hex(bytes: &[u8]) -> Markup {
    let mut text = String::with_capacity(bytes.len() * 5);
    for (line, bytes) in bytes.chunks(HEX_LINE).enumerate() {
        let pairs: String = bytes.iter().map(|byte| format!("{byte:02x} ")).collect();
        let letters =
            bytes.iter().map(|&byte| if byte.is_ascii_graphic() || byte == b' ' { char::from(byte) } else { '.' });
        text.push_str(&format!("{:06x}  {pairs:width$} ", line * HEX_LINE, width = 3 * HEX_LINE));
        text.extend(letters);
        text.push('\n');
    }
    html! { (text) }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn each_value_has_the_form_that_suits_it() {
        assert_eq!(Form::of(br#"{"a":1}"#), Form::Json);
        assert_eq!(Form::of(b"a { b"), Form::Text);
        assert_eq!(Form::of(b""), Form::Text);
        assert_eq!(Form::of("one\r\n\ttwo \u{202e}three".as_bytes()), Form::Text);
        for bytes in [&[0xff, 0xfe][..], &42_u64.to_be_bytes()] {
            assert_eq!(Form::of(bytes), Form::Hex);
        }
    }

    #[test]
    fn large_values_are_shown_in_part() {
        let value = format!("[{}1]", "1,".repeat(100_000));
        for form in [Form::Text, Form::Json, Form::Hex] {
            let (first, is_all) = show(value.as_bytes(), form, false).unwrap();
            assert!(!is_all && first.into_string().len() < 6 * FIRST_BYTES, "{form:?}");
            assert!(show(value.as_bytes(), form, true).unwrap().1, "{form:?}");
        }
        let larger = vec![b'x'; WHOLE_BYTES_MAX + 1];
        assert!(!show(&larger, Form::Text, true).unwrap().1);
        assert!(show(b"no json", Form::Json, false).is_none());
    }

    #[test]
    fn bytes_stand_beside_their_letters() {
        let shown = hex(b"<b>\0\xff").into_string();
        assert_eq!(shown, format!("000000  3c 62 3e 00 ff {}&lt;b&gt;..\n", " ".repeat(34)));
    }
}
