//! Escape sequences such as `\t` in formats and separators. Shells pass `'\t'` as two characters.

use std::str::Chars;

/// An invalid escape sequence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum EscapeError {
    #[error("unknown escape \\{0}: use \\n, \\r, \\t, \\0, \\\\ or \\xHH")]
    Unknown(char),
    #[error("\\x needs two hexadecimal digits, such as \\x1f")]
    Hexadecimal,
    #[error("incomplete escape at the end: use \\\\ for a literal \\")]
    End,
}

/// Parses the characters after a `\` and returns the byte that they represent.
pub(super) fn escaped(behind: &mut Chars<'_>) -> Result<u8, EscapeError> {
    match behind.next().ok_or(EscapeError::End)? {
        'n' => Ok(b'\n'),
        'r' => Ok(b'\r'),
        't' => Ok(b'\t'),
        '0' => Ok(0),
        '\\' => Ok(b'\\'),
        'x' => {
            let mut digit = || behind.next().and_then(|digit| digit.to_digit(16)).ok_or(EscapeError::Hexadecimal);
            // Two hexadecimal digits fit a byte.
            Ok((digit()? * 16 + digit()?) as u8)
        }
        other => Err(EscapeError::Unknown(other)),
    }
}

/// Returns the bytes of a separator, with escape sequences replaced. A lone `\` is unambiguous, so it is taken
/// literally.
pub(crate) fn separator(text: &str) -> Result<Vec<u8>, EscapeError> {
    if text == "\\" {
        return Ok(text.into());
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => bytes.push(escaped(&mut characters)?),
            other => bytes.extend_from_slice(other.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_separator_is_what_its_escapes_stand_for() {
        for (text, bytes) in [
            (r"\t", &b"\t"[..]),
            ("\t", b"\t"),
            (r"\x1f", b"\x1f"),
            (r"\xFF\0", b"\xff\0"),
            (r": \\ :", br": \ :"),
            (r"\", br"\"),
            ("é", "é".as_bytes()),
        ] {
            assert_eq!(separator(text).as_deref(), Ok(bytes), "{text:?}");
        }
    }

    #[test]
    fn what_is_no_escape_is_refused() {
        assert_eq!(separator(r"\d"), Err(EscapeError::Unknown('d')));
        assert_eq!(separator(r"a\"), Err(EscapeError::End));
        for text in [r"\x", r"\x1", r"\xg0", r"\x+1"] {
            assert_eq!(separator(text), Err(EscapeError::Hexadecimal), "{text:?}");
        }
    }
}
