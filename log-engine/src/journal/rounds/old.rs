//! Retires old rounds whose region is not yet full.
//!
//! A mostly idle node may take days to fill a region. Its next startup would need all of these rounds, and one bad page
//! among them would prevent it from starting.

use std::time::{Duration, Instant};

use super::Journal;
use crate::write::Counters;

impl Journal {
    /// Returns how long the thread may sleep before it calls [`Journal::settle_old`] or
    /// [`Journal::finish_replacement`]; `None` if neither has any work.
    pub(crate) fn pause(&self) -> Option<Duration> {
        if self.draining_since.is_some() {
            return Some(self.replacement_pause());
        }
        let is_needed = self.recorded_needed_from <= self.filled && !self.has_failed();
        is_needed.then(|| self.look_at.saturating_duration_since(Instant::now()))
    }

    /// Schedules a sync of the segments of old rounds. Once that is done, the next call writes an empty round that
    /// marks them as no longer needed.
    pub(crate) fn settle_old(&mut self, counters: &Counters) {
        if self.pause() != Some(Duration::ZERO) {
            return;
        }
        self.look_at = Instant::now() + self.settle_interval;
        let needed_from = self.status().needed_from();
        if needed_from > self.filled {
            self.write_round(&[], counters).unwrap_or_else(|error| self.fail(&error));
        } else if needed_from > self.handed {
            self.hand_over();
            self.turn += 1;
        }
    }
}
