//! The server side of the native protocol's handshake and login.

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

/// Negotiates the protocol version, then authenticates and admits the client. The caller applies the timeout.
pub(crate) async fn handshake<S>(
    session: &mut ClientSession,
    stream: &mut S,
) -> Result<(Option<AdmissionGuard>, u16), HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let hello = hear_hello(stream).await?;
    let mut verdict = verdict_for(session, hello.wants_login);
    let mut admission = None;
    if verdict == Verdict::Accepted && !hello.wants_login {
        match session.admit_as(session.caller.who.clone()) {
            Ok(guard) => admission = Some(guard),
            Err(error) => verdict = error.into(),
        }
    }
    if matches!(verdict, Verdict::LoginNeeded | Verdict::TlsNeeded) {
        session.broker.audit.count_unauthenticated("connect", session.caller.from.ip());
    }
    let version = answer_hello(stream, hello, verdict).await?;
    if !hello.wants_login {
        return Ok((admission, version));
    }
    match log_in(session, stream).await {
        Err(HandshakeError::Login(error)) => {
            send_login_message(stream, &error.refusal()).await?;
            Err(error.into())
        }
        other => Ok((Some(other?), version)),
    }
}

fn verdict_for(session: &ClientSession, wants_login: bool) -> Verdict {
    match wants_login {
        true if !session.caller.may_log_in() => Verdict::TlsNeeded,
        true if session.joined().is_err() => Verdict::NotReady,
        false if session.needs_login() => Verdict::LoginNeeded,
        // A node that is not ready serves no requests yet. Once it is ready, it authorizes each request.
        _ => Verdict::Accepted,
    }
}

async fn log_in<S>(session: &mut ClientSession, stream: &mut S) -> Result<AdmissionGuard, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let joined = session.joined().map_err(|_| HandshakeError::NotReady)?;
    let logins = &session.broker.logins;
    let from = session.caller.from.ip();
    let binding = match &session.caller.channel {
        Channel::Plain => None,
        Channel::Tls { binding } => Some(&binding[..]),
    };
    let first = receive_login_message(stream).await?;
    let (challenge, pending) = logins.begin(joined, from, LOGIN_HASH, &first, binding)?;
    send_login_message(stream, &challenge).await?;
    let proof = receive_login_message(stream).await?;
    let (last, user) = logins.finish(joined, pending, &proof)?;
    let admission = session.admit_as(Identity::User(user.login)).map_err(ScramError::from)?;
    send_login_message(stream, &last).await?;
    Ok(admission)
}
