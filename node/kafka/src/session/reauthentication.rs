//! Clients whose password or token expires log in again on the same connection (KIP-368): with the one that came in its place, or with
//! another one of the same user.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse},
};
use quorate_metadata::Identity;
use quorate_node_cluster::Member;
use tokio::{sync::Mutex, time::Instant};

use super::Session;
use crate::wire::sasl::{self, Login, Progress, SaslError};

/// The login of a connection that is in use.
#[derive(Default)]
pub(crate) struct Reauthentication {
    login: Mutex<Login>,
    expires: parking_lot::Mutex<Option<Instant>>,
}

impl Reauthentication {
    pub(super) fn new(expires: Option<Instant>) -> Self {
        Self { expires: parking_lot::Mutex::new(expires), ..Self::default() }
    }

    /// Whether the client should have logged in again before now.
    pub(crate) fn is_overdue(&self) -> bool {
        self.expires.lock().is_some_and(|at| at <= Instant::now())
    }
}

/// Answers SaslHandshake.
pub(crate) async fn begin(session: &Session, version: i16, request: SaslHandshakeRequest) -> SaslHandshakeResponse {
    // What follows the oldest version would be taken for requests.
    if version == 0 {
        return SaslHandshakeResponse { error_code: ErrorCode::ILLEGAL_SASL_STATE, ..SaslHandshakeResponse::default() };
    }
    session.reauth.login.lock().await.choose(&session.client, &request)
}

/// Answers SaslAuthenticate.
pub(crate) async fn advance(
    session: &Session,
    member: &Arc<Member>,
    request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let outcome = session.reauth.login.lock().await.advance(&session.client, member, &request.auth_bytes).await;
    sasl::response(&outcome.and_then(|progress| renew(session, progress)))
}

fn renew(session: &Session, progress: Progress) -> Result<Progress, SaslError> {
    if let Some(user) = &progress.user {
        match session.client.access.identity() {
            // With another password or token, its rights count from the next request on.
            former if former.user() == Some(&user.login.user) => {
                session.client.access.follow(&Identity::User(user.login.clone()));
            }
            // Requests that are under way count on the user.
            _ => return Err(SaslError::OtherUser),
        }
        *session.reauth.expires.lock() = user.expires_in.and_then(|left| Instant::now().checked_add(left));
    }
    Ok(progress)
}
