//! Compares what was read from a mirror with its source. No I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};

use bytes::Bytes;
use quorate::Record;
use quorate_fake_kafka::CommittedRecord;

/// The beginning of the values that are written to the mirror itself.
pub(super) const LOCAL: &str = "local";

/// One version of a partition's history. A truncation begins another.
#[derive(Clone, Debug, Default)]
pub(super) struct Lineage {
    /// All records that were committed in it, by offset.
    pub(super) records: BTreeMap<u64, CommittedRecord>,
    /// Its last stable offset.
    pub(super) end: u64,
}

/// What is true of a partition in the source, at some time after a read of its mirror.
#[derive(Clone, Debug, Default)]
pub(super) struct Truth {
    pub(super) current: Lineage,
    /// The partition before it was truncated. A mirror may have either lineage, but no mix.
    pub(super) truncated: Option<Lineage>,
    /// The offsets of the records that the source still has.
    pub(super) retained: BTreeSet<u64>,
    /// The offset from which the mirror must not delete records.
    pub(super) log_start: u64,
    pub(super) is_compacted: bool,
    pub(super) expires_tombstones: bool,
}

/// A record of the mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Found {
    pub(super) offset: u64,
    pub(super) record: Record,
    /// `None` if the client does not show the type of timestamps.
    pub(super) is_log_append_time: Option<bool>,
}

/// All records that a mirror has in a range of offsets.
#[derive(Clone, Debug, Default)]
pub(super) struct Read {
    pub(super) offsets: Range<u64>,
    pub(super) records: Vec<Found>,
    /// True if the range begins at the log start, so that the mirror has no earlier records.
    pub(super) is_from_start: bool,
    /// True if the mirror has no later records.
    pub(super) is_to_end: bool,
}

impl Found {
    pub(super) fn is_local(&self) -> bool {
        self.record.value.as_ref().is_some_and(|value| value.starts_with(LOCAL.as_bytes()))
    }
}

impl Truth {
    /// Checks a read against the lineage that it fits.
    pub(super) fn check(&self, read: &Read) -> Result<(), String> {
        self.check_current(read).or_else(|violation| match &self.truncated {
            Some(truncated) => self
                .check_lineage(read, truncated)
                .map_err(|other| format!("{violation}; compared with the source before its truncation, {other}")),
            None => Err(violation),
        })
    }

    /// Checks a read against the lineage that the source has now.
    pub(super) fn check_current(&self, read: &Read) -> Result<(), String> {
        self.check_lineage(read, &self.current)
    }

    fn check_lineage(&self, read: &Read, lineage: &Lineage) -> Result<(), String> {
        if let Some(pair) = read.records.windows(2).find(|pair| pair[0].offset >= pair[1].offset) {
            return Err(format!("offset {} was read after offset {}", pair[1].offset, pair[0].offset));
        }
        let (copied, local) = read.records.split_at(read.records.iter().take_while(|found| !found.is_local()).count());
        if let Some((first, late)) = local.first().zip(local.iter().find(|found| !found.is_local())) {
            return Err(format!(
                "offset {} was mirrored after the local write at offset {}",
                late.offset, first.offset
            ));
        }
        for Found { offset, record, is_log_append_time } in copied {
            let Some(original) = lineage.records.get(offset) else {
                return Err(format!("the record at offset {offset} is not committed in the source: {record:?}"));
            };
            if original.record != *record || is_log_append_time.is_some_and(|is| is != original.is_log_append_time) {
                return Err(format!("offset {offset} has {record:?}, but the source has {original:?}"));
            }
        }
        let start = if read.is_from_start { read.offsets.start.min(self.log_start) } else { read.offsets.start };
        let end = local.first().map_or(read.offsets.end, |first| first.offset).max(start);
        if end > lineage.end.max(read.offsets.start) {
            return Err(format!(
                "offsets up to {end} were skipped, but the source is stable only up to {}",
                lineage.end
            ));
        }
        let present: BTreeSet<u64> = copied.iter().map(|found| found.offset).collect();
        for (offset, original) in lineage.records.range(start..end).filter(|(offset, _)| !present.contains(offset)) {
            // The mirror can compact a record away only if it has the later one.
            let limit = if read.is_to_end && self.retained.contains(offset) { end } else { u64::MAX };
            let mut later = lineage.records.range(offset + 1..limit);
            let has_expired = self.expires_tombstones && original.record.value.is_none();
            if !(self.is_compacted && (has_expired || later.any(|(_, other)| other.record.key == original.record.key)))
            {
                return Err(format!("the committed record at offset {offset} is missing"));
            }
        }
        Ok(())
    }

    /// Checks that a complete copy of a compacted partition has the same last value for each key.
    pub(super) fn check_table(&self, read: &Read) -> Result<(), String> {
        let copied = read.records.iter().filter(|found| !found.is_local() && found.offset >= self.log_start);
        let copied = table(copied.map(|found| &found.record));
        let retained = self.retained.iter().filter_map(|offset| self.current.records.get(offset));
        let original = table(retained.map(|found| &found.record));
        match copied.keys().chain(original.keys()).find(|key| copied.get(*key) != original.get(*key)) {
            Some(key) => Err(format!("{key:?} has {:?}, but {:?} in the source", copied.get(key), original.get(key))),
            None => Ok(()),
        }
    }
}

fn table<'a>(records: impl Iterator<Item = &'a Record>) -> BTreeMap<&'a Option<Bytes>, &'a Option<Bytes>> {
    let mut table: BTreeMap<_, _> = records.map(|record| (&record.key, &record.value)).collect();
    table.retain(|_, value| value.is_some());
    table
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(value: &str) -> Record {
        Record::new(value.to_owned(), 1).with_key(value[..1].to_owned())
    }

    fn lineage(records: &[(u64, &str)]) -> Lineage {
        let committed = |(offset, value): &(u64, &str)| {
            (*offset, CommittedRecord { offset: *offset, record: record(value), is_log_append_time: false })
        };
        Lineage { records: records.iter().map(committed).collect(), end: 5 }
    }

    fn truth() -> Truth {
        Truth { current: lineage(&[(0, "a1"), (2, "b1"), (4, "a2")]), retained: [0, 2, 4].into(), ..Truth::default() }
    }

    fn violation(truth: &Truth, offsets: Range<u64>, records: &[(u64, &str)]) -> String {
        let found =
            |(offset, value): &(u64, &str)| Found { offset: *offset, record: record(value), is_log_append_time: None };
        let read = Read { offsets, records: records.iter().map(found).collect(), is_from_start: true, is_to_end: true };
        truth.check(&read).err().unwrap_or_default()
    }

    #[test]
    fn a_mirror_must_be_a_prefix_of_its_source_that_only_local_writes_follow() {
        let violation = |offsets, records: &[_]| violation(&truth(), offsets, records);
        assert_eq!(violation(0..4, &[(0, "a1"), (2, "b1"), (3, LOCAL)]), "");
        assert!(violation(0..3, &[(0, "a1"), (1, LOCAL), (2, "b1")]).contains("after the local write"));
        assert!(violation(0..2, &[(0, "a1"), (1, "c1")]).contains("is not committed"));
        assert!(violation(0..1, &[(0, "a2")]).contains("but the source has"));
        assert!(violation(0..1, &[(0, "a1"), (0, "a1")]).contains("was read after"));
        assert!(violation(0..3, &[(0, "a1")]).contains("offset 2 is missing"));
        assert!(violation(2..3, &[(2, "b1")]).contains("offset 0 is missing"));
        assert!(violation(0..6, &[(0, "a1"), (2, "b1"), (4, "a2")]).contains("were skipped"));
    }

    #[test]
    fn compaction_excuses_only_a_record_with_a_successor() {
        let truth = Truth { is_compacted: true, ..truth() };
        assert_eq!(violation(&truth, 0..5, &[(2, "b1"), (4, "a2")]), "");
        assert!(violation(&truth, 0..3, &[(2, "b1")]).contains("offset 0 is missing"));
        assert!(violation(&truth, 0..5, &[(4, "a2")]).contains("offset 2 is missing"));
    }

    #[test]
    fn a_mirror_must_not_mix_the_records_from_before_and_after_a_truncation() {
        let truth = Truth { truncated: Some(lineage(&[(0, "a1"), (2, "c1")])), ..truth() };
        assert_eq!(violation(&truth, 0..3, &[(0, "a1"), (2, "c1")]), "");
        assert!(violation(&truth, 0..5, &[(0, "a1"), (2, "c1"), (4, "a2")]).contains("before its truncation"));
    }
}
