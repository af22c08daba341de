//! The escape sequences of JSON strings, wherever they occur in a text.

/// A text whose escape sequences are replaced by their characters.
pub(super) struct Unescaped {
    pub(super) text: Vec<u8>,
    /// True if it had an escaped quote, and may thus have contained a string that is JSON again.
    pub(super) had_quote: bool,
}

/// Returns `None` if the text has no escape sequence. Backslashes that begin none stay as they are.
pub(super) fn unescape(mut escaped: &[u8]) -> Option<Unescaped> {
    memchr::memchr(b'\\', escaped)?;
    let length = escaped.len();
    let mut text = Vec::with_capacity(length);
    let mut had_quote = false;
    while let Some(at) = memchr::memchr(b'\\', escaped) {
        let (character, size) = sequence(&escaped[at..]).unwrap_or(('\\', 1));
        text.extend_from_slice(&escaped[..at]);
        text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        had_quote |= character == '"';
        escaped = &escaped[at + size..];
    }
    text.extend_from_slice(escaped);
    (text.len() < length).then_some(Unescaped { text, had_quote })
}

/// Returns the character of the sequence at the start of a text, and the length of the sequence.
fn sequence(text: &[u8]) -> Option<(char, usize)> {
    let character = match *text.get(1)? {
        byte @ (b'"' | b'\\' | b'/') => byte.into(),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let character = char::decode_utf16(text.chunks(6).map_while(code_unit)).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
    };
    Some((character, 2))
}

fn code_unit(text: &[u8]) -> Option<u16> {
    let digits =
        text.strip_prefix(b"\\u").filter(|digits| digits.len() == 4 && digits.iter().all(u8::is_ascii_hexdigit))?;
    u16::from_str_radix(str::from_utf8(digits).ok()?, 16).ok()
}
