//! Packs: the entries that are in no chunk yet, in objects that a node's partitions share. Only restores read them.

use quorate_archive_format::{Part, entries, name_of, put_entries};
use quorate_cluster_config::NodeId;
use quorate_log_engine::Frame;
use serde::{Deserialize, Serialize};

use crate::{Archive, ArchiveError, Chain, ChunkName, Position};

pub(crate) const PACKS: &str = "packs";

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
    pub start_max: (u64, u64),
}

impl Track {
    /// Returns true if a log can begin with this chunk, and no earlier one has a retained record.
    #[must_use]
    pub fn needs_nothing_before(&self, chunk: ChunkName) -> bool {
        chunk.previous == 0
            || chunk.has_checkpoint && chunk.index <= self.start_max.0 && chunk.offset <= self.start_max.1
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
    pack: [u64; 3],
    part: Part,
}

impl Piece {
    /// Its size in bytes.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.part.length
    }
}

impl Archive {
    /// Uploads runs of entries as one pack, and returns their places. `number` counts the node's packs in the round.
    ///
    /// # Errors
    /// If the store fails.
    pub async fn put_pack(
        &self,
        (round, node, number): (u64, NodeId, u64),
        runs: Vec<Vec<Frame>>,
    ) -> Result<Vec<Piece>, ArchiveError> {
        let (pack, pace) = ([round, node.0, number], self.pace.clone());
        let encode = move || {
            let mut bytes = Vec::new();
            let place = |run: &Vec<Frame>| {
                let position = bytes.len();
                put_entries(run, &mut bytes);
                pace.pause(bytes.len() - position);
                Piece { pack, part: Part::of(&bytes, position) }
            };
            Ok((runs.iter().map(place).collect(), bytes))
        };
        let (pieces, bytes) = self.compute(PACKS, encode).await?;
        self.put(&format!("{PACKS}/{}", name_of(&pack)), bytes.into()).await?;
        Ok(pieces)
    }

    /// Downloads the entries of a piece. Their offsets count from 0.
    ///
    /// # Errors
    /// If they cannot be read, or are damaged.
    pub async fn piece(&self, piece: Piece) -> Result<Vec<Frame>, ArchiveError> {
        let path = format!("{PACKS}/{}", name_of(&piece.pack));
        let bytes = self.get(&path, Some(piece.part.range(0))).await?;
        self.compute(&path, move || entries(piece.part.check(bytes)?, 0)).await
    }
}
