//! The clients of the compacted topic: a writer, readers that start at the first record, a table, and an operator who
//! forces passes and trims. `checker::compaction` checks their operations.

mod choices;
mod ending;
mod scans;
mod table;
mod writer;

use std::{sync::Arc, time::Duration};

use quorate::{ServeFrom, Table, TopicConfig};
use quorate_faulty_vfs::SplitMix64;
use tokio::{spawn, sync::watch, task::JoinHandle, time::Instant};

use super::{STOP_MAX, Start, TIMEOUT, join};
use crate::{
    chaos::{
        cluster::{ChaosCluster, REPLICAS, connect, topic_name},
        defects::Defects,
        nemesis::trim,
        options::{COMPACTED, RunOptions, SEGMENT_BYTES},
    },
    history::{Call, ClientKind, KAFKA_FROM, KeyedCall, PartitionKey, Recorder},
};
pub(in crate::chaos) use choices::Choices;
pub(super) use scans::Scan;
use scans::{Scanner, Source};
use writer::Writer;

/// Process numbers.
const WRITER: u32 = 500;
const OPERATOR: u32 = 501;
const SCANNER: u32 = 502;
const TABLE: u32 = 503;
const KAFKA_SCANNER: u32 = KAFKA_FROM + SCANNER;
/// The time limit for creating the topic.
const CREATE_TIMEOUT: Duration = Duration::from_secs(15);
/// With `compact,delete`, one in this many forced passes races with a trim of this percentage of the offsets.
const TRIM_ONCE_IN: u64 = 3;
const TRIM_PERCENT: u64 = 30;

/// The running clients. They stop when this is dropped.
#[derive(Debug)]
pub(in crate::chaos) struct Compacted {
    choices: Choices,
    sdk: Scanner,
    kafka: Option<Scanner>,
    stop: watch::Sender<bool>,
    clients: Vec<JoinHandle<()>>,
    table: Option<Arc<Table>>,
    /// The time by which all writes had ended.
    written_at: Instant,
    /// The time by which the last forced pass had ended, if it did.
    compacted_at: Option<Instant>,
}

impl Compacted {
    /// Creates the topic and starts its clients, unless the run has no compacted topic.
    ///
    /// # Errors
    /// If the topic cannot be created, or a client cannot be built.
    pub(in crate::chaos) async fn start(
        options: &RunOptions,
        cluster: &ChaosCluster,
        recorder: &Arc<Recorder>,
        defects: &Arc<Defects>,
    ) -> Result<Option<Self>, String> {
        let Some(choices) = Choices::of(options) else { return Ok(None) };
        let servers = &cluster.servers();
        let kafka = &cluster.kafka_servers();
        let topic = topic_name(COMPACTED)?;
        let partitions = choices.partitions;
        let replication_factor = REPLICAS as u32;
        let config = TopicConfig { partitions, replication_factor, segment_bytes: SEGMENT_BYTES, ..Default::default() };
        let creator = connect(servers, CREATE_TIMEOUT).await?;
        let created = creator.create_topic_with_options(&topic, config, choices.topic_options()).await;
        created.map_err(|error| error.to_string())?;
        for index in 0..partitions {
            let call = Call::Keyed(KeyedCall::Create { ages: choices.ages });
            recorder.record(OPERATOR, key_of(index), recorder.now_ns(), call);
        }

        let start = Start { seed: options.seed, servers, kafka, recorder, defects };
        let stop = watch::Sender::new(false);
        let client = connect(servers, TIMEOUT).await?;
        let scanner =
            |number| Scanner { process: start.process(number, &stop), client: client.clone(), topic: topic.clone() };
        let writer = Writer::new(start.process(WRITER, &stop), &client, &topic, choices).await?;
        let sdk = scanner(SCANNER);
        let kafka = options.clients.contains(&ClientKind::Kafka).then(|| scanner(KAFKA_SCANNER));
        let mut clients = vec![spawn(writer.run()), spawn(operate(scanner(OPERATOR), choices))];
        clients.extend(kafka.clone().map(|kafka| spawn(kafka.run(&[Source::Kafka], partitions))));
        let mut table = None;
        if options.clients.contains(&ClientKind::Quorate) {
            let sources = &[Source::Sdk(ServeFrom::Leader), Source::Sdk(ServeFrom::AnyReplica)];
            clients.push(spawn(sdk.clone().run(sources, partitions)));
            let loaded = table.insert(Arc::new(client.table(&topic).await.map_err(|error| error.to_string())?));
            clients.push(spawn(table::run(start.process(TABLE, &stop), Arc::clone(loaded), choices)));
        }
        let written_at = Instant::now();
        let compacted_at = None;
        Ok(Some(Self { choices, sdk, kafka, stop, clients, table, written_at, compacted_at }))
    }

    /// Stops the clients, and returns when every write has an outcome.
    pub(in crate::chaos) async fn stop_writing(&mut self) {
        self.stop.send_replace(true);
        join(&mut self.clients, STOP_MAX, "a client of the compacted topic", &self.sdk.process.defects).await;
        self.written_at = Instant::now();
    }
}

impl Drop for Compacted {
    fn drop(&mut self) {
        self.clients.iter().for_each(JoinHandle::abort);
    }
}

fn key_of(index: u32) -> PartitionKey {
    PartitionKey { topic: COMPACTED, index }
}

/// Forces passes without waiting for them, and trims if the policy allows it.
async fn operate(Scanner { mut process, client, topic }: Scanner, choices: Choices) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    while process.pause(choices.forced_every * random.below(200) as u32 / 100).await {
        let mut result = client.compact(&topic).await.map(drop).map_err(|error| error.to_string());
        if result.is_ok() && choices.has_delete && random.chance(1, TRIM_ONCE_IN) {
            process.pause(Duration::from_millis(random.below(2_000))).await;
            let partition = key_of(random.below(choices.partitions.into()) as u32);
            result = trim(&client, &process.recorder, partition, TRIM_PERCENT).await;
        }
        if let Err(why) = result {
            tracing::debug!(why, "a request about the compacted topic failed");
        }
    }
}
