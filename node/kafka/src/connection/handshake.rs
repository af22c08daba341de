//! The handshake of a Kafka connection: API version negotiation and SASL authentication. If the cluster requires
//! authentication, any other request before the login closes the connection, as in Kafka.

use std::time::Duration;

use bytes::Bytes;
use quorate_kafka_protocol::{
    ApiKey, encode_response,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use quorate_metadata::Identity;
use quorate_node_broker::{
    auth::LoggedIn,
    session::{AdmissionGuard, ClientSession},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, timeout},
};

use super::send;
use crate::wire::{
    api_versions,
    close_reason::CloseReason,
    frames::{Frames, RequestPrefix},
    sasl::{self, Login, Progress, SaslError},
};

/// The time limit for logging in, if the cluster requires authentication.
const LOGIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The result of a completed handshake.
#[derive(Debug, Default)]
pub(super) struct Handshake {
    /// The request that ended the handshake, if any. Only its prefix has been read.
    pub(super) next: Option<RequestPrefix>,
    /// The deadline for reauthentication.
    pub(super) expires: Option<Instant>,
    /// The client's admission, held until the connection closes.
    pub(super) admission: Option<AdmissionGuard>,
}

/// Handles requests until the client's identity is established, and stores it in `client`. Returns `None` if the client
/// disconnects first.
pub(super) async fn handshake(
    client: &mut ClientSession,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<Option<Handshake>, CloseReason> {
    if !client.needs_login() {
        client.activity.enter();
        return exchange(client, frames, to).await;
    }
    timeout(LOGIN_TIMEOUT, exchange(client, frames, to)).await.map_err(|_| CloseReason::LoginTimeout(LOGIN_TIMEOUT))?
}

async fn exchange(
    client: &mut ClientSession,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<Option<Handshake>, CloseReason> {
    let mut login = Login::default();
    loop {
        let Some(prefix) = frames.next_prefix().await? else { return Ok(None) };
        if !matches!(prefix.api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
            if client.needs_login() {
                client.broker.audit.count_unauthenticated("connect", client.caller.from.ip());
                return Err(CloseReason::LoginNeeded(prefix.api));
            }
            let admission = Some(client.admit_as(client.caller.who.clone())?);
            return Ok(Some(Handshake { next: Some(prefix), expires: None, admission }));
        }
        let frame = frames.read(prefix.check_unauthenticated()?, &client.memory()).await?;
        let header = frame.header.clone();
        let user = match prefix.api {
            ApiKey::SaslHandshake => {
                let response = login.choose(client, &frame.decode::<SaslHandshakeRequest>()?.0);
                let is_headerless = header.version == 0 && login.is_started();
                send(to, encode_response(&header, &response)?).await?;
                if is_headerless { Some(log_in_without_headers(client, &mut login, frames, to).await?) } else { None }
            }
            ApiKey::SaslAuthenticate => {
                let request = frame.decode::<SaslAuthenticateRequest>()?.0;
                let outcome = login.advance(client, client.joined()?, &request.auth_bytes).await;
                let (outcome, user) = match outcome.and_then(|progress| admit_as(client, progress)) {
                    Ok((progress, user)) => (Ok(progress), user),
                    Err(error) => (Err(error), None),
                };
                send(to, encode_response(&header, &sasl::response(&outcome))?).await?;
                outcome?;
                user
            }
            _ => {
                send(to, api_versions::handle(client, frame)?).await?;
                None
            }
        };
        if let Some((admission, expires_in)) = user {
            let expires = expires_in.and_then(|left| Instant::now().checked_add(left));
            return Ok(Some(Handshake { next: None, expires, admission: Some(admission) }));
        }
    }
}

/// The admission of an authenticated user, and the remaining lifetime of their password or token.
type AdmittedUser = (AdmissionGuard, Option<Duration>);

/// Admits the client if authentication is complete.
fn admit_as(client: &mut ClientSession, progress: Progress) -> Result<(Progress, Option<AdmittedUser>), SaslError> {
    let Some(LoggedIn { login, expires_in }) = &progress.user else { return Ok((progress, None)) };
    let admission = client.admit_as(Identity::User(login.clone()))?;
    let admitted = (admission, *expires_in);
    Ok((progress, Some(admitted)))
}

/// Authenticates a client after SaslHandshake version 0, where SASL messages have no Kafka headers and errors cannot be
/// reported.
async fn log_in_without_headers(
    client: &mut ClientSession,
    login: &mut Login,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<AdmittedUser, CloseReason> {
    loop {
        let message = frames.read_sasl_message().await?;
        let progress = login.advance(client, client.joined()?, &message).await?;
        let (Progress { reply, .. }, user) = admit_as(client, progress)?;
        let size = u32::try_from(reply.len()).map_err(std::io::Error::other)?;
        send(to, vec![Bytes::copy_from_slice(&size.to_be_bytes()), reply]).await?;
        if let Some(user) = user {
            return Ok(user);
        }
    }
}
