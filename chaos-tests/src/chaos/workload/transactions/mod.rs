//! The clients of the ledger: workers that read it and write to it in transactions, and readers with both isolation
//! levels. `checker::transactions` checks their operations.

mod ending;
mod readers;
mod script;
mod sdk;
mod worker;

use std::{sync::Arc, time::Duration};

use quorate::{
    Client, TopicConfig, TopicName, TopicOptionChanges,
    topic_options::{CLEANUP_POLICY, SEGMENT_MS},
};
use quorate_faulty_vfs::SplitMix64;
use tokio::{spawn, sync::watch, task::JoinHandle};

use super::{Process, Start, TIMEOUT, kafka::TransactionalClient};
use crate::{
    chaos::{
        cluster::{ChaosCluster, REPLICAS, ROUND_TRIP, connect, topic_name},
        defects::Defects,
        nemesis::Commits,
        options::{LEDGER, LEDGER_PARTITIONS, RunOptions, SEGMENT_BYTES},
    },
    history::{Call, ClientKind, KAFKA_FROM, LedgerCall, PartitionKey, Recorder},
};
pub(super) use readers::Range;
pub(super) use script::{GIVE_UP_AFTER, STALL, Script, Step};
use sdk::SdkClient;
pub(super) use worker::Transactor;
use worker::{Team, Worker};

/// Process numbers; those of Kafka clients are `KAFKA_FROM` higher.
const WORKERS_FROM: u32 = 600;
const READER: u32 = 610;
const OPERATOR: u32 = 611;
/// Distinct from the streams of the scenario, of the plan and of the clients.
const STREAM: u64 = u64::MAX - 23;
/// The time after which a coordinator aborts a transaction, and the round trips between nodes that are added to it.
const TIMEOUT_WHEN_NEAR: Duration = Duration::from_secs(8);
const TIMEOUT_ROUND_TRIPS: u32 = 40;
const CREATE_TIMEOUT: Duration = Duration::from_secs(15);
/// The time between forced compaction passes.
const FORCED_EVERY: Duration = Duration::from_secs(9);

pub(super) fn transaction_timeout() -> Duration {
    TIMEOUT_WHEN_NEAR + ROUND_TRIP.get().copied().unwrap_or_default() * TIMEOUT_ROUND_TRIPS
}

pub(super) fn key_of(index: u32) -> PartitionKey {
    PartitionKey { topic: LEDGER, index }
}

/// Returns the consumer group of the workers of a kind.
pub(super) fn group_of(kind: ClientKind) -> &'static str {
    match kind {
        ClientKind::Quorate => "bookkeepers",
        ClientKind::Kafka => "kafka-bookkeepers",
    }
}

/// The state that the clients share.
#[derive(Clone, Debug)]
struct Ledger {
    client: Client,
    topic: TopicName,
    commits: Commits,
    /// The number of transactional ids, which is that of the workers.
    id_count: u32,
}

impl Process {
    fn record_in_ledger(&self, index: u32, invoked_ns: u64, call: LedgerCall) {
        self.recorder.record(self.number, key_of(index), invoked_ns, Call::Ledger(call));
    }
}

/// The running clients. They stop when this is dropped.
#[derive(Debug)]
pub(in crate::chaos) struct Transactions {
    ledger: Ledger,
    /// A process for each kind of client. There is at least one.
    operators: Vec<Process>,
    teams: Vec<Arc<Team>>,
    stop: watch::Sender<bool>,
    clients: Vec<JoinHandle<()>>,
    is_settled: bool,
}

impl Transactions {
    /// Creates the ledger and starts its clients, unless the run has no transactions.
    ///
    /// # Errors
    /// If the topic cannot be created.
    pub(in crate::chaos) async fn start(
        options: &RunOptions,
        cluster: &ChaosCluster,
        recorder: &Arc<Recorder>,
        defects: &Arc<Defects>,
    ) -> Result<Option<Self>, String> {
        if options.transactions.is_empty() {
            return Ok(None);
        }
        let servers = &cluster.servers();
        let kafka = &cluster.kafka_servers();
        let topic = topic_name(LEDGER)?;
        let start = Start { seed: options.seed, servers, kafka, recorder, defects };
        let stop = watch::Sender::new(false);
        let process =
            |kind, number| start.process(if kind == ClientKind::Kafka { KAFKA_FROM + number } else { number }, &stop);
        let operators: Vec<_> = options.transactions.iter().map(|kind| process(*kind, OPERATOR)).collect();
        let is_compacted = create(options, servers, &topic).await?;
        for index in 0..LEDGER_PARTITIONS {
            operators[0].record_in_ledger(index, recorder.now_ns(), LedgerCall::Create { is_compacted });
        }

        let all = [
            Team::new(ClientKind::Quorate, true),
            Team::new(ClientKind::Kafka, true),
            Team::new(ClientKind::Kafka, false),
        ];
        let teams: Vec<_> =
            all.into_iter().filter(|team| options.transactions.contains(&team.kind)).map(Arc::new).collect();
        let places: Vec<_> = teams.iter().flat_map(|team| vec![team; if team.has_group { 2 } else { 1 }]).collect();
        let client = connect(servers, TIMEOUT).await?;
        let id_count = places.len() as u32;
        let ledger = Ledger { client, topic, commits: Commits::default(), id_count };
        let mut clients = Vec::new();
        for (id, team) in (0..).zip(places) {
            let process = process(team.kind, WORKERS_FROM + id);
            let worker = Worker::new(process.clone(), ledger.clone(), Arc::clone(team), id);
            clients.push(match team.kind {
                ClientKind::Quorate => spawn(worker.run(SdkClient::new(process, ledger.topic.clone()).await?)),
                ClientKind::Kafka => spawn(worker.run(TransactionalClient::new(&process, !team.has_group))),
            });
        }
        clients.extend(
            options.transactions.iter().map(|kind| spawn(readers::run(process(*kind, READER), ledger.clone()))),
        );
        clients.extend(is_compacted.then(|| spawn(compact(operators[0].clone(), ledger.clone()))));
        Ok(Some(Self { ledger, operators, teams, stop, clients, is_settled: false }))
    }

    /// Returns the means by which a fault is aimed at a commit.
    pub(in crate::chaos) fn commits(&self) -> Commits {
        self.ledger.commits.clone()
    }
}

impl Drop for Transactions {
    fn drop(&mut self) {
        self.clients.iter().for_each(JoinHandle::abort);
    }
}

/// Creates the ledger. Returns true if it is compacted.
async fn create(options: &RunOptions, servers: &str, topic: &TopicName) -> Result<bool, String> {
    let mut random = SplitMix64::stream(options.seed, STREAM);
    // Its committed records all stay, so in a long run it would take the cleaners away from the compacted topic.
    let is_compacted = random.chance(3, 4) && options.has_compaction && options.simulated.is_some();
    let mut changes = TopicOptionChanges::new().set(CLEANUP_POLICY, if is_compacted { "compact" } else { "delete" });
    if random.chance(1, 2) {
        // Each new segment begins with a checkpoint, from which a restarted replica recovers its transactions.
        changes = changes.set(SEGMENT_MS, 3_000);
    }
    let partitions = LEDGER_PARTITIONS;
    let replication_factor = REPLICAS as u32;
    let config = TopicConfig { partitions, replication_factor, segment_bytes: SEGMENT_BYTES, ..Default::default() };
    let created = connect(servers, CREATE_TIMEOUT).await?.create_topic_with_options(topic, config, changes).await;
    created.map(|_| is_compacted).map_err(|error| error.to_string())
}

async fn compact(mut process: Process, ledger: Ledger) {
    while process.pause(FORCED_EVERY).await {
        if let Err(error) = ledger.client.compact(&ledger.topic).await {
            tracing::debug!(%error, "cannot request a pass over the ledger");
        }
    }
}
