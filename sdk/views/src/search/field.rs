//! The names of the parts of a record, such as `key`, `header.host` and `value.user.name`.

use quorate::Record;

use super::escapes::unescape;

/// A part of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Topic,
    Partition,
    Offset,
    Timestamp,
    TimestampUtc,
    Arrival,
    ArrivalUtc,
    Key,
    Value,
    Headers,
    Header(String),
    /// The member names and array indexes that lead to a part of a JSON value.
    Member(Vec<String>),
}

/// The characters that follow a field in a list or a condition.
const ENDS: [char; 5] = [',', '=', '!', '<', '>'];
/// The maximum number of names in a field. A value is read once for each.
const DEPTH_MAX: usize = 32;

impl Field {
    /// Parses the field at the start of the text, and also returns the rest.
    pub(super) fn parse(text: &str) -> Result<(Self, &str), String> {
        let mut names = Vec::new();
        let mut rest = text;
        loop {
            let (name, after) = match rest.trim_start().chars().next().filter(|first| "\"'".contains(*first)) {
                Some(quote) => rest.trim_start()[1..].split_once(quote).ok_or("a quote is not closed")?,
                None => match rest
                    .split_at(rest.find(|found| ".[]".contains(found) || ENDS.contains(&found)).unwrap_or(rest.len()))
                {
                    (name, _) if name.trim().is_empty() => {
                        return Err("a name is missing; use a field such as value.user.name".to_owned());
                    }
                    (name, after) if name.trim() == "*" || name.starts_with('-') && after.starts_with(']') => {
                        return Err(
                            "wildcards and negative indexes are not supported; count elements from 0, or use a \
                             regular expression"
                                .to_owned(),
                        );
                    }
                    (name, after) => (name.trim(), after),
                },
            };
            // A name may have been copied from a record.
            let is_member = names.first().is_some_and(|first| first == "value");
            let unescaped = unescape(name.as_bytes()).filter(|_| is_member);
            names.push(
                unescaped.map_or_else(|| name.to_owned(), |name| String::from_utf8_lossy(&name.text).into_owned()),
            );
            rest = after.strip_prefix(']').unwrap_or(after).trim_start();
            let Some(next) = rest.strip_prefix(['.', '[']) else { break };
            rest = next;
        }
        let field = match (names.remove(0).as_str(), names.is_empty()) {
            ("topic", true) => Self::Topic,
            ("partition", true) => Self::Partition,
            ("offset", true) => Self::Offset,
            ("timestamp" | "timestamp_ms", true) => Self::Timestamp,
            ("timestamp_utc", true) => Self::TimestampUtc,
            ("arrival" | "arrival_ms", true) => Self::Arrival,
            ("arrival_utc", true) => Self::ArrivalUtc,
            ("key", true) => Self::Key,
            ("value", true) => Self::Value,
            ("headers", true) => Self::Headers,
            ("header" | "headers", false) => Self::Header(names.join(".")),
            ("value", false) if names.len() > DEPTH_MAX => {
                return Err(format!("a field can be at most {DEPTH_MAX} levels deep; use a regular expression"));
            }
            ("value", false) => Self::Member(names),
            (time, true) if ["time", "date", "arriv"].iter().any(|start| time.starts_with(start)) => {
                return Err(format!(
                    "there is no field {time}; use timestamp_ms, timestamp_utc, arrival_ms, arrival_utc, or \
                     value.{time} for a part of a JSON value"
                ));
            }
            _ => {
                let name = text[..text.len() - rest.len()].trim();
                return Err(format!(
                    "there is no field {name}; use key, header.NAME, timestamp_ms, value, or value.{name} for a part \
                     of a JSON value"
                ));
            }
        };
        Ok((field, rest))
    }

    /// Returns the key, the value, or the last header of a name.
    pub(super) fn bytes<'a>(&self, record: &'a Record) -> Option<&'a [u8]> {
        match self {
            Self::Key => record.key.as_deref(),
            Self::Value => record.value.as_deref(),
            Self::Header(name) => record.headers.iter().rfind(|header| header.key == *name)?.value.as_deref(),
            _ => None,
        }
    }
}
