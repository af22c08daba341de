//! Periodic sampling of the cluster, for the recent history that pages show.
//!
//! It samples every two seconds while the console is in use and every ten seconds otherwise, so that history is
//! available when a user opens the console during an incident.

use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::{Mutex, RwLock};
use quorate::{ClusterInfo, Condition, MoveInfo, NodeId, PartitionId, Problem};
use tokio::{runtime::Handle, sync::Notify, time::timeout};

use super::{display::now_ms, first_seen::FirstSeen, rates::Rates};
use crate::host::{Host, Sight};

/// The sampling interval while the console is in use.
const OFTEN: Duration = Duration::from_secs(2);
/// The sampling interval while it is idle.
const RARELY: Duration = Duration::from_secs(10);
/// The console counts as in use for this long after a request.
const READS: Duration = Duration::from_secs(30);

/// The key of a reassignment: the partition and the target node.
type Move = (PartitionId, Option<NodeId>);

/// The recent history of the cluster.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The write rates.
    pub(super) rates: Rates,
    troubles: FirstSeen<String>,
    moves: FirstSeen<Move>,
}

/// A sampler of the cluster that runs until it is dropped.
#[derive(Debug)]
pub struct Watch {
    host: Arc<dyn Host>,
    history: RwLock<History>,
    /// The time of the last page request.
    asked: Mutex<Option<Instant>>,
    hurry: Arc<Notify>,
    looks: AtomicBool,
}

impl Watch {
    /// Starts sampling.
    pub fn new(host: Arc<dyn Host>) -> Arc<Self> {
        let watch = Arc::new(Self {
            host,
            history: RwLock::default(),
            asked: Mutex::default(),
            hurry: Arc::default(),
            looks: AtomicBool::new(false),
        });
        watch.begin();
        watch
    }

    pub(crate) fn host(&self) -> &Arc<dyn Host> {
        &self.host
    }

    /// Spawns the sampling task. Outside a runtime, the first page request does so.
    fn begin(self: &Arc<Self>) {
        if let Ok(runtime) = Handle::try_current()
            && !self.looks.swap(true, Ordering::Relaxed)
        {
            runtime.spawn(look(Arc::downgrade(self), self.host.clone()));
        }
    }

    /// Gives a page access to the history, and marks the console as in use.
    pub(super) fn history<T>(self: &Arc<Self>, read: impl FnOnce(&History) -> T) -> T {
        self.begin();
        let before = self.asked.lock().replace(Instant::now());
        if before.is_none_or(|before| before.elapsed() > READS) {
            self.hurry.notify_one();
        }
        read(&self.history.read())
    }

    fn pause(&self) -> Duration {
        if self.asked.lock().is_none_or(|asked| asked.elapsed() > READS) { RARELY } else { OFTEN }
    }
}

impl History {
    /// Returns when each problem was first seen, in Unix milliseconds and in the order of [`troubles`].
    pub(super) fn since(&self, info: &ClusterInfo, conditions: &[Condition]) -> Vec<Option<i64>> {
        troubles(info, conditions).map(|trouble| self.troubles.of(&trouble).map(|(ms, _)| ms)).collect()
    }

    /// Estimates the remaining time of a reassignment from its average speed so far.
    pub(super) fn time_left(&self, of: &MoveInfo) -> Option<Duration> {
        let (begun_ms, done_before) = self.moves.of(&key(of))?;
        let seconds = now_ms().abs_diff(begun_ms) as f64 / 1_000.0;
        let speed = of.bytes_done.saturating_sub(done_before) as f64 / seconds;
        let left = of.bytes_total.saturating_sub(of.bytes_done) as f64 / speed;
        Duration::try_from_secs_f64(left).ok().filter(|_| seconds >= 1.0)
    }
}

fn key(of: &MoveInfo) -> Move {
    (PartitionId { topic: of.topic, index: of.partition }, of.to)
}

/// Returns a stable key for each problem: first the cluster's problems, then the conditions that nodes report.
fn troubles(info: &ClusterInfo, conditions: &[Condition]) -> impl Iterator<Item = String> {
    let problems = info.problems().into_iter().map(|problem| match problem {
        Problem::NoMetadataLeader => "no metadata leader".to_owned(),
        Problem::NodeDown { node, .. } => format!("down {node}"),
        Problem::Leaderless { .. } => "leaderless".to_owned(),
        Problem::UnderReplicated { .. } => "under-replicated".to_owned(),
        Problem::FailedReplicas { node, .. } => format!("failed {node}"),
    });
    let harmful = conditions.iter().filter(|condition| condition.unhealthy);
    problems.chain(harmful.map(|condition| format!("{} {}", condition.node, condition.kind)))
}

async fn look(watch: Weak<Watch>, host: Arc<dyn Host>) {
    loop {
        let looked = Instant::now();
        let seen = host.look_at_changes().await;
        let Some(watch) = watch.upgrade() else { return };
        match seen {
            Ok(Sight { info, topics, conditions, moves, .. }) => {
                let mut history = watch.history.write();
                let now_ms = now_ms();
                history.rates.take(looked, &topics);
                history.troubles.take(now_ms, troubles(&info, &conditions).map(|trouble| (trouble, 0)));
                history.moves.take(now_ms, moves.iter().map(|of| (key(of), of.bytes_done)));
            }
            Err(error) => tracing::debug!(%error, "the console failed to sample the cluster state"),
        }
        let pause = watch.pause().saturating_sub(looked.elapsed());
        let hurry = watch.hurry.clone();
        // Allow the watch to be dropped during the wait.
        drop(watch);
        _ = timeout(pause, hurry.notified()).await;
    }
}
