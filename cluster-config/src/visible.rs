//! Escapes untrusted text for display in terminals and logs.
//!
//! Escape sequences affect the reader's terminal, and a line break can forge a log line. This module rejects nothing:
//! it escapes such characters and leaves all others unchanged.

use std::ascii;
use std::borrow::Cow;
use std::io::{self, Write};

/// Returns true if a character affects the display instead of being shown: ASCII and Unicode control characters, line
/// and paragraph separators, and text direction controls (the Unicode property `Bidi_Control`).
#[must_use]
pub fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns the text with its control characters escaped: `\n`, `\x1b`, `\u{202e}`. Characters in `allowed` are kept. If
/// `\n` is allowed, a `\r` before a `\n` is also kept. Borrows the text if nothing changes.
///
/// A `\` is not escaped, so the result is for display only and cannot be reversed.
#[must_use]
pub fn visible<'a>(text: &'a str, allowed: &str) -> Cow<'a, str> {
    let ends_line = |at: usize| allowed.contains('\n') && text[at..].starts_with("\r\n");
    let stays = |at, character| !is_control(character) || allowed.contains(character) || ends_line(at);
    let Some((first, _)) = text.char_indices().find(|&(at, character)| !stays(at, character)) else {
        return Cow::Borrowed(text);
    };
    let mut written = String::with_capacity(text.len() + 16);
    written.push_str(&text[..first]);
    for (from_first, character) in text[first..].char_indices() {
        match u8::try_from(character) {
            _ if stays(first + from_first, character) => written.push(character),
            Ok(byte) if byte.is_ascii() => written.extend(ascii::escape_default(byte).map(char::from)),
            _ => written.extend(character.escape_unicode()),
        }
    }
    Cow::Owned(written)
}

/// Like [`visible()`], for bytes that are usually text. Bytes that are not valid UTF-8 are also escaped: `\xff`.
#[must_use]
pub fn visible_bytes<'a>(bytes: &'a [u8], allowed: &str) -> Cow<'a, [u8]> {
    if let Ok(text) = str::from_utf8(bytes) {
        return match visible(text, allowed) {
            Cow::Borrowed(text) => Cow::Borrowed(text.as_bytes()),
            Cow::Owned(text) => Cow::Owned(text.into_bytes()),
        };
    }
    let mut written = Vec::with_capacity(bytes.len() + 16);
    for chunk in bytes.utf8_chunks() {
        written.extend_from_slice(visible(chunk.valid(), allowed).as_bytes());
        written.extend(chunk.invalid().iter().flat_map(|&byte| ascii::escape_default(byte)));
    }
    Cow::Owned(written)
}

/// Returns the text as one word of a shell command, quoted if necessary. The result has no control characters.
#[must_use]
pub fn shell_quoted(text: &str) -> String {
    if !text.is_empty() && text.chars().all(|character| character.is_alphanumeric() || "/._-+,:@%".contains(character))
    {
        return text.to_owned();
    }
    if !text.contains(is_control) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    format!("$'{}'", text.as_bytes().escape_ascii())
}

/// A writer for text logs that keeps each event on one line and escapes terminal control characters.
///
/// Each write must be one event that ends in `\n`, as `tracing_subscriber::fmt` writes them. Not intended for JSON
/// logs, which have their own escaping.
#[derive(Debug)]
pub struct LogLines<W>(pub W);

impl<W: Write> Write for LogLines<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let line = event.strip_suffix(b"\n").unwrap_or(event);
        match visible_bytes(line, "\t") {
            Cow::Borrowed(_) => self.0.write_all(event)?,
            Cow::Owned(mut written) => {
                written.extend_from_slice(&event[line.len()..]);
                self.0.write_all(&written)?;
            }
        }
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn text_without_control_characters_is_borrowed() {
        for text in ["", "orders", r"C:\temp", "Grüße, 世界 👩‍👩‍👧 שלום", "\u{feff}a\u{a0}b"] {
            assert!(matches!(visible(text, ""), Cow::Borrowed(same) if same == text), "{text:?}");
            assert!(matches!(visible_bytes(text.as_bytes(), ""), Cow::Borrowed(_)), "{text:?}");
        }
        assert!(matches!(visible("a\tb\r\nc\n", "\t\n"), Cow::Borrowed("a\tb\r\nc\n")));
    }

    #[test]
    fn control_characters_are_written_out() {
        for (text, expected) in [
            ("\x1b[2J", r"\x1b[2J"),
            ("a\0b\x07\x7f", r"a\x00b\x07\x7f"),
            ("one\r\n\ttwo", r"one\r\n\ttwo"),
            ("\u{9b}31mé\u{85}", r"\u{9b}31mé\u{85}"),
            ("abc\u{202e}cba\u{2066}\u{2069}", r"abc\u{202e}cba\u{2066}\u{2069}"),
            ("\u{200e}\u{200f}\u{61c}", r"\u{200e}\u{200f}\u{61c}"),
            ("\u{2028}\u{2029}", r"\u{2028}\u{2029}"),
        ] {
            assert_eq!(visible(text, ""), expected);
        }
    }

    #[test]
    fn what_is_allowed_stays_and_a_return_only_at_the_end_of_a_line() {
        assert_eq!(visible("a\tb\x1b\n", "\t"), "a\tb\\x1b\\n");
        assert_eq!(visible("real\rfake\r\nnext\r", "\n"), "real\\rfake\r\nnext\\r");
    }

    #[test]
    fn bytes_that_are_no_text_are_written_out() {
        assert_eq!(*visible_bytes(b"\x9b2J \xc3\xa9 \xff\x1b", ""), *r"\x9b2J é \xff\x1b".as_bytes());
    }

    #[test]
    fn an_event_is_one_line_of_the_log() {
        let mut log = LogLines(Vec::new());
        log.write_all(b"INFO plain\t1\n").unwrap();
        log.write_all(b"INFO error=gone\nINFO forged \x1b[2J\n").unwrap();
        assert_eq!(String::from_utf8(log.0).unwrap(), "INFO plain\t1\nINFO error=gone\\nINFO forged \\x1b[2J\n");
    }

    #[test]
    fn a_shell_reads_a_word_back_unchanged() {
        assert_eq!(shell_quoted("shop/orders"), "shop/orders");
        for text in ["", "a b", "$Default", "*", "it's", "`id`;#", "~", "é\\", "a\n\x1b1'\"\\\u{202e}"] {
            let word = shell_quoted(text);
            assert!(!word.contains(is_control), "{word:?}");
            let echoed = std::process::Command::new("bash").args(["-c", &format!("printf %s {word}")]).output();
            assert_eq!(echoed.unwrap().stdout, text.as_bytes(), "{word}");
        }
    }
}
