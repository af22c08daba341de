//! The objects that a point needs, compared with those in the store. Restores and the checks of a running cluster share
//! this.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::{StreamExt, stream};
use quorate_archive_format::numbers_of;
use quorate_cluster_config::{PartitionId, TopicId};

use crate::{
    Archive, ArchiveError, Archives, Chunks, Piece, PointName, StoredChunk, Track, pack::PACKS, store::READ_AT_ONCE,
};

/// A scrub reads about this many bytes, or more if that is needed to read all objects in [`SCRUBS_MAX`] turns.
const SCRUB_BYTES: u64 = 64 << 20;
const SCRUBS_MAX: u64 = 512;
const SCRUB_PAUSE_PER_BYTE: Duration = Duration::from_nanos(20);

/// The objects that a partition needs.
#[derive(Debug)]
pub struct Needs {
    /// Its track.
    pub track: Track,
    /// Its chunks, oldest first.
    pub chunks: Vec<StoredChunk>,
    /// Its pieces, oldest first.
    pub pieces: Vec<Piece>,
    /// The newest chunk that cannot be read.
    pub chunk_error: Option<ArchiveError>,
    /// A pack that cannot be read.
    pub pack_error: Option<ArchiveError>,
}

impl Needs {
    /// The reason why the partition cannot be restored.
    #[must_use]
    pub fn error(&self) -> Option<&ArchiveError> {
        self.chunk_error.as_ref().or(self.pack_error.as_ref())
    }

    /// Returns true if the records of the damaged chunk may have left the disks.
    #[must_use]
    pub fn has_lost_released(&self) -> bool {
        let object = self.chunk_error.as_ref().and_then(ArchiveError::object);
        let end = self.track.chain.released_end();
        end.offset > self.track.start_max.offset
            && self.chunks.iter().any(|chunk| chunk.name.index < end.index && object == Some(&chunk.url()))
    }

    /// The chunks that a restore downloads. A tiered partition reads the earlier ones from the archive.
    #[must_use]
    pub fn downloaded(&self) -> &[StoredChunk] {
        &self.chunks
            [self.chunks.iter().rposition(|chunk| self.track.has_released_all_before(chunk.name)).unwrap_or(0)..]
    }

    /// The size of its pieces.
    #[must_use]
    pub fn tail_bytes(&self) -> u64 {
        self.track.tail.as_ref().map_or(0, |tail| tail.bytes)
    }

    /// The bytes that a restore downloads.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.downloaded().iter().map(|chunk| chunk.name.bytes).sum::<u64>() + self.tail_bytes()
    }
}

/// The objects of some partitions.
pub type Inventory = BTreeMap<PartitionId, Needs>;

impl Archives {
    /// Checks the objects that a point needs for the `wanted` topics. `scrub` has the turn and the suspects of an
    /// [`Archive::scrub`].
    ///
    /// # Errors
    /// If one is missing or damaged, or the store fails.
    pub async fn check_objects(
        &self,
        archive: &Archive,
        point: PointName,
        wanted: impl Fn(TopicId) -> bool,
        scrub: Option<(u64, BTreeSet<String>)>,
    ) -> Result<(), ArchiveError> {
        let is_wanted = |partition: PartitionId| wanted(partition.topic);
        let snapshot = archive.snapshot(point, is_wanted).await?;
        let mut inventory = self.inventory(archive, &snapshot.contents.tracks, &snapshot.pieces, is_wanted).await?;
        if let Some((turn, suspects)) = scrub {
            archive.scrub(&mut inventory, turn, &suspects).await;
        }
        inventory.values().find_map(Needs::error).cloned().map_or(Ok(()), Err)
    }

    /// Looks for the chunks of the `wanted` tracks and for their pieces, by listings.
    ///
    /// # Errors
    /// If the packs cannot be listed. Other errors are those of single partitions.
    pub async fn inventory(
        &self,
        archive: &Archive,
        tracks: &BTreeMap<PartitionId, Track>,
        pieces: &BTreeMap<PartitionId, Vec<Piece>>,
        wanted: impl Fn(PartitionId) -> bool,
    ) -> Result<Inventory, ArchiveError> {
        let mut listings = Vec::new();
        for (partition, track) in tracks.iter().filter(|(partition, _)| wanted(**partition)) {
            listings.push(async move {
                let found = self.chunks_of(archive, *partition, track).await;
                let Chunks { list, damage } =
                    found.unwrap_or_else(|error| Chunks { list: Vec::new(), damage: Some(error) });
                let pieces = pieces.get(partition).cloned().unwrap_or_default();
                (
                    *partition,
                    Needs { track: track.clone(), chunks: list, pieces, chunk_error: damage, pack_error: None },
                )
            });
        }
        let mut inventory: Inventory = stream::iter(listings).buffer_unordered(READ_AT_ONCE).collect().await;
        let rounds: BTreeSet<_> =
            inventory.values().flat_map(|needs| &needs.pieces).map(|piece| piece.pack[0]).collect();
        if let Some((first, last)) = rounds.first().zip(rounds.last()) {
            let listed: BTreeSet<[u64; 3]> =
                archive.list_rounds(PACKS, *first..=*last).await?.iter().filter_map(|name| numbers_of(name)).collect();
            // A listing may be out of date.
            archive.check_pieces(&mut inventory, |piece| !listed.contains(&piece.pack)).await;
        }
        Ok(inventory)
    }
}

impl Archive {
    async fn check_pieces(&self, inventory: &mut Inventory, is_read: impl Fn(Piece) -> bool) {
        let pieces =
            inventory.values().flat_map(|needs| &needs.pieces).copied().filter(|piece| is_read(*piece)).collect();
        let mut all = self.read_pieces(pieces);
        let mut errors = BTreeMap::new();
        while let Some((piece, read)) = all.next().await {
            errors.extend(read.err().map(|error| (piece.pack, error)));
        }
        for needs in inventory.values_mut().filter(|needs| needs.pack_error.is_none()) {
            needs.pack_error = needs.pieces.iter().find_map(|piece| errors.get(&piece.pack)).cloned();
        }
    }

    /// Reads the objects whose `turn` it is, and those whose URLs are `suspects`. Adds the errors to the inventory.
    pub async fn scrub(&self, inventory: &mut Inventory, turn: u64, suspects: &BTreeSet<String>) {
        let bytes = |needs: &Needs| needs.chunks.iter().map(|chunk| chunk.name.bytes).sum::<u64>() + needs.tail_bytes();
        // A power of two, so that the turn of an object rarely changes as the archive grows.
        let turns = (inventory.values().map(bytes).sum::<u64>() / SCRUB_BYTES).next_power_of_two().min(SCRUBS_MAX);
        let is_due = |number: u64| number % turns == turn % turns;
        let is_suspect =
            |piece: Piece| !suspects.is_empty() && suspects.contains(&format!("{}/{}", self.url(), piece.path()));
        self.check_pieces(inventory, |piece| is_due(piece.pack[0]) || is_suspect(piece)).await;
        for needs in inventory.values_mut() {
            for chunk in needs.chunks.iter().rev() {
                if needs.chunk_error.is_none() && (is_due(chunk.name.id) || suspects.contains(&chunk.url())) {
                    needs.chunk_error = chunk.read(None, None).await.err();
                    tokio::time::sleep(SCRUB_PAUSE_PER_BYTE * chunk.name.bytes as u32).await;
                }
            }
        }
    }
}
