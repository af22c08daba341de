//! The name or address of a machine.

use std::fmt;
use std::net::Ipv6Addr;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::address::parse_host;

/// A DNS name, an IPv4 address or an IPv6 address, without a port.
///
/// Every `HostName` is valid, including a deserialized one, and is normalized: DNS names are lower case, and IPv6
/// addresses are canonical and have no brackets.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostName(String);

/// An error from parsing a [`HostName`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is neither a DNS name nor an IP address: write it without a port, such as quorate.example.com or 10.0.0.9"
)]
pub struct HostNameError(pub String);

impl HostName {
    /// Parses a name or an address. Whitespace is not trimmed.
    ///
    /// # Errors
    ///
    /// A [`HostNameError`] with valid examples.
    pub fn parse(text: &str) -> Result<Self, HostNameError> {
        let bare = text.strip_prefix('[').and_then(|text| text.strip_suffix(']')).unwrap_or(text);
        if let Ok(address) = bare.parse::<Ipv6Addr>() {
            return Ok(Self(address.to_string()));
        }
        parse_host(text).map(Self).map_err(|_| HostNameError(text.to_owned()))
    }

    /// Returns the host name as a string.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for HostName {
    type Err = HostNameError;

    fn from_str(text: &str) -> Result<Self, HostNameError> {
        Self::parse(text)
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(&self.0)
    }
}

impl Serialize for HostName {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for HostName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::parse(&String::deserialize(deserializer)?).map_err(de::Error::custom)
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn names_and_addresses_have_one_spelling_and_no_port() {
        for (text, name) in [
            ("Quorate.Example.com", "quorate.example.com"),
            ("10.0.0.9", "10.0.0.9"),
            ("[2001:DB8::0:1]", "2001:db8::1"),
            ("2001:db8::1", "2001:db8::1"),
        ] {
            assert_eq!(HostName::parse(text).unwrap().as_str(), name);
        }
        for text in ["", "two words", "node:7101", "https://node", "10.0.0.256", "*.example.com", "[node]"] {
            let refused = HostName::parse(text).unwrap_err().to_string();
            assert!(refused.contains("write it without a port") && !refused.contains('\n'), "{refused}");
        }
    }
}
