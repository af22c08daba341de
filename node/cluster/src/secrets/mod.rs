//! The secrets with which this node enters a closed cluster.

pub(crate) mod secret_file;

use std::{fmt, sync::OnceLock};

use quorate_cluster_config::NodeConfig;
use quorate_protocol::scram::Secret;

use self::secret_file::{Purpose, SecretFileError};
use crate::identity::{Identity, Origin};

/// What was in the files that the settings name. Nothing once this node is in its cluster: the files may be gone by then.
#[derive(Default)]
pub(crate) struct EntrySecrets {
    forming: OnceLock<Secret>,
    joining: OnceLock<Secret>,
}

impl fmt::Debug for EntrySecrets {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("EntrySecrets")
    }
}

impl EntrySecrets {
    /// Reads the files, before this node listens.
    pub(crate) fn read(&self, config: &NodeConfig, identity: Option<&Identity>) -> Result<(), SecretFileError> {
        if let Some(path) = &config.cluster_secret_file {
            match (secret_file::read(path, Purpose::Forming), identity) {
                (Ok(secret), None) => _ = self.forming.set(secret),
                // The other seeds may not have accepted the formation yet, and then this node has to prove itself once more.
                (Ok(secret), Some(identity)) if identity.is_formed_closed() => _ = self.forming.set(secret),
                (Err(error), None) => return Err(error),
                (_, Some(Identity { origin: Origin::Formed(_), .. })) => tracing::warn!(
                    "cluster_secret_file closes only a cluster that forms, and this node is in one already: `quorate security status` says how to close it"
                ),
                (_, Some(_)) => {}
            }
        }
        // Where all nodes have the same settings, the first ones form the cluster, and later ones get the file when they are invited.
        let may_be_missing = config.cluster_secret_file.is_some();
        let invitation = config.invitation_file.as_ref().filter(|path| !may_be_missing || path.exists());
        if let (Some(path), None) = (invitation, identity) {
            _ = self.joining.set(secret_file::read(path, Purpose::Joining)?);
        }
        Ok(())
    }

    /// The secret of a new cluster.
    pub(crate) fn forming(&self) -> Option<&Secret> {
        self.forming.get()
    }

    /// The invitation to a closed cluster.
    pub(crate) fn joining(&self) -> Option<&Secret> {
        self.joining.get()
    }
}
