//! A list setting: an array in TOML, a comma-separated string everywhere else.

use std::fmt::{self, Display};

use serde::{Deserialize, Deserializer, de};

/// Reads an array of elements, or one text that `parse` splits.
///
/// `expected` describes the list with an example, for the error about a value of another type.
pub(super) fn deserialize<'de, D, T, E>(
    deserializer: D,
    expected: &'static str,
    parse: fn(&str) -> Result<Vec<T>, E>,
) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
    E: Display,
{
    deserializer.deserialize_any(ListVisitor { expected, parse })
}

struct ListVisitor<T, E> {
    expected: &'static str,
    parse: fn(&str) -> Result<Vec<T>, E>,
}

impl<'de, T: Deserialize<'de>, E: Display> de::Visitor<'de> for ListVisitor<T, E> {
    type Value = Vec<T>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.expected)
    }

    fn visit_str<F: de::Error>(self, text: &str) -> Result<Vec<T>, F> {
        (self.parse)(text).map_err(F::custom)
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, elements: A) -> Result<Vec<T>, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(elements))
    }
}
