//! The definition of one topic option, and the parsing of its values.

use std::fmt;

use super::{TOPIC_OPTIONS, TopicOptionError, VALUE_BYTES_MAX, error::excerpt};

/// What Quorate does with an option.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OptionClass {
    /// The option has the effect that it has in Kafka, if Kafka has it.
    Implemented,
    /// The option is stored and read back. Quorate already does at least what it asks for, or it only tunes the
    /// internals of Kafka.
    Accepted,
    /// Every value but the default is rejected, for this reason.
    Rejected(&'static str),
}

impl OptionClass {
    /// Returns `implemented`, `accepted` or `rejected`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Implemented => "implemented",
            Self::Accepted => "accepted",
            Self::Rejected(_) => "rejected",
        }
    }
}

/// The type and the bounds of an option's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum OptionType {
    /// `true` or `false`.
    Boolean,
    /// An integer between two inclusive bounds, which Kafka clients know as a 32-bit integer.
    Int(i64, i64),
    /// An integer with this lower bound, which Kafka clients know as a 64-bit integer.
    Long(i64),
    /// A number from 0 to 1.
    Ratio,
    /// One of these words.
    Word(&'static [&'static str]),
    /// A comma-separated list of these words.
    Words(&'static [&'static str]),
    /// A comma-separated list of `PARTITION:NODE`, or `*`.
    Replicas,
    /// Printable ASCII characters, without spaces.
    Text,
}

impl OptionType {
    /// Returns true if values are comma-separated lists.
    #[must_use]
    pub fn is_list(self) -> bool {
        matches!(self, Self::Words(_) | Self::Replicas)
    }

    /// Returns the canonical form of a valid value. As in Kafka, surrounding spaces do not count.
    fn parse(self, value: &str) -> Option<String> {
        let value = value.trim();
        let integer = |min, max| value.parse::<i64>().ok().filter(|n| (min..=max).contains(n)).map(|n| n.to_string());
        let list = |is_valid: &dyn Fn(&str) -> bool| {
            let mut items = Vec::new();
            for item in value.split(',').map(str::trim).filter(|_| !value.is_empty()) {
                if !items.contains(&item) {
                    items.push(item);
                }
            }
            items.iter().all(|item| is_valid(item)).then(|| items.join(","))
        };
        let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
        match self {
            Self::Boolean => value.to_ascii_lowercase().parse::<bool>().ok().map(|value| value.to_string()),
            Self::Int(min, max) => integer(min, max),
            Self::Long(min) => integer(min, i64::MAX),
            Self::Ratio => value.parse::<f64>().is_ok_and(|n| (0.0..=1.0).contains(&n)).then(|| value.to_owned()),
            Self::Word(words) => words.contains(&value).then(|| value.to_owned()),
            Self::Words(words) => list(&|item| words.contains(&item)),
            Self::Replicas if value == "*" => Some(value.to_owned()),
            Self::Replicas => list(&|item| item.split_once(':').is_some_and(|(a, b)| is_number(a) && is_number(b))),
            Self::Text => {
                (!value.is_empty() && value.bytes().all(|byte| byte.is_ascii_graphic())).then(|| value.into())
            }
        }
    }
}

/// Describes the valid values, to follow "must be".
impl fmt::Display for OptionType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean => f.write_str("true or false"),
            Self::Int(min, max) => write!(f, "an integer from {min} to {max}"),
            Self::Long(i64::MIN) => f.write_str("a 64-bit integer"),
            Self::Long(min) => write!(f, "a 64-bit integer of at least {min}"),
            Self::Ratio => f.write_str("a number from 0 to 1"),
            Self::Word(words) => write!(f, "one of {}", words.join(", ")),
            Self::Words(words) => write!(f, "a list of {}", words.join(", ")),
            Self::Replicas => f.write_str("a list of PARTITION:NODE, or *"),
            Self::Text => f.write_str("printable ASCII text without spaces"),
        }
    }
}

/// A row of [`TOPIC_OPTIONS`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TopicOption {
    /// The name of the topic config in Kafka.
    pub name: &'static str,
    /// The type and bounds of its values.
    pub value_type: OptionType,
    /// The value that describes a topic on which it is not set. `None` if there is no constant one.
    pub default: Option<&'static str>,
    /// What Quorate does with it.
    pub class: OptionClass,
    /// The lowest metadata level at which a topic can store it.
    pub level: u32,
    /// The broker config from which Kafka takes the default.
    pub broker_synonym: Option<&'static str>,
    /// One line that says what it does in Quorate.
    pub description: &'static str,
}

impl TopicOption {
    /// Returns the option with this name.
    ///
    /// # Errors
    /// If the table has none.
    pub fn named(name: &str) -> Result<&'static Self, TopicOptionError> {
        TOPIC_OPTIONS.iter().find(|option| option.name == name).ok_or_else(|| {
            let name = excerpt(name);
            let dotted = name.trim().to_ascii_lowercase().replace(['_', '-'], ".");
            let is_meant = |option: &&Self| option.name == dotted || option.broker_synonym == Some(dotted.as_str());
            TopicOptionError::Unknown { similar: TOPIC_OPTIONS.iter().find(is_meant).map(|option| option.name), name }
        })
    }

    /// Checks a value, and returns it in the form in which it is stored.
    ///
    /// # Errors
    /// If the value is invalid or not supported.
    pub fn parse(&self, value: &str) -> Result<String, TopicOptionError> {
        let name = self.name;
        if value.len() > VALUE_BYTES_MAX {
            return Err(TopicOptionError::TooLong(name));
        }
        let invalid =
            || TopicOptionError::Invalid { name, value: excerpt(value), expected: self.value_type.to_string() };
        let value = self.value_type.parse(value).ok_or_else(invalid)?;
        match super::table::unsupported(self, &value) {
            Some(reason) => Err(TopicOptionError::Unsupported { name, value, reason }),
            None => Ok(value),
        }
    }
}
