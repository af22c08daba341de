//! The counts that a pipe reports.

use std::ops::AddAssign;

use serde::Serialize;

use crate::output::{View, count};

/// The work of a pipe. Each record that was read is transformed, filtered out, or a dead letter.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub(super) struct Counts {
    pub(super) records_read: u64,
    pub(super) records_written: u64,
    pub(super) dead_letters: u64,
    /// Those of the filtered records whose value is not JSON.
    pub(super) not_json: u64,
    pub(super) records_transformed: u64,
    pub(super) records_filtered: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.records_read += other.records_read;
        self.records_written += other.records_written;
        self.dead_letters += other.dead_letters;
        self.not_json += other.not_json;
        self.records_transformed += other.records_transformed;
        self.records_filtered += other.records_filtered;
    }
}

impl View for Counts {
    fn text(&self) -> String {
        let dead = match self.dead_letters {
            0 => String::new(),
            letters => format!(" and {}", count(letters, "dead letter")),
        };
        format!(
            "read {}, committed {}{dead} ({} transformed, {} filtered out)",
            count(self.records_read, "record"),
            count(self.records_written, "result"),
            self.records_transformed,
            self.records_filtered
        )
    }
}
