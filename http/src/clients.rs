//! A cache of SDK clients, one per user and address, so that requests share connections.

use std::{
    net::IpAddr,
    num::NonZeroUsize,
    sync::{Arc, OnceLock, Weak},
    time::Duration,
};

use lru::LruCache;
use parking_lot::Mutex;
use quorate::{Client, LoginName};
use tokio::time::{Instant, sleep};

use crate::host::{Host, Visitor};

/// The cache capacity. Requests in progress keep their client after its eviction.
const KEPT_MAX: NonZeroUsize = NonZeroUsize::new(256).expect("it is not 0");
/// The idle time after which a client is evicted, and the interval between eviction passes.
const IDLE_MAX: Duration = Duration::from_secs(60);
const LOOK_INTERVAL: Duration = Duration::from_secs(15);

/// The cache key: the login and the source address, which quotas and the audit log use. A changed secret gets a new
/// entry, because nodes close the connections of the old one. Certificate logins are kept apart from other logins of
/// the same name.
type Key = (Option<(LoginName, Option<[u8; 32]>, bool)>, IpAddr);

#[derive(Debug)]
struct CachedClient {
    client: Client,
    used: Instant,
}

/// The clients of recent users.
#[derive(Debug)]
pub(crate) struct Clients {
    host: Arc<dyn Host>,
    kept: Mutex<LruCache<Key, CachedClient>>,
    /// A client that never connects. All clients share its producers, because a partition tracks a limited number of
    /// producers and HTTP clients are short-lived.
    producers: OnceLock<Client>,
}

impl Clients {
    pub(crate) fn new(host: Arc<dyn Host>) -> Self {
        Self { host, kept: Mutex::new(LruCache::new(KEPT_MAX)), producers: OnceLock::new() }
    }

    pub(crate) fn of(self: &Arc<Self>, login: Option<&LoginName>, visitor: &Visitor) -> Client {
        let known =
            |login: &LoginName| (login.clone(), self.host.login_mark(login), visitor.certified.as_ref() == Some(login));
        let key = (login.map(known), visitor.from.ip());
        let mut kept = self.kept.lock();
        if kept.is_empty() {
            tokio::spawn(evict_idle(Arc::downgrade(self)));
        }
        let new = || {
            let producers = self.producers.get_or_init(|| self.host.client(None, visitor));
            CachedClient { client: self.host.client(login, visitor).sharing_producers(producers), used: Instant::now() }
        };
        let found = kept.get_or_insert_mut(key, new);
        found.used = Instant::now();
        found.client.clone()
    }
}

/// Evicts idle clients. Their connections close once no request uses them.
async fn evict_idle(clients: Weak<Clients>) {
    loop {
        sleep(LOOK_INTERVAL).await;
        let Some(clients) = clients.upgrade() else { return };
        let mut kept = clients.kept.lock();
        while kept.peek_lru().is_some_and(|(_, oldest)| oldest.used.elapsed() >= IDLE_MAX) {
            kept.pop_lru();
        }
        // The next insertion restarts this task.
        if kept.is_empty() {
            return;
        }
    }
}
