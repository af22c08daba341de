//! The interface to the storage of objects, and the requests of one cluster through it.

use std::{
    collections::HashSet,
    fmt::Debug,
    io::{self, ErrorKind},
    ops::{Range, RangeInclusive},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_archive_format::name_of;
use quorate_cluster_config::{ClusterId, NodeId};
use quorate_log_engine::BackgroundBudget;
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};

use crate::{Format, Pace};

/// The default timeout of one attempt, and the time for which a request is retried while the store is busy.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The time for which a request is retried while the store accepts no connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(25);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);
/// The number of small objects or listings that one operation reads concurrently.
pub(crate) const READ_AT_ONCE: usize = 32;
/// The number of concurrent requests to one store.
const REQUESTS_MAX: usize = 48;
/// The first object of a cluster. It shows that its location is the right one, and is mounted.
pub const MARKER: &str = "marker";
const PROBES: &str = "probes";

/// A directory or a bucket. Names are separated by slashes, and begin with the id of a cluster.
///
/// An error of the kind [`PermissionDenied`](io::ErrorKind::PermissionDenied) stands for wrong credentials, too. Those
/// of the kinds `ResourceBusy`, `TimedOut`, `ConnectionReset` and `ConnectionRefused` are retried.
pub trait Store: Debug + Send + Sync {
    /// Writes an object durably and atomically.
    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>>;

    /// As [`put`](Self::put), but in steps, if the store writes with the node's own CPUs.
    fn put_paced(&self, name: String, data: Bytes, _pace: Pace) -> BoxFuture<'_, io::Result<()>> {
        self.put(name, data)
    }

    /// Reads an object or a part of it, if it exists. The result is shorter if the object is.
    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>>;

    /// Returns the last components of the objects and directories in a directory, in any order. It may leave out those
    /// up to `after`.
    fn list(&self, directory: String, after: String) -> BoxFuture<'_, io::Result<Vec<String>>>;

    /// As [`list`](Self::list), but returns one page, and the token of the next. Later pages have greater names.
    fn list_page(
        &self,
        directory: String,
        after: String,
        _token: Option<String>,
    ) -> BoxFuture<'_, io::Result<(Vec<String>, Option<String>)>> {
        Box::pin(async move { Ok((self.list(directory, after).await?, None)) })
    }

    /// Deletes an object or an empty directory, if it exists.
    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>>;

    /// Returns the timeout of one attempt. A store with its own timeout for stalls can allow slow requests much more.
    fn timeout(&self) -> Duration {
        TIMEOUT
    }
}

/// The reason why the archive cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchiveError {
    /// The store has failed, or denies access to this URL.
    #[error("cannot access {0}: {1}")]
    Store(String, String),
    /// The object with this URL does not exist.
    #[error("{0} is missing")]
    Missing(String),
    /// The object with this URL differs from what was written.
    #[error("{0} is damaged: {1}")]
    Damaged(String, &'static str),
    /// The object with this URL is intact, and has a newer format.
    #[error("{0} was written by a newer build, in a format that this one does not support; upgrade Quorate")]
    Unsupported(String),
    /// The archive does not have what was asked for, or is not configured.
    #[error("{0}")]
    NotFound(String),
}

impl ArchiveError {
    /// Returns true if an object is missing or damaged, so that a retry cannot succeed.
    #[must_use]
    pub fn is_damage(&self) -> bool {
        self.object().is_some()
    }

    /// Returns the URL of the object that is missing or damaged.
    #[must_use]
    pub fn object(&self) -> Option<&str> {
        match self {
            Self::Missing(url) | Self::Damaged(url, _) => Some(url),
            _ => None,
        }
    }
}

/// Converts a missing or damaged object into `None`.
pub(crate) fn if_intact<T>(result: Result<T, ArchiveError>) -> Result<Option<T>, ArchiveError> {
    result.map(Some).or_else(|error| if error.is_damage() { Ok(None) } else { Err(error) })
}

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// [`Store::put`]
    Put,
    /// [`Store::get`]
    Get,
    /// [`Store::list`]
    List,
    /// [`Store::delete`]
    Delete,
}

impl Operation {
    /// All operations, with their names.
    pub const ALL: [(Self, &str); 4] =
        [(Self::Put, "put"), (Self::Get, "get"), (Self::List, "list"), (Self::Delete, "delete")];
}

/// The requests of one kind that a node has made since it started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// Their number.
    pub requests: u64,
    /// The number of those that have failed.
    pub errors: u64,
    /// The bytes of the objects.
    pub bytes: u64,
    /// The reason why the store has denied the last one.
    pub denial: Option<ArchiveError>,
}

/// A store with its URL.
#[derive(Debug)]
pub(crate) struct Location {
    store: Arc<dyn Store>,
    pub(crate) url: String,
    requests: Semaphore,
    traffic: Arc<Mutex<[Traffic; 4]>>,
}

impl Location {
    pub(crate) fn new(store: Arc<dyn Store>, url: &str, traffic: Arc<Mutex<[Traffic; 4]>>) -> Arc<Self> {
        Arc::new(Self { store, url: url.to_owned(), requests: Semaphore::new(REQUESTS_MAX), traffic })
    }

    async fn request<'a, T>(
        &self,
        operation: Operation,
        name: &str,
        request: impl Fn() -> BoxFuture<'a, io::Result<T>>,
        bytes: impl Fn(&T) -> usize,
    ) -> Result<T, ArchiveError> {
        let began = Instant::now();
        let mut pause = RETRY_PAUSE_MIN;
        loop {
            let attempt = request();
            let in_turn = async {
                let _turn = timeout(TIMEOUT, self.requests.acquire()).await?;
                attempt.await
            };
            let result =
                timeout(self.store.timeout(), in_turn).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()));
            let kind = result.as_ref().err().map(io::Error::kind);
            let result = result.map_err(|error| ArchiveError::Store(format!("{}/{name}", self.url), error.to_string()));
            {
                let traffic = &mut self.traffic.lock()[operation as usize];
                traffic.requests += 1;
                traffic.errors += u64::from(result.is_err());
                traffic.bytes += result.as_ref().map_or(0, &bytes) as u64;
                traffic.denial = result.as_ref().err().filter(|_| kind == Some(ErrorKind::PermissionDenied)).cloned();
            }
            let retried_for = match kind {
                Some(ErrorKind::ResourceBusy | ErrorKind::TimedOut | ErrorKind::ConnectionReset) => TIMEOUT,
                Some(ErrorKind::ConnectionRefused) => CONNECT_TIMEOUT,
                _ => Duration::ZERO,
            };
            if began.elapsed() + pause > retried_for {
                return result;
            }
            sleep(pause).await;
            pause = RETRY_PAUSE_MAX.min(2 * pause);
        }
    }

    /// Returns the names in a directory that follow `after` and precede `before`, sorted.
    pub(crate) async fn list(
        &self,
        directory: &str,
        after: &str,
        before: Option<&str>,
    ) -> Result<Vec<String>, ArchiveError> {
        let mut names = Vec::new();
        let mut token = None;
        let mut tokens = HashSet::new();
        let is_beyond = |name: &String| before.is_some_and(|before| name.as_str() >= before);
        loop {
            let list = || self.store.list_page(directory.to_owned(), after.to_owned(), token.clone());
            let (page, next) = self.request(Operation::List, directory, list, |_| 0).await?;
            token = next.filter(|_| !page.iter().any(is_beyond));
            names.extend(page.into_iter().filter(|name| name.as_str() > after && !is_beyond(name)));
            if token.is_none() {
                names.sort_unstable();
                names.dedup();
                return Ok(names);
            }
            if !tokens.insert(token.clone()) {
                let why = "the server repeats a page of the listing".to_owned();
                return Err(ArchiveError::Store(format!("{}/{directory}", self.url), why));
            }
        }
    }
}

/// The objects of one cluster. Cloning is cheap.
///
/// Invariants: a chunk, a pack or a point never changes, and only committed entries are uploaded. A point is written
/// after everything that it names. A missing or damaged object is an error, and is never skipped.
#[derive(Clone, Debug)]
pub struct Archive {
    pub(crate) location: Arc<Location>,
    /// The cluster.
    pub cluster: ClusterId,
    pub(crate) format: Format,
    pub(crate) pace: Pace,
}

impl Archive {
    /// Stands for the cluster of a copy whose directory was renamed. The URL of its location is that of the directory.
    pub const RENAMED: ClusterId = ClusterId(0);

    pub(crate) fn new(location: Arc<Location>, cluster: ClusterId) -> Self {
        Self { location, cluster, format: Format::default(), pace: Pace::default() }
    }

    /// Selects the format of its uploads, which all nodes must support.
    #[must_use]
    pub fn with_format(self, format: Format) -> Self {
        Self { format, ..self }
    }

    /// Makes its uploads yield to appends.
    #[must_use]
    pub fn paced(self, budget: Arc<BackgroundBudget>) -> Self {
        Self { pace: Pace(Some(budget)), ..self }
    }

    /// The URL of its objects.
    #[must_use]
    pub fn url(&self) -> String {
        match self.cluster {
            Self::RENAMED => self.location.url.clone(),
            cluster => format!("{}/{cluster}", self.location.url),
        }
    }

    /// Creates the archive, or replaces the token in its marker.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn create(&self, token: u64) -> Result<(), ArchiveError> {
        self.put(MARKER, format!("{token:x}\n").into()).await
    }

    /// Returns the token with which the archive was last created.
    ///
    /// # Errors
    /// If there is no archive.
    pub async fn marker(&self) -> Result<u64, ArchiveError> {
        let bytes = self.get(MARKER, None).await?;
        u64::from_str_radix(String::from_utf8_lossy(&bytes).trim(), 16)
            .map_err(|_| self.damaged(MARKER, "it is malformed"))
    }

    /// Checks that a node may write objects.
    ///
    /// # Errors
    /// If it may not, or the store fails.
    pub async fn probe(&self, node: NodeId) -> Result<(), ArchiveError> {
        self.put(&format!("{PROBES}/{node}"), Bytes::from_static(b"\n")).await
    }

    /// Repeats each kind of request that was last denied, on objects without data. Some kinds are rare, so their
    /// [denial](Traffic::denial) would outlast its cause.
    pub async fn recheck_denials(&self, node: NodeId) {
        for (operation, _) in Operation::ALL {
            if self.location.traffic.lock()[operation as usize].denial.is_some() {
                drop(match operation {
                    Operation::Put => self.probe(node).await,
                    Operation::Get => self.marker().await.map(drop),
                    Operation::List => self.list(PROBES, "").await.map(drop),
                    Operation::Delete => self.delete(&format!("{PROBES}/{node}")).await,
                });
            }
        }
    }

    fn path(&self, name: &str) -> String {
        match self.cluster {
            Self::RENAMED if self.location.url.contains("://") => name.to_owned(),
            Self::RENAMED => format!("./{name}"),
            cluster => format!("{cluster}/{name}"),
        }
    }

    pub(crate) async fn put(&self, name: &str, data: Bytes) -> Result<(), ArchiveError> {
        let path = self.path(name);
        let bytes = data.len();
        let put = || self.location.store.put_paced(path.clone(), data.clone(), self.pace.clone());
        self.location.request(Operation::Put, &path, put, |()| bytes).await
    }

    pub(crate) async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, ArchiveError> {
        let path = self.path(name);
        let size = |data: &Option<Bytes>| data.as_ref().map_or(0, Bytes::len);
        let get = || self.location.store.get(path.clone(), range.clone());
        self.location.request(Operation::Get, &path, get, size).await?.ok_or_else(|| self.missing(name))
    }

    pub(crate) async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>, ArchiveError> {
        self.location.list(&self.path(directory), after, None).await
    }

    /// Lists the objects whose names begin with one of these rounds, and have further parts.
    pub(crate) async fn list_rounds(
        &self,
        directory: &str,
        rounds: RangeInclusive<u64>,
    ) -> Result<Vec<String>, ArchiveError> {
        let before = rounds.end().checked_add(1).map(|next| name_of(&[next]));
        self.location.list(&self.path(directory), &name_of(&[*rounds.start()]), before.as_deref()).await
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        let path = self.path(name);
        self.location.request(Operation::Delete, &path, || self.location.store.delete(path.clone()), |()| 0).await
    }

    pub(crate) fn missing(&self, name: &str) -> ArchiveError {
        ArchiveError::Missing(format!("{}/{name}", self.url()))
    }

    pub(crate) fn damaged(&self, name: &str, why: &'static str) -> ArchiveError {
        ArchiveError::Damaged(format!("{}/{name}", self.url()), why)
    }

    /// Converts the error of a decoder. A newer format is not damage: a backup would continue without that object, and
    /// a sweep would then delete it.
    pub(crate) fn unreadable(&self, name: &str, why: &'static str) -> ArchiveError {
        match why {
            quorate_archive_format::UNSUPPORTED => ArchiveError::Unsupported(format!("{}/{name}", self.url())),
            _ => self.damaged(name, why),
        }
    }

    /// Encodes or decodes an object outside the async worker threads.
    pub(crate) async fn compute<T: Send + 'static>(
        &self,
        name: &str,
        work: impl FnOnce() -> Result<T, &'static str> + Send + 'static,
    ) -> Result<T, ArchiveError> {
        let done = tokio::task::spawn_blocking(work).await;
        done.map_err(|error| ArchiveError::Store(self.url(), error.to_string()))?
            .map_err(|why| self.unreadable(name, why))
    }
}

#[cfg(test)]
mod tests;
