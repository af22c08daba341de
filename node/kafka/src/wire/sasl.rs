//! The SASL mechanisms for Kafka clients: SCRAM (RFC 5802) and PLAIN (RFC 4616). They use the same passwords and tokens
//! as the native protocol.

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
use quorate_node_cluster::JoinedNode;
use quorate_protocol::scram::ScramError;

/// The mechanisms in order of preference, because some tools choose the first one that they support.
const MECHANISMS: [(&str, Mechanism); 3] = [
    ("SCRAM-SHA-512", Mechanism::Scram(ScramHash::Sha512)),
    ("SCRAM-SHA-256", Mechanism::Scram(ScramHash::Sha256)),
    ("PLAIN", Mechanism::Plain),
];

/// The longest session lifetime that is reported. Clients convert it to nanoseconds in 64 bits, which overflow at 292
/// years. A client whose credential is valid for longer only reauthenticates early.
const LIFETIME_MAX: Duration = Duration::from_secs(365 * 24 * 60 * 60);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mechanism {
    Scram(ScramHash),
    /// The client sends its secret in clear text.
    Plain,
}

/// The state of a SASL exchange.
#[derive(Default)]
pub(crate) enum Login {
    #[default]
    NotStarted,
    Chosen(Mechanism),
    Challenged(Box<PendingLogin>),
}

/// The result of one step of a SASL exchange.
pub(crate) struct Progress {
    /// The message for the client.
    pub(crate) reply: Bytes,
    /// The user, once authentication is complete.
    pub(crate) user: Option<LoggedIn>,
}

/// The reason for a failed login.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SaslError {
    #[error("received a SASL message before SaslHandshake")]
    MissingHandshake,
    #[error("authentication requires TLS, except from the same machine: set security.protocol=SASL_SSL")]
    NeedsTls,
    #[error("reauthentication cannot change the user of a connection")]
    OtherUser,
    /// The credentials were valid, but the connection was not admitted.
    #[error(transparent)]
    AdmissionError(#[from] AdmissionError),
    #[error(transparent)]
    Failed(#[from] ScramError),
}

impl SaslError {
    fn code(&self) -> ErrorCode {
        match self {
            Self::MissingHandshake => ErrorCode::ILLEGAL_SASL_STATE,
            // The Java client treats an authentication failure as fatal, but retries after this code.
            Self::AdmissionError(_) | Self::Failed(ScramError::TooManyTries(_)) => ErrorCode::POLICY_VIOLATION,
            Self::NeedsTls | Self::OtherUser | Self::Failed(_) => ErrorCode::SASL_AUTHENTICATION_FAILED,
        }
    }
}

impl Login {
    pub(crate) fn is_started(&self) -> bool {
        !matches!(self, Self::NotStarted)
    }

    /// Starts an exchange with the mechanism that the client has chosen.
    pub(crate) fn choose(&mut self, client: &ClientSession, request: &SaslHandshakeRequest) -> SaslHandshakeResponse {
        // Do not offer PLAIN on connections where the secret could be intercepted.
        let is_offered = |mechanism: Mechanism| mechanism != Mechanism::Plain || client.caller.may_log_in();
        let offered: Vec<_> = MECHANISMS.into_iter().filter(|(_, mechanism)| is_offered(*mechanism)).collect();
        let chosen = offered.iter().find(|(name, _)| *name == request.mechanism);
        *self = chosen.map_or(Self::NotStarted, |(_, mechanism)| Self::Chosen(*mechanism));
        SaslHandshakeResponse {
            error_code: chosen.map_or(ErrorCode::UNSUPPORTED_SASL_MECHANISM, |_| ErrorCode::NONE),
            mechanisms: offered.iter().map(|(name, _)| (*name).to_owned()).collect(),
        }
    }

    /// Processes the next message from the client. An error resets the exchange.
    pub(crate) async fn advance(
        &mut self,
        client: &ClientSession,
        joined: &Arc<JoinedNode>,
        message: &[u8],
    ) -> Result<Progress, SaslError> {
        let logins = &client.broker.logins;
        let from = client.caller.from.ip();
        let step = std::mem::take(self);
        if !client.caller.may_log_in() {
            client.broker.audit.count_unauthenticated("connect", from);
            return Err(SaslError::NeedsTls);
        }
        match step {
            Self::NotStarted => Err(SaslError::MissingHandshake),
            Self::Chosen(Mechanism::Plain) => {
                let user = logins.check_plain(joined, from, message).await?;
                Ok(Progress { reply: Bytes::new(), user: Some(user) })
            }
            // These mechanisms have no TLS channel binding, and Kafka clients do not support the variants that do.
            Self::Chosen(Mechanism::Scram(hash)) => {
                let (challenge, pending) = logins.begin(joined, from, hash, message, None)?;
                *self = Self::Challenged(Box::new(pending));
                Ok(Progress { reply: challenge.into(), user: None })
            }
            Self::Challenged(pending) => {
                let (last, user) = logins.finish(joined, *pending, message)?;
                Ok(Progress { reply: last.into(), user: Some(user) })
            }
        }
    }
}

/// Returns the SaslAuthenticate response for the outcome of a step.
pub(crate) fn response(outcome: &Result<Progress, SaslError>) -> SaslAuthenticateResponse {
    match outcome {
        Ok(Progress { reply, user }) => SaslAuthenticateResponse {
            auth_bytes: reply.clone(),
            session_lifetime_ms: user.as_ref().and_then(|user| user.expires_in).map_or(0, lifetime_ms),
            ..SaslAuthenticateResponse::default()
        },
        Err(error) => SaslAuthenticateResponse {
            error_code: error.code(),
            error_message: Some(error.to_string()),
            ..SaslAuthenticateResponse::default()
        },
    }
}

/// Returns the session lifetime in milliseconds. It is at least 1, because 0 means unlimited.
fn lifetime_ms(left: Duration) -> i64 {
    i64::try_from(left.min(LIFETIME_MAX).as_millis()).unwrap_or(i64::MAX).max(1)
}
