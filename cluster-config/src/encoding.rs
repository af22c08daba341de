//! Detects the encoding of a file from its first bytes, because editors, shells and spreadsheets do not all write plain
//! UTF-8.
//!
//! There are no heuristics: text without a byte-order mark is passed through unchanged.

/// The encoding of a file, as its first bytes show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// There is no mark. The file is UTF-8 or binary.
    Unmarked,
    /// UTF-8 with a byte-order mark.
    Utf8,
    /// UTF-16 with a byte-order mark.
    Utf16 {
        /// True if the high byte of each code unit comes first.
        big_endian: bool,
    },
    /// A format that another program has to convert to text.
    Foreign(Foreign),
}

/// A format that this module does not decode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Foreign {
    /// The name of the format, as in "it is compressed with gzip".
    pub is: &'static str,
    /// The command that converts the format to text, from standard input to standard output.
    pub filter: &'static str,
}

const fn foreign(is: &'static str, filter: &'static str) -> Encoding {
    Encoding::Foreign(Foreign { is, filter })
}

/// The signature of each encoding; `?` matches any byte. If two match, the longer one wins.
const MARKS: [(&[u8], Encoding); 10] = [
    (b"\xef\xbb\xbf", Encoding::Utf8),
    (b"\xff\xfe", Encoding::Utf16 { big_endian: false }),
    (b"\xfe\xff", Encoding::Utf16 { big_endian: true }),
    (b"\xff\xfe\0\0", foreign("UTF-32", "iconv -f UTF-32 -t UTF-8")),
    (b"\x1f\x8b\x08", foreign("compressed with gzip", "gunzip -c")),
    (b"\x28\xb5\x2f\xfd", foreign("compressed with zstd", "zstd -dc")),
    (b"\x04\x22\x4d\x18", foreign("compressed with lz4", "lz4 -dc")),
    (b"\xfd7zXZ\0", foreign("compressed with xz", "xz -dc")),
    (b"BZh?1AY&SY", foreign("compressed with bzip2", "bunzip2 -c")),
    (b"PK\x03\x04", foreign("a ZIP archive or an office document", "funzip")),
];

impl Encoding {
    /// The encoding of a file that begins with `start`. `None` if more bytes are needed to decide. `is_whole` says that
    /// `start` is the whole file.
    #[must_use]
    pub fn of(start: &[u8], is_whole: bool) -> Option<Self> {
        let fits = |mark: &[u8]| mark.iter().zip(start).all(|(mark, byte)| *mark == b'?' || mark == byte);
        let fitting = MARKS.iter().filter(|(mark, _)| fits(mark));
        if !is_whole && fitting.clone().any(|(mark, _)| mark.len() > start.len()) {
            return None;
        }
        let found = fitting.filter(|(mark, _)| mark.len() <= start.len()).max_by_key(|(mark, _)| mark.len());
        Some(found.map_or(Self::Unmarked, |(_, encoding)| *encoding))
    }

    /// The length of the byte-order mark, which is not part of the text.
    #[must_use]
    pub fn mark_bytes(self) -> usize {
        match self {
            Self::Unmarked | Self::Foreign(_) => 0,
            Self::Utf8 => 3,
            Self::Utf16 { .. } => 2,
        }
    }
}

/// An error from decoding text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EncodingError {
    /// The bytes must be converted first.
    #[error("it is {}, not text: convert it with `{}`", .0.is, .0.filter)]
    Foreign(Foreign),
    /// The byte-order mark says UTF-16, but the rest is invalid.
    #[error("it has a UTF-16 byte-order mark, but is not valid UTF-16: save it as UTF-8")]
    Utf16,
    /// Some bytes are not valid UTF-8.
    #[error("line {line} is not UTF-8: save it as UTF-8")]
    Utf8 {
        /// The first invalid line, from 1.
        line: usize,
    },
}

/// The text of a whole file, without its byte-order mark.
///
/// # Errors
/// An [`EncodingError`] that says what to do.
pub fn decode_text(bytes: &[u8]) -> Result<String, EncodingError> {
    let encoding = Encoding::of(bytes, true).unwrap_or(Encoding::Unmarked);
    let text = &bytes[encoding.mark_bytes()..];
    match encoding {
        Encoding::Foreign(foreign) => Err(EncodingError::Foreign(foreign)),
        Encoding::Utf16 { big_endian } => {
            let mut decoder = Utf16Decoder::new(big_endian);
            let text = decoder.decode(text)?;
            decoder.finish().map(|()| text)
        }
        Encoding::Unmarked | Encoding::Utf8 => match std::str::from_utf8(text) {
            Ok(text) => Ok(text.to_owned()),
            Err(error) => {
                let before = &text[..error.valid_up_to()];
                Err(EncodingError::Utf8 { line: before.iter().filter(|byte| **byte == b'\n').count() + 1 })
            }
        },
    }
}

/// Converts UTF-16 to UTF-8, one chunk at a time.
#[derive(Debug)]
pub struct Utf16Decoder {
    big_endian: bool,
    /// The beginning of a character whose end has not arrived: at most three bytes.
    rest: Vec<u8>,
}

impl Utf16Decoder {
    /// A decoder for the bytes after the byte-order mark.
    #[must_use]
    pub fn new(big_endian: bool) -> Self {
        Self { big_endian, rest: Vec::new() }
    }

    /// The text of the next bytes. An incomplete last character is kept for the next call.
    ///
    /// # Errors
    /// [`EncodingError::Utf16`] if half of a surrogate pair is missing.
    pub fn decode(&mut self, bytes: &[u8]) -> Result<String, EncodingError> {
        let mut all = std::mem::take(&mut self.rest);
        all.extend_from_slice(bytes);
        let unit = |pair: &[u8; 2]| if self.big_endian { u16::from_be_bytes(*pair) } else { u16::from_le_bytes(*pair) };
        let (pairs, _) = all.as_chunks();
        let is_high_surrogate = |pair| (0xd800..0xdc00).contains(&unit(pair));
        let whole = pairs.len() - usize::from(pairs.last().is_some_and(is_high_surrogate));
        let text = char::decode_utf16(pairs[..whole].iter().map(unit)).collect::<Result<_, _>>();
        self.rest = all.split_off(whole * 2);
        text.map_err(|_| EncodingError::Utf16)
    }

    /// Checks that no incomplete character is left. Call it at the end of the file.
    ///
    /// # Errors
    /// [`EncodingError::Utf16`] if the file ends within a character.
    pub fn finish(self) -> Result<(), EncodingError> {
        if self.rest.is_empty() { Ok(()) } else { Err(EncodingError::Utf16) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utf16(text: &str, big_endian: bool) -> Vec<u8> {
        let unit = |unit: u16| if big_endian { unit.to_be_bytes() } else { unit.to_le_bytes() };
        format!("\u{feff}{text}").encode_utf16().flat_map(unit).collect()
    }

    #[test]
    fn text_is_the_same_however_it_was_saved() {
        let text = "current = \"é€𝄞\"\r\n";
        let marked = [b"\xef\xbb\xbf", text.as_bytes()].concat();
        for bytes in [text.as_bytes().to_vec(), marked, utf16(text, false), utf16(text, true)] {
            assert_eq!(decode_text(&bytes).as_deref(), Ok(text), "{bytes:?}");
        }
        assert_eq!(decode_text(b"").as_deref(), Ok(""));
    }

    #[test]
    fn utf_16_may_arrive_in_pieces_of_any_size() {
        let text = "a𝄞\n€";
        for big_endian in [false, true] {
            let bytes = utf16(text, big_endian);
            for size in 1..bytes.len() {
                let mut decoder = Utf16Decoder::new(big_endian);
                let decoded: Result<String, _> = bytes[2..].chunks(size).map(|chunk| decoder.decode(chunk)).collect();
                assert_eq!((decoded.as_deref(), decoder.finish()), (Ok(text), Ok(())), "pieces of {size}");
            }
        }
    }

    #[test]
    fn half_a_character_is_no_text() {
        assert_eq!(decode_text(b"\xff\xfea"), Err(EncodingError::Utf16));
        assert_eq!(decode_text(b"\xff\xfe\x00\xd8"), Err(EncodingError::Utf16));
        assert_eq!(decode_text(b"\xff\xfe\x00\xdca\0"), Err(EncodingError::Utf16));
        assert_eq!(decode_text(b"a\nb\xe9\n"), Err(EncodingError::Utf8 { line: 2 }));
    }

    #[test]
    fn a_mark_is_known_once_no_other_one_can_follow() {
        assert_eq!(Encoding::of(b"", false), None);
        assert_eq!(Encoding::of(b"a", false), Some(Encoding::Unmarked));
        assert_eq!(Encoding::of(b"BZh\n", false), None);
        assert_eq!(Encoding::of(b"BZh\nabc", false), Some(Encoding::Unmarked));
        let utf16 = Encoding::Utf16 { big_endian: false };
        assert_eq!(Encoding::of(b"\xff\xfe", false), None);
        assert_eq!(Encoding::of(b"\xff\xfe", true), Some(utf16));
        assert_eq!(Encoding::of(b"\xff\xfea\0", false), Some(utf16));
    }

    #[test]
    fn what_another_program_has_to_convert_is_named_with_it() {
        for (start, filter) in [
            (&b"\xff\xfe\0\0a\0\0\0"[..], "iconv"),
            (b"\x1f\x8b\x08\0", "gunzip"),
            (b"\x28\xb5\x2f\xfd\x04", "zstd"),
            (b"\x04\x22\x4d\x18\x64", "lz4"),
            (b"\xfd7zXZ\0\0", "xz"),
            (b"BZh91AY&SY", "bunzip2"),
            (b"PK\x03\x04\x14", "funzip"),
        ] {
            let error = decode_text(start).map_err(|error| error.to_string());
            assert!(error.as_ref().is_err_and(|error| error.contains(&format!("`{filter}"))), "{error:?}");
        }
    }
}
