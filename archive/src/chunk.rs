//! Chunks: consecutive entries of one partition.
//!
//! ```text
//! chunk   the sealed header   a checkpoint, if any   blocks of entries
//! ```
//!
//! The header has the hashes of the other parts and of the previous header, so its own hash vouches for all earlier
//! entries.

use std::sync::Arc;

use bytes::Bytes;
use futures::{FutureExt, future::Shared};
use quorate_archive_format::{Part, entries, name_of, put_entries, seal, unseal};
use quorate_cluster_config::PartitionId;
use quorate_log_engine::Frame;
use serde::{Deserialize, Serialize};

use crate::{Archive, ArchiveError, ChunkName, ChunkRef, Format, Hash, Pace, Position, Times, cache::Fetch};

pub(crate) const CHUNKS: &str = "chunks";
/// The size at which a block ends. Readers verify and cache single blocks.
pub(crate) const BLOCK_BYTES: usize = 1 << 20;

/// The contents of a chunk.
#[derive(Clone, Debug)]
pub struct Chunk {
    /// The chunk that ends where this one begins.
    pub previous: Option<ChunkRef>,
    /// Its beginning.
    pub start: Position,
    /// The state of the partition there, if the uploader's log has a checkpoint.
    pub checkpoint: Option<Bytes>,
    /// The entries.
    pub entries: Vec<Frame>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Header {
    serial: u64,
    pub(crate) previous: Option<ChunkRef>,
    start: Position,
    checkpoint: Option<Part>,
    pub(crate) blocks: Vec<Block>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct Block {
    pub(crate) start: Position,
    pub(crate) end: Position,
    pub(crate) times: Times,
    pub(crate) part: Part,
}

impl Header {
    fn name(&self, header_bytes: usize, hash: Hash) -> ChunkName {
        ChunkName {
            offset: self.start.offset,
            index: self.start.index,
            serial: self.serial,
            has_checkpoint: self.checkpoint.is_some(),
            header_bytes: header_bytes as u64,
            bytes: self.blocks.iter().fold(0, |sum: u64, block| sum.saturating_add(block.part.length)),
            times: Times::max(self.blocks.iter().map(|block| block.times)),
            id: hash.id(),
            previous: self.previous.map_or(0, |previous| previous.name.id),
        }
    }

    fn decode(bytes: &[u8], name: ChunkName, expected: Option<Hash>) -> Result<(Self, Hash), &'static str> {
        let (header, hash): (Self, Hash) = unseal(bytes, expected)?;
        if header.name(bytes.len(), hash) == name {
            Ok((header, hash))
        } else {
            Err("its contents do not match its name")
        }
    }
}

impl Chunk {
    fn encode(self, serial: u64, format: Format, pace: &Pace) -> Result<(Bytes, ChunkRef), &'static str> {
        let size = self.entries.iter().map(|entry| 1 + entry.wire_size()).sum::<usize>();
        // The header is known last. Inserting it would move the whole body.
        let header_max = size / 4_096 + 1_024;
        let mut object = Vec::with_capacity(header_max + size + self.checkpoint.as_ref().map_or(0, Bytes::len));
        object.resize(header_max, 0);
        let checkpoint = self.checkpoint.map(|state| {
            object.extend_from_slice(&state);
            Part::of(&state, 0, format)
        });
        let mut blocks = Vec::new();
        let mut start = self.start;
        let mut rest = &self.entries[..];
        while !rest.is_empty() {
            let position = object.len() - header_max;
            let mut count = 0;
            let mut size = 0;
            while count < rest.len() && size < BLOCK_BYTES {
                size += rest[count].wire_size();
                count += 1;
            }
            let (of_block, later) = rest.split_at(count);
            put_entries(of_block, &mut object);
            let end = start.after(of_block);
            let times = Times::max(of_block.iter().map(Times::of));
            blocks.push(Block { start, end, times, part: Part::of(&object[header_max..], position, format) });
            start = end;
            rest = later;
            pace.pause(size);
        }
        let header = Header { serial, previous: self.previous, start: self.start, checkpoint, blocks };
        let (sealed, hash) = seal(&header, format)?;
        let name = header.name(sealed.len(), hash);
        let unused = header_max.saturating_sub(sealed.len());
        object.splice(unused..header_max, sealed);
        Ok((Bytes::from(object).slice(unused..), ChunkRef { name, hash }))
    }

    fn decode(mut body: Bytes, name: ChunkName, expected: Option<Hash>) -> Result<(Self, Hash), &'static str> {
        let sealed = body.split_to(body.len().min(name.header_bytes as usize));
        let (Header { previous, start, checkpoint, blocks, .. }, hash) = Header::decode(&sealed, name, expected)?;
        let checkpoint = checkpoint.map(|part| part.cut(&body)).transpose()?;
        let mut all = Vec::new();
        for block in blocks {
            all.extend(entries(block.part.cut(&body)?, block.start.offset)?);
        }
        Ok((Self { previous, start, checkpoint, entries: all }, hash))
    }
}

/// The directory of a partition's chunks.
#[derive(Debug)]
pub(crate) struct Place {
    pub(crate) archive: Archive,
    pub(crate) partition: PartitionId,
}

pub(crate) fn directory_of(partition: PartitionId) -> String {
    format!("{CHUNKS}/{}", name_of(&[partition.topic.0, partition.index.into()]))
}

/// A chunk in an archive.
#[derive(Clone, Debug)]
pub struct StoredChunk {
    /// Its name.
    pub name: ChunkName,
    pub(crate) place: Arc<Place>,
}

impl Archive {
    /// Uploads a chunk with the next serial number of its chain.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn put_chunk(&self, partition: PartitionId, serial: u64, chunk: Chunk) -> Result<ChunkRef, ArchiveError> {
        let format = self.format;
        let pace = self.pace.clone();
        let (bytes, chunk) = self.compute(CHUNKS, move || chunk.encode(serial, format, &pace)).await?;
        self.put(&self.stored(partition, chunk.name).path(), bytes).await?;
        Ok(chunk)
    }

    pub(crate) fn stored(&self, partition: PartitionId, name: ChunkName) -> StoredChunk {
        StoredChunk { name, place: Arc::new(Place { archive: self.clone(), partition }) }
    }
}

impl StoredChunk {
    pub(crate) fn path(&self) -> String {
        format!("{}/{}", directory_of(self.place.partition), self.name.text())
    }

    pub(crate) fn url(&self) -> String {
        format!("{}/{}", self.place.archive.url(), self.path())
    }

    /// Downloads the whole chunk. It must have the `expected` hash and follow the chunk with the hash `after`, if
    /// given.
    ///
    /// # Errors
    /// If it cannot be read, or is not that chunk.
    pub async fn read(&self, expected: Option<Hash>, after: Option<Hash>) -> Result<(Chunk, Hash), ArchiveError> {
        let archive = &self.place.archive;
        let path = self.path();
        let name = self.name;
        let bytes = archive.get(&path, None).await?;
        let (chunk, hash) = archive.compute(&path, move || Chunk::decode(bytes, name, expected)).await?;
        self.check_follows(&chunk, after).map(|()| (chunk, hash))
    }

    /// Checks that its contents follow the chunk with the hash `after`, if given.
    ///
    /// # Errors
    /// If they do not.
    pub fn check_follows(&self, chunk: &Chunk, after: Option<Hash>) -> Result<(), ArchiveError> {
        if after.is_some() && after != chunk.previous.map(|previous| previous.hash) {
            return Err(self.place.archive.damaged(&self.path(), "it does not continue the hash chain"));
        }
        Ok(())
    }

    /// Copies the chunk to the directory of another partition, and reads it back.
    ///
    /// # Errors
    /// If a store fails, or the chunk is damaged.
    pub async fn copy_to(&self, archive: &Archive, partition: PartitionId) -> Result<(), ArchiveError> {
        let source = &self.place.archive;
        let path = self.path();
        let name = self.name;
        let bytes = source.get(&path, None).await?;
        let bytes = source.compute(&path, move || Chunk::decode(bytes.clone(), name, None).map(|_| bytes)).await?;
        let copy = archive.stored(partition, name);
        archive.put(&copy.path(), bytes).await?;
        copy.read(None, None).await.map(drop)
    }

    pub(crate) async fn header(&self) -> Result<Header, ArchiveError> {
        let archive = &self.place.archive;
        let path = self.path();
        let bytes = archive.get(&path, Some(0..self.name.header_bytes)).await?;
        Header::decode(&bytes, self.name, None).map(|(header, _)| header).map_err(|why| archive.unreadable(&path, why))
    }

    /// Returns the blocks from `first` to `last`, without accessing the store yet.
    pub(crate) fn span(&self, first: Block, last: Block) -> Span {
        let chunk = self.clone();
        let base = self.name.header_bytes;
        let range = first.part.range(base).start..last.part.range(base).end;
        let download = async move { chunk.place.archive.get(&chunk.path(), Some(range)).await };
        Span { chunk: self.clone(), position: first.part.position, download: download.boxed().shared() }
    }
}

/// Adjacent blocks of a chunk, which one request downloads.
#[derive(Clone)]
pub(crate) struct Span {
    chunk: StoredChunk,
    position: u64,
    download: Shared<Fetch<Bytes>>,
}

impl Span {
    /// Returns the entries of one of its blocks. Damage in the others does not affect it.
    pub(crate) fn fetch(&self, mut block: Block) -> Fetch<Arc<[Frame]>> {
        let Self { chunk, position, download } = self.clone();
        block.part.position = block.part.position.saturating_sub(position);
        Box::pin(async move {
            let all = download.await?;
            let decode = move || {
                let own = block.part.cut(&all)?;
                // A cached block must not keep the others in memory.
                entries(if own.len() < all.len() { Bytes::copy_from_slice(&own) } else { own }, block.start.offset)
            };
            chunk.place.archive.compute(&chunk.path(), decode).await.map(Arc::from)
        })
    }
}
