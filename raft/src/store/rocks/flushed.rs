//! A lower bound of the flushed writes, kept outside RocksDB.
//!
//! RocksDB discards its write-ahead log from the first bad record, because a power failure may have torn the last
//! flush. This bound tells that from damage to a completed flush. It is written after the flush and never synced, so a
//! crash can only lower it.

use std::{
    fs::{self, OpenOptions},
    io::Write,
    path::Path,
};

use crate::KvError;

/// Holds a sequence number of RocksDB and its complement, both little-endian. Other contents are ignored.
pub(super) const FILE: &str = "FLUSHED";

fn encode(sequence: u64) -> Vec<u8> {
    [sequence.to_le_bytes(), (!sequence).to_le_bytes()].concat()
}

/// Records that the writes up to `sequence` are on stable storage. A failure leaves an earlier bound, or none.
pub(super) fn record(directory: &Path, sequence: u64) {
    let file = OpenOptions::new().write(true).create(true).truncate(false).open(directory.join(FILE));
    drop(file.and_then(|mut file| file.write_all(&encode(sequence))));
}

/// Fails if a store that has recovered the writes up to `recovered` had flushed more.
pub(super) fn check(directory: &Path, recovered: u64) -> Result<(), KvError> {
    let path = directory.join(FILE);
    let bytes = fs::read(&path).unwrap_or_default();
    match bytes.first_chunk().map(|first| u64::from_le_bytes(*first)) {
        Some(flushed) if flushed > recovered && bytes == encode(flushed) => Err(KvError(format!(
            "Corruption: {} flushed writes are missing; start the node with an empty data directory, or if no other \
             node has its data, delete {} to accept the loss",
            flushed - recovered,
            path.display()
        ))),
        _ => Ok(()),
    }
}
