//! Checks that a healed cluster works again, and measures how long that takes.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use quorate::{Client, OffsetQuery, PartitionIndex, ReplicaRole};
use quorate_testing::simulation::is_simulated;

use super::{
    cluster::{REPLICAS, partitions, topic_name},
    defects::Defects,
    workload::{Workload, groups},
};
use crate::{harness::eventually, history::Recorder};

/// The number of writes that every partition must acknowledge before faults begin, and again after they have ended.
const WARM_WRITES: u64 = 20;

/// The recovery times, measured from the end of all faults.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Recovery {
    /// Until every partition acknowledged writes again.
    pub(super) writable: Duration,
    /// Until every replica had all records that existed when the faults ended.
    pub(super) caught_up: Duration,
}

/// Waits until everything works again while the clients keep running. Anything that does not is reported as a defect.
pub(super) async fn recovered(
    client: &Client,
    topics: &[u32],
    workload: &Workload,
    recorder: &Recorder,
    defects: &Defects,
) -> Recovery {
    let deleted = workload.topics_deleted();
    // The first topic may have been created before the faults ended, so a second one must be deleted, too.
    let churn = async || match workload.topics_deleted().zip(deleted) {
        Some((now, before)) if now < before + 2 => Err(format!("{} of 2 since the faults ended", now - before)),
        _ => Ok(()),
    };
    let within = defects.heal_timeout();
    let (writable, caught_up, churn, kafka) = tokio::join!(
        writable(recorder, None, within),
        caught_up(client, topics, within),
        eventually("a topic is created, read back and deleted", within, churn),
        join_all(workload.kafka_producers().map(|producer| writable(recorder, Some(producer), within)))
    );
    let expect = |done: Result<Duration, String>| {
        done.unwrap_or_else(|why| {
            defects.add(format!("the cluster hangs after all faults were healed: {why}"));
            Duration::ZERO
        })
    };
    expect(churn.map(|((), took)| took));
    // A client that does not resume automatically is a defect, even if all others do.
    for (producer, done) in workload.kafka_producers().zip(kafka) {
        expect(done.map_err(|why| format!("Kafka producer {producer}: {why}")));
    }
    Recovery { writable: expect(writable), caught_up: expect(caught_up) }
}

/// Waits until every partition has acknowledged some new writes, of this producer or of all. At least one of them must
/// begin after this call, because an earlier one may have been committed long ago.
pub(super) async fn writable(recorder: &Recorder, of: Option<u32>, within: Duration) -> Result<Duration, String> {
    let _awaited = recorder.await_writes();
    let before = recorder.acknowledged(of);
    let began_ns = recorder.now_ns();
    let needed = if is_simulated() { 1 } else { WARM_WRITES };
    let acknowledged = async || {
        let now = recorder.acknowledged(of);
        // The compacted topic counts for those who write to it.
        for partition in partitions().chain(before.keys().copied()) {
            let [before, now] = [&before, &now].map(|sends| sends.get(&partition).copied().unwrap_or_default());
            if now.count - before.count < needed {
                return Err(format!("{partition} acknowledged {} writes", now.count - before.count));
            }
            if now.invoked_ns < began_ns {
                return Err(format!("{partition} acknowledged only writes that began earlier"));
            }
        }
        Ok(())
    };
    let waited = eventually("every partition acknowledges writes", within, acknowledged).await;
    waited.map(|((), took)| took)
}

/// Waits until every replica runs and has all records that the logs of its partition hold now.
async fn caught_up(client: &Client, topics: &[u32], within: Duration) -> Result<Duration, String> {
    // The end of the longest log when it was first seen, by topic and partition.
    let mut ends: BTreeMap<(u32, PartitionIndex), u64> = BTreeMap::new();
    let look = async || {
        let mut behind = None;
        for topic in topics.iter().copied() {
            let info = client.topic(&topic_name(topic)?).await.map_err(|error| error.to_string())?;
            for partition in &info.partitions {
                let longest = partition.replicas.iter().map(|replica| replica.log_end_offset).max().unwrap_or_default();
                let end = *ends.entry((topic, partition.index)).or_insert(longest);
                let has = |role, reached| matches!(role, ReplicaRole::Leader | ReplicaRole::Follower) && reached >= end;
                let whole = partition.replicas.iter().filter(|replica| has(replica.role, replica.log_end_offset));
                if partition.replicas.len() != REPLICAS || whole.count() != REPLICAS {
                    behind = Some(format!("{} partition {} ended at {end}: {partition:?}", info.name, partition.index));
                }
            }
        }
        behind.map_or(Ok(()), Err)
    };
    let waited = eventually("every replica has caught up", within, look).await;
    waited.map(|((), took)| took)
}

/// Waits until all consumers have read everything and their groups have committed it. Returns how long the groups took.
pub(super) async fn read_to_the_end(
    client: &Client,
    workload: &Workload,
    recorder: &Recorder,
    defects: &Defects,
) -> Duration {
    let at_end = async || {
        for group in workload.groups() {
            groups::is_at_end(client, group).await?;
        }
        Ok(())
    };
    let at_end = eventually("every group is at the end", defects.heal_timeout(), at_end).await;
    let took = at_end.map(|((), took)| took).unwrap_or_else(|why| {
        defects.add(format!("a consumer group did not reach the end: {why}"));
        Duration::ZERO
    });
    let at_end = async || {
        for (consumer, partition) in workload.consumers() {
            let topic = topic_name(partition.topic)?;
            let end =
                client.offset(&topic, partition.index, OffsetQuery::Last).await.map_err(|error| error.to_string())?;
            let next = recorder.position(consumer, partition);
            if next < end {
                return Err(format!("consumer {consumer} is at offset {next} of {partition}, which ends at {end}"));
            }
        }
        Ok(())
    };
    if let Err(why) = eventually("every consumer is at the end", defects.heal_timeout(), at_end).await {
        defects.add(format!("a consumer did not reach the end: {why}"));
    }
    took
}
