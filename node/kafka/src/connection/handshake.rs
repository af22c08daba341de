//! The beginning of a Kafka client's connection: the client asks which versions there are, and logs in. Where it must log in, any
//! other request ends the connection, as it does with Kafka.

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
    frames::{Announced, Frames},
    sasl::{self, Login, Progress, SaslError},
};

/// How long a client may take to log in where it must.
const LOGIN_MAX: Duration = Duration::from_secs(5);

/// What is known of a client after the beginning.
#[derive(Debug, Default)]
pub(super) struct Greeted {
    /// A request that has nothing to do with the login, and is not answered yet.
    pub(super) next: Option<Announced>,
    /// When the client must have logged in again.
    pub(super) expires: Option<Instant>,
    /// What the client has as long as it is connected.
    pub(super) stay: Option<AdmissionGuard>,
}

/// Answers a client until it is known who it is, and notes that in `client`. `None` if the client leaves before.
pub(super) async fn greet(
    client: &mut ClientSession,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<Option<Greeted>, CloseReason> {
    if !client.needs_login() {
        client.activity.enter();
        return answer(client, frames, to).await;
    }
    timeout(LOGIN_MAX, answer(client, frames, to)).await.map_err(|_| CloseReason::NoLogin(LOGIN_MAX))?
}

async fn answer(
    client: &mut ClientSession,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<Option<Greeted>, CloseReason> {
    let mut login = Login::default();
    loop {
        let Some(announced) = frames.announced().await? else { return Ok(None) };
        if !matches!(announced.api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
            if client.needs_login() {
                client.broker.audit.count_unauthenticated("connect", client.caller.from.ip());
                return Err(CloseReason::LoginNeeded(announced.api));
            }
            let stay = Some(client.admit_as(client.caller.who.clone())?);
            return Ok(Some(Greeted { next: Some(announced), expires: None, stay }));
        }
        let frame = frames.read(announced.of_a_stranger()?, &client.memory()).await?;
        let header = frame.header.clone();
        let user = match announced.api {
            ApiKey::SaslHandshake => {
                let response = login.choose(client, &frame.decode::<SaslHandshakeRequest>()?.0);
                let is_old = header.version == 0 && login.is_begun();
                send(to, encode_response(&header, &response)?).await?;
                if is_old { Some(log_in_without_headers(client, &mut login, frames, to).await?) } else { None }
            }
            ApiKey::SaslAuthenticate => {
                let request = frame.decode::<SaslAuthenticateRequest>()?.0;
                let outcome = login.advance(client, client.member()?, &request.auth_bytes).await;
                let (outcome, user) = match outcome.and_then(|progress| admit_as(client, progress)) {
                    Ok((progress, user)) => (Ok(progress), user),
                    Err(refused) => (Err(refused), None),
                };
                send(to, encode_response(&header, &sasl::response(&outcome))?).await?;
                outcome?;
                user
            }
            _ => {
                send(to, api_versions::answer(frame)?).await?;
                None
            }
        };
        if let Some((stay, expires_in)) = user {
            let expires = expires_in.and_then(|left| Instant::now().checked_add(left));
            return Ok(Some(Greeted { next: None, expires, stay: Some(stay) }));
        }
    }
}

/// A user who was let in, and how long his password or token counts yet.
type LetIn = (AdmissionGuard, Option<Duration>);

/// Lets the client in once it has proved who it is.
fn admit_as(client: &mut ClientSession, progress: Progress) -> Result<(Progress, Option<LetIn>), SaslError> {
    let Some(LoggedIn { login, expires_in }) = &progress.user else { return Ok((progress, None)) };
    let stay = client.admit_as(Identity::User(login.clone()))?;
    let admit_as = (stay, *expires_in);
    Ok((progress, Some(admit_as)))
}

/// After version 0 of SaslHandshake, the messages of the login come without headers, and without a word for a refusal.
async fn log_in_without_headers(
    client: &mut ClientSession,
    login: &mut Login,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<LetIn, CloseReason> {
    loop {
        let message = frames.message_of_login().await?;
        let progress = login.advance(client, client.member()?, &message).await?;
        let (Progress { reply, .. }, user) = admit_as(client, progress)?;
        let size = u32::try_from(reply.len()).map_err(std::io::Error::other)?;
        send(to, vec![Bytes::copy_from_slice(&size.to_be_bytes()), reply]).await?;
        if let Some(user) = user {
            return Ok(user);
        }
    }
}
