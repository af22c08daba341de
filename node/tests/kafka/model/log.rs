//! The model: what a partition holds, and what each kind of read returns.

use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Committed,
    Open,
    Aborted,
}

#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) offset: u64,
    pub(super) key: &'static str,
    pub(super) value: Option<String>,
    pub(super) timestamp_ms: i64,
    pub(super) state: State,
}

/// The offset and the value of a record.
pub(super) type Seen = (u64, Option<String>);

impl Entry {
    pub(super) fn seen(&self) -> Seen {
        (self.offset, self.value.clone())
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Log {
    pub(super) entries: Vec<Entry>,
    pub(super) start: u64,
    pub(super) end: u64,
}

impl Log {
    pub(super) fn stable_end(&self) -> u64 {
        self.entries.iter().find(|entry| entry.state == State::Open).map_or(self.end, |entry| entry.offset)
    }

    pub(super) fn committed(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter().filter(|entry| entry.state == State::Committed)
    }

    /// The records that a consumer gets from an offset on.
    pub(super) fn readable(&self, from: u64) -> Vec<Seen> {
        self.committed().filter(|entry| (from..self.stable_end()).contains(&entry.offset)).map(Entry::seen).collect()
    }

    /// Returns true if a committed record follows an open one, among those of a key or among all.
    pub(super) fn holds_back(&self, key: Option<&str>) -> bool {
        let states =
            self.entries.iter().filter(|entry| key.is_none_or(|key| key == entry.key)).map(|entry| entry.state);
        states.skip_while(|state| *state != State::Open).any(|state| state == State::Committed)
    }

    pub(super) fn latest(&self) -> BTreeMap<&'static str, &Entry> {
        self.committed().map(|entry| (entry.key, entry)).collect()
    }

    pub(super) fn end_transaction(&mut self, outcome: State) {
        // The marker.
        self.end += u64::from(self.stable_end() < self.end);
        self.entries.iter_mut().filter(|entry| entry.state == State::Open).for_each(|entry| entry.state = outcome);
    }

    pub(super) fn trim(&mut self, before: u64) {
        self.start = before;
        self.entries.retain(|entry| entry.offset >= before);
    }

    pub(super) fn compact(&mut self, keeps_tombstones: bool) {
        self.entries =
            self.latest().into_values().filter(|entry| keeps_tombstones || entry.value.is_some()).cloned().collect();
        self.entries.sort_by_key(|entry| entry.offset);
    }
}
