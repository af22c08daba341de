//! Record filters: a regular expression on the value, and conditions on fields.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use quorate::Record;
use regex_automata::{meta::Regex, util::syntax};
use regex_syntax::hir::{Hir, HirKind};

use super::{
    field::Field,
    json::{self, NotJson},
    number::Number,
    parsed,
};

const CONDITIONS_MAX: usize = 32;
/// The maximum number of characters in a regular expression with its repetitions written out. It bounds the work per byte.
const POSITIONS_MAX: usize = 1_024;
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

/// A filter whose parts must all match. The default one accepts every record.
#[derive(Clone, Debug, Default)]
pub struct RecordFilter {
    regex: Option<Regex>,
    conditions: Vec<Condition>,
}

/// The result of applying a [`RecordFilter`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Match {
    /// The record matches.
    Yes,
    /// It does not.
    No,
    /// It does not, only because its value is not JSON.
    NotJson,
}

impl RecordFilter {
    /// Parses a regular expression, and conditions such as `value.user.name=alice`.
    ///
    /// # Errors
    /// A message that names the invalid part.
    pub fn new(regex: Option<&str>, conditions: &[impl AsRef<str>]) -> Result<Self, String> {
        if conditions.len() > CONDITIONS_MAX {
            return Err(format!("a filter can have at most {CONDITIONS_MAX} conditions; remove some"));
        }
        let conditions = conditions.iter().map(|text| parsed("condition", text.as_ref(), Condition::parse));
        let mut conditions = conditions.collect::<Result<Vec<_>, _>>()?;
        conditions.sort_by_key(|condition| matches!(condition.field, Field::Member(_)));
        Ok(Self { regex: regex.map(|text| parsed("regular expression", text, compile)).transpose()?, conditions })
    }

    /// Applies the filter.
    #[must_use]
    pub fn check(&self, record: &Record) -> Match {
        if self.regex.as_ref().is_some_and(|regex| !record.value.as_deref().is_some_and(|value| regex.is_match(value)))
        {
            return Match::No;
        }
        for condition in &self.conditions {
            match condition.holds(record) {
                Ok(true) => {}
                Ok(false) => return Match::No,
                Err(NotJson) => return Match::NotJson,
            }
        }
        Match::Yes
    }
}

fn compile(pattern: &str) -> Result<Regex, String> {
    let hir = syntax::parse_with(pattern, &syntax::Config::new().utf8(false).multi_line(true).crlf(true)).map_err(
        |error| {
            let reason = error.to_string();
            format!(
                "{}; put \\ before a special character to match it literally",
                reason.rsplit("error: ").next().unwrap_or_default()
            )
        },
    )?;
    let compiled = (positions(&hir) <= POSITIONS_MAX)
        .then(|| Regex::builder().configure(Regex::config().utf8_empty(false)).build_from_hir(&hir).ok());
    compiled.flatten().ok_or_else(|| "it is too large; use smaller repetition counts".to_owned())
}

/// The parser limits the depth of the recursion.
fn positions(hir: &Hir) -> usize {
    let inner = hir.kind().subs().iter().map(positions).fold(0, usize::saturating_add).max(1);
    match hir.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(repetition) => {
            inner.saturating_mul(repetition.max.unwrap_or(repetition.min).max(1) as usize)
        }
        _ => inner,
    }
}

/// Returns true if an operand goes on with another condition, which would be compared as text.
fn has_condition(operand: &str) -> bool {
    let is_operator = |text: &str| OPERATORS.iter().any(|(operator, _)| text.starts_with(operator));
    let is_condition = |text| Field::parse(text).is_ok_and(|(_, rest)| is_operator(rest));
    let has_word = [" and ", " or ", "&&", "||"].iter().any(|word| operand.to_lowercase().contains(word));
    has_word && operand.contains(['=', '<', '>']) || operand.split([',', ';', '&', '|', ' ']).skip(1).any(is_condition)
}

#[derive(Clone, Debug)]
struct Condition {
    field: Field,
    orders: &'static [Ordering],
    text: String,
    /// Present if the text is a number without quotes.
    number: Option<Number>,
}

impl Condition {
    fn parse(text: &str) -> Result<Self, String> {
        let (field, rest) = Field::parse(text)?;
        if matches!(field, Field::Topic | Field::Partition | Field::Offset | Field::Headers) {
            return Err("only key, header.NAME, timestamp_ms, value and its parts can be compared; select partitions and offsets by position".to_owned());
        }
        let operator =
            OPERATORS.iter().find_map(|(operator, orders)| Some((*orders, rest.strip_prefix(operator)?.trim())));
        let (orders, operand) =
            operator.ok_or("it needs =, !=, <, <=, > or >=, as in 'value.size>100'; a shell needs the quotes")?;
        let close = QUOTES.into_iter().find_map(|(open, close)| operand.starts_with(open).then_some(close));
        let quoted = close.and_then(|close| operand[operand.ceil_char_boundary(1)..].strip_suffix(close));
        let has_more = match quoted.zip(close) {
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
        let is_ordering = orders.contains(&Less) != orders.contains(&Greater);
        match Number::parse(operand) {
            None if field == Field::Timestamp => {
                Err("a timestamp is a number of milliseconds; select dates by position".to_owned())
            }
            None if (is_ordering || matches!(field, Field::Member(_)) && operand.contains(','))
                && Number::parse(&operand.replace([',', '_', ' ', '\u{a0}'], "")).is_some() =>
            {
                Err("write a number without separators, as in 1000.5, or put text in double quotes".to_owned())
            }
            number => Ok(Self { field, orders, text, number }),
        }
    }

    fn holds(&self, record: &Record) -> Result<bool, NotJson> {
        Ok(match &self.field {
            Field::Member(path) => json::find(record.value.as_deref(), path)?
                .is_some_and(|found| self.accepts(json::unquoted(found).as_bytes(), found.starts_with('"'))),
            Field::Timestamp => self.accepts(record.timestamp_ms.to_string().as_bytes(), false),
            field => field.bytes(record).is_some_and(|found| self.accepts(found, true)),
        })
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
            _ => (is_text || is_equality) && self.orders.contains(&found.cmp(self.text.as_bytes())),
        }
    }
}
