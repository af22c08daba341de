//! A secret in memory.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use zeroize::Zeroizing;

/// More is no safer, and would only take memory.
const BYTES_MAX: usize = 1_024;
/// Programs that look for secrets in published files find generated ones by it.
const PREFIX: &str = "qrt_";

/// A password, or the secret of a token: 1 to 1,024 printable ASCII characters. It cannot be printed or serialized, so that it gets
/// into no log, and its memory is overwritten when it is dropped.
#[derive(Clone)]
pub struct Secret(Zeroizing<String>);

/// Why a text is no [`Secret`]. It does not show the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// The text is empty.
    #[error("the secret is empty")]
    Empty,
    /// The text is too long.
    #[error("the secret is longer than {BYTES_MAX} characters: use a shorter one")]
    TooLong,
    /// The text has a character that not all clients would send alike.
    #[error(
        "the secret contains a character that is not printable ASCII: use letters without accents, digits and punctuation"
    )]
    Character,
}

impl Secret {
    /// Takes a secret as it was typed. Blanks count.
    ///
    /// # Errors
    /// See [`SecretError`].
    pub fn parse(text: impl Into<String>) -> Result<Self, SecretError> {
        let text = Zeroizing::new(text.into());
        if text.is_empty() {
            return Err(SecretError::Empty);
        }
        if text.len() > BYTES_MAX {
            return Err(SecretError::TooLong);
        }
        if !text.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
            return Err(SecretError::Character);
        }
        Ok(Self(text))
    }

    /// Makes a secret of 256 random bits, of letters, digits, `-` and `_`.
    #[must_use]
    pub fn generate() -> Self {
        let bits = Zeroizing::new(rand::random::<[u8; 32]>());
        // The size is known, so nothing is moved and left behind.
        let mut text = Zeroizing::new(String::with_capacity(PREFIX.len() + 43));
        text.push_str(PREFIX);
        BASE64_URL_SAFE_NO_PAD.encode_string(bits.as_slice(), &mut text);
        Self(text)
    }

    /// The secret itself, to check it or to show it to its owner.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn what_clients_send_alike_is_a_secret() {
        for text in ["x", " a b ", "a,b=c/%\\~", &"x".repeat(1_024)] {
            assert_eq!(Secret::parse(text).unwrap().expose(), text);
        }
        let refused = |text: &str| Secret::parse(text).err();
        assert_eq!(refused(""), Some(SecretError::Empty));
        assert_eq!(refused(&"x".repeat(1_025)), Some(SecretError::TooLong));
        for text in ["é", "a\n", "a\0b", "\u{a0}"] {
            assert_eq!(refused(text), Some(SecretError::Character), "{text:?}");
        }
    }

    #[test]
    fn generated_secrets_differ_and_need_no_quotes() {
        let made: BTreeSet<String> = (0..100).map(|_| Secret::generate().expose().to_owned()).collect();
        assert_eq!(made.len(), 100);
        for secret in made {
            assert_eq!(secret.len(), 47);
            assert!(secret.starts_with("qrt_"));
            assert!(secret.bytes().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_')), "{secret}");
        }
    }
}
