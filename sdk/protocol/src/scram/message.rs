//! SCRAM message attributes, as in `n=anna,r=…`.

use base64::{Engine, prelude::BASE64_STANDARD};

use super::{SCRAM_MESSAGE_BYTES_MAX, ScramError};

/// A random text that a side has never sent before and will never send again.
pub(super) fn nonce() -> String {
    BASE64_STANDARD.encode(rand::random::<[u8; 18]>())
}

pub(super) fn base64(bytes: &[u8]) -> String {
    BASE64_STANDARD.encode(bytes)
}

pub(super) fn of_base64(text: &str, what: &'static str) -> Result<Vec<u8>, ScramError> {
    BASE64_STANDARD.decode(text).map_err(|_| ScramError::Malformed(what))
}

/// The text of a message.
pub(super) fn text(message: &[u8]) -> Result<&str, ScramError> {
    if message.len() > SCRAM_MESSAGE_BYTES_MAX {
        return Err(ScramError::Malformed("a message is too long"));
    }
    str::from_utf8(message).map_err(|_| ScramError::Malformed("a message is not UTF-8"))
}

/// The value of the attribute that must come next. `m=` stands before an extension that must be understood.
pub(super) fn attribute<'a>(
    parts: &mut impl Iterator<Item = &'a str>,
    name: &str,
    what: &'static str,
) -> Result<&'a str, ScramError> {
    let part = parts.next().ok_or(ScramError::Malformed(what))?;
    match part.split_once('=') {
        Some((found, value)) if found == name => Ok(value),
        Some(("m", _)) => Err(ScramError::Extension),
        _ => Err(ScramError::Malformed(what)),
    }
}

/// Returns true if a text can be a nonce: printable, and without a comma.
pub(super) fn is_nonce(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| matches!(byte, b'!'..=b'~') && byte != b',')
}

/// Writes a name so that it holds neither `,` nor a lone `=`.
pub(super) fn escape(name: &str) -> String {
    name.replace('=', "=3D").replace(',', "=2C")
}

/// The name behind [`escape`].
pub(super) fn unescape(text: &str) -> Result<String, ScramError> {
    let mut parts = text.split('=');
    let mut name = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (character, rest) = match (part.strip_prefix("2C"), part.strip_prefix("3D")) {
            (Some(rest), _) => (',', rest),
            (_, Some(rest)) => ('=', rest),
            _ => return Err(ScramError::Malformed("= in the name is neither =2C nor =3D")),
        };
        name.push(character);
        name.push_str(rest);
    }
    if name.is_empty() { Err(ScramError::Malformed("the name is empty")) } else { Ok(name) }
}
