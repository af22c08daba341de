//! The steps of a startup that finds corrupt data.

use std::{io, sync::Arc};

use quorate_cluster_config::{HealingConfig, NodeConfig};
use quorate_log_engine::FailureKind;
use quorate_node_cluster::{
    Rejoiner,
    data_dir::{DataDir, DataDirError},
};
use quorate_raft::{KvBatch, KvStore};
use tokio::task::JoinSet;

use crate::{error::NodeError, http, seams::Seams, service_manager, store_format};

fn failed(config: &NodeConfig) -> impl FnOnce(io::Error) -> NodeError {
    |source| DataDirError::Io { path: config.data_dir.clone(), source }.into()
}

/// Asks for a new identity if a startup error proves that the node's data is corrupt, after which the startup must be
/// repeated. Otherwise returns that error.
pub(crate) async fn ask_if_corrupt(
    error: NodeError,
    config: &NodeConfig,
    healing: &HealingConfig,
    seams: &Seams,
    data_dir: &DataDir,
) -> Result<(), NodeError> {
    let Ok(Some(mut rejoiner)) = Rejoiner::load(data_dir) else { return Err(error) };
    let damage = match &error {
        NodeError::Store(error) if error.is_corruption() => error.to_string(),
        NodeError::Engine(error) if FailureKind::of(error) == FailureKind::Corrupt => error.to_string(),
        NodeError::Metadata(error) if error.kind() == FailureKind::Corrupt => error.to_string(),
        NodeError::IdentityLost { .. } if rejoiner.has_same_store(config) => {
            "the key-value store has lost its rows".to_owned()
        }
        _ if error.is_removal() && rejoiner.has_asked() => "found by an earlier startup".to_owned(),
        #[cfg(feature = "planted-bugs")]
        NodeError::Engine(_) | NodeError::Metadata(_)
            if quorate_planted_bugs::PlantedBug::IoErrorTakenForCorruption.is_planted() =>
        {
            error.to_string()
        }
        _ => return Err(error),
    };
    if healing.rebuild_after.is_none() || !rejoiner.is_possible(data_dir) {
        return Err(error);
    }
    rejoiner.verify_owner(config, &*seams.vfs)?;
    // The advice after the semicolon is for a repair by hand.
    tracing::error!(
        damage = damage.split("; ").next(),
        "the data of this node is corrupt; asking the cluster for a new ID"
    );
    service_manager::ready();
    let mut probes = JoinSet::new();
    if let Some(address) = &config.http_listen
        && let Ok(listener) = seams.net.listen(address).await
    {
        probes.spawn(http::rejoining::serve(listener));
    }
    let asked = rejoiner.ask(config, data_dir, seams.net.clone(), seams.build, service_manager::status).await;
    probes.shutdown().await;
    asked.map_err(failed(config))
}

/// Opens the key-value store, and reads all of it to find corruption. For a node that has been admitted under a new ID,
/// it first sets the old files aside. Blocks.
pub(crate) fn open_store(
    config: &NodeConfig,
    seams: &Seams,
    data_dir: &DataDir,
) -> Result<Arc<dyn KvStore>, NodeError> {
    let mut rejoiner = Rejoiner::load(data_dir).map_err(failed(config))?;
    if let Some(rejoiner) = rejoiner.as_ref().filter(|rejoiner| rejoiner.is_admitted()) {
        rejoiner.verify_owner(config, &*seams.vfs)?;
    }
    let is_cleared = rejoiner
        .as_mut()
        .map_or(Ok(false), |rejoiner| rejoiner.clear(data_dir, &*seams.vfs))
        .map_err(failed(config))?;
    data_dir.pins().check()?;
    let store = seams.store.open(&data_dir.store())?;
    data_dir.pins().check()?;
    let rows = store.scan(&[])?;
    if let Some(mut rejoiner) = rejoiner.filter(|_| is_cleared) {
        // A store that is not kept in the directory still has its rows.
        store.write(rows.into_iter().fold(KvBatch::default(), |batch, (key, _)| batch.delete(key)))?;
        store_format::check(&store, false)?;
        rejoiner.finish(data_dir, &store).map_err(failed(config))?;
    }
    Ok(store)
}
