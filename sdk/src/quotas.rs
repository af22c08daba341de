//! Calls about quotas, and about clients that come without a login.

use quorate_cluster_config::{Quota, QuotaKind, QuotaOf};
use quorate_protocol::{AnonymousClients, SecurityRequest, SecurityResponse};

use crate::{client::Client, error::Error, security::unexpected};

impl Client {
    /// What users may use of each node: the default for all of them first, then by user.
    ///
    /// # Errors
    /// As [`users`](Self::users).
    pub async fn quotas(&self) -> Result<Vec<(QuotaOf, Quota)>, Error> {
        match self.ask_security("list the quotas", SecurityRequest::Quotas).await? {
            SecurityResponse::Quotas(quotas) => Ok(quotas),
            other => Err(unexpected("list the quotas", &other)),
        }
    }

    /// Sets some numbers of a quota. `None` removes one, so that the default one counts again. Answers are delayed once a user is beyond
    /// his quota, and further connections are refused.
    ///
    /// # Errors
    /// As [`grant`](Self::grant), and with [`ErrorCode::InvalidRequest`](crate::ErrorCode::InvalidRequest) for a number of 0.
    pub async fn set_quota(&self, of: &QuotaOf, numbers: &[(QuotaKind, Option<u64>)]) -> Result<(), Error> {
        let request = SecurityRequest::SetQuota { of: of.clone(), numbers: numbers.to_vec() };
        self.change_security(format!("change the quota of {of}"), request).await
    }

    /// The clients that have come to any node without a login.
    ///
    /// # Errors
    /// As [`users`](Self::users).
    pub async fn anonymous_clients(&self) -> Result<AnonymousClients, Error> {
        let action = "list the unauthenticated clients";
        match self.ask_security(action, SecurityRequest::AnonymousClients).await? {
            SecurityResponse::AnonymousClients(clients) => Ok(clients),
            other => Err(unexpected(action, &other)),
        }
    }
}
