//! Shakes hands with a client of our own protocol, and lets it log in.

use quorate_metadata::Identity;
use quorate_node_broker::{
    caller::Channel,
    session::{AdmissionGuard, ClientSession},
};
use quorate_protocol::{
    HandshakeError, LOGIN_HASH, Verdict, answer_hello, hear_hello, receive_login_message, scram::ScramError,
    send_login_message,
};
use tokio::io::{AsyncRead, AsyncWrite};

/// Finds out who a client is, and which version of the protocol it speaks, and lets it in. The caller sets the deadline.
pub(super) async fn greet<S>(
    session: &mut ClientSession,
    stream: &mut S,
) -> Result<(Option<AdmissionGuard>, u16), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = hear_hello(stream).await?;
    let (mut verdict, mut stay) = (judge(session, hello.wants_login), None);
    if verdict == Verdict::Accepted && !hello.wants_login {
        match session.admit_as(session.caller.who.clone()) {
            Ok(admit_as) => stay = Some(admit_as),
            Err(no_place) => verdict = no_place.into(),
        }
    }
    if matches!(verdict, Verdict::LoginNeeded | Verdict::TlsNeeded) {
        session.broker.audit.count_unauthenticated("connect", session.caller.from.ip());
    }
    let version = answer_hello(stream, hello, verdict).await?;
    if !hello.wants_login {
        return Ok((stay, version));
    }
    match log_in(session, stream).await {
        Err(HandshakeError::Login(refused)) => {
            send_login_message(stream, &refused.refusal()).await?;
            Err(refused.into())
        }
        other => Ok((Some(other?), version)),
    }
}

fn judge(session: &ClientSession, wants_login: bool) -> Verdict {
    match wants_login {
        true if !session.caller.may_log_in() => Verdict::TlsNeeded,
        true if session.member().is_err() => Verdict::NotReady,
        false if session.needs_login() => Verdict::LoginNeeded,
        // A node that is not ready serves nothing yet, and checks every request once it is.
        _ => Verdict::Accepted,
    }
}

async fn log_in<S>(session: &mut ClientSession, stream: &mut S) -> Result<AdmissionGuard, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let member = session.member().map_err(|_| HandshakeError::NotReady)?;
    let (logins, from) = (&session.broker.logins, session.caller.from.ip());
    let binding = match &session.caller.channel {
        Channel::Plain => None,
        Channel::Tls { binding } => Some(&binding[..]),
    };
    let first = receive_login_message(stream).await?;
    let (challenge, pending) = logins.begin(member, from, LOGIN_HASH, &first, binding)?;
    send_login_message(stream, &challenge).await?;
    let proof = receive_login_message(stream).await?;
    let (last, user) = logins.finish(member, pending, &proof)?;
    let stay = session.admit_as(Identity::User(user.login)).map_err(ScramError::from)?;
    send_login_message(stream, &last).await?;
    Ok(stay)
}
