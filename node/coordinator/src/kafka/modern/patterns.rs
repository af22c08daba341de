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

use super::re2;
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
            self.names = names;
            self.matching = BTreeMap::new();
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
///
/// # Errors
/// [`KafkaRefusal::Pattern`].
pub fn check(pattern: &str) -> Result<(), KafkaRefusal> {
    if pattern.len() > PATTERN_BYTES_MAX {
        let message = format!("the regular expression has {} bytes, the maximum is {PATTERN_BYTES_MAX}", pattern.len());
        return Err(KafkaRefusal::Pattern(message));
    }
    compile(pattern).map(drop).map_err(KafkaRefusal::Pattern)
}

/// Names of topics are ASCII, so letters and digits are those of ASCII.
fn compile(pattern: &str) -> Result<Regex, String> {
    let pattern = re2::translate(pattern)?;
    // The cache of a lazy DFA would be far larger than the pattern.
    let size = Regex::config().hybrid(false).nfa_size_limit(Some(COMPILED_BYTES_MAX));
    let syntax = syntax::Config::new().unicode(false).utf8(false);
    let compiled = Regex::builder().configure(size).syntax(syntax).build(&format!("^(?:{pattern})$"));
    compiled.map_err(|error: BuildError| {
        // The error itself only says which of several expressions is wrong. A syntax error first quotes the translated
        // expression, which the user has not written.
        let reason = error.syntax_error().map_or_else(|| error.to_string(), ToString::to_string);
        reason.lines().last().unwrap_or_default().trim_start_matches("error: ").to_owned()
    })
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

    #[test]
    fn expressions_have_the_meaning_that_they_have_in_re2() {
        for (pattern, matching, other) in [
            (r"\pL+", "Orders", "orders1"),
            (r"\p{Lu}\p{Ll}\pN\p{Pd}\pP", "Ab1-_", "ab1-_"),
            (r"(?i)\p{Lu}rders", "oRDERS", "1rders"),
            (r"a\p{Greek}*", "a", "ab"),
            (r"\P{Greek}\p{^Latin}\P{^Nd}", "a-1", "aa1"),
            (r"[\pL\d]+[^\p{Han}\pL]", "a1-", "a1b"),
            (r"[[:alpha:]]+[[:^alpha:]]", "ab1", "abc"),
            (r"[\w-.]+", "a-b.c", "a/b"),
            (r"[a-c-_]+", "a-_", "d"),
            (r"[a&&b~~[]+", "ab", "c"),
            (r"[+--]", "-", "."),
            (r"[]a][^]b]", "aa", "ab"),
            (r"[a-zäö]+|größe|\x{3b1}", "ab", "A"),
            (r"[^ä]", "a", "ab"),
            (r"a{|a{,2}|b{2,}", "bbb", "aa"),
            (r"\141\x62\_\<?", "ab_", "ab"),
            (r"(?P<1st>a)(?<x>b)(?i-s:c)", "abC", "Abc"),
            (r"\Aa\b.\z", "a-", "ab"),
        ] {
            let found = compile(pattern).map(|regex| (regex.is_match(matching), regex.is_match(other)));
            assert_eq!(found, Ok((true, false)), "{pattern}");
        }
    }

    #[test]
    fn invalid_expressions_are_rejected_in_one_line() {
        for pattern in
            [r"\p{Klingon}", r"\p", "a)|(b", "(a", "[a", "[z-a]", r"(a)\1", "(?=a)", "*", r"a\", r"\x{", r"\y"]
        {
            assert!(compile(pattern).is_err_and(|reason| !reason.contains('\n')), "{pattern}");
        }
    }
}
