//! Clients whose password or token expires log in again on the same connection (KIP-368): with the one that came in its place, or with
//! another one of the same user.

use std::sync::Arc;

use quorate_kafka_protocol::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse},
};
use tokio::{sync::Mutex, time::Instant};

use super::{
    connection::Session,
    sasl::{self, Login, Progress, Refused},
};
use crate::{clients::Who, cluster::Member};

/// The login of a connection that is in use.
#[derive(Default)]
pub(super) struct Renewal {
    login: Mutex<Login>,
    expires: parking_lot::Mutex<Option<Instant>>,
}

impl Renewal {
    pub(super) fn new(expires: Option<Instant>) -> Self {
        Self { expires: parking_lot::Mutex::new(expires), ..Self::default() }
    }

    /// Whether the client should have logged in again before now.
    pub(super) fn is_overdue(&self) -> bool {
        self.expires.lock().is_some_and(|at| at <= Instant::now())
    }
}

/// Answers SaslHandshake.
pub(super) async fn begin(session: &Session, version: i16, request: SaslHandshakeRequest) -> SaslHandshakeResponse {
    // What follows the oldest version would be taken for requests.
    if version == 0 {
        return SaslHandshakeResponse { error_code: ErrorCode::ILLEGAL_SASL_STATE, ..SaslHandshakeResponse::default() };
    }
    session.renewal.login.lock().await.choose(&session.server, &request)
}

/// Answers SaslAuthenticate.
pub(super) async fn go_on(
    session: &Session,
    member: &Arc<Member>,
    request: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let outcome = session.renewal.login.lock().await.go_on(&session.server, member, &request.auth_bytes).await;
    sasl::response(&outcome.and_then(|progress| renew(session, progress)))
}

fn renew(session: &Session, progress: Progress) -> Result<Progress, Refused> {
    if let Some(user) = &progress.user {
        match session.server.access.identity() {
            // With another password or token, its rights count from the next request on.
            former if former.user() == Some(&user.login.user) => {
                session.server.access.follow(&Who::User(user.login.clone()));
            }
            // Requests that are under way count on the user.
            _ => return Err(Refused::OtherUser),
        }
        *session.renewal.expires.lock() = user.expires_in.and_then(|left| Instant::now().checked_add(left));
    }
    Ok(progress)
}
