//! Shakes hands with a client of our own protocol, and lets it log in.

use quorate_protocol::{
    HandshakeError, LOGIN_HASH, Verdict, answer_hello, hear_hello, receive_login_message, scram::ScramError,
    send_login_message,
};
use tokio::io::{AsyncRead, AsyncWrite};

use super::{
    ClientServer,
    admission::Stay,
    caller::{Channel, Who},
};
use crate::logins::is_open_to_strangers;

/// Finds out who a client is, and which version of the protocol it speaks, and lets it in. The caller sets the deadline.
pub(super) async fn greet<S>(server: &mut ClientServer, stream: &mut S) -> Result<(Option<Stay>, u16), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = hear_hello(stream).await?;
    let (mut verdict, mut stay) = (judge(server, hello.wants_login), None);
    if verdict == Verdict::Accepted && !hello.wants_login {
        match server.let_in(server.caller.who.clone()) {
            Ok(let_in) => stay = Some(let_in),
            Err(no_place) => verdict = no_place.into(),
        }
    }
    if matches!(verdict, Verdict::LoginNeeded | Verdict::TlsNeeded) {
        server.cluster.audit().count_stranger("connect", server.caller.from.ip());
    }
    let version = answer_hello(stream, hello, verdict).await?;
    if !hello.wants_login {
        return Ok((stay, version));
    }
    match log_in(server, stream).await {
        Err(HandshakeError::Login(refused)) => {
            send_login_message(stream, &refused.refusal()).await?;
            Err(refused.into())
        }
        other => Ok((Some(other?), version)),
    }
}

fn judge(server: &ClientServer, wants_login: bool) -> Verdict {
    let member = server.member().ok();
    match (wants_login, member) {
        (true, _) if !server.caller.may_log_in() => Verdict::TlsNeeded,
        (true, None) => Verdict::NotReady,
        // Without metadata nothing is served yet, and later each request is checked.
        (true, Some(_)) | (false, None) => Verdict::Accepted,
        (false, Some(member)) => {
            let is_welcome = server.caller.who != Who::Anonymous || is_open_to_strangers(&member.metadata.state());
            if is_welcome { Verdict::Accepted } else { Verdict::LoginNeeded }
        }
    }
}

async fn log_in<S>(server: &mut ClientServer, stream: &mut S) -> Result<Stay, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let member = server.member().map_err(|_| HandshakeError::NotReady)?;
    let (logins, from) = (server.cluster.logins(), server.caller.from.ip());
    let binding = match &server.caller.channel {
        Channel::Plain => None,
        Channel::Tls { binding } => Some(&binding[..]),
    };
    let first = receive_login_message(stream).await?;
    let (challenge, begun) = logins.begin(member, from, LOGIN_HASH, &first, binding)?;
    send_login_message(stream, &challenge).await?;
    let proof = receive_login_message(stream).await?;
    let (last, user) = logins.finish(member, begun, &proof)?;
    let stay = server.let_in(Who::User(user.login)).map_err(ScramError::from)?;
    send_login_message(stream, &last).await?;
    Ok(stay)
}
