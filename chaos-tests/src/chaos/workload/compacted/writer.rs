//! Writes values and tombstones in bursts, each of which becomes a batch with one of the codecs.
//!
//! A few hot keys change all the time. Cold keys change rarely, and are not used again once they are deleted, so that
//! an error in compaction remains visible until the end of the run.

use std::time::Duration;

use quorate::{Client, Compression, Producer, ProducerRecord, TopicName, partition_of_key};
use quorate_faulty_vfs::SplitMix64;
use tokio::task::JoinSet;

use super::{Choices, key_of};
use crate::{
    chaos::workload::{Process, outcome, relaxed},
    history::{Call, Keyed, KeyedCall, Outcome},
};

/// Longer than any outage, so that every write gets a known offset.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(600);
const LINGER: Duration = Duration::from_millis(1);
const PACE: Duration = Duration::from_millis(120);
const HOT_KEYS: u64 = 6;
/// The number of cold keys with a value. It exceeds the keys of one round.
const COLD_KEYS: usize = 120;
/// The maximum number of records of a burst. The first one has `COLD_KEYS`, as has one in `LONG_ONCE_IN`.
const BURST_MAX: u64 = 12;
const LONG_ONCE_IN: u64 = 30;
/// The number of records without an outcome at which bursts are skipped.
const IN_FLIGHT_MAX: usize = 500;
/// The number of keys that are written and deleted last.
const LAST_KEYS: u64 = 8;
/// The maximum padding of short and of long values, in bytes.
const SHORT_PADDING_MAX: u64 = 30;
const LONG_PADDING_MAX: u64 = 6_000;

pub(super) struct Writer {
    process: Process,
    choices: Choices,
    /// One for each codec. The first does not compress.
    producers: Vec<Producer>,
    random: SplitMix64,
    /// The cold keys that have a value.
    cold: Vec<u64>,
    next_key: u64,
    next_number: u64,
    deliveries: JoinSet<()>,
}

impl Writer {
    pub(super) async fn new(
        process: Process,
        client: &Client,
        topic: &TopicName,
        choices: Choices,
    ) -> Result<Self, String> {
        let mut producers = Vec::new();
        for codec in [Compression::None, Compression::Lz4, Compression::Zstd] {
            let builder = client.producer(topic).compression(codec).linger(LINGER).delivery_timeout(DELIVERY_TIMEOUT);
            producers.push(builder.build().await.map_err(|error| error.to_string())?);
        }
        let random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
        let cold = Vec::new();
        let deliveries = JoinSet::new();
        Ok(Self { process, choices, producers, random, cold, next_key: HOT_KEYS, next_number: 0, deliveries })
    }

    pub(super) async fn run(mut self) {
        for _ in 0..COLD_KEYS {
            let key = self.add_cold_key();
            self.send(0, key, false).await;
        }
        while self.process.pause(relaxed(PACE)).await {
            while self.deliveries.try_join_next().is_some() {}
            if self.deliveries.len() < IN_FLIGHT_MAX {
                self.send_burst().await;
            }
        }
        while self.deliveries.join_next().await.is_some() {}
        // These values are still in the journals at the forced pass, and their tombstones leave a gap at the end.
        for is_tombstone in [false, true] {
            for key in self.next_key..self.next_key + LAST_KEYS {
                self.send(0, key, is_tombstone).await;
            }
            while self.deliveries.join_next().await.is_some() {}
        }
    }

    fn add_cold_key(&mut self) -> u64 {
        self.cold.push(self.next_key);
        self.next_key += 1;
        self.next_key - 1
    }

    async fn send_burst(&mut self) {
        let producer = self.random.below(self.producers.len() as u64) as usize;
        let is_long = self.random.chance(1, LONG_ONCE_IN);
        for _ in 0..if is_long { COLD_KEYS as u64 } else { 1 + self.random.below(BURST_MAX) } {
            let at = self.random.below(self.cold.len() as u64) as usize;
            let (key, is_tombstone) = match self.random.below(4) {
                0 | 1 if !is_long => (self.random.below(HOT_KEYS), self.random.chance(1, 8)),
                2 => (self.cold[at], false),
                _ if self.cold.len() < COLD_KEYS => (self.add_cold_key(), false),
                _ => (self.cold.swap_remove(at), true),
            };
            self.send(producer, key, is_tombstone).await;
        }
    }

    async fn send(&mut self, producer: usize, key: u64, is_tombstone: bool) {
        let padding_max = if self.choices.has_long_values { LONG_PADDING_MAX } else { SHORT_PADDING_MAX };
        let padding = (!is_tombstone).then(|| self.random.below(padding_max) as usize);
        let keyed = Keyed { key, number: self.next_number, padding };
        self.next_number += 1;
        let record = keyed.encode();
        let index = partition_of_key(record.key.as_deref().unwrap_or_default(), self.choices.partitions);
        let recorder = self.process.recorder.clone();
        let call = move |outcome| Call::Keyed(KeyedCall::Write { record: keyed, outcome });
        let begun = recorder.begin(self.process.number, key_of(index), call(Outcome::unseen()));
        let sent = self.producers[producer].send(ProducerRecord { partition: Some(index), record }).await;
        self.deliveries.spawn(async move {
            let ended = async { sent?.await }.await;
            recorder.end(begun, call(outcome(ended)));
        });
    }
}
