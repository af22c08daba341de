//! The secrets that this node uses to form or join a cluster with mutual TLS.

pub(crate) mod secret_file;

use std::{fmt, sync::OnceLock};

use quorate_cluster_config::NodeConfig;
use quorate_protocol::scram::Secret;

use self::secret_file::{Purpose, SecretFileError};
use crate::identity::{Identity, Origin};

/// The contents of the configured secret files. They are not required once this node is in its cluster, because the
/// files may have been deleted by then.
#[derive(Default)]
pub(crate) struct BootstrapSecrets {
    forming: OnceLock<Secret>,
    joining: OnceLock<Secret>,
}

impl fmt::Debug for BootstrapSecrets {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("BootstrapSecrets")
    }
}

impl BootstrapSecrets {
    /// Reads the files. Must be called before the node starts listening.
    pub(crate) fn read(&self, config: &NodeConfig, identity: Option<&Identity>) -> Result<(), SecretFileError> {
        if let Some(path) = &config.cluster_secret_file {
            match (secret_file::read(path, Purpose::Forming), identity) {
                (Ok(secret), None) => _ = self.forming.set(secret),
                // The other seeds may not have accepted the formation yet, in which case this node must authenticate
                // again.
                (Ok(secret), Some(identity)) if identity.was_formed_with_authentication() => {
                    _ = self.forming.set(secret)
                }
                (Err(error), None) => return Err(error),
                (_, Some(Identity { origin: Origin::Formed(_), .. })) => tracing::warn!(
                    "cluster_secret_file only applies to a new cluster, and this node already belongs to one: run \
                     `quorate security status` to see how to require authentication"
                ),
                (_, Some(_)) => {}
            }
        }
        // If all nodes share one configuration, the seeds have no invitation file; only later nodes get one.
        let may_be_missing = config.cluster_secret_file.is_some();
        let invitation = config.invitation_file.as_ref().filter(|path| !may_be_missing || path.exists());
        if let (Some(path), None) = (invitation, identity) {
            _ = self.joining.set(secret_file::read(path, Purpose::Joining)?);
        }
        Ok(())
    }

    /// Returns the secret for forming a new cluster.
    pub(crate) fn forming(&self) -> Option<&Secret> {
        self.forming.get()
    }

    /// Returns the invitation for joining an existing cluster.
    pub(crate) fn joining(&self) -> Option<&Secret> {
        self.joining.get()
    }
}
