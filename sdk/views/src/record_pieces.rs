//! The JSON form of a record in pieces, for a record whose text is too large to hold in memory. Escaping can make the
//! text six times as large as the record.

use std::iter::{from_fn, once};

use base64::{Engine, prelude::BASE64_STANDARD};

use crate::RecordView;

/// The number of bytes of a field that are encoded at once. A multiple of three, so that base64 needs no padding.
const STEP_BYTES: usize = 3 << 10;

/// A part of the JSON text.
enum Token<'a> {
    /// Text that needs no encoding.
    Syntax(&'static str),
    /// The contents of a string.
    Text(&'a str),
    /// The contents of a string in base64.
    Base64(&'a [u8]),
}

impl<'a> RecordView<'a> {
    /// Returns the size of the JSON text in bytes, without encoding it.
    #[must_use]
    pub fn json_size(&self) -> usize {
        let size = |token| match token {
            Token::Syntax(text) => text.len(),
            Token::Text(text) => escaped_size(text.as_bytes()),
            Token::Base64(bytes) => bytes.len().div_ceil(3) * 4,
        };
        self.head().len() + self.tokens().map(size).sum::<usize>()
    }

    /// Returns the same text as serialization does, in pieces of about `piece_bytes`. A piece may exceed that by 18
    /// KiB.
    pub fn json_pieces(self, piece_bytes: usize) -> Box<dyn Iterator<Item = String> + Send + 'a> {
        let mut piece = self.head();
        let mut tokens = self.tokens();
        let mut rest = None;
        Box::new(from_fn(move || {
            while piece.len() < piece_bytes
                && let Some(token) = rest.take().or_else(|| tokens.next())
            {
                rest = token.write_step(&mut piece);
            }
            (!piece.is_empty()).then(|| std::mem::take(&mut piece))
        }))
    }

    fn head(&self) -> String {
        let Self { partition, offset, record, .. } = self;
        let topic = serde_json::Value::from(self.topic);
        format!(r#"{{"topic":{topic},"partition":{partition},"offset":{offset},"timestamp_ms":{}"#, record.timestamp_ms)
    }

    /// Returns the text after the head.
    fn tokens(self) -> Box<dyn Iterator<Item = Token<'a>> + Send + 'a> {
        let record = self.record;
        let headers = record.headers.iter().enumerate().flat_map(|(index, header)| {
            let start = Token::Syntax(if index == 0 { r#"{"key":""# } else { r#",{"key":""# });
            let key = [start, Token::Text(&header.key), Token::Syntax("\"")];
            key.into_iter().chain(field(r#","value"#, header.value.as_deref())).chain(once(Token::Syntax("}")))
        });
        let fields =
            field(r#","key"#, record.key.as_deref()).into_iter().chain(field(r#","value"#, record.value.as_deref()));
        Box::new(fields.chain(once(Token::Syntax(r#","headers":["#))).chain(headers).chain(once(Token::Syntax("]}"))))
    }
}

/// Returns a member of an object. `name` lacks its closing quote, because `_base64` may follow.
fn field<'a>(name: &'static str, bytes: Option<&'a [u8]>) -> [Token<'a>; 4] {
    let (start, contents, end) = match bytes.map(|bytes| str::from_utf8(bytes).map_err(|_| bytes)) {
        None => ("\":", Token::Syntax("null"), ""),
        Some(Ok(text)) => ("\":\"", Token::Text(text), "\""),
        Some(Err(bytes)) => ("_base64\":\"", Token::Base64(bytes), "\""),
    };
    [Token::Syntax(name), Token::Syntax(start), contents, Token::Syntax(end)]
}

impl Token<'_> {
    /// Appends the beginning of the token to `piece`, and returns the rest.
    fn write_step(self, piece: &mut String) -> Option<Self> {
        match self {
            Self::Syntax(text) => {
                piece.push_str(text);
                None
            }
            Self::Text(text) => {
                let (step, rest) = text.split_at(text.floor_char_boundary(STEP_BYTES));
                let quoted = serde_json::Value::from(step).to_string();
                piece.push_str(&quoted[1..quoted.len() - 1]);
                (!rest.is_empty()).then_some(Self::Text(rest))
            }
            Self::Base64(bytes) => {
                let (step, rest) = bytes.split_at(bytes.len().min(STEP_BYTES));
                BASE64_STANDARD.encode_string(step, piece);
                (!rest.is_empty()).then_some(Self::Base64(rest))
            }
        }
    }
}

/// Returns the size of text as the contents of a JSON string.
fn escaped_size(text: &[u8]) -> usize {
    let mut size = text.len();
    for byte in text {
        size += match byte {
            b'"' | b'\\' | b'\x08' | b'\x0c' | b'\n' | b'\r' | b'\t' => 1,
            ..0x20 => 5,
            _ => 0,
        };
    }
    size
}

#[cfg(test)]
mod tests {
    use quorate::{Header, Record};

    use super::*;

    #[test]
    fn the_pieces_and_their_size_match_serialization() {
        let text: String = (0..20_000).filter_map(|number| char::from_u32(number % 0x900)).collect();
        let binary: Vec<u8> = (0..=255).cycle().take(10_000).collect();
        let mut full = Record::new(text.clone(), -1).with_key(binary.clone()).with_header(text, binary);
        full.headers.push(Header { key: String::new(), value: None });
        for record in [full, Record::default(), Record::new("", 7).with_key("").with_header("a", "")] {
            let view = RecordView { topic: "shop/orders", partition: 2, offset: 42, record: &record };
            let expected = serde_json::to_string(&view).unwrap_or_default();
            assert!(view.json_pieces(1_000).collect::<String>() == expected);
            assert!(view.json_pieces(1_000).all(|piece| piece.len() < 1_000 + 6 * STEP_BYTES));
            assert_eq!(view.json_size(), expected.len());
        }
    }
}
