//! A store with faults. The current fault is itself an object, so it reaches nodes in other processes too.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, RandomState},
    io::{self, ErrorKind},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use bytes::Bytes;
use futures::future::BoxFuture;
use quorate_archive::{ChunkName, Directory, Store};
use tokio::time::sleep;

/// The environment variable that gives a node a [`FaultyStore`].
pub const STORE_FAULTS: &str = "CHAOS_NODE_STORE_FAULTS";
/// The object that names the current fault.
pub(super) const FAULT: &str = "fault";
/// The fault that damages stored chunks. All others leave the objects intact.
pub(super) const CORRUPT: &str = "store-corrupt";
pub(super) const DOWN: &str = "store-down";
/// The fault that rejects all records, except the first chunk of a chain.
pub(super) const ONLY_FIRST_CHUNKS: &str = "store-only-first-chunks";
pub(super) const FAULTS: [&str; 9] = [
    DOWN,
    "store-slow",
    "store-full",
    "store-denied",
    "store-lost-response",
    "store-late-put",
    "store-stale-list",
    "store-damage",
    CORRUPT,
];

/// The objects of all simulated nodes of the process.
static OBJECTS: Mutex<BTreeMap<String, Bytes>> = Mutex::new(BTreeMap::new());

/// The number of times that the nodes of the process have read each pack.
static PACK_READS: Mutex<BTreeMap<String, u32>> = Mutex::new(BTreeMap::new());

#[derive(Debug)]
struct Memory;

pub(super) fn pack_reads() -> MutexGuard<'static, BTreeMap<String, u32>> {
    PACK_READS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn objects() -> MutexGuard<'static, BTreeMap<String, Bytes>> {
    OBJECTS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn done<T: Send + 'static>(value: T) -> BoxFuture<'static, io::Result<T>> {
    Box::pin(std::future::ready(Ok(value)))
}

impl Store for Memory {
    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>> {
        objects().insert(name, data);
        done(())
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        let Range { start, end } = range.unwrap_or(0..u64::MAX);
        done(objects().get(&name).map(|data| data.slice(data.len().min(start as usize)..data.len().min(end as usize))))
    }

    fn list(&self, directory: String, _: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        let prefix = if directory.is_empty() { directory } else { format!("{directory}/") };
        let child = |name: &String| Some(name.strip_prefix(&prefix)?.split('/').next()?.to_owned());
        done(
            objects()
                .range(prefix.clone()..)
                .map_while(|(name, _)| child(name))
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect(),
        )
    }

    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>> {
        objects().remove(&name);
        done(())
    }
}

/// A store that has the fault which its object `fault` names.
#[derive(Debug)]
pub struct FaultyStore(Arc<dyn Store>);

/// Returns the store without faults.
pub(super) fn intact(url: &str, is_in_memory: bool) -> Arc<dyn Store> {
    if is_in_memory { Arc::new(Memory) } else { Arc::new(Directory::new(url)) }
}

fn below(bound: u64) -> u64 {
    RandomState::new().hash_one(()) % bound
}

fn damaged(data: Bytes) -> Bytes {
    let mut data = Vec::from(data);
    let at = below(data.len().max(1) as u64) as usize;
    data.get_mut(at).into_iter().for_each(|byte| *byte ^= 1);
    data.into()
}

impl FaultyStore {
    /// Opens a directory, or the memory of this process.
    #[must_use]
    pub fn open(url: &str, is_in_memory: bool) -> Arc<dyn Store> {
        Arc::new(Self(intact(url, is_in_memory)))
    }

    /// Applies the faults that concern all requests, and returns any other one.
    async fn begin(&self) -> io::Result<String> {
        let fault = self.0.get(FAULT.to_owned(), None).await.ok().flatten().unwrap_or_default();
        match &fault[..] {
            b"store-down" => return Err(ErrorKind::ConnectionRefused.into()),
            b"store-denied" => return Err(ErrorKind::PermissionDenied.into()),
            b"store-slow" => sleep(Duration::from_millis(below(2_000))).await,
            _ => {}
        }
        Ok(String::from_utf8_lossy(&fault).into_owned())
    }
}

impl Store for FaultyStore {
    fn put(&self, name: String, data: Bytes) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move {
            let chunk = name.rsplit('/').next().and_then(ChunkName::parse);
            let has_later_records = name.contains("/packs/") || chunk.is_some_and(|chunk| chunk.previous != 0);
            match self.begin().await?.as_str() {
                ONLY_FIRST_CHUNKS if has_later_records => Err(ErrorKind::StorageFull.into()),
                "store-full" => Err(ErrorKind::StorageFull.into()),
                "store-lost-response" if below(2) == 0 => {
                    self.0.put(name, data).await.and(Err(ErrorKind::TimedOut.into()))
                }
                "store-late-put" if below(2) == 0 => {
                    let store = self.0.clone();
                    tokio::spawn(async move {
                        sleep(Duration::from_millis(below(8_000))).await;
                        store.put(name, data).await
                    });
                    Err(ErrorKind::TimedOut.into())
                }
                CORRUPT if name.contains("/chunks/") && below(2) == 0 => self.0.put(name, damaged(data)).await,
                _ => self.0.put(name, data).await,
            }
        })
    }

    fn get(&self, name: String, range: Option<Range<u64>>) -> BoxFuture<'_, io::Result<Option<Bytes>>> {
        Box::pin(async move {
            if name.contains("/packs/") {
                *pack_reads().entry(name.clone()).or_default() += 1;
            }
            let is_damaged = self.begin().await? == "store-damage" && below(2) == 0;
            Ok(self.0.get(name, range).await?.map(|data| if is_damaged { damaged(data) } else { data }))
        })
    }

    fn list(&self, directory: String, after: String) -> BoxFuture<'_, io::Result<Vec<String>>> {
        Box::pin(async move {
            let is_stale = self.begin().await? == "store-stale-list";
            let mut names = self.0.list(directory, after).await?;
            if is_stale {
                names.sort_unstable();
                names.truncate(names.len().saturating_sub(below(4) as usize));
            }
            Ok(names)
        })
    }

    fn delete(&self, name: String) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(async move { self.begin().await.map(|_| self.0.delete(name))?.await })
    }
}
