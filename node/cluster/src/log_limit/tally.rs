//! Counts events of one kind and decides when to log them.

use std::{fmt::Display, time::Duration};

use tokio::time::Instant;

/// The minimum interval between two lines.
pub(super) const INTERVAL: Duration = Duration::from_secs(60);

/// The events that have not been logged yet.
#[derive(Debug)]
pub(super) struct Tally {
    unlogged: u64,
    /// The first of these events.
    example: String,
    /// The earliest time for the next line, or `None` before the first line.
    next: Option<Instant>,
}

/// A line to write: the number of events and an example.
pub(super) type Line = (u64, String);

/// The result of counting an event.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The line must be written now.
    Due(Line),
    /// The event is the first to be deferred. [`Tally::rest`] returns its line at this time.
    DueAt(Instant),
    /// The event will be included in the line that is already scheduled.
    Counted,
}

impl Tally {
    /// Creates an empty tally.
    pub(super) const fn new() -> Self {
        Self { unlogged: 0, example: String::new(), next: None }
    }

    /// Counts an event.
    pub(super) fn count(&mut self, example: &impl Display, now: Instant) -> Outcome {
        self.unlogged += 1;
        if self.unlogged == 1 {
            self.example = example.to_string();
        }
        match self.next.filter(|next| now < *next) {
            None => Outcome::Due(self.take(now)),
            Some(next) if self.unlogged == 1 => Outcome::DueAt(next),
            Some(_) => Outcome::Counted,
        }
    }

    /// Returns the line for the deferred events, if it is due.
    pub(super) fn rest(&mut self, now: Instant) -> Option<Line> {
        let is_due = self.unlogged > 0 && self.next.is_none_or(|next| now >= next);
        is_due.then(|| self.take(now))
    }

    fn take(&mut self, now: Instant) -> Line {
        self.next = Some(now + INTERVAL);
        (std::mem::take(&mut self.unlogged), std::mem::take(&mut self.example))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lines for events at the given interval. Each deferred line is written when it is due.
    fn lines(events: u64, apart: Duration) -> Vec<Line> {
        let mut tally = Tally::new();
        let mut now = Instant::now();
        let mut lines = Vec::new();
        let mut due_at = None;
        for event in 1..=events {
            if due_at.is_some_and(|due_at| now >= due_at) {
                lines.extend(tally.rest(now));
                due_at = None;
            }
            match tally.count(&event, now) {
                Outcome::Due(line) => lines.push(line),
                Outcome::DueAt(next) => due_at = Some(next),
                Outcome::Counted => {}
            }
            now += apart;
        }
        lines.extend(due_at.and_then(|due_at| tally.rest(due_at)));
        lines
    }

    #[test]
    fn ten_thousand_at_once_are_two_lines() {
        let expected = [(1, "1".to_owned()), (9_999, "2".to_owned())];
        assert_eq!(lines(10_000, Duration::from_millis(1)), expected);
    }

    #[test]
    fn a_flood_that_does_not_end_is_one_line_a_minute_and_each_event_is_counted() {
        let lines = lines(36_000, Duration::from_millis(100));
        assert!((60..=61).contains(&lines.len()), "{}", lines.len());
        assert_eq!(lines.iter().map(|(times, _)| times).sum::<u64>(), 36_000);
    }

    #[test]
    fn what_happens_seldom_has_a_line_each() {
        assert_eq!(lines(5, INTERVAL).iter().map(|(times, _)| *times).collect::<Vec<_>>(), [1; 5]);
    }

    #[test]
    fn a_line_that_nobody_has_asked_for_comes_with_the_next_event() {
        let mut tally = Tally::new();
        let began = Instant::now();
        assert_eq!(tally.count(&"a", began), Outcome::Due((1, "a".to_owned())));
        assert_eq!(tally.count(&"b", began), Outcome::DueAt(began + INTERVAL));
        assert_eq!(tally.rest(began), None, "not yet");
        assert_eq!(tally.count(&"c", began + 2 * INTERVAL), Outcome::Due((2, "b".to_owned())));
        assert_eq!(tally.rest(began + 4 * INTERVAL), None, "everything is logged");
    }
}
