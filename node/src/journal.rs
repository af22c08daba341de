//! Startup and shutdown of the log engine and its journal.
//!
//! While the journal is active, segments may lack entries that only the journal contains, so a build without journal
//! support must not open them. The format version of the key-value store prevents that: see
//! [`store_format`](crate::store_format).

#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorate_cluster_config::{LogConfig, NodeConfig};
use quorate_log_engine::{EngineOptions, JournalOptions, LogEngine, ScrubOptions, journal_is_needed, recover_journal};
use quorate_node_cluster::{
    data_dir::{DataDir, Stamps},
    identity::Identity,
};
use quorate_raft::{KvStore, ReplicaPhase, ReplicaRecord, log_directory};

use crate::{error::NodeError, seams::Seams, store_format};

/// Returns the journal options for a data directory. `metadata` is the record of the node's metadata replica, whose log
/// exists on every node.
pub(crate) fn options(seams: &Seams, data_dir: &DataDir, metadata: &ReplicaRecord) -> JournalOptions {
    let defaults = JournalOptions::new(seams.vfs.clone(), data_dir.journal(), false);
    JournalOptions {
        landmark: Some(log_directory(&data_dir.replicas(), metadata.log)),
        region_bytes: seams.journal_region_bytes,
        // With the small regions of tests, small batches take all write paths.
        small_write_bytes: defaults.small_write_bytes.min(seams.journal_region_bytes / 64),
        ..defaults
    }
}

/// Returns the stamps of a data directory.
pub(crate) fn stamps(
    config: &NodeConfig,
    journal: &JournalOptions,
    store: &Arc<dyn KvStore>,
    identity: &Identity,
    metadata: &ReplicaRecord,
) -> Stamps {
    Stamps {
        vfs: journal.vfs.clone(),
        store: store.clone(),
        root: config.data_dir.clone(),
        cluster: identity.cluster,
        node: identity.node,
        metadata_log: journal.landmark.clone().filter(|_| metadata.phase == ReplicaPhase::Created),
        uses_journal: config.log.journal,
    }
}

/// Like [`start_engine`], but only if the directories belong together. Also advances their stamps. Blocks.
pub(crate) fn start_verified(
    config: &LogConfig,
    journal: JournalOptions,
    stamps: &Stamps,
) -> Result<Arc<LogEngine>, NodeError> {
    stamps.verify(store_format::has_journal(&stamps.store)?)?;
    let engine = start_engine(config, journal, &stamps.store)?;
    match stamps.advance() {
        // A full node must start, so that its records can be read and trimmed.
        Err(error) if error.is_full_disk() => tracing::warn!(%error, "cannot advance the stamps of the data directory"),
        advanced => advanced?,
    }
    Ok(engine)
}

fn engine_options(config: &LogConfig, journal: Option<JournalOptions>) -> EngineOptions {
    let scrub = ScrubOptions { bytes_per_second: config.scrub_bytes_per_second, interval: config.scrub_interval };
    EngineOptions {
        writer_threads: config.writer_threads as usize,
        tail_cache_bytes: usize::try_from(config.tail_cache_bytes).unwrap_or(usize::MAX),
        open_segments_max: config.open_segments_max as usize,
        scrub: (scrub.bytes_per_second > 0).then_some(scrub),
        journal,
    }
}

/// Replays any existing journal into the logs, and starts the engine. Blocks.
///
/// # Errors
/// Fails if the logs are missing, if the journal is missing, damaged or not writable, if the store fails, or if threads
/// cannot be created.
pub(crate) fn start_engine(
    config: &LogConfig,
    journal: JournalOptions,
    store: &Arc<dyn KvStore>,
) -> Result<Arc<LogEngine>, NodeError> {
    let was_active = store_format::has_journal(store)?;
    let journal = JournalOptions { must_exist: was_active, ..journal };
    let is_active = if config.journal {
        true
    } else {
        // Replay even if the store records no journal: a damaged flush may have reverted the store to an earlier state.
        recover_journal(&journal).map_err(NodeError::Engine)?;
        journal_is_needed(&*journal.vfs, &journal.directory)
    };
    let options = engine_options(config, config.journal.then_some(journal));
    let engine = LogEngine::start(options).map_err(NodeError::Engine)?;
    // This must happen after the journal files are created, and before any log is opened.
    if is_active != was_active {
        store_format::set_journal(store, is_active)?;
    }
    Ok(engine)
}

/// Empties the journal, so that any build can open the logs. Blocks. If this fails, the next start needs the journal.
pub(crate) fn close(engine: &LogEngine, store: &Arc<dyn KvStore>) {
    let closed = engine.close_journal().map_err(|error| error.to_string());
    let recorded = closed.and_then(|is_closed| match store_format::has_journal(store) {
        Ok(true) if is_closed => store_format::set_journal(store, false).map_err(|error| error.to_string()),
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    });
    if let Err(error) = recorded {
        tracing::warn!(error, "cannot close the journal; it will be replayed on the next start");
    }
}
