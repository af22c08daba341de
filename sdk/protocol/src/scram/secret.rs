//! A secret that is never printed and is zeroed on drop.

use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD};
use zeroize::Zeroizing;

/// More is no safer, and would only take memory.
const BYTES_MAX: usize = 1_024;
/// Lets secret scanners recognize generated secrets.
const PREFIX: &str = "qrt_";

/// A password or token secret of 1 to 1,024 printable ASCII characters. It cannot be printed or serialized, which keeps
/// it out of logs, and its memory is zeroed when it is dropped.
#[derive(Clone)]
pub struct Secret(Zeroizing<String>);

/// The reason a string is not a valid [`Secret`]. The error does not include the string.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SecretError {
    /// The text is empty.
    #[error("the secret is empty")]
    Empty,
    /// The text is too long.
    #[error("the secret is longer than {BYTES_MAX} characters: use a shorter one")]
    TooLong,
    /// The string contains a character that clients might encode differently.
    #[error(
        "the secret contains a character that is not printable ASCII: use letters without accents, digits and \
         punctuation"
    )]
    Character,
}

impl Secret {
    /// Parses a secret exactly as given. Spaces are significant.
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

    /// Wraps the password of another system, which has its own rules.
    pub(super) fn unchecked(text: &str) -> Self {
        Self(Zeroizing::new(text.to_owned()))
    }

    /// Generates a secret with 256 random bits, encoded as letters, digits, `-` and `_`.
    #[must_use]
    pub fn generate() -> Self {
        let bits = Zeroizing::new(rand::random::<[u8; 32]>());
        // The size is known, so nothing is moved and left behind.
        let mut text = Zeroizing::new(String::with_capacity(PREFIX.len() + 43));
        text.push_str(PREFIX);
        BASE64_URL_SAFE_NO_PAD.encode_string(bits.as_slice(), &mut text);
        Self(text)
    }

    /// Returns the secret in plain text, to verify it or show it to its owner.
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
