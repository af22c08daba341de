//! The encodings of the archive's objects, and the references to chunks that are part of a partition's replicated
//! state.
//!
//! This crate performs no I/O. `quorate-archive` reads and writes the objects.

mod chain;
mod chunk_name;
mod encoding;

pub use chain::{Chain, Change, Owner, Position, StartMax};
pub use chunk_name::{ChunkName, ChunkRef, Times};
pub use encoding::{
    Format, Hash, OBJECT_BYTES_MAX, Part, UNSUPPORTED, entries, name_of, numbers_of, put_entries, seal, unseal,
};
