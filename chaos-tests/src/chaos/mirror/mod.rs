//! A mirror in a simulated run: an in-memory Kafka with its own traffic and faults, two copiers that are killed and
//! paused, clients of the mirror, and a promotion.
//!
//! Only the copiers and the operator talk to the source. The checks take its true contents from its handles.

mod checks;
mod choices;
mod copiers;
mod groups;
mod operator;
mod source;
mod target;

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use quorate::{Client, TopicName};
use quorate_fake_kafka::FakeKafka;
use quorate_kafka_client::KafkaClient;
use quorate_mirror::{Mirror, Selection};
use serde::Serialize;
use tokio::{
    runtime::Builder,
    sync::{mpsc, watch},
    task::{JoinHandle, spawn_blocking},
};

use super::{
    cluster::{ChaosCluster, KafkaServers, REPLICAS},
    defects::Defects,
    options::RunOptions,
};
use choices::{Choices, Kind};

/// The name of the topic in both clusters.
const TOPIC: &str = "moved";
/// The time limit of a request to the target.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The activity of the mirror in a run.
#[derive(Clone, Debug, Default, Serialize)]
pub struct MirrorCounts {
    /// The records that were read from the mirror, and compared with the source.
    pub records_read: u64,
    /// The copied offsets of groups that were compared with the source.
    pub offsets_read: u64,
    /// The writes that were rejected before the promotion.
    pub rejected_writes: u64,
    /// The times that a copier was killed.
    pub kills: u64,
    /// The times that a copier was paused.
    pub pauses: u64,
    /// The choices of the seed, and what came of them.
    pub story: Vec<String>,
}

/// The phases of a run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Faults,
    Healed,
    /// The procedures and the lasting faults are over.
    Ended,
}

/// The stages of the promotion, in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Promotion {
    #[default]
    NotBegun,
    Begun,
    Done,
}

/// What the operator and the copiers share.
#[derive(Debug)]
struct Scene {
    choices: Choices,
    topic: TopicName,
    kafka: FakeKafka,
    defects: Arc<Defects>,
    phase: watch::Receiver<Phase>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    servers: String,
    kafka_servers: KafkaServers,
    promotion: Promotion,
    /// The number of copiers that have ended because of the promotion.
    ended_copiers: u64,
    counts: MirrorCounts,
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

impl Scene {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn report(&self, violation: &str) {
        self.defects.add(format!("mirror: {violation}"));
    }

    fn tell(&self, event: impl Into<String>) {
        let event = event.into();
        tracing::info!(event, "mirror");
        self.state().counts.story.push(event);
    }

    fn is_healed(&self) -> bool {
        *self.phase.borrow() >= Phase::Healed
    }

    async fn reached(&self, phase: Phase) {
        // The run may end early, which also cancels the caller.
        drop(self.phase.clone().wait_for(|now| *now >= phase).await);
    }

    fn mirror(&self, source: KafkaClient, target: Client) -> Result<Mirror, String> {
        let mut mirror = Mirror::new(source, target, Selection::new(vec![TOPIC.parse().map_err(text)?], Vec::new()));
        mirror.overrides = self.choices.overrides();
        mirror.replication_factor = REPLICAS as u32;
        Ok(mirror)
    }

    /// Runs `work` like a process: on this thread, with a runtime that takes all its tasks and connections with it.
    /// Returns `None` if the run has ended.
    fn run_process<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let runtime = Builder::new_current_thread().enable_all().build();
        let runtime = runtime.inspect_err(|error| self.report(&format!("cannot build a runtime: {error}"))).ok()?;
        let mut phase = self.phase.clone();
        runtime.block_on(async {
            tokio::select! {
                biased;
                _ = phase.wait_for(|_| false) => None,
                result = work => Some(result),
            }
        })
    }
}

/// Returns the mirror if its restored copies must be prefixes of it. Compaction removes records that those have.
pub(super) fn archived_topic(options: &RunOptions) -> Option<TopicName> {
    Choices::of(options).filter(|choices| choices.kind != Kind::Compacted).and_then(|_| TOPIC.parse().ok())
}

/// Returns the mirror if it is tiered in a run with an archive.
pub(super) fn tiered_topic(options: &RunOptions) -> Option<TopicName> {
    archived_topic(options).filter(|_| Choices::of(options).is_some_and(|choices| choices.is_tiered))
}

/// The mirror of a run. Its clients stop when this is dropped.
pub(super) struct Mirroring {
    scene: Arc<Scene>,
    phase: watch::Sender<Phase>,
    /// Gets a message when the operator has done its part of a phase, and is closed if the operator gives up.
    done: mpsc::UnboundedReceiver<()>,
    threads: Vec<JoinHandle<()>>,
}

impl Mirroring {
    /// Starts the source and the copiers, and waits until the first records are copied, unless the run has no mirror.
    pub(super) async fn start(
        options: &RunOptions,
        cluster: &ChaosCluster,
        defects: &Arc<Defects>,
    ) -> Result<Option<Self>, String> {
        let Some(choices) = Choices::of(options) else { return Ok(None) };
        let (phase, receiver) = watch::channel(Phase::Faults);
        let source = source::Source::new(choices);
        let scene = Arc::new(Scene {
            choices,
            topic: TOPIC.parse().map_err(text)?,
            kafka: source.kafka().clone(),
            defects: Arc::clone(defects),
            phase: receiver,
            state: Mutex::default(),
        });
        scene.tell(choices.to_string());
        let (sender, done) = mpsc::unbounded_channel();
        let mut mirroring = Self { scene: Arc::clone(&scene), phase, done, threads: Vec::new() };
        mirroring.set_servers(cluster);
        for number in 0..copiers::COUNT {
            let scene = Arc::clone(&scene);
            mirroring.threads.push(spawn_blocking(move || copiers::run(&scene, number)));
        }
        mirroring.threads.push(spawn_blocking(move || {
            if let Some(Err(violation)) = scene.run_process(operator::run(&scene, source, &sender)) {
                scene.report(&violation);
            }
        }));
        mirroring.done.recv().await;
        Ok(Some(mirroring))
    }

    fn set_servers(&self, cluster: &ChaosCluster) {
        let mut state = self.scene.state();
        state.servers = cluster.servers();
        state.kafka_servers = cluster.kafka_servers();
    }

    /// Ends the faults of the source and the copiers.
    pub(super) fn heal(&self, cluster: &ChaosCluster) {
        self.set_servers(cluster);
        self.phase.send_replace(Phase::Healed);
    }

    /// Waits until the healed mirror is promoted and checked.
    pub(super) async fn settle(&mut self) {
        self.done.recv().await;
    }

    /// Checks the topic once more, after all else that has happened to the cluster.
    pub(super) async fn finish(mut self, cluster: &ChaosCluster) -> MirrorCounts {
        self.set_servers(cluster);
        self.phase.send_replace(Phase::Ended);
        self.done.recv().await;
        drop(self.phase);
        for thread in self.threads {
            if let Err(error) = thread.await {
                self.scene.report(&format!("a client has failed: {error}"));
            }
        }
        self.scene.state().counts.clone()
    }
}
