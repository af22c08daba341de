//! The origin of a web page.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{Address, HostName};

/// The origin of a web page, in the form that browsers send: `https://shop.example` or `http://localhost:8080`.
///
/// Every `WebOrigin` is valid, including a deserialized one, and is in lower case.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebOrigin(String);

/// An error from parsing a [`WebOrigin`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a valid origin: write it without a path, such as https://shop.example or http://localhost:8080")]
pub struct WebOriginError(pub String);

impl WebOrigin {
    /// Parses an origin. Whitespace is not trimmed.
    ///
    /// # Errors
    ///
    /// A [`WebOriginError`] with valid examples.
    pub fn parse(text: &str) -> Result<Self, WebOriginError> {
        let lower = text.to_ascii_lowercase();
        let place = lower.strip_prefix("https://").or_else(|| lower.strip_prefix("http://"));
        let is_valid = place.is_some_and(|place| {
            // An IPv6 address without a port is a name only without its brackets.
            Address::parse(place).is_ok()
                || HostName::parse(place).is_ok() && place.starts_with('[') == place.contains(':')
        });
        if is_valid { Ok(Self(lower)) } else { Err(WebOriginError(text.to_owned())) }
    }

    /// Returns the origin as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for WebOrigin {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.0)
    }
}

impl Serialize for WebOrigin {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for WebOrigin {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn an_origin_is_written_as_browsers_say_it() {
        for (text, origin) in [
            ("https://Shop.Example", "https://shop.example"),
            ("http://localhost:8080", "http://localhost:8080"),
            ("http://[::1]:8080", "http://[::1]:8080"),
            ("http://[::1]", "http://[::1]"),
        ] {
            assert_eq!(WebOrigin::parse(text).unwrap().as_str(), origin);
        }
        for text in
            ["", "*", "null", "shop.example", "https://", "https://shop.example/", "ftp://shop.example", "http://::1"]
        {
            let refused = WebOrigin::parse(text).unwrap_err().to_string();
            assert!(refused.contains("such as https://shop.example") && !refused.contains('\n'), "{refused}");
        }
    }
}
