//! Looks at the cluster now and then, so that pages can tell what has happened lately.
//!
//! Every two seconds while somebody reads pages, else every ten: so whoever comes when something is wrong sees what was before.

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

use super::{first_seen::Since, rates::Rates, shown::now_ms, snapshot::drop_leaders_without_majority};
use crate::host::{Host, Sight};

/// How often to look while somebody reads pages.
const OFTEN: Duration = Duration::from_secs(2);
/// How often to look while nobody does.
const RARELY: Duration = Duration::from_secs(10);
/// So long after a request, somebody still reads.
const READS: Duration = Duration::from_secs(30);

/// Which replica moves: the partition, and the node that gets it.
type Move = (PartitionId, Option<NodeId>);

/// What has happened lately.
#[derive(Debug, Default)]
pub(super) struct Lately {
    /// What was written.
    pub(super) rates: Rates,
    troubles: Since<String>,
    moves: Since<Move>,
}

/// Looks at the cluster until it is dropped.
#[derive(Debug)]
pub struct Watch {
    host: Arc<dyn Host>,
    lately: RwLock<Lately>,
    /// When a page was last asked for.
    asked: Mutex<Option<Instant>>,
    hurry: Arc<Notify>,
    looks: AtomicBool,
}

impl Watch {
    /// Begins to look.
    pub fn new(host: Arc<dyn Host>) -> Arc<Self> {
        let watch = Arc::new(Self {
            host,
            lately: RwLock::default(),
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

    /// Outside of a runtime, the first page begins it.
    fn begin(self: &Arc<Self>) {
        if let Ok(runtime) = Handle::try_current()
            && !self.looks.swap(true, Ordering::Relaxed)
        {
            runtime.spawn(look(Arc::downgrade(self), self.host.clone()));
        }
    }

    /// For a page: what has happened lately.
    pub(super) fn lately<T>(self: &Arc<Self>, read: impl FnOnce(&Lately) -> T) -> T {
        self.begin();
        let before = self.asked.lock().replace(Instant::now());
        if before.is_none_or(|before| before.elapsed() > READS) {
            self.hurry.notify_one();
        }
        read(&self.lately.read())
    }

    fn pause(&self) -> Duration {
        if self.asked.lock().is_none_or(|asked| asked.elapsed() > READS) { RARELY } else { OFTEN }
    }
}

impl Lately {
    /// Since when there are these troubles, in the order of [`troubles`], in milliseconds since 1970.
    pub(super) fn since(&self, info: &ClusterInfo, conditions: &[Condition]) -> Vec<Option<i64>> {
        troubles(info, conditions).map(|trouble| self.troubles.of(&trouble).map(|(ms, _)| ms)).collect()
    }

    /// How long a move still takes, if it goes on as fast as until now.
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

/// Names each trouble, however many partitions it is about: first the problems of the cluster, then what nodes report.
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
        let (looked, seen) = (Instant::now(), host.look().await);
        let Some(watch) = watch.upgrade() else { return };
        match seen {
            Ok(Sight { info, mut topics, conditions, moves, .. }) => {
                let (mut lately, now_ms) = (watch.lately.write(), now_ms());
                lately.rates.take(looked, &topics);
                drop_leaders_without_majority(&info, &mut topics);
                lately.troubles.take(now_ms, troubles(&info, &conditions).map(|trouble| (trouble, 0)));
                lately.moves.take(now_ms, moves.iter().map(|of| (key(of), of.bytes_done)));
            }
            Err(error) => tracing::debug!(%error, "the console cannot look at the cluster"),
        }
        let (pause, hurry) = (watch.pause().saturating_sub(looked.elapsed()), watch.hurry.clone());
        // The interface may end while this waits.
        drop(watch);
        _ = timeout(pause, hurry.notified()).await;
    }
}
