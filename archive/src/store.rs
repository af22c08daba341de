//! The interface to the storage of objects, and the requests of one cluster through it.

use std::{fmt::Debug, io, ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_cluster_config::ClusterId;
use quorate_log_engine::BackgroundBudget;
use tokio::sync::Semaphore;

use crate::Pace;

/// The timeout of one request.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
/// The number of concurrent requests to one store.
const REQUESTS_MAX: usize = 48;
/// The first object of a cluster. It shows that its location is the right one, and is mounted.
pub const MARKER: &str = "marker";

/// A directory or a bucket. Names are separated by slashes, and begin with the id of a cluster.
///
/// An error of the kind [`PermissionDenied`](io::ErrorKind::PermissionDenied) stands for wrong credentials, too.
pub trait Store: Debug + Send + Sync {
    /// Writes an object durably and atomically.
    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>>;

    /// As [`put`](Self::put), but in steps, if the store writes with the node's own CPUs.
    fn put_paced(&self, name: String, data: Bytes, _pace: Pace) -> BoxFuture<'_, io::Result<()>> {
        self.put(name, data)
    }

    /// Reads an object or a part of it, if it exists. The result is shorter if the object is.
    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>>;

    /// Returns the last components of the objects and directories in a directory, in any order. It may leave out those up to
    /// `after`.
    fn list(&self, directory: String, after: String) -> BoxFuture<'_, io::Result<Vec<String>>>;

    /// Deletes an object or an empty directory, if it exists.
    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>>;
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
        matches!(self, Self::Missing(_) | Self::Damaged(..))
    }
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

    async fn request<T>(
        &self,
        (operation, name): (Operation, &str),
        request: BoxFuture<'_, io::Result<T>>,
        bytes: impl FnOnce(&T) -> usize,
    ) -> Result<T, ArchiveError> {
        let in_turn = async {
            let _turn = self.requests.acquire().await;
            request.await
        };
        let result =
            tokio::time::timeout(TIMEOUT, in_turn).await.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let is_denied = result.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::PermissionDenied);
        let result = result.map_err(|error| ArchiveError::Store(format!("{}/{name}", self.url), error.to_string()));
        let traffic = &mut self.traffic.lock()[operation as usize];
        traffic.requests += 1;
        traffic.errors += u64::from(result.is_err());
        traffic.bytes += result.as_ref().map_or(0, bytes) as u64;
        traffic.denial = result.as_ref().err().filter(|_| is_denied).cloned();
        result
    }

    /// Returns the names in a directory that follow `after`, sorted.
    pub(crate) async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>, ArchiveError> {
        let list = self.store.list(directory.to_owned(), after.to_owned());
        let mut names = self.request((Operation::List, directory), list, |_| 0).await?;
        names.retain(|name| name.as_str() > after);
        names.sort_unstable();
        Ok(names)
    }
}

/// The objects of one cluster. Cloning is cheap.
#[derive(Clone, Debug)]
pub struct Archive {
    pub(crate) location: Arc<Location>,
    /// The cluster.
    pub cluster: ClusterId,
    pub(crate) pace: Pace,
}

impl Archive {
    pub(crate) fn new(location: Arc<Location>, cluster: ClusterId) -> Self {
        Self { location, cluster, pace: Pace::default() }
    }

    /// Makes its uploads yield to appends.
    #[must_use]
    pub fn paced(self, budget: Arc<BackgroundBudget>) -> Self {
        Self { pace: Pace(Some(budget)), ..self }
    }

    /// The URL of its objects.
    #[must_use]
    pub fn url(&self) -> String {
        format!("{}/{}", self.location.url, self.cluster)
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

    fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.cluster)
    }

    pub(crate) async fn put(&self, name: &str, data: Bytes) -> Result<(), ArchiveError> {
        let (path, bytes) = (self.path(name), data.len());
        let put = self.location.store.put_paced(path.clone(), data, self.pace.clone());
        self.location.request((Operation::Put, &path), put, |()| bytes).await
    }

    pub(crate) async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Bytes, ArchiveError> {
        let (path, size) = (self.path(name), |data: &Option<Bytes>| data.as_ref().map_or(0, Bytes::len));
        let found = self.location.request((Operation::Get, &path), self.location.store.get(path.clone(), range), size);
        found.await?.ok_or_else(|| self.missing(name))
    }

    pub(crate) async fn list(&self, directory: &str, after: &str) -> Result<Vec<String>, ArchiveError> {
        self.location.list(&self.path(directory), after).await
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), ArchiveError> {
        let path = self.path(name);
        self.location.request((Operation::Delete, &path), self.location.store.delete(path.clone()), |()| 0).await
    }

    pub(crate) fn missing(&self, name: &str) -> ArchiveError {
        ArchiveError::Missing(format!("{}/{name}", self.url()))
    }

    pub(crate) fn damaged(&self, name: &str, why: &'static str) -> ArchiveError {
        ArchiveError::Damaged(format!("{}/{name}", self.url()), why)
    }

    /// Converts the error of a decoder. A newer format is not damage: a backup would continue without that object, and a
    /// sweep would then delete it.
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
