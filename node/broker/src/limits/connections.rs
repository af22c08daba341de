//! The limit on client connections, and the eviction of idle connections when it is reached.
//!
//! * One user, or the unauthenticated clients from one address, may take all slots, but only half of them while other
//!   clients are waiting ([`Shares`](quorate_node_cluster::budget::shares::Shares)).
//! * If all slots are taken, the connection that has been idle longest is evicted. This is harmless: clients reconnect
//!   when they need to.
//! * A few additional slots are reserved for administrators.
//! * The number of concurrent handshakes is limited. Further connections wait instead of being rejected, because many
//!   clients connect simultaneously after a leader change.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{
            AtomicU64, AtomicUsize,
            Ordering::{Acquire, Relaxed, Release},
        },
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_node_cluster::budget::{Budget, Claim, Origin};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};

/// The maximum number of connections that have not completed their handshake. One address may use at most three
/// quarters of them.
const HANDSHAKES_MAX: u64 = 256;
/// The number of slots reserved for administrators who connect when all other slots are taken.
const ADMINISTRATORS_MAX: usize = 16;
/// The timeout for starting a handshake, and for obtaining the slot of an evicted connection. Clients do not wait
/// longer.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// The idle time after which a connection can be evicted: if it has never sent a request, and if it has.
const SILENT_MAX: Duration = Duration::from_secs(1);
const IDLE_MAX: Duration = Duration::from_secs(60);
/// The minimum interval between scans for an idle connection after a scan has found none.
const SCAN_INTERVAL: Duration = Duration::from_millis(20);

/// The set of client connections.
#[derive(Debug)]
pub struct ConnectionTable {
    slots: Arc<Budget>,
    handshakes: Arc<Budget>,
    for_administrators: Arc<Semaphore>,
    registry: Mutex<Registry>,
}

#[derive(Debug, Default)]
struct Registry {
    last_number: u64,
    connections: BTreeMap<u64, Arc<ConnectionActivity>>,
    next_scan: Option<Instant>,
}

/// The activity of a connection, which determines whether it can be evicted.
#[derive(Debug)]
pub struct ConnectionActivity {
    connected_at: Instant,
    /// The number of requests in progress.
    requests: AtomicUsize,
    /// The time in milliseconds from the connect to the end of the last request; 0 before the first request.
    idle_since_ms: AtomicU64,
    /// Held until the handshake is complete.
    handshake: Mutex<Option<Claim>>,
    /// Held until the connection is closed.
    slot: Mutex<Option<Claim>>,
    evicted: Notify,
}

/// A connection's entry in the table. Dropping it releases the slot.
#[derive(Debug)]
pub struct Registration {
    connections: Arc<ConnectionTable>,
    number: u64,
    /// The activity of the connection.
    pub activity: Arc<ConnectionActivity>,
}

/// A guard for a request in progress.
#[derive(Debug)]
pub struct ActiveRequest(Arc<ConnectionActivity>);

impl ConnectionTable {
    pub(crate) fn new(slots: usize) -> Arc<Self> {
        let slots = Budget::with_alone_max(slots, slots);
        let handshakes = Budget::new(HANDSHAKES_MAX);
        let for_administrators = Arc::new(Semaphore::new(ADMINISTRATORS_MAX));
        Arc::new(Self { slots, handshakes, for_administrators, registry: Mutex::default() })
    }

    /// The budget of connection slots.
    pub fn slots(&self) -> Arc<Budget> {
        self.slots.clone()
    }

    fn are_full(&self) -> bool {
        self.slots.free() == 0
    }

    /// Reserves a slot if one is free.
    pub fn try_reserve(&self, origin: Origin) -> Option<Claim> {
        self.slots.of(origin).try_claim(1)
    }

    /// Reserves one of the additional slots for administrators.
    pub(crate) fn administrator_slot(&self) -> Option<OwnedSemaphorePermit> {
        self.for_administrators.clone().try_acquire_owned().ok()
    }

    /// Evicts an idle connection and returns its slot. Returns `None` if all connections are in use.
    pub async fn evict_idle(&self, origin: Origin) -> Option<Claim> {
        // If slots are free, this client only has to wait for its turn.
        if self.are_full() && !self.evict_one(Instant::now()) {
            return None;
        }
        let slots = self.slots.of(origin);
        let slot = timeout(WAIT_MAX, slots.claim(1)).await.ok()?;
        // This origin must no longer count as waiting when the connection is assigned to its user, or the connection
        // would compete with itself.
        slots.satisfied();
        Some(slot)
    }

    /// Registers a connection that has a slot, once it may start its handshake. Returns `None` on timeout.
    pub async fn admit(self: Arc<Self>, origin: Origin, slot: Claim) -> Option<Registration> {
        let handshake = timeout(WAIT_MAX, self.handshakes.of(origin).claim(1)).await.ok()?;
        let handshake = Mutex::new(Some(handshake));
        let slot = Mutex::new(Some(slot));
        let activity = Arc::new(ConnectionActivity { handshake, slot, ..ConnectionActivity::default() });
        let mut registry = self.registry.lock();
        registry.last_number += 1;
        let number = registry.last_number;
        registry.connections.insert(number, activity.clone());
        drop(registry);
        Some(Registration { connections: self, number, activity })
    }

    /// Evicts the connection that has been idle longest, preferring those that have never sent a request.
    fn evict_one(&self, now: Instant) -> bool {
        let mut registry = self.registry.lock();
        if registry.next_scan.is_some_and(|at| now < at) {
            return false;
        }
        let idle = registry.connections.iter().filter_map(|(number, activity)| Some((activity.idle(now)?, *number)));
        match idle.max().and_then(|(_, number)| registry.connections.remove(&number)) {
            Some(activity) => {
                activity.evicted.notify_one();
                true
            }
            None => {
                registry.next_scan = Some(now + SCAN_INTERVAL);
                false
            }
        }
    }
}

impl Default for ConnectionActivity {
    fn default() -> Self {
        Self {
            connected_at: Instant::now(),
            requests: AtomicUsize::new(0),
            idle_since_ms: AtomicU64::new(0),
            handshake: Mutex::default(),
            slot: Mutex::default(),
            evicted: Notify::new(),
        }
    }
}

impl ConnectionActivity {
    /// Marks the handshake as complete.
    pub fn enter(&self) {
        drop(self.handshake.lock().take());
    }

    /// Assigns the slot to the authenticated origin. Returns false if that origin already has its share of the slots
    /// while others are waiting.
    pub(crate) fn assign_to(&self, origin: Origin) -> bool {
        self.slot.lock().as_mut().is_none_or(|slot| slot.hand_to(origin))
    }

    /// Marks a request as in progress until the returned value is dropped.
    pub fn begin(self: &Arc<Self>) -> ActiveRequest {
        self.requests.fetch_add(1, Relaxed);
        ActiveRequest(self.clone())
    }

    /// Waits until the connection is evicted.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
    }

    /// Returns whether the connection has never sent a request, and its idle time; `None` if it must not be evicted.
    fn idle(&self, now: Instant) -> Option<(bool, Duration)> {
        let since_ms = self.idle_since_ms.load(Relaxed);
        let idle = now.saturating_duration_since(self.connected_at + Duration::from_millis(since_ms));
        let is_silent = since_ms == 0;
        let is_idle = self.requests.load(Acquire) == 0 && idle >= if is_silent { SILENT_MAX } else { IDLE_MAX };
        is_idle.then_some((is_silent, idle))
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let Self(activity) = self;
        activity
            .idle_since_ms
            .store(u64::try_from(activity.connected_at.elapsed().as_millis().max(1)).unwrap_or(u64::MAX), Relaxed);
        activity.requests.fetch_sub(1, Release);
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.connections.registry.lock().connections.remove(&self.number);
        // Requests that are still running may hold a reference to the activity.
        drop(self.activity.slot.lock().take());
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use futures::FutureExt;

    use super::*;
    use crate::testing::origin;

    async fn connect(connections: &Arc<ConnectionTable>, number: u8) -> Registration {
        let slot = connections.try_reserve(origin(number)).unwrap();
        connections.clone().admit(origin(number), slot).now_or_never().unwrap().unwrap()
    }

    fn is_evicted(registration: &Registration) -> bool {
        registration.activity.evicted().now_or_never().is_some()
    }

    #[tokio::test]
    async fn the_connection_that_has_been_idle_longest_is_evicted() {
        let connections = ConnectionTable::new(4);
        let used = connect(&connections, 1).await;
        let working = connect(&connections, 1).await;
        drop(used.activity.begin());
        let _request = working.activity.begin();
        let first = connect(&connections, 2).await;
        let second = connect(&connections, 2).await;
        assert!(connections.are_full() && connections.try_reserve(origin(3)).is_none());
        let now = Instant::now();
        assert!(!connections.evict_one(now), "none of them has been idle for long");
        let later = now + SILENT_MAX;
        for (silent, other) in [(&first, &second), (&second, &first)] {
            assert!(connections.evict_one(later) && is_evicted(silent) && !is_evicted(other));
        }
        assert!(!connections.evict_one(later) && !is_evicted(&used));
        assert!(connections.evict_one(later + IDLE_MAX) && is_evicted(&used));
        assert!(!connections.evict_one(later + 2 * IDLE_MAX) && !is_evicted(&working), "it has a request in progress");

        drop(first);
        assert!(connections.try_reserve(origin(3)).is_some());
    }

    #[tokio::test]
    async fn an_idle_connection_is_evicted_even_for_the_user_who_has_most_slots() {
        let connections = ConnectionTable::new(4);
        let user = Origin::User(1);
        let mut registrations = Vec::new();
        for _ in 0..4 {
            let registration = connect(&connections, 1).await;
            assert!(registration.activity.assign_to(user));
            drop(registration.activity.begin());
            registrations.push(registration);
        }
        assert!(connections.try_reserve(origin(1)).is_none());
        assert!(connections.evict_one(Instant::now() + 2 * IDLE_MAX));
        registrations.retain(|registration| !is_evicted(registration));
        let slot = connections.evict_idle(origin(1)).await.unwrap();
        let registration = connections.clone().admit(origin(1), slot).await.unwrap();
        assert!(registration.activity.assign_to(user), "no other client is waiting");
    }

    #[tokio::test]
    async fn stalled_handshakes_from_one_address_do_not_block_others() {
        let connections = ConnectionTable::new(2_000);
        let mut silent = Vec::new();
        while let Some(Some(entered)) =
            connections.clone().admit(origin(1), connections.try_reserve(origin(1)).unwrap()).now_or_never()
        {
            silent.push(entered);
        }
        assert_eq!(silent.len(), 192);
        let other = connect(&connections, 2).await;
        // A completed handshake lets the next one start.
        let next = connections.clone().admit(origin(1), connections.try_reserve(origin(1)).unwrap());
        silent[..100].iter().for_each(|registration| registration.activity.enter());
        assert!(next.await.is_some());
        drop(other);
    }
}
