//! Clusters whose CPUs cannot keep up with their clients.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{StreamExt, stream::FuturesOrdered};
use quorate::{Client, Producer, ProducerRecord, Record, TopicName};
use quorate_chaos_tests::{
    harness::{Cluster, NodeKind, until},
    proxy::{self, Link, Rule},
};
use tokio::{task::JoinSet, time::sleep};

use crate::{WITHIN, is_real_time};

const CLIENTS: u64 = 8;
const PARTITIONS: u32 = 6;
/// The batches that a producer has in flight for each partition.
const IN_FLIGHT: usize = 5;
const ALL_IN_FLIGHT: u64 = CLIENTS * PARTITIONS as u64 * IN_FLIGHT as u64;
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The disks are in memory.
const BATCHES_MAX: u64 = 5_000;
const BATCH_BYTES: usize = 32 << 10;

#[derive(Default)]
struct Flood {
    acknowledged: AtomicU64,
    is_over: AtomicBool,
}

async fn flood(producer: Producer, partition: u32, flood: Arc<Flood>) {
    let mut deliveries = FuturesOrdered::new();
    let mut last_offset = None;
    loop {
        while deliveries.len() < IN_FLIGHT && !flood.is_over.load(Relaxed) {
            let record = ProducerRecord { partition: Some(partition), record: Record::new(vec![0; BATCH_BYTES], 0) };
            deliveries.push_back(producer.send(record).await.unwrap());
        }
        let Some(delivered) = deliveries.next().await else { return };
        let offset = Some(delivered.unwrap().offset);
        assert!(offset > last_offset, "{offset:?} follows {last_offset:?}");
        last_offset = offset;
        assert!(flood.acknowledged.fetch_add(1, Relaxed) < BATCHES_MAX, "the flood is not held back");
    }
}

async fn overload(client: &Client) -> Option<String> {
    let conditions = client.conditions().await.unwrap();
    conditions.into_iter().find(|condition| condition.kind == "overloaded").map(|condition| condition.message)
}

/// A cluster that has reported an overload, and the flood that causes it.
struct Flooded {
    cluster: Cluster,
    client: Client,
    busy: TopicName,
    quiet: Producer,
    shared: Arc<Flood>,
    flooding: JoinSet<()>,
    message: String,
}

async fn flooded() -> Flooded {
    let cluster = Cluster::start_with(NodeKind::Simulated, 3, &[("CHAOS_NODE_CPU_WAIT_MICROS", "10000")]).await;
    let client = cluster.client().await;
    let busy = cluster.create_topic(&client, "busy", PARTITIONS).await;
    let quiet = cluster.create_topic(&client, "quiet", 1).await;
    let quiet = client.producer(&quiet).linger(Duration::ZERO).build().await.unwrap();
    // In virtual time, more work takes no longer. Delays stand in for the queues that it would cause.
    let links = (1..=3).flat_map(|from| (1..=3).map(move |to| Link { from, to }));
    cluster.links.install(1, links.map(|link| (link, Rule::Delay(Duration::from_millis(100)))).collect());
    let shared = Arc::<Flood>::default();
    let mut flooding = JoinSet::new();
    for _ in 0..CLIENTS {
        let producer = cluster.client().await.producer(&busy).batch_bytes(1).delivery_timeout(DELIVERY_TIMEOUT);
        let producer = producer.build().await.unwrap();
        (0..PARTITIONS).for_each(|partition| _ = flooding.spawn(flood(producer.clone(), partition, shared.clone())));
    }
    let reported = async || overload(&client).await.ok_or_else(|| "no node is overloaded".to_owned());
    let message = until("a node reports the overload", WITHIN, reported).await;
    Flooded { cluster, client, busy, quiet, shared, flooding, message }
}

async fn record_count(client: &Client, topic: &TopicName) -> u64 {
    client.consumer(topic).build().await.unwrap().end_offsets().await.unwrap().values().sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_waiting_batches_of_clients_that_have_left_are_not_appended() {
    if is_real_time() {
        return;
    }
    let Flooded { cluster, busy, shared, mut flooding, .. } = flooded().await;
    flooding.shutdown().await;
    let links = [1, 2, 3].map(|to| Link { from: proxy::CLIENTS, to });
    cluster.links.reset(&links);
    cluster.links.install(2, links.map(|link| (link, Rule::Drop)).into());
    // The producers must have given up before they can connect again.
    sleep(2 * DELIVERY_TIMEOUT).await;
    cluster.links.heal(2);
    let unacknowledged = record_count(&cluster.client().await, &busy).await - shared.acknowledged.load(Relaxed);
    assert!(unacknowledged < ALL_IN_FLIGHT / 2, "{unacknowledged} of {ALL_IN_FLIGHT} were appended");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quiet_client_overtakes_a_flood_and_the_node_names_its_source() {
    if is_real_time() {
        return;
    }
    let Flooded { cluster: _cluster, client, busy, quiet, shared, flooding, message } = flooded().await;
    assert!(message.contains("its CPUs") && message.contains("from 127.0.0.1, to topic busy"), "{message}");

    // In the order of arrival, all batches in flight would be acknowledged first.
    let mut overtaken_by = Vec::new();
    for _ in 0..9 {
        let before = shared.acknowledged.load(Relaxed);
        quiet.send(Record::new("quiet", 0).into()).await.unwrap().await.unwrap();
        overtaken_by.push(shared.acknowledged.load(Relaxed) - before);
    }
    overtaken_by.sort_unstable();
    // A late thread only adds to a count, so the low ones show the order.
    assert!(overtaken_by[2] < ALL_IN_FLIGHT / 2, "{overtaken_by:?}");

    shared.is_over.store(true, Relaxed);
    flooding.join_all().await;
    assert_eq!(record_count(&client, &busy).await, shared.acknowledged.load(Relaxed));
    until("the overload has ended", WITHIN, async || overload(&client).await.map_or(Ok(()), Err)).await;
}
