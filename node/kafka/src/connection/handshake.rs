//! The beginning of a Kafka client's connection: the client asks which versions there are, and logs in. Where it must log in, any
//! other request ends the connection, as it does with Kafka.

use std::time::Duration;

use bytes::Bytes;
use quorate_kafka_protocol::{
    ApiKey, encode_response,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    time::{Instant, timeout},
};

use super::{
    apis,
    closing::Closing,
    connection::send,
    frames::{Announced, Frames},
    sasl::{self, Login, Progress, Refused},
};
use crate::{
    clients::{ClientServer, Stay, Who},
    logins::{LoggedIn, is_open_to_strangers},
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
    pub(super) stay: Option<Stay>,
}

/// Answers a client until it is known who it is, and notes that in `server`. `None` if the client leaves before.
pub(super) async fn greet(
    server: &mut ClientServer,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<Option<Greeted>, Closing> {
    if is_welcome(server) {
        server.guest.enter();
        return answer(server, frames, to).await;
    }
    timeout(LOGIN_MAX, answer(server, frames, to)).await.map_err(|_| Closing::NoLogin(LOGIN_MAX))?
}

/// Whether the client may ask for anything. Until this node has metadata, it answers nobody, and so it refuses nobody either.
pub(super) fn is_welcome(server: &ClientServer) -> bool {
    server.caller.who != Who::Anonymous
        || server.member().ok().is_none_or(|member| is_open_to_strangers(&member.metadata.state()))
}

async fn answer(
    server: &mut ClientServer,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<Option<Greeted>, Closing> {
    let mut login = Login::default();
    loop {
        let Some(announced) = frames.announced().await? else { return Ok(None) };
        if !matches!(announced.api, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
            if !is_welcome(server) {
                server.cluster.audit().count_stranger("connect", server.caller.from.ip());
                return Err(Closing::LoginNeeded(announced.api));
            }
            let stay = Some(server.let_in(server.caller.who.clone())?);
            return Ok(Some(Greeted { next: Some(announced), expires: None, stay }));
        }
        let frame = frames.read(announced.of_a_stranger()?, &server.memory()).await?;
        let header = frame.header.clone();
        let user = match announced.api {
            ApiKey::SaslHandshake => {
                let response = login.choose(server, &frame.decode::<SaslHandshakeRequest>()?.0);
                let is_old = header.version == 0 && login.is_begun();
                send(to, encode_response(&header, &response)?).await?;
                if is_old { Some(log_in_without_headers(server, &mut login, frames, to).await?) } else { None }
            }
            ApiKey::SaslAuthenticate => {
                let request = frame.decode::<SaslAuthenticateRequest>()?.0;
                let outcome = login.go_on(server, server.member()?, &request.auth_bytes).await;
                let (outcome, user) = match outcome.and_then(|progress| let_in(server, progress)) {
                    Ok((progress, user)) => (Ok(progress), user),
                    Err(refused) => (Err(refused), None),
                };
                send(to, encode_response(&header, &sasl::response(&outcome))?).await?;
                outcome?;
                user
            }
            _ => {
                send(to, apis::answer(frame)?).await?;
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
type LetIn = (Stay, Option<Duration>);

/// Lets the client in once it has proved who it is.
fn let_in(server: &mut ClientServer, progress: Progress) -> Result<(Progress, Option<LetIn>), Refused> {
    let Some(LoggedIn { login, expires_in }) = &progress.user else { return Ok((progress, None)) };
    let stay = server.let_in(Who::User(login.clone()))?;
    let let_in = (stay, *expires_in);
    Ok((progress, Some(let_in)))
}

/// After version 0 of SaslHandshake, the messages of the login come without headers, and without a word for a refusal.
async fn log_in_without_headers(
    server: &mut ClientServer,
    login: &mut Login,
    frames: &mut Frames<impl AsyncRead + Unpin>,
    to: &mut (impl AsyncWrite + Unpin),
) -> Result<LetIn, Closing> {
    loop {
        let message = frames.message_of_login().await?;
        let progress = login.go_on(server, server.member()?, &message).await?;
        let (Progress { reply, .. }, user) = let_in(server, progress)?;
        let size = u32::try_from(reply.len()).map_err(std::io::Error::other)?;
        send(to, vec![Bytes::copy_from_slice(&size.to_be_bytes()), reply]).await?;
        if let Some(user) = user {
            return Ok(user);
        }
    }
}
