//! Packs: the entries that are in no chunk yet, in objects that a node's partitions share. Only restores read them.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{
    StreamExt,
    stream::{self, BoxStream},
};
use quorate_archive_format::{Part, entries, name_of, put_entries};
use quorate_cluster_config::NodeId;
use quorate_log_engine::Frame;
use serde::{Deserialize, Serialize};

use crate::{Archive, ArchiveError, Chain, ChunkName, Position, StartMax, store::READ_AT_ONCE};

pub(crate) const PACKS: &str = "packs";
/// One request reads several pieces, unless they are further apart or larger than this.
const GAP_BYTES_MAX: u64 = 512 << 10;
const READ_BYTES_MAX: u64 = 4 << 20;

/// The archived entries of a partition in a point.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Track {
    /// Its chunks.
    pub chain: Chain,
    /// The pieces after them.
    pub tail: Option<Tail>,
    /// The end of all these entries; log index 0 if the partition is not archived.
    pub end: Position,
    /// The greatest log index and offset at which a log may begin without losing a retained record.
    pub start_max: StartMax,
}

impl Track {
    /// Returns true if a log can begin with this chunk, and no earlier one has a retained record.
    #[must_use]
    pub fn needs_nothing_before(&self, chunk: ChunkName) -> bool {
        chunk.previous == 0 || chunk.has_checkpoint && self.start_max.allows(chunk.index, chunk.offset)
    }

    /// Returns a test for the first chunk that a restore needs, which must be given the chunks from the last one
    /// backward. Before the checkpoint with which a tiered partition begins, only retained records count.
    pub(crate) fn first_needed(&self) -> impl FnMut(ChunkName) -> bool {
        let mut has_checkpoint = false;
        move |chunk| {
            has_checkpoint |= self.has_released_all_before(chunk);
            self.needs_nothing_before(chunk) || has_checkpoint && chunk.offset <= self.start_max.offset
        }
    }

    /// Returns true if a restored log can begin with this chunk, because readers find earlier records in the archive.
    #[must_use]
    pub fn has_released_all_before(&self, chunk: ChunkName) -> bool {
        chunk.has_checkpoint && chunk.index <= self.chain.released_end().index
    }
}

/// The pieces after the last chunk. Each point names only the newest one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tail {
    /// The round of the first piece.
    pub first_round: u64,
    /// The time of that round, in milliseconds since 1970.
    pub first_time_ms: i64,
    /// The number of pieces.
    pub count: u32,
    /// Their total size.
    pub bytes: u64,
    /// The newest one.
    pub last: Piece,
}

/// Consecutive entries of one partition in a pack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Piece {
    /// The round, the node and the number of the pack.
    pub(crate) pack: [u64; 3],
    part: Part,
}

impl Piece {
    /// Its size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.part.length
    }

    pub(crate) fn path(&self) -> String {
        format!("{PACKS}/{}", name_of(&self.pack))
    }

    fn key(&self) -> PieceKey {
        (self.pack, self.part.position)
    }
}

type PieceKey = ([u64; 3], u64);
type ReadPiece = (Piece, Result<Bytes, ArchiveError>);

/// Downloaded pieces.
#[derive(Debug)]
pub struct Pieces {
    archive: Archive,
    read: BTreeMap<PieceKey, Result<Bytes, ArchiveError>>,
}

impl Pieces {
    /// Returns the entries of some of them. Their offsets are not set.
    ///
    /// # Errors
    /// If one of them is missing or damaged.
    pub async fn entries(&self, pieces: &[Piece]) -> Result<Vec<Frame>, ArchiveError> {
        let find =
            |piece: &Piece| self.read.get(&piece.key()).ok_or_else(|| self.archive.missing(&piece.path()))?.clone();
        let read = pieces.iter().map(find).collect::<Result<Vec<_>, _>>()?;
        self.archive.compute(PACKS, move || entries(read.concat().into(), 0)).await
    }
}

/// The name of a pack.
#[derive(Clone, Copy, Debug)]
pub struct PackName {
    /// The round in which it is uploaded.
    pub round: u64,
    /// The node that uploads it.
    pub node: NodeId,
    /// Counts the node's packs in the round.
    pub number: u64,
}

impl Archive {
    /// Uploads runs of entries as one pack, and returns their places.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn put_pack(&self, name: PackName, runs: Vec<Vec<Frame>>) -> Result<Vec<Piece>, ArchiveError> {
        let pack = [name.round, name.node.0, name.number];
        let format = self.format;
        let pace = self.pace.clone();
        let encode = move || {
            let mut bytes = Vec::new();
            let place = |run: &Vec<Frame>| {
                let position = bytes.len();
                put_entries(run, &mut bytes);
                pace.pause(bytes.len() - position);
                Piece { pack, part: Part::of(&bytes, position, format) }
            };
            Ok((runs.iter().map(place).collect(), bytes))
        };
        let (pieces, bytes) = self.compute(PACKS, encode).await?;
        self.put(&format!("{PACKS}/{}", name_of(&pack)), bytes.into()).await?;
        Ok(pieces)
    }

    /// Downloads pieces.
    ///
    /// # Errors
    /// If the store fails. Damage is reported only when a piece is used.
    pub async fn pieces(&self, pieces: Vec<Piece>) -> Result<Pieces, ArchiveError> {
        let mut all = self.read_pieces(pieces);
        let mut read = BTreeMap::new();
        while let Some((piece, bytes)) = all.next().await {
            match bytes {
                Err(error) if !error.is_damage() => return Err(error),
                bytes => read.insert(piece.key(), bytes),
            };
        }
        Ok(Pieces { archive: self.clone(), read })
    }

    /// Downloads and checks pieces in any order, with one request for neighbors in a pack.
    pub(crate) fn read_pieces(&self, mut pieces: Vec<Piece>) -> BoxStream<'_, ReadPiece> {
        pieces.sort_unstable_by_key(Piece::key);
        let are_neighbors = |a: &Piece, b: &Piece| {
            (a.pack, a.part.position / READ_BYTES_MAX) == (b.pack, b.part.position / READ_BYTES_MAX)
                && b.part.position.saturating_sub(a.part.range(0).end) <= GAP_BYTES_MAX
        };
        let groups: Vec<_> = pieces.chunk_by(are_neighbors).map(<[Piece]>::to_vec).collect();
        stream::iter(groups)
            .map(|group| self.read_neighbors(group))
            .buffer_unordered(READ_AT_ONCE)
            .flat_map(stream::iter)
            .boxed()
    }

    async fn read_neighbors(&self, pieces: Vec<Piece>) -> Vec<ReadPiece> {
        let (Some(first), Some(last)) = (pieces.first(), pieces.last()) else { return Vec::new() };
        let path = first.path();
        let start = first.part.position;
        let wanted = pieces.clone();
        let read = async {
            let bytes = self.get(&path, Some(start..last.part.range(0).end)).await?;
            // Copied, so that the gaps are freed.
            let cut = move |mut piece: Piece| {
                piece.part.position -= start;
                piece.part.cut(&bytes).map(|part| Bytes::copy_from_slice(&part))
            };
            self.compute(&path, move || Ok(wanted.into_iter().map(cut).collect::<Vec<_>>())).await
        };
        let parts: Vec<_> = match read.await {
            Ok(parts) => parts.into_iter().map(|part| part.map_err(|why| self.damaged(&path, why))).collect(),
            Err(error) => vec![Err(error); pieces.len()],
        };
        pieces.into_iter().zip(parts).collect()
    }
}
