//! The name of a stream, a topic or a consumer group.

use std::borrow::Borrow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{limits::NAME_BYTES_MAX, visible};

/// The longest name of a consumer group, in bytes. The names of all groups of a coordinator must fit into one message.
pub const GROUP_NAME_BYTES_MAX: usize = 1_024;

/// The name of a stream or of a topic: 1 to 249 of `A-Z`, `a-z`, `0-9`, `.`, `_` and `-`, but neither `.` nor `..`.
///
/// Only the name of a consumer group may be any other text: see [`Name::parse_group`]. Such a name is not valid
/// anywhere else. `Display` escapes its control characters, and [`Name::as_str`] returns the exact text.
///
/// Every `Name` is valid, including a deserialized one. Names are case-sensitive. Clones share the string, so cloning
/// is cheap.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Arc<str>);

/// An error from parsing a [`Name`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The text is empty.
    #[error("a name must not be empty: use 1 to {NAME_BYTES_MAX} characters from A-Z a-z 0-9 . _ -")]
    Empty,
    /// The text is longer than [`NAME_BYTES_MAX`] or, for a consumer group, [`GROUP_NAME_BYTES_MAX`].
    #[error("a name must be at most {}, found {bytes}: use a shorter one", exceeded_limits(*.bytes))]
    TooLong {
        /// The length found, in bytes.
        bytes: usize,
    },
    /// The text contains a character that is not allowed.
    #[error("{name:?} is not a valid name, it contains {character:?}: use only A-Z a-z 0-9 . _ -")]
    Character {
        /// The text found.
        name: String,
        /// The first character that is not allowed.
        character: char,
    },
    /// The text is `.` or `..`, which have a special meaning in file systems.
    #[error("{name:?} is reserved and cannot be a name: choose another one")]
    Reserved {
        /// The text found.
        name: String,
    },
}

fn exceeded_limits(bytes: usize) -> String {
    match bytes > GROUP_NAME_BYTES_MAX {
        true => format!("{NAME_BYTES_MAX} bytes ({GROUP_NAME_BYTES_MAX} for a consumer group)"),
        false => format!("{NAME_BYTES_MAX} bytes"),
    }
}

impl Name {
    /// Parses a name. Whitespace is not trimmed.
    ///
    /// # Errors
    ///
    /// A [`NameError`] that says which rule `text` breaks.
    pub fn parse(text: &str) -> Result<Self, NameError> {
        if text.is_empty() {
            return Err(NameError::Empty);
        }
        if text.len() > NAME_BYTES_MAX {
            return Err(NameError::TooLong { bytes: text.len() });
        }
        if let Some(character) = text.chars().find(|&character| !is_allowed(character)) {
            return Err(NameError::Character { name: text.to_owned(), character });
        }
        if matches!(text, "." | "..") {
            return Err(NameError::Reserved { name: text.to_owned() });
        }
        Ok(Self(text.into()))
    }

    /// Parses the name of a consumer group, which is any text of 1 to [`GROUP_NAME_BYTES_MAX`] bytes.
    ///
    /// # Errors
    ///
    /// [`NameError::Empty`] or [`NameError::TooLong`].
    pub fn parse_group(text: &str) -> Result<Self, NameError> {
        match text.len() {
            0 => Err(NameError::Empty),
            1..=GROUP_NAME_BYTES_MAX => Ok(Self(text.into())),
            bytes => Err(NameError::TooLong { bytes }),
        }
    }

    /// Deserializes the name of a consumer group, for `#[serde(deserialize_with)]`.
    ///
    /// # Errors
    ///
    /// As [`Name::parse_group`].
    pub fn deserialize_group<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse_group(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }

    /// Returns true if only [`Name::parse_group`] accepts this name. Older builds cannot decode such a name.
    #[must_use]
    pub fn is_free_form(&self) -> bool {
        self.0.len() > NAME_BYTES_MAX || !self.0.chars().all(is_allowed) || matches!(&*self.0, "." | "..")
    }

    /// The name as text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// A name from a constant. Not validated here: each caller has a test that the constant is valid.
    pub(crate) fn from_static(text: &'static str) -> Self {
        Self(text.into())
    }
}

fn is_allowed(character: char) -> bool {
    character.is_ascii_alphanumeric() || matches!(character, '.' | '_' | '-')
}

impl FromStr for Name {
    type Err = NameError;

    fn from_str(text: &str) -> Result<Self, NameError> {
        Self::parse(text)
    }
}

impl fmt::Display for Name {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&visible(&self.0, ""))
    }
}

impl AsRef<str> for Name {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde::de::IntoDeserializer;
    use serde::de::value::Error;

    use super::*;

    #[test]
    fn names_of_allowed_characters_are_kept_as_written() {
        for text in ["a", "orders", "Orders-2024_v1.2", "...", ".a", "-", &"x".repeat(249)] {
            assert_eq!(Name::parse(text).unwrap().to_string(), text);
        }
    }

    #[test]
    fn each_broken_rule_has_its_own_error() {
        assert_eq!(Name::parse(""), Err(NameError::Empty));
        assert_eq!(Name::parse(&"x".repeat(250)), Err(NameError::TooLong { bytes: 250 }));
        for reserved in [".", ".."] {
            assert_eq!(Name::parse(reserved), Err(NameError::Reserved { name: reserved.into() }));
        }
        for (text, character) in [("a/b", '/'), ("a b", ' '), ("é", 'é'), ("a\n", '\n'), ("a\0", '\0')] {
            assert_eq!(Name::parse(text), Err(NameError::Character { name: text.into(), character }));
        }
    }

    #[test]
    fn an_error_is_one_line_that_says_what_to_do() {
        let message = Name::parse("a\nb").unwrap_err().to_string();
        assert_eq!(message, r#""a\nb" is not a valid name, it contains '\n': use only A-Z a-z 0-9 . _ -"#);
    }

    #[test]
    fn deserializing_validates() {
        let read = |text: &'static str| {
            let deserializer: de::value::StrDeserializer<'_, Error> = text.into_deserializer();
            Name::deserialize(deserializer)
        };
        assert_eq!(read("orders").unwrap().as_str(), "orders");
        assert!(read("a/b").unwrap_err().to_string().contains("'/'"));
    }

    #[test]
    fn a_group_name_is_any_text_and_is_displayed_without_control_characters() {
        for text in ["billing", "a::b", "$Default", "a/b", " ", "..", "é", "a\n", &"x".repeat(GROUP_NAME_BYTES_MAX)] {
            let name = Name::parse_group(text).unwrap();
            assert_eq!((name.as_str(), name.is_free_form()), (text, Name::parse(text).is_err()));
        }
        assert_eq!(Name::parse_group("a\n\x1b[2J").unwrap().to_string(), r"a\n\x1b[2J");
        assert_eq!(Name::parse_group(""), Err(NameError::Empty));
        let message = Name::parse_group(&"x".repeat(GROUP_NAME_BYTES_MAX + 1)).unwrap_err().to_string();
        assert!(message.contains("1024 for a consumer group"), "{message}");
    }
}
