//! Reads of the entries that have left the disks.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;
use quorate_log_engine::{BackgroundBudget, Frame};
use tokio::time::Instant;

use crate::{
    ArchiveError, Archives, Chain, ChunkName, Chunks, Owner, StoredChunk, Times,
    cache::{Cache, Fetch, Key},
    chunk::{BLOCK_BYTES, Block, Header},
    listing::follow,
};

/// The number of blocks that are downloaded ahead of a reader. It is lower while the reader is throttled, because they
/// arrive at once.
const BLOCKS_AHEAD: usize = 40;
/// The number of requests among which those blocks are divided. A store charges for each request, and spends CPU time
/// on it.
const REQUESTS_AHEAD: usize = 8;
/// The time that a reader has to use a block.
const BLOCK_NEEDED_FOR: Duration = Duration::from_secs(2);
/// The least that an entry of a cache counts, which bounds their number.
const CACHED_BYTES_MIN: u64 = 32 << 10;
/// The time after which the chunks are listed again if one was missing.
const DAMAGE_TIME: Duration = Duration::from_secs(5);
const DAMAGE_REPORTED_FOR: Duration = Duration::from_secs(600);

/// The caches that the partitions of a node share.
#[derive(Debug)]
pub(crate) struct Caches {
    headers: Cache<Arc<Header>>,
    blocks: Cache<Arc<[Frame]>>,
    /// The last missing or damaged object that a reader has met.
    damage: Mutex<Option<(ArchiveError, Instant)>>,
}

impl Archives {
    /// Returns a missing or damaged object that a reader has met in the last minutes.
    #[must_use]
    pub fn recent_damage(&self) -> Option<ArchiveError> {
        self.caches.damage.lock().clone().filter(|(_, at)| at.elapsed() < DAMAGE_REPORTED_FOR).map(|(error, _)| error)
    }
}

impl Caches {
    pub(crate) fn new(bytes: u64) -> Self {
        Self {
            damage: Mutex::default(),
            headers: Cache::new(bytes / 8, Duration::ZERO),
            blocks: Cache::new(bytes - bytes / 8, BLOCK_NEEDED_FOR),
        }
    }
}

/// The entry at which a read begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seek {
    /// The one with this log index.
    Index(u64),
    /// The batch that holds this offset.
    Offset(u64),
}

impl Seek {
    /// Returns true if the entry lies before the place with this log index and offset.
    #[must_use]
    pub fn is_before(self, index: u64, offset: u64) -> bool {
        match self {
            Self::Index(wanted) => wanted < index,
            Self::Offset(wanted) => wanted < offset,
        }
    }
}

/// A block of a chunk.
#[derive(Clone, Debug)]
pub struct StoredBlock {
    chunk: StoredChunk,
    block: Block,
}

impl StoredBlock {
    /// The times of its entries.
    #[must_use]
    pub fn times(&self) -> Times {
        self.block.times
    }

    fn key(&self) -> Key {
        (self.chunk.name.id, self.block.start.index)
    }

    fn bytes(&self) -> u64 {
        let count = self.block.end.index.saturating_sub(self.block.start.index);
        self.block.part.length.saturating_add(count.saturating_mul(size_of::<Frame>() as u64)).max(CACHED_BYTES_MIN)
    }

    fn fetch(&self) -> Fetch<Arc<[Frame]>> {
        self.chunk.span(self.block, self.block).fetch(self.block)
    }
}

fn fetch_header(chunk: &StoredChunk) -> Fetch<Arc<Header>> {
    let chunk = chunk.clone();
    async move { chunk.header().await.map(Arc::new) }.boxed()
}

fn blocks_of<'a>(chunk: &'a StoredChunk, header: &'a Header) -> impl Iterator<Item = StoredBlock> {
    header.blocks.iter().map(|block| StoredBlock { chunk: chunk.clone(), block: *block })
}

/// A listing without damage.
#[derive(Clone, Debug, Default)]
struct KnownChunks {
    chunks: Arc<Chunks>,
    /// The number of origins that the chain had.
    origins: usize,
}

/// Reads the released chunks of one partition, and remembers their names.
#[derive(Debug)]
pub struct Reader {
    archives: Arc<Archives>,
    owner: Owner,
    /// Has space for one listing, with its time.
    listing: Cache<(Arc<Chunks>, Instant)>,
    /// The last complete listing.
    known: Arc<Mutex<KnownChunks>>,
}

impl Reader {
    /// Does not access the archive yet.
    #[must_use]
    pub fn new(archives: Arc<Archives>, owner: Owner) -> Self {
        Self { archives, owner, listing: Cache::new(1, Duration::ZERO), known: Arc::default() }
    }

    /// Returns the released chunks from the one that holds `log_start_offset` on, and possibly earlier ones.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn chunks(&self, chain: &Chain, log_start_offset: u64) -> Result<Arc<Chunks>, ArchiveError> {
        let Some((last, _)) = chain.released else { return Ok(Arc::default()) };
        let key = (last.name.id, chain.origins.len() as u64);
        let origins = chain.origins.len();
        let fetch = || {
            let places = self.archives.places(self.owner, &chain.origins);
            let known = self.known.clone();
            let list = async move {
                let is_first = |name: ChunkName| name.offset <= log_start_offset;
                let earlier =
                    Some(known.lock().clone()).filter(|known| known.origins == origins).unwrap_or_default().chunks;
                let newest = earlier.list.last().map(|chunk| chunk.name).filter(|name| name.index < last.name.index);
                let mut chunks = follow(&places, last.name, newest, is_first).await?;
                if chunks.list.first().zip(newest).is_some_and(|(first, newest)| first.name.previous == newest.id) {
                    let trimmed = earlier.list.partition_point(|chunk| is_first(chunk.name)).saturating_sub(1);
                    chunks.list.splice(..0, earlier.list[trimmed..].iter().cloned());
                }
                let chunks = Arc::new(chunks);
                if chunks.damage.is_none() {
                    *known.lock() = KnownChunks { chunks: chunks.clone(), origins };
                }
                Ok((chunks, Instant::now()))
            };
            list.boxed()
        };
        let (chunks, listed_at) = self.listing.get(key, 1, fetch).await?;
        if chunks.damage.is_some() && listed_at.elapsed() >= DAMAGE_TIME {
            self.listing.forget(key);
        }
        Ok(chunks)
    }

    /// Returns the blocks of a chunk.
    ///
    /// # Errors
    /// If its header cannot be read.
    pub async fn blocks(&self, chunk: &StoredChunk) -> Result<Vec<StoredBlock>, ArchiveError> {
        let headers = &self.archives.caches.headers;
        let header = headers.get((chunk.name.id, 0), CACHED_BYTES_MIN, || fetch_header(chunk)).await?;
        Ok(blocks_of(chunk, &header).collect())
    }

    /// Returns the entries of a block.
    ///
    /// # Errors
    /// If it cannot be read.
    pub async fn entries(&self, block: &StoredBlock) -> Result<Arc<[Frame]>, ArchiveError> {
        self.archives.caches.blocks.get(block.key(), block.bytes(), || block.fetch()).await
    }

    /// Reads entries from `start` on, at most `bytes_max` bytes beyond the first. It waits only for the first block,
    /// and downloads as many later ones as the `budget` allows, or none if `bytes_max` is 0.
    ///
    /// # Errors
    /// If that block cannot be read.
    pub async fn read(
        &self,
        chunks: &Chunks,
        start: Seek,
        bytes_max: usize,
        budget: &BackgroundBudget,
    ) -> Result<Vec<Frame>, ArchiveError> {
        let read = self.read_blocks(chunks, start, bytes_max, budget).await;
        if let Some(damage) = read.as_ref().err().filter(|error| error.is_damage()) {
            *self.archives.caches.damage.lock() = Some((damage.clone(), Instant::now()));
        }
        read
    }

    async fn read_blocks(
        &self,
        chunks: &Chunks,
        start: Seek,
        bytes_max: usize,
        budget: &BackgroundBudget,
    ) -> Result<Vec<Frame>, ArchiveError> {
        let absent = || chunks.damage.clone().unwrap_or_else(|| ArchiveError::NotFound("no chunk has it".to_owned()));
        let next = chunks.list.partition_point(|chunk| !start.is_before(chunk.name.index, chunk.name.offset));
        let mut blocks = self.blocks(chunks.list[..next].last().ok_or_else(absent)?).await?;
        blocks.retain(|block| start.is_before(block.block.end.index, block.block.end.offset));
        let first = self.entries(blocks.first().ok_or_else(absent)?).await?;
        let skipped = first.partition_point(|entry| !start.is_before(entry.index + 1, entry.next_offset));
        let mut read = Vec::new();
        let mut bytes = 0;
        // Copied, because a response that shared a block would keep all of it in memory.
        let mut add = |entry: &Frame| {
            bytes += entry.payload.len();
            let fits = read.is_empty() || bytes <= bytes_max;
            read.extend(fits.then(|| Frame { payload: Bytes::copy_from_slice(&entry.payload), ..entry.clone() }));
            fits
        };
        let cache = &self.archives.caches.blocks;
        if first[skipped..].iter().all(&mut add) && bytes_max > 0 {
            cache.release(blocks.remove(0).key());
            let mut is_reading = true;
            let count = BLOCKS_AHEAD * budget.step(2 * BLOCK_BYTES) / (2 * BLOCK_BYTES);
            let ahead = self.ahead(blocks, &chunks.list[next..]);
            let per_request = count.div_ceil(REQUESTS_AHEAD);
            for (number, block) in ahead.iter().enumerate().take(count + 1 - per_request) {
                // Only the nearest blocks are worth requests of their own.
                if !self.download(&ahead[number..ahead.len().min(number + per_request)]) && number >= per_request {
                    break;
                }
                let entries = cache.get_ahead(block.key(), block.bytes(), || block.fetch());
                is_reading = is_reading && entries.is_some_and(|entries| entries.iter().all(&mut add));
                if is_reading {
                    cache.release(block.key());
                }
            }
        }
        Ok(read)
    }

    /// Begins one download for the first blocks, as far as they are in one chunk and are not cached. Returns false if
    /// the cache has no space for them.
    fn download(&self, blocks: &[StoredBlock]) -> bool {
        let cache = &self.archives.caches.blocks;
        let is_wanted = |block: &&StoredBlock| block.chunk.name == blocks[0].chunk.name && !cache.contains(block.key());
        let wanted = &blocks[..blocks.iter().take_while(is_wanted).count()];
        let Some(span) = wanted.last().map(|last| last.chunk.span(wanted[0].block, last.block)) else { return true };
        if wanted.iter().map(StoredBlock::bytes).fold(0, u64::saturating_add) > cache.space_ahead() {
            return false;
        }
        for block in wanted {
            cache.get_ahead(block.key(), block.bytes(), || span.fetch(block.block));
        }
        true
    }

    /// Adds the blocks of later chunks as far as their headers are cached, and begins to download the next headers.
    fn ahead(&self, mut blocks: Vec<StoredBlock>, later: &[StoredChunk]) -> Vec<StoredBlock> {
        let headers = &self.archives.caches.headers;
        let mut is_consecutive = true;
        let mut expected = blocks.len();
        for chunk in later {
            if expected >= 2 * BLOCKS_AHEAD {
                break;
            }
            expected += 1 + chunk.name.bytes as usize / BLOCK_BYTES;
            let header = headers.get_ahead((chunk.name.id, 0), CACHED_BYTES_MIN, || fetch_header(chunk));
            is_consecutive &= header.is_some();
            blocks.extend(header.iter().filter(|_| is_consecutive).flat_map(|header| blocks_of(chunk, header)));
        }
        blocks.truncate(BLOCKS_AHEAD);
        blocks
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests;
