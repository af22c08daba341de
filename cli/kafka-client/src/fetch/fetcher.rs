//! The fetch task of a broker. It runs while one of its subscriptions exists.

use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use quorate_kafka_protocol::{ApiKey, messages::FetchRequest};
use tokio::{
    sync::{Notify, Semaphore},
    task::AbortHandle,
    time::{Instant, sleep_until},
};

use super::{
    Subscription,
    inbox::Inbox,
    session::{SHORT_WAIT, Session},
};
use crate::{
    Error, Leader,
    connection::{Connection, Connector, Endpoint},
};

/// The memory budget of all subscriptions of a client.
const MEMORY_BYTES: usize = 64 << 20;
/// The last version of Fetch that has topic names.
const BY_NAME_VERSION_MAX: i16 = 12;

/// A broker, and whether the topics have ids. A session uses either names or ids.
type Route = (Endpoint, bool);

/// The fetch tasks of a client.
pub(crate) struct Fetchers {
    connector: Arc<Connector>,
    memory: Arc<Semaphore>,
    /// A session holds a partition only once, so a second subscription to it gets another task.
    running: Mutex<BTreeMap<Route, Vec<Weak<Fetcher>>>>,
}

impl Fetchers {
    pub(crate) fn new(connector: Arc<Connector>) -> Self {
        Self { connector, memory: Arc::new(Semaphore::new(MEMORY_BYTES)), running: Mutex::default() }
    }

    pub(crate) fn subscribe(&self, leader: &Leader, offset: u64, bytes_max: i32) -> Subscription {
        let mut running = self.running.lock();
        running.retain(|_, fetchers| {
            fetchers.retain(|fetcher| fetcher.strong_count() > 0);
            !fetchers.is_empty()
        });
        let route = (leader.endpoint.clone(), leader.topic_id != 0);
        let fetchers = running.entry(route.clone()).or_default();
        let is_free = |fetcher: &Arc<Fetcher>| !fetcher.shared.session.lock().contains(&leader.partition);
        let free = fetchers.iter().filter_map(Weak::upgrade).find(is_free);
        let fetcher = free.unwrap_or_else(|| {
            let fetcher = self.start(route);
            fetchers.push(Arc::downgrade(&fetcher));
            fetcher
        });
        let inbox = Arc::new(Inbox::default());
        let id = fetcher.update(|session| session.subscribe(leader, offset, bytes_max, inbox.clone()));
        Subscription { fetcher, partition: leader.partition.clone(), id, inbox }
    }

    fn start(&self, (endpoint, has_ids): Route) -> Arc<Fetcher> {
        let session = Mutex::new(Session::new(endpoint.address.clone()));
        let shared = Arc::new(Shared { session, changed: Notify::new() });
        let connector = self.connector.clone();
        let task = Task { shared: shared.clone(), connector, memory: self.memory.clone(), endpoint, has_ids };
        Arc::new(Fetcher { shared, task: tokio::spawn(task.run()).abort_handle() })
    }
}

/// A handle to a fetch task, which stops when the handle is dropped.
pub(super) struct Fetcher {
    shared: Arc<Shared>,
    task: AbortHandle,
}

impl Fetcher {
    /// Changes the session, and wakes the task.
    pub(super) fn update<T>(&self, change: impl FnOnce(&mut Session) -> T) -> T {
        let result = change(&mut self.shared.session.lock());
        self.shared.changed.notify_one();
        result
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct Shared {
    session: Mutex<Session>,
    changed: Notify,
}

struct Task {
    shared: Arc<Shared>,
    connector: Arc<Connector>,
    memory: Arc<Semaphore>,
    endpoint: Endpoint,
    has_ids: bool,
}

impl Task {
    async fn run(self) {
        loop {
            while self.shared.session.lock().is_empty() {
                self.shared.changed.notified().await;
            }
            if let Err(error) = self.use_connection().await {
                self.shared.session.lock().fail_all(&error);
            }
        }
    }

    /// Opens a connection, and fetches until its login is about to expire.
    async fn use_connection(&self) -> Result<(), Error> {
        let mut connection = self.connector.connect(&self.endpoint).await?;
        if !self.has_ids {
            connection.versions.limit(ApiKey::Fetch, BY_NAME_VERSION_MAX);
        }
        self.shared.session.lock().restart();
        loop {
            let request = self.shared.session.lock().next_request();
            match request {
                Some(request) => self.fetch(&mut connection, &request).await?,
                None => self.shared.changed.notified().await,
            }
            connection.wait_for_quota().await;
            if connection.is_expiring() {
                return Ok(());
            }
        }
    }

    async fn fetch(&self, connection: &mut Connection, request: &FetchRequest) -> Result<(), Error> {
        let requested_at = Instant::now();
        let announced = connection.start(request).await?;
        let permits = u32::try_from(announced.size.min(MEMORY_BYTES)).unwrap_or(u32::MAX);
        // This wait ends when consumers drop their batches. The semaphore is never closed.
        let mut memory = self.memory.clone().acquire_many_owned(permits).await.ok();
        let response = connection.finish::<FetchRequest>(announced).await?;
        let batch_bytes = self.shared.session.lock().apply(response, requested_at, &mut memory)?;
        drop(memory);
        // A broker that responds at once with nothing must not cause a busy loop.
        if batch_bytes == 0 {
            sleep_until(requested_at + SHORT_WAIT).await;
        }
        Ok(())
    }
}
