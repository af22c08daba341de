//! Subscriptions by regular expression.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_cluster_config::TopicName;
use regex_automata::{
    meta::{BuildError, Regex},
    util::syntax,
};

use crate::{Topics, kafka::KafkaRefusal};

/// The longest expression, in bytes.
const PATTERN_BYTES_MAX: usize = 4 << 10;
/// The maximum memory of a compiled expression, in bytes.
const COMPILED_BYTES_MAX: usize = 1 << 20;
/// The maximum number of expressions whose matches are cached. Additional ones are evaluated again.
const KEPT_MAX: usize = 1_000;

/// A cache of the topics that match the expressions of all groups. The metadata changes often, but topic names rarely
/// do.
#[derive(Clone, Debug, Default)]
pub(crate) struct Patterns {
    names: Vec<TopicName>,
    matching: BTreeMap<String, Arc<BTreeSet<TopicName>>>,
}

impl Patterns {
    /// Updates the names of the existing topics.
    pub(super) fn follow(&mut self, topics: &impl Topics) {
        let names = topics.names();
        if names != self.names {
            (self.names, self.matching) = (names, BTreeMap::new());
        }
    }

    /// The topics whose whole names match.
    pub(super) fn matching(&mut self, pattern: &str) -> Arc<BTreeSet<TopicName>> {
        if let Some(known) = self.matching.get(pattern) {
            return known.clone();
        }
        // An expression is validated when a member sends it.
        let is_match = |regex: &Regex, name: &TopicName| regex.is_match(name.to_string().as_str());
        let found = compile(pattern)
            .map(|regex| self.names.iter().filter(|name| is_match(&regex, name)).cloned().collect::<BTreeSet<_>>());
        let found = Arc::new(found.unwrap_or_default());
        if self.matching.len() >= KEPT_MAX {
            self.matching.clear();
        }
        self.matching.insert(pattern.to_owned(), found.clone());
        found
    }
}

/// Validates an expression that a member sent.
pub(super) fn check(pattern: &str) -> Result<(), KafkaRefusal> {
    if pattern.len() > PATTERN_BYTES_MAX {
        let message = format!("the regular expression has {} bytes, the maximum is {PATTERN_BYTES_MAX}", pattern.len());
        return Err(KafkaRefusal::Pattern(message));
    }
    compile(pattern).map(drop).map_err(KafkaRefusal::Pattern)
}

/// Names of topics are ASCII, so letters and digits are those of ASCII.
fn compile(pattern: &str) -> Result<Regex, String> {
    let pattern = expand_quotes(pattern);
    let size = Regex::config().nfa_size_limit(Some(COMPILED_BYTES_MAX));
    let syntax = syntax::Config::new().unicode(false).utf8(false);
    let compiled = Regex::builder().configure(size).syntax(syntax).build(&format!("^(?:{pattern})$"));
    // The error itself only says which of several expressions is wrong.
    let reason = |error: &BuildError| error.syntax_error().map_or_else(|| error.to_string(), ToString::to_string);
    compiled.map_err(|error| reason(&error))
}

/// Replaces each `\Q…\E` in a regular expression with the escaped text. Kafka uses RE2, which has this syntax, and
/// Java's `Pattern.quote` writes it. Without `\E`, the quote extends to the end.
#[must_use]
pub fn expand_quotes(pattern: &str) -> String {
    let (mut expanded, mut rest) = (String::with_capacity(pattern.len()), pattern.chars());
    while let Some(next) = rest.next() {
        if next != '\\' {
            expanded.push(next);
        } else if let Some(quote) = rest.as_str().strip_prefix('Q') {
            let (literal, after) = quote.split_once(r"\E").unwrap_or((quote, ""));
            for character in literal.chars() {
                if r"\.+*?()|[]{}^$#&-~".contains(character) {
                    expanded.push('\\');
                }
                expanded.push(character);
            }
            rest = after.chars();
        } else {
            // The escaped character may be a backslash, which does not start a quote.
            expanded.push(next);
            expanded.extend(rest.next());
        }
    }
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_text_matches_literally() {
        for (pattern, matching, other) in [
            (r"\Qshop.orders\E", "shop.orders", "shop-orders"),
            (r"\Qa.\E.*\Q-b\E", "a.x-b", "ax-b"),
            (r"\Qab\E+", "abb", "abab"),
            (r"x|\Qa.b", "a.b", "a-b"),
            (r"\Q(<[\\E", r"(<[\", "("),
            (r"\\Q.", r"\Qx", "."),
        ] {
            let found = compile(pattern).map(|regex| (regex.is_match(matching), regex.is_match(other)));
            assert_eq!(found, Ok((true, false)), "{pattern}");
        }
    }
}
