//! Admission of a client once its identity is known. From then on, it shares the node's resources with the other
//! connections of its user.

use quorate_metadata::{Identity, Rights};
use quorate_node_cluster::budget::Origin;
use quorate_protocol::{Verdict, scram::ScramError};
use tokio::sync::OwnedSemaphorePermit;

use super::ClientSession;
use crate::quotas::{Connected, QuotaReached};

/// The reason why an otherwise valid client is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    /// The user has reached their quota of this many connections.
    #[error("the user has reached their quota of {0} connections to this node; close some, or ask for a higher quota")]
    Quota(u64),
    /// The node has no connection slot for this client.
    #[error("the node is at its limit of client connections; close some or raise limits.client_connections")]
    Full,
}

/// A guard for the resources that a client holds while it is connected.
#[derive(Debug)]
pub struct AdmissionGuard {
    _connected: Connected,
    _administrator: Option<OwnedSemaphorePermit>,
}

impl ClientSession {
    /// Admits the client as `who`.
    ///
    /// # Errors
    /// If that user has too many connections. When the node has no free slot, only authenticated administrators are
    /// admitted.
    pub fn admit_as(&mut self, who: Identity) -> Result<AdmissionGuard, AdmissionError> {
        let state = self.broker.cluster.joined().map(|joined| joined.metadata.state()).unwrap_or_default();
        let identity = &who;
        let account = self.broker.usage.account(identity, &state);
        let connected = account.clone().connect(&state).map_err(|QuotaReached(most)| AdmissionError::Quota(most))?;
        let origin = match who {
            Identity::User(_) | Identity::Certified(_) => Origin::User(account.number()),
            Identity::Anonymous | Identity::Owner => self.caller.from.into(),
        };
        let administrator = if self.has_slot {
            if !self.activity.assign_to(origin) {
                return Err(AdmissionError::Full);
            }
            None
        } else {
            let is_admin = identity.user().is_some() && state.rights(identity).is_some_and(Rights::is_admin);
            let slot = if is_admin { self.broker.connections.administrator_slot() } else { None };
            Some(slot.ok_or(AdmissionError::Full)?)
        };
        self.caller.who = who;
        self.account = account;
        self.origin = origin;
        Ok(AdmissionGuard { _connected: connected, _administrator: administrator })
    }
}

impl From<AdmissionError> for ScramError {
    fn from(error: AdmissionError) -> Self {
        match error {
            AdmissionError::Quota(most) => Self::QuotaReached(most),
            AdmissionError::Full => Self::Full,
        }
    }
}

impl From<AdmissionError> for Verdict {
    fn from(error: AdmissionError) -> Self {
        match error {
            AdmissionError::Quota(_) => Self::QuotaReached,
            AdmissionError::Full => Self::Full,
        }
    }
}
