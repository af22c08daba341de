//! The engine of this node's logs, and its journal.
//!
//! While a journal is in force, segments may lack what only the journal has. A build that knows no journal must not open them. The
//! format of the keyed store keeps it away: see [`store_format`](crate::store_format).

#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorate_cluster_config::LogConfig;
use quorate_log_engine::{EngineOptions, JournalOptions, LogEngine, ScrubOptions, journal_is_needed, recover_journal};
use quorate_node_cluster::data_dir::DataDir;
use quorate_raft::{KvStore, ReplicaRecord, log_directory};

use crate::{error::NodeError, seams::Seams, store_format};

/// The journal in this data directory. `metadata` is the record of the node's metadata replica, whose log each node has.
pub(crate) fn options(seams: &Seams, data_dir: &DataDir, metadata: &ReplicaRecord) -> JournalOptions {
    JournalOptions {
        landmark: Some(log_directory(&data_dir.replicas(), metadata.log)),
        region_bytes: seams.journal_region_bytes,
        ..JournalOptions::new(seams.vfs.clone(), data_dir.journal(), false)
    }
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

/// Starts the engine, after an earlier journal was put back into the logs. Blocks.
///
/// # Errors
/// When the logs are not there, when the journal is missing, damaged or cannot be written, when the store fails, and when threads are
/// refused.
pub(crate) fn start_engine(
    config: &LogConfig,
    journal: JournalOptions,
    store: &Arc<dyn KvStore>,
) -> Result<Arc<LogEngine>, NodeError> {
    let was_in_force = store_format::has_journal(store)?;
    let journal = JournalOptions { must_exist: was_in_force, ..journal };
    let is_in_force = if config.journal {
        true
    } else {
        // Also if the store knows of none: a damaged flush may have taken it back to what came before.
        recover_journal(&journal).map_err(NodeError::Engine)?;
        journal_is_needed(&*journal.vfs, &journal.directory)
    };
    let options = engine_options(config, config.journal.then_some(journal));
    let engine = LogEngine::start(options).map_err(NodeError::Engine)?;
    // After the journal's files exist, and before a log is opened.
    if is_in_force != was_in_force {
        store_format::set_journal(store, is_in_force)?;
    }
    Ok(engine)
}

/// Leaves nothing in the journal, so that each build can open the logs. Blocks. If this fails, the next start needs the journal.
pub(crate) fn close(engine: &LogEngine, store: &Arc<dyn KvStore>) {
    let closed = engine.close_journal().map_err(|error| error.to_string());
    let noted = closed.and_then(|is_closed| match store_format::has_journal(store) {
        Ok(true) if is_closed => store_format::set_journal(store, false).map_err(|error| error.to_string()),
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    });
    if let Err(error) = noted {
        tracing::warn!(error, "the journal of the logs could not be closed: the next start reads it");
    }
}
