//! Prints a node's log. Pipes and files receive the raw bytes; on a terminal, untrusted control sequences are escaped.

use std::io::{self, IsTerminal, Write};

use quorate_cluster_config::visible_bytes;

/// A line is printed in parts beyond this size.
const LINE_BYTES_MAX: usize = 1 << 20;

const ESCAPE: u8 = 0x1b;

/// Prints a log in the parts in which it is read.
#[derive(Debug)]
pub(crate) struct LogPrinter {
    is_terminal: bool,
    /// The start of a line whose end has not been read yet. It may end in the middle of a character.
    begun: Vec<u8>,
}

impl LogPrinter {
    pub(crate) fn new() -> Self {
        Self { is_terminal: io::stdout().is_terminal(), begun: Vec::new() }
    }

    /// Prints the next part. An empty one is the end of the log for now: then the last line is printed, too, as it is.
    pub(crate) fn print(&mut self, part: &[u8]) -> io::Result<()> {
        let mut stdout = io::stdout().lock();
        if self.is_terminal {
            stdout.write_all(&readable(&self.lines(part)))?;
        } else {
            stdout.write_all(part)?;
        }
        stdout.flush()
    }

    /// The lines that are complete with this part.
    fn lines(&mut self, part: &[u8]) -> Vec<u8> {
        self.begun.extend_from_slice(part);
        if part.is_empty() || self.begun.len() > LINE_BYTES_MAX {
            return std::mem::take(&mut self.begun);
        }
        let end = self.begun.iter().rposition(|&byte| byte == b'\n').map_or(0, |last| last + 1);
        let rest = self.begun.split_off(end);
        std::mem::replace(&mut self.begun, rest)
    }
}

/// Escapes control characters, except for tabs, line breaks and color codes.
fn readable(text: &[u8]) -> Vec<u8> {
    let mut parts = text.split(|&byte| byte == ESCAPE);
    let mut written = visible_bytes(parts.next().unwrap_or_default(), "\t\n").into_owned();
    for part in parts {
        let (colour, rest) = part.split_at(colour_bytes(part));
        written.extend_from_slice(if colour.is_empty() { br"\x1b" } else { &[ESCAPE] });
        written.extend_from_slice(colour);
        written.extend_from_slice(&visible_bytes(rest, "\t\n"));
    }
    written
}

/// The length of the colour that begins here, without its escape character; 0 if there is none. Loggers write `[2m` or
/// `[1;32m`.
fn colour_bytes(text: &[u8]) -> usize {
    let colour = |text: &[u8]| {
        let codes = text.strip_prefix(b"[")?;
        let end = codes.iter().position(|&byte| byte == b'm')?;
        let mut codes = str::from_utf8(&codes[..end]).ok()?.split(';').map(str::parse::<u8>);
        // Bold, dim, italic, underlined and colours of the text. Others can hide it.
        codes.all(|code| matches!(code, Ok(0..=4 | 22..=24 | 30..=37 | 39 | 90..=97))).then_some(end + 2)
    };
    colour(text).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_colours_of_the_text_act_on_a_terminal() {
        let coloured = "\x1b[2m2026-12-22\x1b[0m \x1b[1;32m INFO\x1b[0m\tready é\n";
        assert_eq!(readable(coloured.as_bytes()), coloured.as_bytes());
        for (text, expected) in [
            ("\x1b[2J\x1b]0;title\x07", r"\x1b[2J\x1b]0;title\x07"),
            ("\x1b[8mhidden\x1b[0m", "\\x1b[8mhidden\x1b[0m"),
            ("\x1b[30;40m\x1b[m\x1b", r"\x1b[30;40m\x1b[m\x1b"),
            ("a\rb\u{202e}\n", "a\\rb\\u{202e}\n"),
        ] {
            assert_eq!(String::from_utf8(readable(text.as_bytes())).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_line_is_printed_whole_however_it_was_read() {
        let text = "first é \x1b[32mgreen\x1b[0m\nsecond 世界\nlast";
        for size in 1..text.len() {
            let mut printer = LogPrinter { is_terminal: true, begun: Vec::new() };
            let parts = text.as_bytes().chunks(size).chain([&b""[..]]);
            let printed: Vec<Vec<u8>> = parts.map(|part| readable(&printer.lines(part))).collect();
            assert_eq!(String::from_utf8(printed.concat()).as_deref(), Ok(text), "parts of {size}");
        }
        let mut endless = LogPrinter { is_terminal: true, begun: Vec::new() };
        assert_eq!(endless.lines(&vec![b'a'; LINE_BYTES_MAX]).len(), 0);
        assert_eq!(endless.lines(b"a").len(), LINE_BYTES_MAX + 1);
    }
}
