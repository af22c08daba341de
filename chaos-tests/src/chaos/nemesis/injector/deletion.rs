//! Deletes records, as users may do at any time. A replica that lacks the deleted records then needs a snapshot.

use std::{
    collections::BTreeMap,
    ops::Range,
    path::Path,
    time::{Duration, Instant},
};

use futures::future::join_all;
use quorate::{Client, OffsetQuery, Producer, ProducerRecord, Record};
use tokio::time::sleep;

use super::{Injector, PAUSE};
use crate::{
    chaos::{
        cluster::{partitions, topic_name},
        options::{SEGMENT_BYTES, TRIMMED},
        replica_logs::{log_directory, segment_files, segment_number},
        workload::{FAULTS, outcome},
    },
    harness::Node,
    history::{Call, Outcome, PartitionKey, Recorder, Value},
};

/// The shares of a partition's records that may be deleted, in percent.
const PERCENT: [u64; 3] = [50, 90, 100];
/// Written to a partition so that its logs seal their current segments. Twice a segment, since the last one may be new
/// and empty.
const FILL_BYTES: u64 = 2 * SEGMENT_BYTES;
/// Timeout for the nodes to remove deleted segments. After that, the fault is skipped.
const GIVEN_UP_MAX: Duration = Duration::from_secs(8);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);

impl Injector<'_> {
    /// Deletes records of a partition.
    pub(super) async fn trim(&mut self, choice: u64) -> Result<(), String> {
        let all: Vec<PartitionKey> = deleted_from().collect();
        let percent = PERCENT[(choice >> 8) as usize % PERCENT.len()];
        let admin = self.admin.clone();
        let recorder = self.recorder;
        self.meanwhile(trim(&admin, recorder, all[choice as usize % all.len()], percent)).await
    }

    /// Makes the other nodes remove entries that a node that is cut off has not received yet. Writes enough to seal the
    /// current segments, deletes all records, and waits until the other nodes have removed these segments.
    pub(super) async fn outrun(&mut self, node: u64) -> Result<(), String> {
        let admin = self.admin.clone();
        let recorder = self.recorder;
        let topic = topic_name(TRIMMED)?;
        let info = self.meanwhile(admin.topic(&topic)).await.map_err(|error| error.to_string())?;
        // The current last segment, by log.
        let mut concerned = Vec::new();
        let mut last = BTreeMap::new();
        for partition in &info.partitions {
            let (of_node, others): (Vec<_>, Vec<_>) =
                partition.replicas.iter().partition(|replica| replica.node.0 == node);
            if of_node.is_empty() {
                continue;
            }
            concerned.push(PartitionKey { topic: TRIMMED, index: partition.index });
            for replica in others {
                let of = self.cluster.nodes.get(replica.node.0 as usize - 1).ok_or("unknown node")?;
                let log = log_directory(&of.data_dir, replica.id);
                let (_, end) = segments(of, &log).ok_or_else(|| format!("{} has no segments", log.display()))?;
                last.insert(log, (replica.node.0 as usize - 1, end));
            }
        }
        if concerned.is_empty() {
            return Err(format!("node {node} has no replica of a topic whose records may be deleted"));
        }
        let built = self.meanwhile(admin.producer(&topic).delivery_timeout(DELIVERY_TIMEOUT).build()).await;
        let producer = built.map_err(|error| error.to_string())?;
        let count = FILL_BYTES / Value::LONG_BYTES + 1;
        let first = self.written;
        self.written += count * concerned.len() as u64;
        let work = (0..).zip(concerned).map(async |(at, partition)| {
            let records = first + at * count..first + (at + 1) * count;
            fill(&producer, recorder, partition, records).await?;
            trim(&admin, recorder, partition, 100).await
        });
        let done = self.meanwhile(join_all(work)).await;
        done.into_iter().collect::<Result<(), String>>()?;
        let deadline = Instant::now() + GIVEN_UP_MAX;
        let has_kept = |nodes: &[Node], log: &Path, (at, end): (usize, u64)| {
            segments(&nodes[at], log).is_some_and(|(first, _)| first <= end)
        };
        while let Some((log, (_, end))) = last.iter().find(|(log, last)| has_kept(&self.cluster.nodes, log, **last)) {
            if Instant::now() >= deadline {
                return Err(format!("{} still has segment {end}, which was deleted", log.display()));
            }
            self.meanwhile(sleep(PAUSE)).await;
        }
        Ok(())
    }
}

fn deleted_from() -> impl Iterator<Item = PartitionKey> {
    partitions().filter(|partition| partition.topic == TRIMMED)
}

/// The numbers of a log's first and last segment, if there are any.
fn segments(node: &Node, log: &Path) -> Option<(u64, u64)> {
    let files = segment_files(&*node.files(), log).ok()?;
    Some((segment_number(files.first()?)?, segment_number(files.last()?)?))
}

/// Writes long records and notes them in the history.
async fn fill(
    producer: &Producer,
    recorder: &Recorder,
    partition: PartitionKey,
    records: Range<u64>,
) -> Result<(), String> {
    let mut sent = Vec::new();
    for record in records {
        let value = Value::long(FAULTS, record);
        let call = move |outcome| Call::Send { number: value.number, outcome };
        let begun = recorder.begin(FAULTS, partition, call(Outcome::unseen()));
        let record = ProducerRecord { partition: Some(partition.index), record: Record::new(value.encode(), 0) };
        sent.push((begun, call, producer.send(record).await));
    }
    let mut failure = None;
    for (begun, call, delivery) in sent {
        let ended = match delivery {
            Ok(delivery) => delivery.await,
            Err(error) => Err(error),
        };
        failure = ended.as_ref().err().map(ToString::to_string).or(failure);
        recorder.end(begun, call(outcome(ended)));
    }
    failure.map_or(Ok(()), Err)
}

/// Deletes records and notes the outcome in the history.
pub(in crate::chaos) async fn trim(
    admin: &Client,
    recorder: &Recorder,
    partition: PartitionKey,
    percent: u64,
) -> Result<(), String> {
    let topic = topic_name(partition.topic)?;
    let offset = async |query| admin.offset(&topic, partition.index, query).await.map_err(|error| error.to_string());
    let start = offset(OffsetQuery::First).await?;
    let end = offset(OffsetQuery::Last).await?;
    let before = start + end.saturating_sub(start) * percent / 100;
    let begun = recorder.begin(FAULTS, partition, Call::Trim { before, outcome: Outcome::unseen() });
    let (outcome, failure) = match admin.trim(&topic, partition.index, before).await {
        Ok(log_start) => (Outcome::Ok(log_start), None),
        Err(error) if error.has_no_side_effects() => (Outcome::Fail(error.to_string()), Some(error.to_string())),
        Err(error) => (Outcome::Info(error.to_string()), Some(error.to_string())),
    };
    recorder.end(begun, Call::Trim { before, outcome });
    failure.map_or(Ok(()), Err)
}
