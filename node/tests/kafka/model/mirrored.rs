//! The operations of a copier.

use quorate::{PartitionId, Record, partition_of_key};
use rand::RngExt;

use super::{
    KEYS, Run,
    log::{Entry, State},
};
use crate::mirrors;

/// A gap that takes several entries, and ends the segment.
const FAR: u64 = 5 << 30;

impl Run {
    /// Appends a record after each of these gaps but the last, and reports the log start offset of the source.
    pub(super) async fn copy_with_gaps(&mut self, partition: u32, gaps: &[u64], source_start: u64) {
        let keys = KEYS.into_iter().filter(|key| partition_of_key(key.as_bytes(), self.logs.len() as u32) == partition);
        let keys = Vec::from_iter(keys);
        let mut log = self.logs[partition as usize].clone();
        let from = log.end;
        let follows = self.options.follows_source_retention();
        let is_overtaken = source_start > from;
        let is_accepted = !is_overtaken || follows || log.start == from;
        let mut records = Vec::new();
        log.end = from.max(source_start);
        for (number, gap) in (1..).zip(gaps) {
            log.end += gap;
            if number < gaps.len() {
                let key = keys[self.random.random_range(0..keys.len())];
                let timestamp_ms = self.random.random_range(1..100);
                let value = self.random.random_bool(0.7).then(|| format!("{key}-{partition}-{}", log.end));
                let record = Record { value: value.clone().map(Into::into), ..Record::new("", timestamp_ms) };
                records.push((log.end, record.with_key(key)));
                log.entries.push(Entry { offset: log.end, key, value, timestamp_ms, state: State::Committed });
                log.end += 1;
            }
        }
        if follows || is_overtaken {
            log.trim(source_start.max(log.start));
        }
        println!("copy to {partition}@{from} with gaps {gaps:?} and start {source_start}");
        let id = PartitionId { topic: self.topic.id, index: partition };
        let copied = mirrors::copy(&self.sdk, id, from..log.end, mirrors::batches(records), source_start).await;
        assert_eq!(copied.as_ref().ok(), is_accepted.then_some(&log.start), "{copied:?}");
        if is_accepted {
            self.logs[partition as usize] = log;
        }
    }

    pub(super) async fn copy(&mut self) {
        let partition = self.random.random_range(0..self.topic.config.partitions);
        let count = self.random.random_range(1..8);
        let gaps = Vec::from_iter((0..count).map(|_| [0, 0, 0, 0, 1, 1, 7, FAR][self.random.random_range(0..8)]));
        let log = &self.logs[partition as usize];
        let source_start = match self.random.random_range(0..8) {
            0 => log.end + [1, FAR][self.random.random_range(0..2)],
            1 | 2 => self.random.random_range(log.start..=log.end),
            _ => 0,
        };
        self.copy_with_gaps(partition, &gaps, source_start).await;
        // A long gap seals the segment, so a pass may start on its own.
        self.compact().await;
    }

    pub(super) async fn promote(&mut self) {
        let forked_at = self.random.random_bool(0.5).then(|| self.logs.iter().map(|log| log.end).collect());
        println!("promote: {forked_at:?}");
        mirrors::promote(&self.sdk, &self.topic, forked_at).await;
        self.options = self.sdk.topic_options(&self.topic).await.unwrap();
    }
}
