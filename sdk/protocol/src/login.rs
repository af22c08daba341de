//! Authentication on a new connection, between the hello (`handshake.rs`) and the first tarpc message: the four
//! messages of SCRAM-SHA-256 (`scram/`), each prefixed with its length.
//!
//! ```text
//! message bytes u16, at most 4,096 (big-endian)   the message
//! ```

use std::{io, time::Duration};

use quorate_cluster_config::ScramHash;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::{
    HandshakeError,
    handshake::{LOGINS_SINCE, say_hello, within},
    scram::{SCRAM_MESSAGE_BYTES_MAX, ScramClient, Secret},
};

/// The hash function of these logins.
pub const LOGIN_HASH: ScramHash = ScramHash::Sha256;

/// Performs the client's side of the handshake, logs in, and returns the version that the node chose. `binding` is the
/// exporter value of the TLS connection. Without TLS, the caller must rule out a man in the middle.
///
/// # Errors
/// See [`HandshakeError`]; `deadline` bounds the whole exchange.
pub async fn connect_client_as<S>(
    stream: &mut S,
    (name, secret): (&str, &Secret),
    binding: Option<&[u8]>,
    deadline: Duration,
) -> Result<u16, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let login = ScramClient::new(LOGIN_HASH, name, secret.clone(), binding);
    let exchange = async {
        let version = say_hello(stream, true).await?;
        if version < LOGINS_SINCE {
            return Err(HandshakeError::NoLogins(version));
        }
        send_login_message(stream, &login.first()).await?;
        let challenge = receive_login_message(stream).await?;
        // This takes milliseconds of CPU time.
        let proven = tokio::task::spawn_blocking(move || login.prove(&challenge)).await;
        let (proof, expected) = proven.map_err(io::Error::other)??;
        send_login_message(stream, &proof).await?;
        expected.check(&receive_login_message(stream).await?)?;
        Ok(version)
    };
    within(deadline, exchange).await
}

/// Sends one message of a login. The caller sets the deadline.
///
/// # Errors
/// Fails if the stream fails.
pub async fn send_login_message<S>(stream: &mut S, message: &str) -> io::Result<()>
where
    S: AsyncWrite + Unpin,
{
    let size = u16::try_from(message.len()).map_err(io::Error::other)?;
    stream.write_all(&[&size.to_be_bytes(), message.as_bytes()].concat()).await?;
    stream.flush().await
}

/// Receives one message of a login. The caller sets the deadline.
///
/// # Errors
/// Fails if the stream fails, or announces a message that is too long.
pub async fn receive_login_message<S>(stream: &mut S) -> io::Result<Vec<u8>>
where
    S: AsyncRead + Unpin,
{
    let size = usize::from(stream.read_u16().await?);
    if size > SCRAM_MESSAGE_BYTES_MAX {
        let what = format!("an authentication message must be at most {SCRAM_MESSAGE_BYTES_MAX} bytes, not {size}");
        return Err(io::Error::new(io::ErrorKind::InvalidData, what));
    }
    let mut message = vec![0; size];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::{
        Verdict, accept_client, answer_hello, hear_hello,
        scram::{ClientFirst, ScramError, verifier},
    };

    const DEADLINE: Duration = Duration::from_secs(5);

    /// Logs in at a node that knows the secret `right`.
    async fn log_in(secret: &str) -> Result<u16, HandshakeError> {
        let (mut client, mut node) = tokio::io::duplex(1 << 10);
        let kept = verifier(LOGIN_HASH, "right", 4_096);
        let answering = async {
            let hello = hear_hello(&mut node).await.unwrap();
            assert!(hello.wants_login);
            answer_hello(&mut node, hello, Verdict::Accepted).await.unwrap();
            let first = ClientFirst::read(&receive_login_message(&mut node).await.unwrap(), Some(&[7; 32])).unwrap();
            assert_eq!(first.name(), "anna/ci");
            let (message, challenge) = first.challenge(kept);
            send_login_message(&mut node, &message).await.unwrap();
            let last = challenge.check(&receive_login_message(&mut node).await.unwrap());
            send_login_message(&mut node, &last.unwrap_or_else(|error| error.refusal())).await.unwrap();
        };
        let secret = Secret::parse(secret).unwrap();
        let login = connect_client_as(&mut client, ("anna/ci", &secret), Some(&[7; 32]), DEADLINE);
        tokio::join!(login, answering).0
    }

    #[tokio::test]
    async fn a_login_comes_right_after_the_hello() {
        assert!(log_in("right").await.is_ok());
        assert!(matches!(log_in("wrong").await, Err(HandshakeError::Login(ScramError::WrongSecret))));
    }

    #[tokio::test]
    async fn nothing_of_a_login_is_sent_to_a_node_that_refuses_the_hello() {
        let (mut client, mut node) = tokio::io::duplex(1 << 10);
        let secret = Secret::parse("right").unwrap();
        let login = connect_client_as(&mut client, ("anna", &secret), None, DEADLINE);
        let (refused, _) = tokio::join!(login, accept_client(&mut node, false, DEADLINE));
        assert!(matches!(refused, Err(HandshakeError::TooManyConnections)));
        drop(client);
        let mut rest = Vec::new();
        node.read_to_end(&mut rest).await.unwrap();
        assert!(rest.is_empty(), "{rest:?}");
    }

    #[tokio::test]
    async fn a_message_that_is_too_long_is_not_read() {
        let (mut client, mut node) = tokio::io::duplex(1 << 10);
        client.write_all(&4_097u16.to_be_bytes()).await.unwrap();
        let refused = receive_login_message(&mut node).await.unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::InvalidData);
    }
}
