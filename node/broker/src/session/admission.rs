//! Lets a client in once it is known who it is. From then on it shares the node with the other connections of its user.

use quorate_metadata::Rights;
use quorate_protocol::{Verdict, scram::ScramError};
use tokio::sync::OwnedSemaphorePermit;

use super::{
    ClientServer, Who,
    origin::Origin,
    usage::{Connected, QuotaReached},
};

/// Why a client cannot stay that the node would serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoPlace {
    #[error(
        "it has {0} connections to the node already, all that its quota allows; close some, or ask for a higher quota"
    )]
    Quota(u64),
    #[error("the node is at its limit of client connections; close some or raise limits.client_connections")]
    Full,
}

/// What a client has for as long as it is connected.
#[derive(Debug)]
pub(crate) struct Stay {
    _connected: Connected,
    _administrator: Option<OwnedSemaphorePermit>,
}

impl ClientServer {
    /// Lets the client in as `who`.
    ///
    /// # Errors
    /// If that user has too many connections. When the node has no place left, only administrators get in who have logged in.
    pub(crate) fn let_in(&mut self, who: Who) -> Result<Stay, NoPlace> {
        let state = self.cluster.member().map(|member| member.metadata.state()).unwrap_or_default();
        let identity = who.identity();
        let account = self.cluster.usage().account(&identity, &state);
        let connected = account.clone().connect(&state).map_err(|QuotaReached(most)| NoPlace::Quota(most))?;
        let origin = match who {
            Who::User(_) | Who::Certified(_) => Origin::User(account.number()),
            Who::Anonymous | Who::Owner => self.caller.from.into(),
        };
        let administrator = if self.has_place {
            if !self.guest.belong_to(origin) {
                return Err(NoPlace::Full);
            }
            None
        } else {
            let is_one = identity.user().is_some() && state.rights(&identity).is_some_and(Rights::is_admin);
            let place = if is_one { self.cluster.guests().place_for_administrator() } else { None };
            Some(place.ok_or(NoPlace::Full)?)
        };
        (self.caller.who, self.account, self.origin) = (who, account, origin);
        Ok(Stay { _connected: connected, _administrator: administrator })
    }
}

impl From<NoPlace> for ScramError {
    fn from(no_place: NoPlace) -> Self {
        match no_place {
            NoPlace::Quota(most) => Self::QuotaReached(most),
            NoPlace::Full => Self::Full,
        }
    }
}

impl From<NoPlace> for Verdict {
    fn from(no_place: NoPlace) -> Self {
        match no_place {
            NoPlace::Quota(_) => Self::QuotaReached,
            NoPlace::Full => Self::Full,
        }
    }
}
