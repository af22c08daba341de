//! Record filters: a text, a regular expression on the value, and conditions on fields.

use std::time::{Duration, Instant};

use quorate::Record;

use super::{
    condition::Condition,
    escapes::unescape,
    field::Field,
    parsed,
    pattern::{POSITIONS_MAX, Pattern, TooSlow},
};

const CONDITIONS_MAX: usize = 32;
/// No filter takes long for a record up to this size, so the clock is not read.
const SMALL_BYTES: usize = 4 << 10;

/// A filter whose parts must all match. The default one accepts every record.
#[derive(Clone, Debug, Default)]
pub struct RecordFilter {
    regex: Option<Pattern>,
    /// Text that is searched in all parts of a record.
    text: Option<Pattern>,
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
    /// It is unknown, because [`RecordFilter::check_within`] has run out of time.
    TooSlow,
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
        let mut positions_left = POSITIONS_MAX;
        let parse = |text: &str| parsed("condition", text, |text| Condition::parse(text, &mut positions_left));
        let mut conditions = conditions.iter().map(AsRef::as_ref).map(parse).collect::<Result<Vec<_>, _>>()?;
        conditions.sort_by_key(|condition| matches!(condition.field, Field::Member(_)));
        let compile = |text| parsed("regular expression", text, |text| Pattern::compile(text, &mut positions_left));
        Ok(Self { regex: regex.map(compile).transpose()?, text: None, conditions })
    }

    /// Also requires a text in the value, the key or a header, ignoring case.
    ///
    /// # Errors
    /// A message that names the invalid part.
    pub fn with_text(self, text: &str) -> Result<Self, String> {
        let mut positions_left = 2 * POSITIONS_MAX;
        let compile = |text: &str| {
            let mut pattern = format!("(?i){}", regex_syntax::escape(text));
            // A text that was copied from one record also finds those that were escaped differently.
            let unescaped = unescape(text.as_bytes()).and_then(|unescaped| String::from_utf8(unescaped.text).ok());
            if let Some(unescaped) = unescaped {
                pattern = format!("{pattern}|{}", regex_syntax::escape(&unescaped));
            }
            Pattern::compile(&pattern, &mut positions_left)
        };
        Ok(Self { text: Some(parsed("text", text, compile)?), ..self })
    }

    /// Applies the filter.
    #[must_use]
    pub fn check(&self, record: &Record) -> Match {
        self.check_until(record, None).unwrap_or(Match::TooSlow)
    }

    /// Applies the filter, and gives up soon after a time limit.
    #[must_use]
    pub fn check_within(&self, record: &Record, limit: Duration) -> Match {
        let parts = [&record.key, &record.value].into_iter().chain(record.headers.iter().map(|header| &header.value));
        let is_large = parts.flatten().any(|bytes| bytes.len() > SMALL_BYTES);
        let deadline = is_large.then(|| Instant::now().checked_add(limit)).flatten();
        self.check_until(record, deadline).unwrap_or(Match::TooSlow)
    }

    /// Applies only the conditions on the key, which shows whether any record with this key can match.
    #[must_use]
    pub fn check_key(&self, key: &[u8]) -> Match {
        let mut on_key = self.conditions.iter().filter(|condition| condition.field == Field::Key);
        if on_key.all(|condition| matches!(condition.accepts(key, true, None), Ok(true))) {
            Match::Yes
        } else {
            Match::No
        }
    }

    pub(super) fn fields(&self) -> impl Iterator<Item = (&str, &Field)> {
        self.conditions.iter().map(|condition| (condition.name.as_str(), &condition.field))
    }

    fn check_until(&self, record: &Record, deadline: Option<Instant>) -> Result<Match, TooSlow> {
        if let Some(regex) = &self.regex
            && !record.value.as_deref().map_or(Ok(false), |value| regex.is_found(value, deadline))?
        {
            return Ok(Match::No);
        }
        if let Some(text) = &self.text
            && !is_anywhere(text, record, deadline)?
        {
            return Ok(Match::No);
        }
        for condition in &self.conditions {
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(TooSlow);
            }
            match condition.check(record, deadline)? {
                Match::Yes => {}
                other => return Ok(other),
            }
        }
        Ok(Match::Yes)
    }
}

fn is_anywhere(pattern: &Pattern, record: &Record, deadline: Option<Instant>) -> Result<bool, TooSlow> {
    let headers = record.headers.iter().flat_map(|header| [Some(header.key.as_bytes()), header.value.as_deref()]);
    for part in [record.value.as_deref(), record.key.as_deref()].into_iter().chain(headers).flatten() {
        if pattern.is_found(part, deadline)? {
            return Ok(true);
        }
    }
    Ok(false)
}
