//! Admin operations on quotas and unauthenticated clients.

use quorate_cluster_config::{Quota, QuotaKind, QuotaOf};
use quorate_protocol::{AnonymousClients, SecurityRequest, SecurityResponse};

use crate::{client::Client, error::Error, security::unexpected};

impl Client {
    /// Lists the quotas, which apply per user and node: the default quota first, then the others sorted by user.
    ///
    /// # Errors
    /// Same as [`users`](Self::users).
    pub async fn quotas(&self) -> Result<Vec<(QuotaOf, Quota)>, Error> {
        match self.ask_security("list the quotas", SecurityRequest::Quotas).await? {
            SecurityResponse::Quotas(quotas) => Ok(quotas),
            other => Err(unexpected("list the quotas", &other)),
        }
    }

    /// Sets one or more limits of a quota. `None` removes a limit, so that the default applies again. When a user
    /// exceeds a quota, responses are delayed and additional connections are rejected.
    ///
    /// # Errors
    /// Same as [`grant`](Self::grant), plus [`ErrorCode::InvalidRequest`](crate::ErrorCode::InvalidRequest) for a limit
    /// of 0.
    pub async fn set_quota(&self, of: &QuotaOf, numbers: &[(QuotaKind, Option<u64>)]) -> Result<(), Error> {
        let request = SecurityRequest::SetQuota { of: of.clone(), numbers: numbers.to_vec() };
        self.change_security(format!("change the quota of {of}"), request).await
    }

    /// Lists the unauthenticated clients that have connected to any node.
    ///
    /// # Errors
    /// Same as [`users`](Self::users).
    pub async fn anonymous_clients(&self) -> Result<AnonymousClients, Error> {
        let action = "list the unauthenticated clients";
        match self.ask_security(action, SecurityRequest::AnonymousClients).await? {
            SecurityResponse::AnonymousClients(clients) => Ok(clients),
            other => Err(unexpected(action, &other)),
        }
    }
}
