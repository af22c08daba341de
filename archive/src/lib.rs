//! The archive of a cluster: immutable objects from which the cluster or one topic is restored, and from which tiered
//! topics read their old records.
//!
//! This crate defines the objects, and how they are found, read, verified and deleted. Checkpoints, the catalog and the
//! offsets of groups are opaque bytes here. `docs/internals/archive.md` explains the design; the node's part is in
//! `node/broker/src/archive/`.

mod cache;
mod chunk;
mod directory;
mod history;
mod inventory;
mod listing;
mod locations;
mod pace;
mod pack;
mod point;
mod reader;
mod store;
mod summary;
mod sweep;
mod verify;

pub use chunk::{Chunk, StoredChunk};
pub use directory::Directory;
pub use inventory::{Inventory, Needs};
pub use listing::Chunks;
pub use locations::Archives;
pub use pace::Pace;
pub use pack::{PackName, Piece, Pieces, Tail, Track};
pub use point::{Contents, PointName, Snapshot};
pub use quorate_archive_format::{
    Chain, Change, ChunkName, ChunkRef, Format, Hash, OBJECT_BYTES_MAX, Owner, Position, StartMax, Times,
};
pub use reader::{Reader, Seek, StoredBlock};
pub use store::{Archive, ArchiveError, MARKER, Operation, Store, Traffic};
pub use summary::{Lifetime, TopicsOf};
pub use verify::Report;

#[cfg(test)]
mod tests {
    #[test]
    fn the_stored_types_are_as_written_down() {
        use quorate_layout::{assert_pinned, layout};
        assert_pinned(
            "stored-types.txt",
            [layout::<crate::point::Point>(), layout::<crate::chunk::Header>(), layout::<crate::summary::Summary>()]
                .concat(),
        );
    }

    /// The layout cannot distinguish these two numbers.
    #[test]
    fn the_start_of_a_track_is_a_log_index_and_then_an_offset() {
        let track = crate::Track { start_max: (5, 9).into(), ..quorate_layout::samples().remove(0) };
        let chunk = crate::ChunkName { index: 5, offset: 9, ..quorate_layout::samples().remove(0) };
        assert!(track.needs_nothing_before(chunk));
    }
}
