//! Parsing of query parameters and path segments. Unknown parameters are rejected by name, so that a typo never changes
//! the meaning of a request.

use std::{fmt::Display, str::FromStr, time::Duration};

use axum::{
    extract::{FromRequestParts, Path},
    http::{Uri, request::Parts},
};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate::{Isolation, Name, TopicName};
use quorate_cluster_config::visible;
use quorate_views::unknown_name;
use serde::de::DeserializeOwned;

use crate::problem::Problem;

/// The path parameters of a route. An invalid path is rejected with a regular problem document.
#[derive(Debug)]
pub(crate) struct InPath<T>(pub(crate) T);

impl<T: DeserializeOwned + Send, S: Send + Sync> FromRequestParts<S> for InPath<T> {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, Problem> {
        let Path(values) = Path::from_request_parts(parts, state).await?;
        Ok(Self(values))
    }
}

/// The parameters of a request, each given once at most.
#[derive(Debug)]
pub(crate) struct Query(Vec<(&'static str, Vec<u8>)>);

impl Query {
    /// Parses the query string. Parameters that are not in `known` are rejected. Only `where` may be repeated.
    pub(crate) fn read(uri: &Uri, known: &[&'static str]) -> Result<Self, Problem> {
        let mut given = Vec::new();
        for parameter in uri.query().unwrap_or_default().split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let name = String::from_utf8_lossy(&decoded(name)).into_owned();
            let Some(name) = known.iter().find(|known| **known == name) else {
                return Err(Problem::malformed(unknown_name("parameter", &name, known)));
            };
            if *name != "where" && given.iter().any(|(other, _)| other == name) {
                return Err(Problem::malformed(format!("the parameter {name} is given twice: remove one")));
            }
            given.push((*name, decoded(value)));
        }
        Ok(Self(given))
    }

    /// Parses one parameter, and ignores all others.
    pub(crate) fn only(uri: &Uri, name: &'static str) -> Self {
        let given =
            uri.query().unwrap_or_default().split('&').map(|given| given.split_once('=').unwrap_or((given, "")));
        Self(given.filter(|given| given.0 == name).map(|(_, value)| (name, decoded(value))).collect())
    }

    /// Returns the isolation that the flag `uncommitted` selects.
    pub(crate) fn isolation(&self) -> Result<Isolation, Problem> {
        Ok(if self.flag("uncommitted")? { Isolation::Uncommitted } else { Isolation::Committed })
    }

    /// The bytes of a parameter.
    pub(crate) fn bytes(&self, name: &str) -> Option<&[u8]> {
        self.0.iter().find(|(given, _)| *given == name).map(|(_, value)| value.as_slice())
    }

    /// The text of a parameter.
    pub(crate) fn text(&self, name: &str) -> Result<Option<&str>, Problem> {
        let text = self.bytes(name).map(str::from_utf8).transpose();
        text.map_err(|_| Problem::malformed(format!("the parameter {name} is not valid UTF-8")))
    }

    /// The texts of a repeated parameter.
    pub(crate) fn texts(&self, name: &str) -> Result<Vec<&str>, Problem> {
        let texts = self.0.iter().filter(|(given, _)| *given == name).map(|(_, value)| str::from_utf8(value));
        texts
            .collect::<Result<_, _>>()
            .map_err(|_| Problem::malformed(format!("the parameter {name} is not valid UTF-8")))
    }

    /// Parses a parameter. `wanted` describes the valid values, such as "a number between 1 and 10".
    pub(crate) fn parsed<T: FromStr>(&self, name: &str, wanted: impl Display) -> Result<Option<T>, Problem> {
        let Some(text) = self.text(name)? else { return Ok(None) };
        let value = text
            .parse()
            .map_err(|_| Problem::malformed(format!("{name}={} is invalid: expected {wanted}", visible(text, ""))))?;
        Ok(Some(value))
    }

    /// Returns the parameter `wait`, which is zero by default.
    pub(crate) fn wait(&self, wait_max: Duration) -> Result<Duration, Problem> {
        match self.text("wait")?.map(humantime::parse_duration).transpose() {
            Ok(wait) if wait.is_none_or(|wait| wait <= wait_max) => Ok(wait.unwrap_or_default()),
            _ => Err(Problem::malformed(format!(
                "wait must be a duration of at most {}s, such as 30s",
                wait_max.as_secs()
            ))),
        }
    }

    /// Returns true if a flag such as `?follow` is set.
    pub(crate) fn flag(&self, name: &str) -> Result<bool, Problem> {
        match self.text(name)? {
            None | Some("false" | "0") => Ok(false),
            Some("" | "true" | "1") => Ok(true),
            Some(_) => Err(Problem::malformed(format!("{name} is a flag: pass it without a value, or omit it"))),
        }
    }
}

/// Decodes form encoding, in which `+` is a space.
fn decoded(text: &str) -> Vec<u8> {
    percent_decode_str(&text.replace('+', " ")).collect()
}

/// Parses a topic name from a path: `orders`, or `shop:orders` for a topic in a stream, because `/` separates path
/// segments.
pub(crate) fn topic(text: &str) -> Result<TopicName, Problem> {
    TopicName::parse(&text.replacen(':', "/", 1)).map_err(|error| Problem::malformed(error.to_string()))
}

/// Returns true for `.` and `..` after any number of `~`. Clients remove the path segments `.` and `..` even if they
/// are percent-encoded, so a group with such a name has one more `~` in a path.
fn is_dot_segment(text: &str) -> bool {
    matches!(text.trim_start_matches('~'), "." | "..")
}

/// Parses a group name from a decoded path segment.
pub(crate) fn group(text: &str) -> Result<Name, Problem> {
    let name = text.strip_prefix('~').filter(|name| is_dot_segment(name)).unwrap_or(text);
    Name::parse_group(name).map_err(|error| Problem::malformed(error.to_string()))
}

/// Returns the path segment for a group.
pub(crate) fn group_segment(group: &Name) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');
    let mark = if is_dot_segment(group.as_str()) { "~" } else { "" };
    format!("{mark}{}", utf8_percent_encode(group.as_str(), ESCAPED))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    const KNOWN: [&str; 4] = ["from", "limit", "key", "follow"];

    fn read(query: &str) -> Result<Query, Problem> {
        Query::read(&format!("/records?{query}").parse().unwrap(), &KNOWN)
    }

    #[test]
    fn parameters_are_decoded_as_in_forms() {
        let query = read("key=a+b%2B%ff&limit=7&&follow").unwrap();
        assert_eq!(query.bytes("key"), Some(&b"a b+\xff"[..]));
        assert!(query.text("key").is_err());
        assert_eq!(query.parsed("limit", "a number"), Ok(Some(7)));
        assert_eq!((query.flag("follow"), query.bytes("from")), (Ok(true), None));
    }

    #[test]
    fn what_is_wrong_is_named_with_what_is_right() {
        let why = |query| read(query).unwrap_err().detail;
        assert!(why("form=last").contains("unknown parameter form: did you mean from?"));
        assert!(why("offset=1").ends_with("unknown parameter offset: expected one of from, limit, key, follow"));
        assert!(why("limit=1&limit=2").contains("limit is given twice"));
        let wrong = read("limit=ten").unwrap().parsed::<u32>("limit", "a number between 1 and 10").unwrap_err();
        assert_eq!(wrong.detail, "limit=ten is invalid: expected a number between 1 and 10");
        assert!(read("follow=no").unwrap().flag("follow").is_err());
    }

    #[test]
    fn a_topic_may_be_written_with_its_stream() {
        assert_eq!(topic("shop:orders").unwrap().to_string(), "shop/orders");
        assert_eq!(topic("orders").unwrap().to_string(), "orders");
        assert!(topic("shop:orders:old").is_err());
    }
}
