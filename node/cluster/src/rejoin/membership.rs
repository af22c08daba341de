//! The file `membership` in the data directory: what a node needs to reach its cluster without its key-value store.
//!
//! ```text
//! format u8 (1)   bincode of Membership   CRC-32C of the preceding bytes u32, little-endian
//! ```

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Write},
    path::Path,
    sync::Arc,
};

use quorate_cluster_config::{Address, ClusterId, NodeId};
use quorate_log_engine::PinnedDirectory;
use quorate_metadata::PeersRow;
use quorate_record::crc32c;
use serde::{Deserialize, Serialize};

use crate::{JoinedNode, data_dir::sync_names, identity::Identity};

const FILE: &str = "membership";
const FORMAT: u8 = 1;
const RETRY_PAUSE: std::time::Duration = std::time::Duration::from_secs(30);

/// A copy of a node's identity and of its peers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Membership {
    pub(super) cluster: ClusterId,
    pub(super) node: NodeId,
    /// The peer addresses of the other nodes.
    pub(super) others: BTreeSet<Address>,
    pub(super) peers: PeersRow,
    /// See [`store_id`].
    pub(super) store_id: Option<Vec<u8>>,
    pub(super) step: Step,
}

/// The last completed step of a rejoin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Step {
    /// No rejoin is in progress.
    Member,
    /// The node has chosen the token of its request.
    Asking(u128),
    /// The cluster has given it this identity.
    Admitted(Identity),
    /// Its files are set aside.
    Cleared(Identity),
}

/// Returns the random ID that RocksDB gives each new database.
pub(super) fn store_id(data_dir: &Path) -> Option<Vec<u8>> {
    fs::read(data_dir.join("store/IDENTITY")).ok()
}

impl Membership {
    /// Returns `None` if the file is missing or corrupt. Blocks.
    ///
    /// # Errors
    /// If it cannot be read or has another format: a rejoin may then be in progress.
    pub(super) fn load(data_dir: &Path) -> io::Result<Option<Self>> {
        let bytes = match fs::read(data_dir.join(FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            read => read?,
        };
        match bytes.split_last_chunk().filter(|(body, checksum)| crc32c(body) == u32::from_le_bytes(**checksum)) {
            Some(([FORMAT, body @ ..], _)) => Ok(bincode::deserialize(body).ok()),
            Some(([other, ..], _)) => Err(io::Error::new(
                io::ErrorKind::Unsupported,
                format!("the file {FILE} has format {other}, which is not supported"),
            )),
            _ => Ok(None),
        }
    }

    /// Replaces the file atomically and durably. Blocks.
    pub(super) fn save(&self, data_dir: &Path) -> io::Result<()> {
        let mut bytes = bincode::serialize(&(FORMAT, self)).map_err(io::Error::other)?;
        bytes.extend(crc32c(&bytes).to_le_bytes());
        let unfinished = data_dir.join(FILE).with_extension("new");
        let mut file = File::create(&unfinished)?;
        file.write_all(&bytes)?;
        file.sync_all()?;
        fs::rename(unfinished, data_dir.join(FILE))?;
        sync_names(data_dir)
    }
}

/// Keeps the file in sync with the metadata.
pub(crate) async fn keep_membership(joined: Arc<JoinedNode>, data_dir: Arc<PinnedDirectory>) {
    let mut saved = None;
    let mut applied = joined.metadata.applied_end();
    let mut keys = joined.keyring().changes();
    let Identity { cluster, node, .. } = joined.identity;
    loop {
        let state = joined.metadata.state();
        let others = state.nodes().filter(|row| row.id != node).map(|row| row.place.peer_address.clone()).collect();
        let peers = PeersRow::clone(&joined.keyring().trusted());
        let current = Membership { cluster, node, others, peers, store_id: None, step: Step::Member };
        if saved.as_ref() != Some(&current) {
            let data_dir = data_dir.clone();
            let new = current.clone();
            let save = move || Membership { store_id: store_id(data_dir.stable_path()), ..new }.save(data_dir.check()?);
            if let Ok(Err(error)) = tokio::task::spawn_blocking(save).await {
                tracing::warn!(%error, "cannot write the file {FILE} in the data directory; retrying");
                tokio::time::sleep(RETRY_PAUSE).await;
                continue;
            }
            saved = Some(current);
        }
        // The member owns both senders.
        tokio::select! {
            _ = applied.changed() => {}
            _ = keys.changed() => {}
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_layout_is_as_written_down() {
        quorate_layout::assert_pinned("stored-membership.txt", quorate_layout::layout::<Membership>());
    }

    #[test]
    fn a_corrupt_file_is_ignored_and_a_newer_one_is_an_error() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE);
        let load = || Membership::load(directory.path());
        let saved = Membership {
            cluster: ClusterId(7),
            node: NodeId(3),
            others: Default::default(),
            peers: Default::default(),
            store_id: None,
            step: Step::Asking(9),
        };
        saved.save(directory.path()).unwrap();
        assert_eq!(load().unwrap(), Some(saved));
        let mut bytes = fs::read(&path).unwrap();
        bytes[5] ^= 1;
        fs::write(&path, bytes).unwrap();
        assert_eq!(load().unwrap(), None);
        fs::write(&path, [&[2][..], &crc32c(&[2]).to_le_bytes()].concat()).unwrap();
        assert!(load().unwrap_err().to_string().contains("has format 2"));
    }
}
