//! The fitness of this node and of the others, and the decisions of self-healing. The tasks in `healing/` update it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_cluster_config::{HealingConfig, NodeId};
use quorate_log_engine::StorageFailure;
use quorate_protocol::Condition;
use tokio::{
    sync::{Notify, watch},
    time::Instant,
};

use crate::{
    disk_watch::DiskWatch,
    peers::{Fitness, Vitals},
};

/// The time for which a measurement counts.
const WINDOW: Duration = Duration::from_secs(10);
/// The time for which a decision is shown unless it is repeated.
const ACTION_AGE_MAX: Duration = Duration::from_secs(5);

/// The measurements of the last [`WINDOW`].
#[derive(Debug, Default)]
pub(crate) struct Window(VecDeque<(Instant, Duration)>);

impl Window {
    pub(crate) fn record(&mut self, value: Duration) {
        self.0.push_back((Instant::now(), value));
    }

    /// Discards old measurements, and returns the 90th percentile of the others.
    pub(crate) fn p90(&mut self) -> Option<Duration> {
        let now = Instant::now();
        self.0.retain(|(at, _)| now < *at + WINDOW);
        let mut values: Vec<Duration> = self.0.iter().map(|(_, value)| *value).collect();
        values.sort_unstable();
        values.get(values.len() * 9 / 10).copied()
    }
}

/// A decision about a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Action {
    pub(crate) node: NodeId,
    /// The kind of the condition that shows it. A countdown has none, because each change of a condition is sent to
    /// clients.
    pub(crate) kind: Option<&'static str>,
    pub(crate) message: String,
}

/// The self-healing actions that this node has taken.
#[derive(Debug, Default)]
pub struct HealingCounters {
    /// The times that it became unfit.
    pub demotions: AtomicU64,
    /// The replicas that it has reopened.
    pub reopens: AtomicU64,
    /// The replicas whose rebuild it has started as the metadata leader.
    pub rebuilds: AtomicU64,
    /// The damaged nodes that it has admitted.
    pub rejoins: AtomicU64,
}

/// The state of self-healing on one node.
#[derive(Debug, Default)]
pub struct Healing {
    pub(crate) config: HealingConfig,
    /// The observer of the node's storage.
    pub disk: Arc<DiskWatch>,
    /// The actions so far.
    pub counters: HealingCounters,
    own: Mutex<Vitals>,
    /// Nodes of older builds report none.
    others: Mutex<BTreeMap<NodeId, Vitals>>,
    round_trips: Mutex<BTreeMap<NodeId, Window>>,
    /// The error of the last probe of the storage.
    pub(crate) probe_error: Mutex<Option<StorageFailure>>,
    /// The reason why this node cannot use the archive, if most others can.
    pub archive_error: Mutex<Option<String>>,
    /// The decisions of the metadata leader.
    pub(crate) rebuilds: Mutex<Option<(Instant, Vec<Action>)>>,
    /// The rejected requests to rejoin, by node.
    pub(crate) rejoins: Mutex<BTreeMap<NodeId, (Instant, Action)>>,
    /// True if its disk has only just become full. Those of the others may have too, without a report yet. A successor
    /// that cannot save its vote would leave a partition without a leader, and so without reads.
    pub(crate) has_just_filled_up: AtomicBool,
    withdrawal: Notify,
    is_abandoned: watch::Sender<bool>,
}

impl Healing {
    /// Creates the state of a fit node.
    #[must_use]
    pub fn new(config: HealingConfig) -> Arc<Self> {
        Arc::new(Self { config, ..Self::default() })
    }

    /// Returns the fitness of this node.
    pub fn fitness(&self) -> Fitness {
        self.own.lock().fitness
    }

    /// Returns true if this node sends its clients to the others, because its storage does not work.
    pub fn is_withdrawn(&self) -> bool {
        self.own.lock().is_withdrawn
    }

    /// Waits for the next time that this node withdraws. Requests in progress may then never complete.
    pub async fn withdrawal(&self) {
        self.withdrawal.notified().await;
    }

    /// Closes the connections of a node whose startup has failed.
    pub fn abandon(&self) {
        self.is_abandoned.send_replace(true);
        self.withdrawal.notify_waiters();
    }

    pub(crate) async fn abandoned(&self) {
        drop(self.is_abandoned.subscribe().wait_for(|is_abandoned| *is_abandoned).await);
    }

    pub(crate) fn own(&self) -> Vitals {
        self.own.lock().clone()
    }

    pub(crate) fn publish(&self, vitals: Vitals) {
        let is_withdrawn = vitals.is_withdrawn;
        let before = std::mem::replace(&mut *self.own.lock(), vitals);
        if is_withdrawn && !before.is_withdrawn {
            self.withdrawal.notify_waiters();
        }
    }

    /// Saves what another node has reported.
    pub(crate) fn take(&self, node: NodeId, vitals: Option<Vitals>) {
        self.others.lock().insert(node, vitals.unwrap_or_default());
    }

    /// Returns what another node has last reported.
    pub(crate) fn reported<T: Default>(&self, node: NodeId, part: impl FnOnce(&Vitals) -> T) -> T {
        self.others.lock().get(&node).map(part).unwrap_or_default()
    }

    pub(crate) fn record_round_trip(&self, node: NodeId, time: Duration) {
        self.round_trips.lock().entry(node).or_default().record(time);
    }

    /// Returns the 90th percentile of the recent round trips to each node. Forgets the nodes without any.
    pub(crate) fn round_trips(&self) -> BTreeMap<NodeId, Duration> {
        let mut recent = BTreeMap::new();
        self.round_trips.lock().retain(|node, window| window.p90().map(|time| recent.insert(*node, time)).is_some());
        self.others.lock().retain(|node, _| recent.contains_key(node));
        recent
    }

    /// Returns the current decisions of this node.
    pub(crate) fn actions(&self) -> Vec<Action> {
        let mut rejoins = self.rejoins.lock();
        rejoins.retain(|_, (at, _)| at.elapsed() < ACTION_AGE_MAX);
        let rebuilds = self.rebuilds.lock().clone().filter(|(at, _)| at.elapsed() < ACTION_AGE_MAX);
        rejoins
            .values()
            .map(|(_, action)| action.clone())
            .chain(rebuilds.into_iter().flat_map(|(_, all)| all))
            .collect()
    }

    /// Returns those decisions that operators see as conditions.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = Condition> {
        let shown = |Action { node, kind, message }| {
            Some(Condition { node, kind: kind?.to_owned(), unhealthy: false, message })
        };
        self.actions().into_iter().filter_map(shown)
    }
}
