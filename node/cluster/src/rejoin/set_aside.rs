//! The files of a damaged node's previous identity. They get a prefix and stay in their directories, which may be mount
//! points.

use std::{io, path::Path, sync::Arc, time::Duration};

use quorate_cluster_config::NodeId;
use quorate_log_engine::{RealVfs, Vfs};
use quorate_raft::is_log_directory;

use crate::{
    JoinedNode,
    data_dir::{DataDir, JOURNAL, REPLICAS, STORE},
};

const PREFIX: &str = "damaged-";
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// Renames the journal, the store and the logs of node `old`. It can be repeated after a crash. Blocks.
pub(super) fn rename_all(data_dir: &DataDir, vfs: &dyn Vfs, old: NodeId) -> io::Result<()> {
    let real = data_dir.pins().vfs(Arc::new(RealVfs));
    let rename = |vfs: &dyn Vfs, directory: &Path, is_ours: &dyn Fn(&str) -> bool| {
        if !vfs.directory_exists(directory) {
            return Ok(());
        }
        for name in vfs.list(directory)?.iter().filter(|name| !name.starts_with(PREFIX) && is_ours(name)) {
            vfs.rename(&directory.join(name), &directory.join(format!("{PREFIX}{old}-{name}")))?;
        }
        vfs.sync_directory(directory)
    };
    rename(vfs, &data_dir.journal(), &|name| ["current", "refused"].contains(&name) || name.contains(".journal"))?;
    rename(&*real, &data_dir.store(), &|name| data_dir.store().join(name).is_file())?;
    // A `Vfs` need not rename directories. No log of the new node has the name of an old one.
    rename(&*real, &data_dir.replicas(), &is_log_directory)
}

/// Returns true if the data directory has such files. Blocks.
pub(crate) fn exist(joined: &JoinedNode) -> bool {
    let parts: [(&dyn Vfs, _); 3] =
        [(&*joined.replicas.environment().vfs, JOURNAL), (&RealVfs, STORE), (&RealVfs, REPLICAS)];
    let names = parts.into_iter().filter_map(|(vfs, part)| vfs.list(&joined.config.data_dir.join(part)).ok());
    names.flatten().any(|name| name.starts_with(PREFIX))
}

/// Reports such files until an operator has deleted them.
pub(crate) async fn report_set_aside(joined: Arc<JoinedNode>) {
    let message = format!(
        "it has set aside the corrupt data of its previous ID; once the cluster is healthy, or if the rebuild needs \
         the space, delete {}/*/{PREFIX}* and check the disk",
        joined.config.data_dir.display()
    );
    loop {
        let of = joined.clone();
        if !tokio::task::spawn_blocking(move || exist(&of)).await.unwrap_or_default() {
            return joined.set_notice("data_set_aside", None);
        }
        joined.set_notice("data_set_aside", Some(message.clone()));
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}
