//! What a restored cluster must have in common with its original.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use quorate::{Client, Isolation, Name, Position, Record, TopicName};

use super::clients::{ABORTED, Covered, GROUP, MIRROR, PLAIN, Seen, TIERED, text, topic};
use crate::chaos::{
    cluster::topic_name,
    options::{COMPACTED, EVENTS, LEDGER},
};
use crate::history::Keyed;

const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The number of keys that are read through the index.
const KEYS_READ: usize = 4;

/// Records by partition and offset.
pub(super) type Records = BTreeMap<(u32, u64), Record>;

/// The contents of a cluster.
#[derive(Debug)]
pub(super) struct Contents {
    /// All records of each topic. Aborted ones are included, except in the ledger, from which compaction removes them.
    pub(super) topics: BTreeMap<TopicName, Records>,
    /// The log start offset of each partition, after it was read.
    starts: BTreeMap<(TopicName, u32), u64>,
    /// The committed records of [`TIERED`] and [`MIRROR`].
    pub(super) committed: [Records; 2],
    group_offset: u64,
    plain_end: u64,
    /// The ID of the history of [`PLAIN`].
    history: u64,
}

async fn read(client: &Client, name: &TopicName, isolation: Isolation) -> Result<Records, String> {
    let mut records = Records::new();
    let mut last_error = String::new();
    let all = async {
        let mut consumer = client.consumer(name).from(Position::First).isolation(isolation).build().await?;
        let ends = consumer.end_offsets().await?;
        while ends.iter().any(|(partition, end)| consumer.position(*partition).unwrap_or(0) < *end) {
            match consumer.poll(Duration::from_millis(200)).await {
                Ok(read) => records.extend(read.into_iter().map(|read| ((read.partition, read.offset), read.record))),
                Err(error) => last_error = error.to_string(),
            }
        }
        Ok::<_, quorate::Error>(())
    };
    let kind = if name.to_string() == TIERED { "the tiered topic" } else { "topic" };
    match tokio::time::timeout(READ_TIMEOUT, all).await {
        Ok(read) => read.map(|()| records).map_err(|error| format!("{kind} {name} cannot be read: {error}")),
        Err(_) => Err(format!("{kind} {name} cannot be read after {:?}: {last_error}", records.keys().last())),
    }
}

/// The last value of each key of a compacted topic.
fn table(records: &Records) -> BTreeMap<&Option<Bytes>, &Option<Bytes>> {
    let mut table: BTreeMap<_, _> = records.values().map(|record| (&record.key, &record.value)).collect();
    table.retain(|_, value| value.is_some());
    table
}

impl Contents {
    pub(super) async fn of(client: &Client, names: &[TopicName]) -> Result<Self, String> {
        let mut topics = BTreeMap::new();
        let mut starts = BTreeMap::new();
        let plain = topic(PLAIN)?;
        for name in names {
            let isolation = if *name == topic_name(LEDGER)? { Isolation::Committed } else { Isolation::Uncommitted };
            topics.insert(name.clone(), read(client, name, isolation).await?);
            let first = client.consumer(name).from(Position::First).build().await.map_err(text)?;
            starts.extend((0..).map_while(|index| Some(((name.clone(), index), first.position(index)?))));
        }
        let committed = async |name| read(client, &topic(name)?, Isolation::Committed).await;
        let group = client.group(&Name::parse(GROUP).map_err(text)?).await.ok();
        Ok(Self {
            committed: [committed(TIERED).await?, committed(MIRROR).await?],
            group_offset: group
                .iter()
                .flat_map(|group| &group.committed)
                .map(|(_, committed)| committed.offset)
                .max()
                .unwrap_or(0),
            plain_end: topics.get(&plain).and_then(|records| records.keys().last()).map_or(0, |(_, last)| last + 1),
            history: client.timeline(&client.topic(&plain).await.map_err(text)?).await.map_err(text)?.id(),
            topics,
            starts,
        })
    }

    /// Checks what holds in the original and in each whole point. The `covered` writes must be there.
    pub(super) fn check_whole(&self, seen: &Seen, covered: Covered) -> Result<(), String> {
        let Covered { committed, plain_end } = covered;
        let [tiered, mirror] = self.committed.each_ref().map(|records| records.values().collect::<Vec<_>>());
        let label =
            |record: &Record| String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).replace("00", "");
        if let Some(lost) = seen.committed[..committed].iter().find(|record| !tiered.contains(record)) {
            return Err(format!("the tiered topic lacks the acknowledged record {}", label(lost)));
        }
        if self.plain_end < plain_end {
            return Err(format!("{PLAIN} lacks the acknowledged record at offset {}", plain_end - 1));
        }
        if tiered != mirror {
            return Err(format!(
                "a transaction is torn: its topics have {} and {} records",
                tiered.len(),
                mirror.len()
            ));
        }
        Ok(())
    }

    /// Checks what also holds in a partial point.
    pub(super) fn check(&self) -> Result<(), String> {
        let is_aborted =
            |record: &Record| record.value.as_ref().is_some_and(|value| value.starts_with(ABORTED.as_bytes()));
        if let Some((at, _)) = self.committed.iter().flatten().find(|(_, record)| is_aborted(record)) {
            return Err(format!("an aborted record is visible at {at:?}"));
        }
        if self.group_offset > self.plain_end {
            return Err(format!("a group is ahead of its records: {} of {}", self.group_offset, self.plain_end));
        }
        Ok(())
    }

    /// Checks that the positions of the original are valid up to the restored end, and no further.
    pub(super) async fn check_timeline(&self, client: &Client, original: &Self) -> Result<(), String> {
        let timeline = client.timeline(&client.topic(&topic(PLAIN)?).await.map_err(text)?).await.map_err(text)?;
        match [self.plain_end, self.plain_end + 1].map(|end| timeline.contains(original.history, 0, end)) {
            [true, false] => Ok(()),
            _ => Err(format!("{PLAIN} was restored up to offset {}, but has {timeline:?}", self.plain_end)),
        }
    }

    /// Checks the compacted topic against the `writes` up to the ends of its partitions, and reads of keys against a
    /// scan.
    pub(super) async fn check_keys(&self, client: &Client, writes: &[(u32, Option<u64>, Keyed)]) -> Result<(), String> {
        let compacted = topic_name(COMPACTED)?;
        let events = topic_name(EVENTS)?;
        if let Some(records) = self.topics.get(&compacted) {
            let consumer = client.consumer(&compacted).build().await.map_err(text)?;
            let ends = consumer.end_offsets().await.map_err(text)?;
            let mut acknowledged: Vec<_> = writes
                .iter()
                .filter_map(|(partition, offset, record)| Some((*partition, (*offset)?, *record)))
                .collect();
            acknowledged.retain(|(partition, offset, _)| {
                self.starts.get(&(compacted.clone(), *partition)) <= Some(offset) && Some(offset) < ends.get(partition)
            });
            acknowledged.sort_by_key(|(_, offset, _)| *offset);
            let expected: BTreeMap<_, _> = acknowledged
                .into_iter()
                .map(|(partition, offset, record)| ((partition, record.key), (offset, record)))
                .collect();
            let decoded = records.iter().filter_map(|(at, record)| Some((at, Keyed::decode(record)?)));
            let found: BTreeMap<_, _> =
                decoded.map(|((partition, offset), record)| ((*partition, record.key), (*offset, record))).collect();
            for (key, (offset, record)) in expected {
                let mut unknown = writes
                    .iter()
                    .filter(|(_, offset, other)| offset.is_none() && other.key == record.key)
                    .map(|(.., other)| *other);
                let is_right = match found.get(&key) {
                    Some(last) => *last == (offset, record) || last.0 > offset && unknown.any(|other| other == last.1),
                    None => record.is_tombstone() || unknown.any(Keyed::is_tombstone),
                };
                if !is_right {
                    return Err(format!(
                        "the compacted topic has {:?} instead of {record} at offset {offset}",
                        found.get(&key)
                    ));
                }
            }
        }
        let Some(records) = self.topics.get(&events) else { return Ok(()) };
        let scanned = read(client, &events, Isolation::Committed).await?;
        for key in table(records).into_keys().flatten().take(KEYS_READ) {
            let history = client.key(&events, key.clone()).read().await.map_err(text)?;
            if !history
                .records
                .iter()
                .map(|read| &read.record)
                .eq(scanned.values().filter(|record| record.key.as_ref() == Some(key)))
            {
                return Err(format!("a read of the key {key:?} differs from a scan"));
            }
        }
        Ok(())
    }

    /// Checks that each partition is a prefix of the original, or equal to it, as far as both still have it.
    pub(super) fn check_against(&self, original: &Self, is_equal: bool) -> Result<(), String> {
        let compacted = topic_name(COMPACTED)?;
        let ledger = topic_name(LEDGER)?;
        for (name, restored) in &self.topics {
            let start = |partition: u32| {
                [self, original]
                    .map(|of| of.starts.get(&(name.clone(), partition)).copied())
                    .into_iter()
                    .max()
                    .flatten()
            };
            let retained = |records: &Records| -> Records {
                let kept = records.iter().filter(|((partition, offset), _)| start(*partition) <= Some(*offset));
                kept.map(|(at, record)| (*at, record.clone())).collect()
            };
            let restored = retained(restored);
            let original = original.topics.get(name).map(retained).unwrap_or_default();
            // It no longer has the records of earlier points, for which there is `check_keys`.
            if *name == compacted {
                if is_equal && table(&restored) != table(&original) {
                    return Err(format!("the compacted topic {name} differs from the original"));
                }
                continue;
            }
            let ends: BTreeMap<_, _> = restored.keys().copied().collect();
            // An earlier point aborts transactions that the original has committed.
            let is_needed =
                |(partition, offset): &&(u32, u64)| is_equal || *name != ledger && ends.get(partition) >= Some(offset);
            let mut compared = restored.keys().chain(original.keys().filter(is_needed));
            if let Some(at) = compared.find(|at| restored.get(at) != original.get(at)) {
                return Err(format!("topic {name} differs from the original at partition and offset {at:?}"));
            }
        }
        // Only the compacted topic has a retention that can have passed.
        let is_shorter =
            |(at, start): &(&(TopicName, u32), &u64)| at.0 != compacted && original.starts.get(at) < Some(start);
        self.starts
            .iter()
            .find(is_shorter)
            .map_or(Ok(()), |(at, start)| Err(format!("{at:?} begins only at offset {start}")))
    }
}
