//! Lets a client in once it is known who it is. From then on it shares the node with the other connections of its user.

use quorate_metadata::{Identity, Rights};
use quorate_node_cluster::budget::Origin;
use quorate_protocol::{Verdict, scram::ScramError};
use tokio::sync::OwnedSemaphorePermit;

use super::ClientSession;
use crate::quotas::{Connected, QuotaReached};

/// Why a client cannot stay that the node would serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdmissionError {
    #[error(
        "it has {0} connections to the node already, all that its quota allows; close some, or ask for a higher quota"
    )]
    Quota(u64),
    #[error("the node is at its limit of client connections; close some or raise limits.client_connections")]
    Full,
}

/// What a client has for as long as it is connected.
#[derive(Debug)]
pub struct AdmissionGuard {
    _connected: Connected,
    _administrator: Option<OwnedSemaphorePermit>,
}

impl ClientSession {
    /// Lets the client in as `who`.
    ///
    /// # Errors
    /// If that user has too many connections. When the node has no place left, only administrators get in who have logged in.
    pub fn admit_as(&mut self, who: Identity) -> Result<AdmissionGuard, AdmissionError> {
        let state = self.broker.cluster.member().map(|member| member.metadata.state()).unwrap_or_default();
        let identity = &who;
        let account = self.broker.usage.account(identity, &state);
        let connected = account.clone().connect(&state).map_err(|QuotaReached(most)| AdmissionError::Quota(most))?;
        let origin = match who {
            Identity::User(_) | Identity::Certified(_) => Origin::User(account.number()),
            Identity::Anonymous | Identity::Owner => self.caller.from.into(),
        };
        let administrator = if self.has_slot {
            if !self.activity.belong_to(origin) {
                return Err(AdmissionError::Full);
            }
            None
        } else {
            let is_one = identity.user().is_some() && state.rights(identity).is_some_and(Rights::is_admin);
            let place = if is_one { self.broker.connections.place_for_administrator() } else { None };
            Some(place.ok_or(AdmissionError::Full)?)
        };
        (self.caller.who, self.account, self.origin) = (who, account, origin);
        Ok(AdmissionGuard { _connected: connected, _administrator: administrator })
    }
}

impl From<AdmissionError> for ScramError {
    fn from(no_place: AdmissionError) -> Self {
        match no_place {
            AdmissionError::Quota(most) => Self::QuotaReached(most),
            AdmissionError::Full => Self::Full,
        }
    }
}

impl From<AdmissionError> for Verdict {
    fn from(no_place: AdmissionError) -> Self {
        match no_place {
            AdmissionError::Quota(_) => Self::QuotaReached,
            AdmissionError::Full => Self::Full,
        }
    }
}
