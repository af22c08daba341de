//! The connections of clients: how many there may be, and which one has to go when another client wants in.
//!
//! * A user, or the clients without a login from one address, may have all places, but only half of them while others want in
//!   ([`Shares`](quorate_node_cluster::budget::shares::Shares)).
//! * If all places are taken, the connection that has been idle for longest makes room. It is not missed: clients connect again when
//!   they need to.
//! * Beyond all of them, there are some places for administrators.
//! * Those that have not said hello yet are few at a time. The others wait, since after a change of leader many clients come at once.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_node_cluster::budget::{Budget, Claim, Origin};
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore},
    time::{Instant, timeout},
};

/// The most connections that have not said hello yet. From one address come three quarters of them at most.
const ENTERING_MAX: u64 = 256;
/// Connections of administrators who come when all places are taken.
const ADMINISTRATORS_MAX: usize = 16;
/// How long a connection may wait for its turn to say hello, and how long for another one to make room. Clients do not wait longer.
const WAIT_MAX: Duration = Duration::from_secs(5);
/// Idle for so long, a connection makes room for another: one that has never had a request, and one that has.
const SILENT_MAX: Duration = Duration::from_secs(1);
const IDLE_MAX: Duration = Duration::from_secs(60);
/// How often it is looked for an idle connection while there is none.
const LOOK_INTERVAL: Duration = Duration::from_millis(20);

/// All connections of clients.
#[derive(Debug)]
pub struct ConnectionTable {
    places: Arc<Budget>,
    entrance: Arc<Budget>,
    for_administrators: Arc<Semaphore>,
    present: Mutex<Present>,
}

#[derive(Debug, Default)]
struct Present {
    last_number: u64,
    connections: BTreeMap<u64, Arc<ConnectionActivity>>,
    look_at: Option<Instant>,
}

/// What a connection does.
#[derive(Debug)]
pub struct ConnectionActivity {
    came: Instant,
    /// Requests in work.
    requests: AtomicUsize,
    /// Milliseconds from when it came until it was idle again; 0 before its first request.
    idle_since_ms: AtomicU64,
    /// Held until it has said hello.
    entry: Mutex<Option<Claim>>,
    /// Held until it ends.
    place: Mutex<Option<Claim>>,
    evicted: Notify,
}

/// The place of a connection, until it ends.
#[derive(Debug)]
pub struct Registration {
    connections: Arc<ConnectionTable>,
    number: u64,
    pub activity: Arc<ConnectionActivity>,
}

/// A request in work.
#[derive(Debug)]
pub struct ActiveRequest(Arc<ConnectionActivity>);

impl ConnectionTable {
    pub(crate) fn new(places: usize) -> Arc<Self> {
        let (places, entrance) = (Budget::with_alone_max(places, places), Budget::new(ENTERING_MAX));
        let for_administrators = Arc::new(Semaphore::new(ADMINISTRATORS_MAX));
        Arc::new(Self { places, entrance, for_administrators, present: Mutex::default() })
    }

    /// The budget of connection slots.
    pub fn slots(&self) -> Arc<Budget> {
        self.places.clone()
    }

    fn are_full(&self) -> bool {
        self.places.free() == 0
    }

    /// A place, if one is free.
    pub fn try_reserve(&self, origin: Origin) -> Option<Claim> {
        self.places.of(origin).try_claim(1)
    }

    /// A place for an administrator when there is no other.
    pub(crate) fn place_for_administrator(&self) -> Option<OwnedSemaphorePermit> {
        self.for_administrators.clone().try_acquire_owned().ok()
    }

    /// Sends an idle connection away, and returns its place. `None` if all connections are in use.
    pub async fn evict_idle(&self, origin: Origin) -> Option<Claim> {
        // With places left, it is only not its turn.
        if self.are_full() && !self.send_away(Instant::now()) {
            return None;
        }
        let places = self.places.of(origin);
        let place = timeout(WAIT_MAX, places.claim(1)).await.ok()?;
        // Once it is known whose connection this is, nobody else may count who wants in: it was this one.
        places.satisfied();
        Some(place)
    }

    /// Lets a connection in that has a place, once it is its turn. `None` if that takes too long.
    pub async fn admit(self: Arc<Self>, origin: Origin, place: Claim) -> Option<Registration> {
        let entry = timeout(WAIT_MAX, self.entrance.of(origin).claim(1)).await.ok()?;
        let (entry, place) = (Mutex::new(Some(entry)), Mutex::new(Some(place)));
        let activity = Arc::new(ConnectionActivity { entry, place, ..ConnectionActivity::default() });
        let mut present = self.present.lock();
        present.last_number += 1;
        let number = present.last_number;
        present.connections.insert(number, activity.clone());
        drop(present);
        Some(Registration { connections: self, number, activity })
    }

    /// Sends the connection away that has been idle for longest, first those that have never had a request.
    fn send_away(&self, now: Instant) -> bool {
        let mut present = self.present.lock();
        if present.look_at.is_some_and(|at| now < at) {
            return false;
        }
        let idle = present.connections.iter().filter_map(|(number, activity)| Some((activity.idle(now)?, *number)));
        match idle.max().and_then(|(_, number)| present.connections.remove(&number)) {
            Some(activity) => {
                activity.evicted.notify_one();
                true
            }
            None => {
                present.look_at = Some(now + LOOK_INTERVAL);
                false
            }
        }
    }
}

impl Default for ConnectionActivity {
    fn default() -> Self {
        Self {
            came: Instant::now(),
            requests: AtomicUsize::new(0),
            idle_since_ms: AtomicU64::new(0),
            entry: Mutex::default(),
            place: Mutex::default(),
            evicted: Notify::new(),
        }
    }
}

impl ConnectionActivity {
    /// It has said hello.
    pub fn enter(&self) {
        drop(self.entry.lock().take());
    }

    /// It has turned out whose connection it is. False if that user has his part of the places while others want in.
    pub(crate) fn belong_to(&self, origin: Origin) -> bool {
        self.place.lock().as_mut().is_none_or(|place| place.hand_to(origin))
    }

    /// It has made a request, which is in work until the value is dropped.
    pub fn begin(self: &Arc<Self>) -> ActiveRequest {
        self.requests.fetch_add(1, Relaxed);
        ActiveRequest(self.clone())
    }

    /// Returns once the connection has to make room for another.
    pub async fn evicted(&self) {
        self.evicted.notified().await;
    }

    /// Whether it has never had a request, and for how long it has been idle. `None` if it is to stay.
    fn idle(&self, now: Instant) -> Option<(bool, Duration)> {
        let since_ms = self.idle_since_ms.load(Relaxed);
        let idle = now.saturating_duration_since(self.came + Duration::from_millis(since_ms));
        let is_silent = since_ms == 0;
        let is_idle = self.requests.load(Relaxed) == 0 && idle >= if is_silent { SILENT_MAX } else { IDLE_MAX };
        is_idle.then_some((is_silent, idle))
    }
}

impl Drop for ActiveRequest {
    fn drop(&mut self) {
        let Self(activity) = self;
        activity
            .idle_since_ms
            .store(u64::try_from(activity.came.elapsed().as_millis().max(1)).unwrap_or(u64::MAX), Relaxed);
        activity.requests.fetch_sub(1, Relaxed);
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.connections.present.lock().connections.remove(&self.number);
        // Requests may still run, and know the guest.
        drop(self.activity.place.lock().take());
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use futures::FutureExt;

    use super::*;

    fn client(number: u8) -> quorate_node_cluster::budget::Origin {
        std::net::IpAddr::from([10, 0, 0, number]).into()
    }

    async fn visit(connections: &Arc<ConnectionTable>, number: u8) -> Registration {
        let place = connections.try_reserve(client(number)).unwrap();
        connections.clone().admit(client(number), place).now_or_never().unwrap().unwrap()
    }

    fn is_sent_away(visit: &Registration) -> bool {
        visit.activity.evicted().now_or_never().is_some()
    }

    #[tokio::test]
    async fn the_connection_that_has_been_idle_for_longest_makes_room() {
        let connections = ConnectionTable::new(4);
        let (asked, working) = (visit(&connections, 1).await, visit(&connections, 1).await);
        drop(asked.activity.begin());
        let _request = working.activity.begin();
        let (first, second) = (visit(&connections, 2).await, visit(&connections, 2).await);
        assert!(connections.are_full() && connections.try_reserve(client(3)).is_none());
        let now = Instant::now();
        assert!(!connections.send_away(now), "none of them has been idle for long");
        let later = now + SILENT_MAX;
        for (silent, other) in [(&first, &second), (&second, &first)] {
            assert!(connections.send_away(later) && is_sent_away(silent) && !is_sent_away(other));
        }
        assert!(!connections.send_away(later) && !is_sent_away(&asked));
        assert!(connections.send_away(later + IDLE_MAX) && is_sent_away(&asked));
        assert!(!connections.send_away(later + 2 * IDLE_MAX) && !is_sent_away(&working), "it has a request in work");

        drop(first);
        assert!(connections.try_reserve(client(3)).is_some());
    }

    #[tokio::test]
    async fn an_idle_connection_makes_room_also_for_a_user_who_has_most_of_them() {
        let (connections, user) = (ConnectionTable::new(4), Origin::User(1));
        let mut visits = Vec::new();
        for _ in 0..4 {
            let come = visit(&connections, 1).await;
            assert!(come.activity.belong_to(user));
            drop(come.activity.begin());
            visits.push(come);
        }
        assert!(connections.try_reserve(client(1)).is_none());
        assert!(connections.send_away(Instant::now() + 2 * IDLE_MAX));
        visits.retain(|visit| !is_sent_away(visit));
        let place = connections.evict_idle(client(1)).await.unwrap();
        let come = connections.clone().admit(client(1), place).await.unwrap();
        assert!(come.activity.belong_to(user), "nobody else wants in");
    }

    #[tokio::test]
    async fn those_that_do_not_say_hello_leave_room_for_others_to_do_so() {
        let connections = ConnectionTable::new(2_000);
        let mut silent = Vec::new();
        while let Some(Some(entered)) =
            connections.clone().admit(client(1), connections.try_reserve(client(1)).unwrap()).now_or_never()
        {
            silent.push(entered);
        }
        assert_eq!(silent.len(), 192);
        let other = visit(&connections, 2).await;
        // Who has said hello makes room for the next one.
        let next = connections.clone().admit(client(1), connections.try_reserve(client(1)).unwrap());
        silent[..100].iter().for_each(|visit| visit.activity.enter());
        assert!(next.await.is_some());
        drop(other);
    }
}
