//! A one-line preview of a key or value: its first bytes, or the bytes around a match.

use std::ops::Range;

use maud::{Markup, html};

use super::json;
use crate::console::control_chars::{drawn, signs};

/// The number of bytes shown of text.
const TEXT_BYTES: usize = 240;
/// The number of those bytes that precede a match.
const BEFORE_BYTES: usize = 60;
/// The number of bytes shown of binary data.
const HEX_BYTES: usize = 24;

/// The maximum size of a preview's text after indentation as JSON.
const INDENTED_BYTES_MAX: usize = 4 << 10;

/// A part of a key or a value. The rest is not kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Preview {
    shown: Shown,
    is_cut_before: bool,
    is_cut_after: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Shown {
    /// The text and the range of the match.
    Text(String, Range<usize>),
    Bytes(Vec<u8>),
}

/// The ends at which an excerpt is truncated.
#[derive(Clone, Copy, Debug)]
struct IsCut {
    before: bool,
    after: bool,
}

impl Preview {
    /// Creates a preview. `hit` is the range of the match, or empty if there is none.
    pub(super) fn of(bytes: &[u8], hit: Range<usize>) -> Self {
        let start = if hit.end > TEXT_BYTES { hit.start.saturating_sub(BEFORE_BYTES) } else { 0 };
        let end = bytes.len().min(start + TEXT_BYTES);
        let is_cut = IsCut { before: start > 0, after: end < bytes.len() };
        match text(&bytes[start..end], is_cut) {
            Some((skipped, text)) => {
                let start = start + skipped;
                let inside = |at: usize| text.floor_char_boundary(at.saturating_sub(start).min(text.len()));
                let marked = inside(hit.start)..inside(hit.end);
                Self {
                    shown: Shown::Text(text.to_owned(), marked),
                    is_cut_before: is_cut.before,
                    is_cut_after: is_cut.after,
                }
            }
            None => {
                let end = bytes.len().min(start + HEX_BYTES);
                let shown = Shown::Bytes(bytes[start..end].to_vec());
                Self { shown, is_cut_before: is_cut.before, is_cut_after: end < bytes.len() }
            }
        }
    }

    /// Renders a value so that it can be expanded if it is JSON or truncated. `follow.js` replaces the link to the
    /// `record`'s page with the value on that page, so that a list does not have to hold its values.
    pub(super) fn expandable(&self, record: &str) -> Markup {
        let is_cut = self.is_cut_before || self.is_cut_after;
        let indented = match &self.shown {
            Shown::Text(text, _) if !is_cut => json::indented(text, INDENTED_BYTES_MAX),
            _ => None,
        };
        if !is_cut && indented.is_none() {
            return self.html();
        }
        html! {
            details.expand {
                summary { (self.html()) }
                div {
                    @if let Some((text, true)) = indented { pre.value tabindex="0" { (signs(&text, "\n")) } }
                    @else { a href=(record) data-value { "Show the value" } }
                }
            }
        }
    }

    pub(super) fn html(&self) -> Markup {
        html! {
            @if self.is_cut_before { "… " }
            @match &self.shown {
                Shown::Text(text, marked) => {
                    bdi {
                        (drawn(&text[..marked.start], ""))
                        @if !marked.is_empty() { mark { (drawn(&text[marked.clone()], "")) } }
                        (drawn(&text[marked.end..], ""))
                    }
                }
                Shown::Bytes(bytes) => {
                    code.bytes { @for byte in bytes { (format!("{byte:02x} ")) } }
                }
            }
            @if self.is_cut_after { " …" }
        }
    }
}

/// Returns the number of leading bytes skipped, and the text without partial characters at its truncated ends.
fn text(bytes: &[u8], is_cut: IsCut) -> Option<(usize, &str)> {
    const CHARACTER_BYTES_MAX: usize = 4;
    let is_rest = |byte: &u8| byte & 0b1100_0000 == 0b1000_0000;
    let skipped = if is_cut.before {
        bytes.iter().take(CHARACTER_BYTES_MAX - 1).take_while(|byte| is_rest(byte)).count()
    } else {
        0
    };
    let bytes = &bytes[skipped..];
    match str::from_utf8(bytes) {
        Ok(text) => Some((skipped, text)),
        // Only the last character is incomplete.
        Err(error) if is_cut.after && error.error_len().is_none() => {
            str::from_utf8(&bytes[..error.valid_up_to()]).ok().map(|text| (skipped, text))
        }
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(bytes: &[u8], hit: Range<usize>) -> String {
        Preview::of(bytes, hit).html().into_string()
    }

    #[test]
    fn short_texts_are_whole_and_others_are_cut_between_characters() {
        assert_eq!(shown("Grüße".as_bytes(), 0..0), "<bdi>Grüße</bdi>");
        assert_eq!(shown(b"", 0..0), "<bdi></bdi>");
        let long = "ü".repeat(1_000);
        for start in ["", "x"] {
            let shown = shown(format!("{start}{long}").as_bytes(), 0..0);
            assert!(shown.ends_with("ü</bdi> …") && shown.len() < TEXT_BYTES + 20, "{shown}");
        }
    }

    #[test]
    fn what_was_looked_for_is_marked_and_in_sight() {
        assert_eq!(shown(b"state: paid.", 7..11), "<bdi>state: <mark>paid</mark>.</bdi>");
        for start in ["", "x"] {
            let text = format!("{start}{}needle{}", "ü".repeat(500), "ü".repeat(500));
            let at = text.find("needle").unwrap_or_default();
            let shown = shown(text.as_bytes(), at..at + 6);
            assert!(shown.starts_with("… <bdi>ü") && shown.contains("ü<mark>needle</mark>ü"), "{shown}");
        }
    }

    #[test]
    fn json_and_truncated_values_can_be_expanded() {
        let shown = |value: &str| Preview::of(value.as_bytes(), 0..0).expandable("/record").into_string();
        assert!(shown("[1.10,12345678901234567890123]").contains("[\n  1.10,\n  12345678901234567890123\n]"));
        assert!(shown(&"x".repeat(1_000)).contains(r#"<a href="/record" data-value>"#));
        assert_eq!(shown("{plain"), "<bdi>{plain</bdi>");
    }

    #[test]
    fn what_is_no_text_is_shown_as_bytes() {
        assert_eq!(shown(&[0xff, 0x00, 0x1b], 0..0), r#"<code class="bytes">ff 00 1b </code>"#);
        assert!(shown(&[0xff; 1_000], 0..0).ends_with("</code> …"));
        assert!(shown(&[0xc3], 0..0).contains("c3"), "the rest of this character is missing");
    }
}
