//! The mechanisms with which Kafka's clients log in: SCRAM (RFC 5802) and PLAIN (RFC 4616). All are checked with the same passwords and
//! tokens as the logins of our own clients.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::ScramHash;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse},
};
use quorate_node_broker::{
    auth::{LoggedIn, PendingLogin},
    session::{AdmissionError, ClientSession},
};
use quorate_node_cluster::Member;
use quorate_protocol::scram::ScramError;

/// Some tools take the first one that they know.
const MECHANISMS: [(&str, Mechanism); 3] = [
    ("SCRAM-SHA-512", Mechanism::Scram(ScramHash::Sha512)),
    ("SCRAM-SHA-256", Mechanism::Scram(ScramHash::Sha256)),
    ("PLAIN", Mechanism::Plain),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Scram(ScramHash),
    /// The client sends its secret as it is.
    Plain,
}

/// How far a login has come.
#[derive(Default)]
pub(crate) enum Login {
    #[default]
    NotBegun,
    Chosen(Mechanism),
    Challenged(Box<PendingLogin>),
}

/// What a message of a login led to.
pub(crate) struct Progress {
    /// The message for the client.
    pub(crate) reply: Bytes,
    /// The user, once it has proved to be one.
    pub(crate) user: Option<LoggedIn>,
}

/// Why a login failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SaslError {
    #[error("a message of a login came without SaslHandshake before it")]
    OutOfTurn,
    #[error("a login needs TLS, unless it comes from the same machine: set security.protocol=SASL_SSL")]
    NeedsTls,
    #[error("a connection stays with the user that it began with")]
    OtherUser,
    /// The secret was right.
    #[error(transparent)]
    AdmissionError(#[from] AdmissionError),
    #[error(transparent)]
    Failed(#[from] ScramError),
}

impl SaslError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::OutOfTurn => ErrorCode::ILLEGAL_SASL_STATE,
            // Java's clients give up for good after a failed login, but not after this.
            Self::AdmissionError(_) => ErrorCode::POLICY_VIOLATION,
            Self::NeedsTls | Self::OtherUser | Self::Failed(_) => ErrorCode::SASL_AUTHENTICATION_FAILED,
        }
    }
}

impl Login {
    pub(crate) fn is_begun(&self) -> bool {
        !matches!(self, Self::NotBegun)
    }

    /// Begins with the mechanism that the client has chosen.
    pub(crate) fn choose(&mut self, client: &ClientSession, request: &SaslHandshakeRequest) -> SaslHandshakeResponse {
        // A secret that is sent as it is must not even be asked for where others could read it.
        let is_offered = |mechanism: Mechanism| mechanism != Mechanism::Plain || client.caller.may_log_in();
        let offered: Vec<_> = MECHANISMS.into_iter().filter(|(_, mechanism)| is_offered(*mechanism)).collect();
        let chosen = offered.iter().find(|(name, _)| *name == request.mechanism);
        *self = chosen.map_or(Self::NotBegun, |(_, mechanism)| Self::Chosen(*mechanism));
        SaslHandshakeResponse {
            error_code: chosen.map_or(ErrorCode::UNSUPPORTED_SASL_MECHANISM, |_| ErrorCode::NONE),
            mechanisms: offered.iter().map(|(name, _)| (*name).to_owned()).collect(),
        }
    }

    /// Goes on with a message of the client. After a refusal the login begins anew.
    pub(crate) async fn advance(
        &mut self,
        client: &ClientSession,
        member: &Arc<Member>,
        message: &[u8],
    ) -> Result<Progress, SaslError> {
        let (logins, from) = (&client.broker.logins, client.caller.from.ip());
        let step = std::mem::take(self);
        if !client.caller.may_log_in() {
            client.broker.audit.count_unauthenticated("connect", from);
            return Err(SaslError::NeedsTls);
        }
        match step {
            Self::NotBegun => Err(SaslError::OutOfTurn),
            Self::Chosen(Mechanism::Plain) => {
                let user = logins.check_plain(member, from, message).await?;
                Ok(Progress { reply: Bytes::new(), user: Some(user) })
            }
            // These mechanisms have no binding to TLS, and Kafka's clients know no others.
            Self::Chosen(Mechanism::Scram(hash)) => {
                let (challenge, pending) = logins.begin(member, from, hash, message, None)?;
                *self = Self::Challenged(Box::new(pending));
                Ok(Progress { reply: challenge.into(), user: None })
            }
            Self::Challenged(pending) => {
                let (last, user) = logins.finish(member, *pending, message)?;
                Ok(Progress { reply: last.into(), user: Some(user) })
            }
        }
    }
}

/// The answer to SaslAuthenticate.
pub(crate) fn response(outcome: &Result<Progress, SaslError>) -> SaslAuthenticateResponse {
    match outcome {
        Ok(Progress { reply, user }) => SaslAuthenticateResponse {
            auth_bytes: reply.clone(),
            session_lifetime_ms: user.as_ref().and_then(|user| user.expires_in).map_or(0, lifetime_ms),
            ..SaslAuthenticateResponse::default()
        },
        Err(refused) => SaslAuthenticateResponse {
            error_code: refused.code(),
            error_message: Some(refused.to_string()),
            ..SaslAuthenticateResponse::default()
        },
    }
}

/// 0 would mean for ever.
fn lifetime_ms(left: Duration) -> i64 {
    i64::try_from(left.as_millis()).unwrap_or(i64::MAX).max(1)
}
