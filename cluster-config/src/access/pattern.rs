//! Resource patterns for permissions: an exact name or a prefix.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{DEFAULT_STREAM, Name, NameError, SYSTEM_STREAM, TopicName, is_control};

/// One name, or all names with a prefix: `orders`, `or*`, `*`. Serialized as this text.
///
/// A group name can contain any character. In a pattern, `\*` is a literal `*`, `\\` is a backslash, and `\u{1b}` is
/// the character with that code.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NamePattern {
    /// This name only.
    Exactly(Name),
    /// All names with this prefix.
    Prefix(String),
    /// All names.
    Any,
}

/// The topics that a permission applies to: `shop/orders`, `shop/or*`, `shop/*`, `*/*`. As in a topic name, the stream
/// defaults to [`DEFAULT_STREAM`].
///
/// The internal stream, [`SYSTEM_STREAM`], must be named explicitly: no wildcard matches it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TopicPattern {
    /// The streams.
    pub stream: NamePattern,
    /// The topics within each of them.
    pub topic: NamePattern,
}

/// An error from parsing a topic or group pattern.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PatternError {
    /// Part of the pattern is not a valid name.
    #[error("{0}")]
    Name(#[from] NameError),
    /// A `*` is only allowed at the end.
    #[error(
        "{found:?} has a * that is not at the end: only prefix patterns are supported, such as or*; \
             in a group name, write \\* for a literal *"
    )]
    Star {
        /// The text found.
        found: String,
    },
    /// The text has more than one slash.
    #[error("{found:?} is not a valid topic pattern: use TOPIC, STREAM/TOPIC, STREAM/* or STREAM/PREFIX*")]
    Slashes {
        /// The text found.
        found: String,
    },
    /// A lone `*` is ambiguous: it could mean the default stream or all streams.
    #[error("* alone is ambiguous: use {DEFAULT_STREAM}/* for topics without a stream, or */* for all topics")]
    Unclear,
}

impl NamePattern {
    /// Returns true if the pattern matches `name`.
    #[must_use]
    pub fn holds(&self, name: &Name) -> bool {
        match self {
            Self::Exactly(exact) => name == exact,
            Self::Prefix(prefix) => name.as_str().starts_with(prefix),
            Self::Any => true,
        }
    }

    /// Returns true if this pattern matches every name that `other` matches.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Any, _) => true,
            (_, Self::Exactly(name)) => self.holds(name),
            (Self::Prefix(prefix), Self::Prefix(longer)) => longer.starts_with(prefix),
            (Self::Prefix(_) | Self::Exactly(_), _) => false,
        }
    }

    /// Parses `NAME`, `PREFIX*` or `*`.
    ///
    /// # Errors
    /// A [`PatternError`] that says which rule `text` breaks.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        let (name, is_prefix) = text.strip_suffix('*').map_or((text, false), |prefix| (prefix, true));
        match (name, is_prefix) {
            ("", true) => Ok(Self::Any),
            _ if name.contains('*') => Err(PatternError::Star { found: text.to_owned() }),
            (_, true) => Ok(Self::Prefix(prefix(name)?)),
            (_, false) => Ok(Self::Exactly(Name::parse(name)?)),
        }
    }

    /// Like [`parse`](Self::parse), for the names of consumer groups.
    ///
    /// # Errors
    /// A [`PatternError`] that says which rule `text` breaks.
    pub fn parse_group(text: &str) -> Result<Self, PatternError> {
        let mut name = String::new();
        let mut rest = text.chars();
        while let Some(character) = rest.next() {
            match character {
                '*' if !rest.as_str().is_empty() => return Err(PatternError::Star { found: text.to_owned() }),
                '*' if name.is_empty() => return Ok(Self::Any),
                '*' => return Ok(Self::Prefix(Name::parse_group(&name)?.as_str().to_owned())),
                '\\' => {
                    let (escaped, after) = unescape(rest.as_str()).unwrap_or(('\\', rest.as_str()));
                    name.push(escaped);
                    rest = after.chars();
                }
                _ => name.push(character),
            }
        }
        Ok(Self::Exactly(Name::parse_group(&name)?))
    }

    pub(super) fn deserialize_group<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse_group(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

/// Returns the character of the escape sequence that follows a backslash, and the text after it.
fn unescape(text: &str) -> Option<(char, &str)> {
    if let Some((code, after)) = text.strip_prefix("u{").and_then(|code| code.split_once('}')) {
        return Some((char::from_u32(u32::from_str_radix(code, 16).ok()?)?, after));
    }
    ['*', '\\'].into_iter().find_map(|escaped| Some((escaped, text.strip_prefix(escaped)?)))
}

/// Returns a name as it is written in a pattern.
fn escape(name: &str) -> String {
    let mut written = String::with_capacity(name.len());
    for character in name.chars() {
        match character {
            '*' | '\\' => written.extend(['\\', character]),
            _ if is_control(character) => written.extend(character.escape_unicode()),
            _ => written.push(character),
        }
    }
    written
}

/// Validates a prefix. `.` and `..` are not valid names, but they are valid prefixes.
fn prefix(text: &str) -> Result<String, NameError> {
    match Name::parse(text) {
        Ok(_) | Err(NameError::Reserved { .. }) => Ok(text.to_owned()),
        Err(error) => Err(error),
    }
}

impl TopicPattern {
    /// Returns true if the pattern matches `topic`.
    #[must_use]
    pub fn holds(&self, topic: &TopicName) -> bool {
        let is_named = || matches!(&self.stream, NamePattern::Exactly(_));
        self.stream.holds(&topic.stream)
            && self.topic.holds(&topic.topic)
            && (topic.stream.as_str() != SYSTEM_STREAM || is_named())
    }

    /// Returns true if this pattern matches every topic that `other` matches.
    #[must_use]
    pub fn covers(&self, other: &Self) -> bool {
        let is_system = matches!(&other.stream, NamePattern::Exactly(stream) if stream.as_str() == SYSTEM_STREAM);
        self.stream.covers(&other.stream)
            && self.topic.covers(&other.topic)
            && (!is_system || matches!(&self.stream, NamePattern::Exactly(_)))
    }

    /// Parses `TOPIC`, `STREAM/TOPIC`, `STREAM/PREFIX*` or `STREAM/*`.
    ///
    /// # Errors
    /// A [`PatternError`] that says which rule `text` breaks.
    pub fn parse(text: &str) -> Result<Self, PatternError> {
        match text.split_once('/') {
            None if text == "*" => Err(PatternError::Unclear),
            None => {
                let stream = NamePattern::Exactly(Name::from_static(DEFAULT_STREAM));
                Ok(Self { stream, topic: NamePattern::parse(text)? })
            }
            Some((_, topic)) if topic.contains('/') => Err(PatternError::Slashes { found: text.to_owned() }),
            Some((stream, topic)) => {
                Ok(Self { stream: NamePattern::parse(stream)?, topic: NamePattern::parse(topic)? })
            }
        }
    }
}

impl From<&TopicName> for TopicPattern {
    fn from(topic: &TopicName) -> Self {
        Self { stream: NamePattern::Exactly(topic.stream.clone()), topic: NamePattern::Exactly(topic.topic.clone()) }
    }
}

impl fmt::Display for NamePattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Exactly(name) => formatter.pad(&escape(name.as_str())),
            Self::Prefix(prefix) => formatter.pad(&format!("{}*", escape(prefix))),
            Self::Any => formatter.pad("*"),
        }
    }
}

impl fmt::Display for TopicPattern {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.stream {
            // A lone `*` would be ambiguous.
            NamePattern::Exactly(stream) if stream.as_str() == DEFAULT_STREAM && self.topic != NamePattern::Any => {
                self.topic.fmt(formatter)
            }
            stream => formatter.pad(&format!("{stream}/{}", self.topic)),
        }
    }
}

impl FromStr for NamePattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        Self::parse(text)
    }
}

impl FromStr for TopicPattern {
    type Err = PatternError;

    fn from_str(text: &str) -> Result<Self, PatternError> {
        Self::parse(text)
    }
}

impl Serialize for NamePattern {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for NamePattern {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}
