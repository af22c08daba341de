//! Downloads and their results, bounded in size. A download outlives the request that began it, and serves later ones.

use std::time::Duration;

use futures::{
    FutureExt,
    channel::oneshot,
    future::{BoxFuture, Shared},
};
use lru::LruCache;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{ArchiveError, store::TIMEOUT};

/// The time for which a failed download is not repeated.
const ERROR_TIME: Duration = Duration::from_secs(1);
/// The interval between checks whether a full cache has space.
const SPACE_INTERVAL: Duration = Duration::from_millis(10);

/// The id of a chunk, and a number within it.
pub(crate) type Key = (u64, u64);
pub(crate) type Fetch<T> = BoxFuture<'static, Result<T, ArchiveError>>;
type Download<T> = Shared<oneshot::Receiver<Result<T, (ArchiveError, Instant)>>>;

#[derive(Debug)]
struct Entry<T> {
    download: Download<T>,
    bytes: u64,
    /// It is not evicted earlier, so that more readers than the cache has space for do not waste each other's
    /// downloads.
    needed_until: Instant,
}

impl<T: Clone> Entry<T> {
    fn is_needed(&self, now: Instant) -> bool {
        now < self.needed_until || self.download.clone().now_or_never().is_none()
    }
}

#[derive(Debug)]
pub(crate) struct Cache<T> {
    /// With their total size.
    entries: Mutex<(LruCache<Key, Entry<T>>, u64)>,
    bytes_max: u64,
    needed_for: Duration,
}

impl<T: Clone + Send + Sync + 'static> Cache<T> {
    pub(crate) fn new(bytes_max: u64, needed_for: Duration) -> Self {
        Self { entries: Mutex::new((LruCache::unbounded(), 0)), bytes_max, needed_for }
    }

    /// Returns a value. It completes in its first poll if the value is cached.
    pub(crate) async fn get(&self, key: Key, bytes: u64, fetch: impl Fn() -> Fetch<T>) -> Result<T, ArchiveError> {
        let failed = |why: &str| ArchiveError::Store("the archive".to_owned(), why.to_owned());
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(download) = self.begin(key, bytes, false, &fetch) {
                return download.await.map_err(|_| failed("the node is stopping"))?.map_err(|(error, _)| error);
            }
            if Instant::now() >= deadline {
                return Err(failed("other downloads fill the cache; raise archive.cache_bytes"));
            }
            sleep(SPACE_INTERVAL).await;
        }
    }

    /// Returns a value if it is cached. Otherwise it is downloaded, unless half of the cache is needed.
    pub(crate) fn get_ahead(&self, key: Key, bytes: u64, fetch: impl Fn() -> Fetch<T>) -> Option<T> {
        self.begin(key, bytes, true, &fetch)?.now_or_never()?.ok()?.ok()
    }

    pub(crate) fn contains(&self, key: Key) -> bool {
        self.entries.lock().0.contains(&key)
    }

    /// Returns the size of the values that [`get_ahead`](Self::get_ahead) would download now.
    pub(crate) fn space_ahead(&self) -> u64 {
        self.space_ahead_of(&self.entries.lock().0, Instant::now())
    }

    fn space_ahead_of(&self, entries: &LruCache<Key, Entry<T>>, now: Instant) -> u64 {
        let needed = entries.iter().filter(|(_, entry)| entry.is_needed(now)).map(|(_, entry)| entry.bytes);
        (self.bytes_max / 2).saturating_sub(needed.sum())
    }

    /// Allows the eviction of a value that has been read.
    pub(crate) fn release(&self, key: Key) {
        if let Some(entry) = self.entries.lock().0.peek_mut(&key) {
            entry.needed_until = Instant::now();
        }
    }

    pub(crate) fn forget(&self, key: Key) {
        let (entries, total) = &mut *self.entries.lock();
        *total -= entries.pop(&key).map_or(0, |entry| entry.bytes);
    }

    fn begin(&self, key: Key, bytes: u64, is_ahead: bool, fetch: &impl Fn() -> Fetch<T>) -> Option<Download<T>> {
        let (entries, total) = &mut *self.entries.lock();
        let now = Instant::now();
        if let Some(entry) = entries.get(&key) {
            match entry.download.clone().now_or_never() {
                Some(Ok(Err((_, at)))) if now >= at + ERROR_TIME => *total -= entries.pop(&key)?.bytes,
                _ => return Some(entry.download.clone()),
            }
        }
        if is_ahead && bytes > self.space_ahead_of(entries, now) {
            return None;
        }
        while *total > 0 && total.saturating_add(bytes) > self.bytes_max {
            let oldest = *entries.iter().rev().find(|(_, entry)| !entry.is_needed(now))?.0;
            *total -= entries.pop(&oldest)?.bytes;
        }
        let (done, download) = oneshot::channel();
        let fetch = fetch();
        tokio::spawn(async move {
            let result = fetch.await.inspect_err(|error| tracing::warn!(%error, "cannot read from the archive"));
            drop(done.send(result.map_err(|error| (error, Instant::now()))));
        });
        let download = download.shared();
        entries.put(key, Entry { download: download.clone(), bytes, needed_until: now + self.needed_for });
        *total += bytes;
        Some(download)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

    use super::*;

    #[tokio::test]
    async fn downloads_are_shared_and_unread_values_are_not_evicted() {
        let cache = Cache::new(40, TIMEOUT);
        let downloads = AtomicU64::new(0);
        let fetch = || -> Fetch<u64> { std::future::ready(Ok(downloads.fetch_add(1, SeqCst))).boxed() };
        assert_eq!(cache.get((1, 0), 10, fetch).now_or_never(), None);
        assert_eq!(cache.get((1, 0), 10, fetch).await, Ok(0), "the abandoned download serves it");
        for number in 1..4 {
            cache.get_ahead((1, number), 10, fetch);
        }
        assert_eq!(downloads.load(SeqCst), 2, "half of the cache");
        assert_eq!(cache.get((2, 0), 20, fetch).await, Ok(2));
        assert_eq!((cache.get((3, 0), 20, fetch).now_or_never(), downloads.load(SeqCst)), (None, 3));
        cache.release((2, 0));
        assert_eq!(cache.get((3, 0), 20, fetch).await, Ok(3));
        assert_eq!(cache.get((1, 1), 10, fetch).now_or_never(), Some(Ok(1)));
    }
}
