//! A condition on one field of a record, such as `value.total>100` or `key=~^user-`.

use std::{
    cmp::Ordering::{self, Equal, Greater, Less},
    time::Instant,
};

use quorate::Record;
use serde::de::IgnoredAny;

use super::{
    Match,
    escapes::unescape,
    field::Field,
    json,
    number::Number,
    pattern::{Pattern, TooSlow},
};

/// The operators, longest first, with the orders that satisfy them.
const OPERATORS: [(&str, &[Ordering]); 8] = [
    ("==", &[Equal]),
    ("!=", &[Less, Greater]),
    ("<>", &[Less, Greater]),
    ("<=", &[Less, Equal]),
    (">=", &[Equal, Greater]),
    ("=", &[Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
];
const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

#[derive(Clone, Debug)]
pub(super) struct Condition {
    /// The field, as the user has written it.
    pub(super) name: String,
    pub(super) field: Field,
    test: Test,
}

#[derive(Clone, Debug)]
enum Test {
    Compare(Comparison),
    Search { pattern: Pattern, must_match: bool },
}

#[derive(Clone, Debug)]
struct Comparison {
    orders: &'static [Ordering],
    text: String,
    /// Present if the text has escape sequences, as one that was copied from a JSON value may.
    unescaped: Option<Vec<u8>>,
    /// Present if the text is a number without quotes.
    number: Option<Number>,
}

impl Condition {
    pub(super) fn parse(text: &str, positions_left: &mut usize) -> Result<Self, String> {
        let (field, rest) = Field::parse(text)?;
        if matches!(field, Field::Topic | Field::Partition | Field::Offset | Field::Headers) {
            return Err("only key, header.NAME, timestamp_ms, value and its parts can be compared; select partitions \
                 and offsets by position"
                .to_owned());
        }
        if matches!(field, Field::TimestampUtc | Field::Arrival | Field::ArrivalUtc) {
            return Err("this time cannot be compared; select a range of times with from and until".to_owned());
        }
        let test = match rest.strip_prefix("=~").or_else(|| rest.strip_prefix("!~")).map(str::trim) {
            Some(operand) => {
                let quoted =
                    QUOTES.into_iter().find_map(|(open, close)| operand.strip_prefix(open)?.strip_suffix(close));
                let pattern = Pattern::compile(quoted.unwrap_or(operand), positions_left)?;
                Test::Search { pattern, must_match: rest.starts_with('=') }
            }
            None => Test::Compare(Comparison::parse(&field, rest)?),
        };
        Ok(Self { name: text[..text.len() - rest.len()].trim().to_owned(), field, test })
    }

    pub(super) fn check(&self, record: &Record, deadline: Option<Instant>) -> Result<Match, TooSlow> {
        let holds = match &self.field {
            // A tombstone has no value that could be malformed.
            Field::Member(_) if record.value.is_none() => false,
            Field::Member(path) => match json::find(record.value.as_deref(), path) {
                Ok(Some(found)) => self.accepts(json::unquoted(found).as_bytes(), found.starts_with('"'), deadline)?,
                Ok(None) => false,
                Err(json::NotJson) => return Ok(Match::NotJson),
            },
            Field::Timestamp => self.accepts(record.timestamp_ms.to_string().as_bytes(), false, deadline)?,
            field => field.bytes(record).map_or(Ok(false), |found| self.accepts(found, true, deadline))?,
        };
        Ok(if holds { Match::Yes } else { Match::No })
    }

    pub(super) fn accepts(&self, found: &[u8], is_text: bool, deadline: Option<Instant>) -> Result<bool, TooSlow> {
        match &self.test {
            Test::Compare(comparison) => Ok(comparison.accepts(found, is_text)),
            Test::Search { pattern, must_match } => Ok(pattern.is_found(found, deadline)? == *must_match),
        }
    }
}

/// Returns true if an operand goes on with another condition, which would be compared as text.
fn has_condition(operand: &str) -> bool {
    let is_operator = |text: &str| OPERATORS.iter().any(|(operator, _)| text.starts_with(operator));
    let is_condition = |text| Field::parse(text).is_ok_and(|(_, rest)| is_operator(rest));
    let has_word = [" and ", " or ", "&&", "||"].iter().any(|word| operand.to_lowercase().contains(word));
    has_word && operand.contains(['=', '<', '>']) || operand.split([',', ';', '&', '|', ' ']).skip(1).any(is_condition)
}

impl Comparison {
    /// Parses an operator and its operand.
    fn parse(field: &Field, text: &str) -> Result<Self, String> {
        let operator =
            OPERATORS.iter().find_map(|(operator, orders)| Some((*orders, text.strip_prefix(operator)?.trim())));
        let (orders, operand) = operator
            .ok_or("it needs =, !=, <, <=, >, >=, =~ or !~, as in 'value.size>100'; a shell needs the quotes")?;
        let close = QUOTES.into_iter().find_map(|(open, close)| operand.starts_with(open).then_some(close));
        let quoted = close.and_then(|close| operand[operand.ceil_char_boundary(1)..].strip_suffix(close));
        let has_more = match quoted.zip(close) {
            // A string that was copied from a record may have escaped quotes.
            Some(_) if serde_json::from_str::<IgnoredAny>(operand).is_ok() => false,
            Some((inner, close)) => inner.split_once(close).is_some_and(|(_, rest)| has_condition(rest)),
            None => {
                has_condition(operand)
                    || operand.starts_with(['=', '>', '~'])
                    || operand.strip_prefix('<').and_then(Number::parse).is_some()
            }
        };
        if has_more {
            return Err(
                "it has more than one operator; give each condition separately, or put the text in quotes".to_owned()
            );
        }
        if close.is_some() && quoted.is_none() {
            return Err("a quote is not closed; put text that begins with a quote in other quotes".to_owned());
        }
        let text = quoted.unwrap_or(operand).to_owned();
        let unescaped = unescape(text.as_bytes()).map(|unescaped| unescaped.text);
        let is_ordering = orders.contains(&Less) != orders.contains(&Greater);
        match Number::parse(operand) {
            None if *field == Field::Timestamp => {
                Err("a timestamp is a number of milliseconds; select dates by position".to_owned())
            }
            None if (is_ordering || matches!(field, Field::Member(_)) && operand.contains(','))
                && Number::parse(&operand.replace([',', '_', ' ', '\u{a0}'], "")).is_some() =>
            {
                Err("write a number without separators, as in 1000.5, or put text in double quotes".to_owned())
            }
            number => Ok(Self { orders, text, unescaped, number }),
        }
    }

    fn accepts(&self, found: &[u8], is_text: bool) -> bool {
        let is_equality = self.orders.contains(&Less) == self.orders.contains(&Greater);
        // The key 007 is not the key 7, but it is less than 10.
        let number = self.number.as_ref().filter(|_| !(is_text && is_equality));
        match number.map(|number| Some(Number::parse(str::from_utf8(found).ok()?)?.compare(number))) {
            Some(Some(order)) => self.orders.contains(&order),
            Some(None) if !is_equality => false,
            // True is true, as Python and spreadsheets write it.
            _ if !is_text && is_equality && found.eq_ignore_ascii_case(self.text.as_bytes()) => {
                self.orders.contains(&Equal)
            }
            _ if is_text && self.unescaped.as_deref() == Some(found) => self.orders.contains(&Equal),
            _ => (is_text || is_equality) && self.orders.contains(&found.cmp(self.text.as_bytes())),
        }
    }
}
