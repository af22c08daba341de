//! Reads the log of a replica from the files of a stopped node.

use bytes::Bytes;
use quorate::{ClusterId, ReplicaId};
use quorate_chaos_tests::{chaos::log_directory, harness::Node};
use quorate_log_engine::{EngineOptions, Log, LogEngine, LogOptions, RecoveredEntry, Recovery};

/// An entry without the parts that each node stamps locally, so that replicas can be compared.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LoggedEntry {
    /// Log index and term.
    pub(crate) id: (u64, u64),
    /// Its kind and content. For a batch only the header, which includes the CRC.
    pub(crate) content: String,
    /// True if it is a record batch.
    pub(crate) is_batch: bool,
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

/// All entries of the replica with this id on a node.
pub(crate) fn read_replica(node: &Node, cluster: ClusterId, replica: ReplicaId) -> Vec<LoggedEntry> {
    let options = LogOptions {
        replica: replica.0,
        owner: cluster.0,
        segment_bytes: 1 << 30,
        payload_bytes_max: 64 << 20,
        must_exist: true,
        // Reads the log from its beginning.
        settled_through: None,
    };
    let mut entries = Entries(Vec::new());
    let engine = LogEngine::start(EngineOptions::default()).unwrap();
    let directory = log_directory(&node.data_dir, replica);
    let opened = Log::open(&engine, node.files(), &directory, &options, &mut entries);
    drop(opened.unwrap());
    entries.0
}
