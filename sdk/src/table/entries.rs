//! The entries of a table, and the choice between partitions that hold the same key. No I/O.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_cluster_config::PartitionIndex;
use quorate_record::Header;

use super::TableChange;
use crate::consumer::ConsumedRecord;

/// An estimate of the memory of an entry besides its contents: the record, its place in the map, and its allocations.
const ENTRY_OVERHEAD_BYTES: usize = size_of::<ConsumedRecord>() + 192;

/// The latest record of each key in each partition, without tombstones.
///
/// Invariants: no list is empty, each has at most one record per partition, and its last record is the visible one.
#[derive(Debug, Default)]
pub(super) struct Entries {
    by_key: BTreeMap<Bytes, Vec<ConsumedRecord>>,
    bytes: usize,
}

impl Entries {
    pub(super) fn get(&self, key: &[u8]) -> Option<&ConsumedRecord> {
        self.by_key.get(key)?.last()
    }

    /// Returns the visible records in the order of their keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = &ConsumedRecord> {
        self.by_key.values().filter_map(|records| records.last())
    }

    pub(super) fn len(&self) -> usize {
        self.by_key.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Applies the next record of a partition. A record without a key has no effect.
    pub(super) fn apply(&mut self, mut consumed: ConsumedRecord) -> Option<TableChange> {
        // The decoded parts would keep the whole response in memory.
        let record = &mut consumed.record;
        let header_values = record.headers.iter_mut().map(|header| &mut header.value);
        for part in [&mut record.key, &mut record.value].into_iter().chain(header_values).flatten() {
            *part = Bytes::copy_from_slice(part);
        }
        self.set(record.key.clone()?, consumed.partition, consumed.record.value.is_some().then_some(consumed))
    }

    /// Replaces the records of a partition with `loaded`, and passes each visible difference to `changed`.
    pub(super) fn replace(&mut self, partition: PartitionIndex, loaded: Self, mut changed: impl FnMut(TableChange)) {
        let is_gone = |(key, records): &(&Bytes, &Vec<ConsumedRecord>)| {
            records.iter().any(|record| record.partition == partition) && !loaded.by_key.contains_key(*key)
        };
        let gone: Vec<_> = self.by_key.iter().filter(is_gone).map(|(key, _)| (key.clone(), None)).collect();
        let present = loaded.by_key.into_iter().map(|(key, mut records)| (key, records.pop()));
        gone.into_iter()
            .chain(present)
            .filter_map(|(key, record)| self.set(key, partition, record))
            .for_each(&mut changed);
    }

    /// Sets or removes the record of a key in one partition. Returns the change of the visible record, if any.
    fn set(&mut self, key: Bytes, partition: PartitionIndex, record: Option<ConsumedRecord>) -> Option<TableChange> {
        let records = self.by_key.entry(key.clone()).or_default();
        let previous = records.last().cloned();
        if let Some(index) = records.iter().position(|record| record.partition == partition) {
            self.bytes -= size(&records.remove(index));
        }
        if let Some(record) = record {
            self.bytes += size(&record);
            records.reserve_exact(1);
            records.push(record);
            records.sort_by_key(|record| (record.record.timestamp_ms, record.partition));
        }
        let entry = records.last().cloned();
        if entry.is_none() {
            self.by_key.remove(&key);
        }
        (entry != previous).then_some(TableChange { key, entry, previous })
    }
}

/// Returns an estimate of the memory of an entry, in bytes.
pub(super) fn size(ConsumedRecord { record, .. }: &ConsumedRecord) -> usize {
    let length = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
    let headers = record.headers.iter().map(|header| size_of::<Header>() + header.key.len() + length(&header.value));
    // The map keeps the key of the first record.
    ENTRY_OVERHEAD_BYTES + 2 * length(&record.key) + length(&record.value) + headers.sum::<usize>()
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::Arc;

    use quorate_cluster_config::{PartitionId, TopicId};
    use quorate_record::Record;

    use super::*;

    #[test]
    fn an_entry_does_not_keep_its_response_and_a_delete_releases_its_memory() {
        let response = Bytes::from(vec![7; 100]);
        let part = |at: usize| response.slice(at..at + 4);
        let consumed = |record| {
            let topic = Arc::new("orders".parse().unwrap());
            let id = PartitionId { topic: TopicId(1), index: 0 };
            ConsumedRecord { topic, partition: 0, offset: 0, record, id }
        };
        let mut entries = Entries::default();
        entries.apply(consumed(Record::new(part(0), 0).with_key(part(4)).with_header("header", part(8))));
        assert!(response.is_unique());
        assert!(entries.bytes() > 12);
        entries.apply(consumed(crate::tombstone(part(4))));
        assert_eq!((entries.len(), entries.bytes()), (0, 0));
    }
}
