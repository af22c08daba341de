//! SASL reauthentication (KIP-368). A client whose password or token expires logs in again on the same connection, with
//! its replacement or with another credential of the same user.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse},
};
use quorate_metadata::Identity;
use quorate_node_cluster::JoinedNode;
use tokio::{sync::Mutex, time::Instant};

use super::Session;
use crate::wire::sasl::{self, Login, Progress, SaslError};

/// The authentication state of an established connection.
#[derive(Default)]
pub(crate) struct Reauthentication {
    login: Mutex<Login>,
    expires: parking_lot::Mutex<Option<Instant>>,
    /// The reason why an attempt has failed.
    failure: parking_lot::Mutex<Option<SaslError>>,
}

impl Reauthentication {
    pub(super) fn new(expires: Option<Instant>) -> Self {
        Self { expires: parking_lot::Mutex::new(expires), ..Self::default() }
    }

    /// Returns true if the deadline for reauthentication has passed.
    pub(crate) fn is_overdue(&self) -> bool {
        self.expires.lock().is_some_and(|at| at <= Instant::now())
    }

    /// Returns the error of a failed attempt, after whose response the connection closes.
    pub(crate) fn take_failure(&self) -> Option<SaslError> {
        self.failure.lock().take()
    }
}

/// Handles SaslHandshake.
pub(crate) async fn begin(session: &Session, version: i16, request: SaslHandshakeRequest) -> SaslHandshakeResponse {
    // The headerless SASL messages that follow version 0 would be misread as requests.
    if version == 0 {
        return SaslHandshakeResponse { error_code: ErrorCode::ILLEGAL_SASL_STATE, ..SaslHandshakeResponse::default() };
    }
    session.reauthentication.login.lock().await.choose(&session.client, &request)
}

/// Handles SaslAuthenticate.
pub(crate) async fn advance(
    session: &Session,
    joined: &Arc<JoinedNode>,
    request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let outcome =
        session.reauthentication.login.lock().await.advance(&session.client, joined, &request.auth_bytes).await;
    let outcome = outcome.and_then(|progress| renew(session, progress));
    let response = sasl::response(&outcome);
    // A request out of sequence is not an attempt.
    if response.error_code == ErrorCode::SASL_AUTHENTICATION_FAILED {
        *session.reauthentication.failure.lock() = outcome.err();
    }
    response
}

fn renew(session: &Session, progress: Progress) -> Result<Progress, SaslError> {
    if let Some(user) = &progress.user {
        match session.client.access.identity() {
            // The permissions of the new password or token apply from the next request.
            former if former.user() == Some(&user.login.user) => {
                session.client.access.follow(&Identity::User(user.login.clone()));
            }
            // In-flight requests rely on the user staying the same.
            _ => return Err(SaslError::OtherUser),
        }
        *session.reauthentication.expires.lock() = user.expires_in.and_then(|left| Instant::now().checked_add(left));
    }
    Ok(progress)
}
