//! The name of a transactional producer.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, de};

use crate::{Name, limits::TRANSACTIONAL_ID_BYTES_MAX};

/// The name under which a producer writes transactions: any text of 1 to 249 bytes. A new producer with the same id
/// fences the previous one.
///
/// `Display` escapes control characters, and [`as_str`](Self::as_str) returns the exact text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct TransactionalId(Name);

/// An error from parsing a [`TransactionalId`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a transactional id must have 1 to {TRANSACTIONAL_ID_BYTES_MAX} bytes, but this one has {bytes}")]
pub struct TransactionalIdError {
    /// The length found.
    pub bytes: usize,
}

impl TransactionalId {
    /// The prefix of the ids that the CLI generates. Permissions name it, so it must not change.
    pub const CLI_PREFIX: &str = "quorate-cli-";
    /// The same for the HTTP API.
    pub const HTTP_PREFIX: &str = "quorate-http-";

    /// Parses an id. Whitespace is not trimmed.
    ///
    /// # Errors
    /// If the text is empty or too long.
    pub fn parse(text: &str) -> Result<Self, TransactionalIdError> {
        let name = Name::parse_group(text).ok().filter(|_| text.len() <= TRANSACTIONAL_ID_BYTES_MAX);
        name.map(Self).ok_or(TransactionalIdError { bytes: text.len() })
    }

    /// The id as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// The id as a free-form name, which the patterns of permissions match.
    #[must_use]
    pub fn as_name(&self) -> &Name {
        &self.0
    }
}

impl FromStr for TransactionalId {
    type Err = TransactionalIdError;

    fn from_str(text: &str) -> Result<Self, TransactionalIdError> {
        Self::parse(text)
    }
}

impl fmt::Display for TransactionalId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl<'de> Deserialize<'de> for TransactionalId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_any_text_of_1_to_249_bytes() {
        for text in ["a", " billing/1 *", "\n", &"x".repeat(249)] {
            assert_eq!(TransactionalId::parse(text).as_ref().map(TransactionalId::as_str), Ok(text));
        }
        for text in ["", &"x".repeat(250), &"é".repeat(125)] {
            assert_eq!(TransactionalId::parse(text), Err(TransactionalIdError { bytes: text.len() }));
        }
        assert!(TransactionalId::parse("a\nb").is_ok_and(|id| !id.to_string().contains('\n')));
    }
}
