//! Regular expressions whose search can end at a deadline.

use std::{sync::OnceLock, time::Instant};

use regex_automata::{
    Input,
    hybrid::dfa::DFA,
    meta::Regex,
    nfa::thompson::{self, WhichCaptures},
    util::syntax,
};
use regex_syntax::hir::{Hir, HirKind};

use super::escapes::unescape;

/// The maximum number of characters in the regular expressions of a filter, with their repetitions written out. It
/// bounds the work per byte, and the memory.
pub(super) const POSITIONS_MAX: usize = 1_024;
/// The memory for one position. A class such as `\w` covers all of Unicode.
const POSITION_BYTES: usize = 64 << 10;
const CACHE_BYTES_MIN: usize = 2 << 20;
/// The product of positions and bytes up to which a search runs without a look at the clock. In the worst case, that
/// takes a fifth of a second.
const UNCHECKED_STEPS_MAX: usize = 16 << 20;
const CHECK_BYTES: usize = 1_024;
/// The levels of JSON within JSON strings that are searched.
const NESTING_MAX: usize = 3;

/// The error for work that did not end in time.
pub(super) struct TooSlow;

#[derive(Clone, Debug)]
pub(super) struct Pattern {
    regex: Regex,
    hir: Hir,
    positions: usize,
    /// The same expression for searches byte by byte. It is built for the first long text.
    stepwise: OnceLock<Option<Box<DFA>>>,
}

impl Pattern {
    /// Takes the positions of the expression from `positions_left`.
    pub(super) fn compile(text: &str, positions_left: &mut usize) -> Result<Self, String> {
        let syntax = syntax::Config::new().utf8(false).multi_line(true).crlf(true);
        let hir = syntax::parse_with(text, &syntax).map_err(|error| {
            let error = error.to_string();
            let reason = error.rsplit("error: ").next().unwrap_or_default();
            format!("{reason}; put \\ before a special character to match it literally")
        })?;
        let too_large = || "it is too large; use smaller repetition counts".to_owned();
        let positions = positions(&hir);
        *positions_left = positions_left.checked_sub(positions).ok_or_else(too_large)?;
        let bytes = memory(positions);
        let config = Regex::config()
            .utf8_empty(false)
            .which_captures(WhichCaptures::Implicit)
            .nfa_size_limit(Some(bytes))
            .hybrid_cache_capacity(bytes);
        let regex = Regex::builder().configure(config).build_from_hir(&hir).map_err(|_| too_large())?;
        Ok(Self { regex, hir, positions, stepwise: OnceLock::new() })
    }

    /// Searches a text as it is, and with the escape sequences of its JSON strings replaced.
    pub(super) fn is_found(&self, text: &[u8], deadline: Option<Instant>) -> Result<bool, TooSlow> {
        if self.is_match(text, deadline)? {
            return Ok(true);
        }
        // Without a string, a backslash is not an escape.
        let mut next = unescape(text).filter(|_| text.contains(&b'"'));
        for _ in 0..NESTING_MAX {
            let Some(unescaped) = next else { break };
            if deadline.is_some_and(|deadline| Instant::now() >= deadline) {
                return Err(TooSlow);
            }
            if self.is_match(&unescaped.text, deadline)? {
                return Ok(true);
            }
            next = unescaped.had_quote.then(|| unescape(&unescaped.text)).flatten();
        }
        Ok(false)
    }

    fn is_match(&self, text: &[u8], deadline: Option<Instant>) -> Result<bool, TooSlow> {
        let steps = self.positions.saturating_mul(text.len());
        let Some(deadline) = deadline.filter(|_| steps > UNCHECKED_STEPS_MAX) else {
            return Ok(self.regex.is_match(text));
        };
        match self.search_stepwise(text, deadline).or_else(|| self.search_windows(text, deadline)) {
            Some(found) => found,
            None if steps <= 8 * UNCHECKED_STEPS_MAX => Ok(self.regex.is_match(text)),
            None => Err(TooSlow),
        }
    }

    /// Returns `None` if the expression has a word boundary and the text is not ASCII, which a DFA cannot decide.
    fn search_stepwise(&self, text: &[u8], deadline: Instant) -> Option<Result<bool, TooSlow>> {
        let dfa = self.stepwise.get_or_init(|| self.build_dfa()).as_deref()?;
        let mut cache = dfa.create_cache();
        let mut state = dfa.start_state_forward(&mut cache, &Input::new(text)).ok()?;
        for chunk in text.chunks(CHECK_BYTES) {
            if Instant::now() >= deadline {
                return Some(Err(TooSlow));
            }
            for byte in chunk {
                state = dfa.next_state(&mut cache, state, *byte).ok().filter(|state| !state.is_quit())?;
                if state.is_match() || state.is_dead() {
                    return Some(Ok(state.is_match()));
                }
            }
        }
        Some(Ok(dfa.next_eoi_state(&mut cache, state).ok()?.is_match()))
    }

    /// Searches overlapping parts of a text. Returns `None` if a match can have any length.
    fn search_windows(&self, text: &[u8], deadline: Instant) -> Option<Result<bool, TooSlow>> {
        let overlap = self.hir.properties().maximum_len()?;
        let step = UNCHECKED_STEPS_MAX / self.positions.max(1);
        for start in (0..text.len()).step_by(step) {
            if Instant::now() >= deadline {
                return Some(Err(TooSlow));
            }
            // Assertions still see the text around a range.
            if self.regex.is_match(Input::new(text).range(start..text.len().min(start + step + overlap))) {
                return Some(Ok(true));
            }
        }
        Some(Ok(false))
    }

    fn build_dfa(&self) -> Option<Box<DFA>> {
        let config = thompson::Config::new().utf8(false).which_captures(WhichCaptures::None);
        let nfa = thompson::Compiler::new().configure(config).build_from_hir(&self.hir).ok()?;
        let config = DFA::config()
            .cache_capacity(memory(self.positions))
            .skip_cache_capacity_check(true)
            .unicode_word_boundary(true);
        DFA::builder().configure(config).build_from_nfa(nfa).ok().map(Box::new)
    }
}

fn memory(positions: usize) -> usize {
    CACHE_BYTES_MIN + positions * POSITION_BYTES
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
