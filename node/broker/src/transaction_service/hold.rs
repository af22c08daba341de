//! A short pause of all markers, during which each transaction has either all of its markers or none. The archive cuts
//! the partitions meanwhile. Decisions continue; only their responses wait.

use std::{
    collections::BTreeSet,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use parking_lot::Mutex;
use quorate_cluster_config::{PartitionIndex, limits::COORDINATOR_GROUPS};
use quorate_node_cluster::JoinedNode;
use tokio::{
    sync::{OwnedRwLockWriteGuard, RwLock, RwLockReadGuard},
    time::{Instant, sleep, timeout_at},
};

use super::TransactionService;

/// A hold waits for markers that are on their way for this many response times of the coordinators, within these
/// bounds.
const BEGIN_ROUND_TRIPS: u32 = 10;
const BEGIN_TIMEOUT_MIN: Duration = Duration::from_millis(250);
pub(crate) const BEGIN_TIMEOUT_MAX: Duration = Duration::from_secs(2);
/// The time after which a hold ends without a request.
const HOLD_MAX: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The lock that the deliveries of all coordinators of a node share.
#[derive(Debug, Default)]
pub(super) struct Gate {
    lock: Arc<RwLock<()>>,
    /// Counts the times that a coordinator has read its rows. It may then find a transaction with only some of its
    /// markers.
    loads: AtomicU64,
    hold: Mutex<Option<Hold>>,
    /// The transactions that lack markers only in topics that are not archived. No point can tear them.
    exempt: Mutex<BTreeSet<u64>>,
}

/// A delivery in progress. Holds wait for it, unless it is exempt.
pub(super) struct Delivery<'a> {
    gate: &'a Gate,
    number: u64,
    guard: Option<RwLockReadGuard<'a, ()>>,
}

impl Delivery<'_> {
    /// Waits until the remaining markers may be sent.
    pub(super) async fn proceed(&mut self, any_is_archived: bool) {
        if !any_is_archived {
            self.gate.exempt.lock().insert(self.number);
            self.guard = None;
        } else if self.guard.is_none() {
            self.gate.exempt.lock().remove(&self.number);
            self.guard = Some(self.gate.lock.read().await);
        }
    }
}

impl Drop for Delivery<'_> {
    fn drop(&mut self) {
        self.gate.exempt.lock().remove(&self.number);
    }
}

#[derive(Debug)]
struct Hold {
    id: u64,
    loads: u64,
    coordinators: Vec<PartitionIndex>,
    _guard: OwnedRwLockWriteGuard<()>,
}

impl Gate {
    pub(super) fn delivery(&self, number: u64) -> Delivery<'_> {
        Delivery { gate: self, number, guard: None }
    }

    pub(super) fn note_load(&self) {
        self.loads.fetch_add(1, SeqCst);
    }

    fn take(&self, id: u64) -> Option<Hold> {
        self.hold.lock().take_if(|hold| hold.id == id)
    }
}

impl TransactionService {
    /// Holds the markers of the coordinators that this node leads. Returns false if some are on their way for too long.
    pub(crate) async fn hold(self: &Arc<Self>, joined: &Arc<JoinedNode>, id: u64) -> bool {
        let began = Instant::now();
        let loaded_by = began + joined.delays.extended(BEGIN_TIMEOUT_MAX / 3).min(BEGIN_TIMEOUT_MAX);
        let load = |index| async move {
            self.query(joined, index, loaded_by, |_| ()).await.map(|()| (index, began.elapsed()))
        };
        let (coordinators, times): (Vec<_>, Vec<_>) =
            join_all((0..COORDINATOR_GROUPS).map(load)).await.into_iter().flatten().unzip();
        let round_trip = times.into_iter().max().unwrap_or_default();
        let deadline = began + (BEGIN_ROUND_TRIPS * round_trip).clamp(BEGIN_TIMEOUT_MIN, BEGIN_TIMEOUT_MAX);
        let decided = |index| self.query(joined, index, deadline, |state| state.decided_numbers());
        let loads = self.gate.loads.load(SeqCst);
        // A new coordinator completes the deliveries of its predecessor, but may not have entered the gate yet.
        let drain = async |index| {
            let mut left = decided(index).await.ok()?;

            while !left.is_empty() {
                sleep(POLL_INTERVAL).await;
                let now = decided(index).await.ok()?;
                left.retain(|number| now.contains(number) && !self.gate.exempt.lock().contains(number));
            }
            Some(())
        };
        let mut drains = Vec::new();
        for index in &coordinators {
            drains.push(drain(*index));
        }
        if join_all(drains).await.contains(&None) {
            return false;
        }
        let lock = self.gate.lock.clone();
        #[cfg(feature = "planted-bugs")]
        let lock =
            if quorate_planted_bugs::PlantedBug::PointIgnoresMarkers.is_planted() { Arc::default() } else { lock };
        let Ok(guard) = timeout_at(deadline, lock.write_owned()).await else { return false };
        *self.gate.hold.lock() = Some(Hold { id, loads, coordinators, _guard: guard });
        let service = self.clone();
        tokio::spawn(async move {
            sleep(HOLD_MAX).await;
            service.gate.take(id);
        });
        true
    }

    /// Ends a hold. Returns the coordinators that have sent no marker since it began, on any node.
    pub(crate) async fn release(self: &Arc<Self>, joined: &Arc<JoinedNode>, id: u64) -> Vec<PartitionIndex> {
        let Some(Hold { loads, coordinators, .. }) = self.gate.take(id) else { return Vec::new() };
        let deadline = Instant::now() + HOLD_MAX;
        let confirmations = coordinators.clone().into_iter().map(|index| self.query(joined, index, deadline, |_| ()));
        let is_confirmed = try_join_all(confirmations).await.is_ok() && self.gate.loads.load(SeqCst) == loads;
        if is_confirmed { coordinators } else { Vec::new() }
    }
}
