//! Reads the log of a replica from the files of a stopped node.

use std::{path::Path, sync::Arc};

use bytes::Bytes;
use quorate_cluster_config::ClusterId;
use quorate_log_engine::{EngineOptions, Log, LogEngine, LogOptions, RealVfs, RecoveredEntry, Recovery};

/// An entry without the parts that each node stamps locally, so that replicas can be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoggedEntry {
    /// Log index and term.
    pub id: (u64, u64),
    /// Its kind and content. For a batch only the header, which includes the CRC.
    pub content: String,
    /// True if it is a record batch.
    pub is_batch: bool,
}

/// The entries read so far.
struct Entries(Vec<LoggedEntry>);

impl Recovery for Entries {
    fn restore(&mut self, next_index: u64, _: Bytes) -> Result<(), String> {
        Err(format!("the entries before log index {next_index} are gone"))
    }

    fn entry(&mut self, entry: RecoveredEntry<'_>) -> Result<(), String> {
        let content = format!("{:?} {:?} {:?}", entry.header.kind, entry.batch, entry.payload);
        let id = (entry.header.index, entry.header.term);
        self.0.push(LoggedEntry { id, content, is_batch: entry.batch.is_some() });
        Ok(())
    }
}

/// All entries of the replica with this id in its directory.
///
/// # Panics
/// If the log does not open.
#[must_use]
pub fn read_replica(directory: &Path, cluster: ClusterId, replica: u64) -> Vec<LoggedEntry> {
    let options = LogOptions {
        replica,
        owner: cluster.0,
        segment_bytes: 1 << 30,
        payload_bytes_max: 64 << 20,
        must_exist: true,
        // Reads the log from its beginning.
        settled_through: None,
    };
    let mut entries = Entries(Vec::new());
    let engine = LogEngine::start(EngineOptions::default()).unwrap_or_else(|error| panic!("{error}"));
    let opened = Log::open(&engine, Arc::new(RealVfs), directory, &options, &mut entries);
    drop(opened.unwrap_or_else(|error| panic!("{error}")));
    entries.0
}
