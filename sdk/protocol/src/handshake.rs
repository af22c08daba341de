//! The version handshake of a client connection, before tarpc's first byte.
//!
//! ```text
//! client → node   "QRTC"  version_min u16  version_max u16  login u32     CRC-32C u32      (16 bytes, big-endian)
//! node → client   "QRTN"  version u16      status u16       reserved u32  CRC-32C u32      (16 bytes, big-endian)
//! ```
//! The node chooses the greatest version both know; the statuses are those of [`Verdict`]. Builds up to version 6 send 0 for the
//! checksum of the first twelve bytes.
//!
//! With 1 as `login`, the client wants to log in: once it is accepted, a login follows (`login.rs`). Others send 0.

use std::{io, time::Duration};

use crc32c::crc32c;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::scram::ScramError;

/// The oldest client protocol version that a node of this build speaks.
pub const VERSION_MIN: u16 = 7;
/// The newest client protocol version this build speaks. 6 added consumer groups; 7 checksums of messages; 8 topics by page,
/// the conditions of nodes and parked fetches; 9 logins, users and certificates; 10 quotas, how nodes speak to each other, invitations
/// of nodes, and passwords that users change themselves; 11 certificates of
/// clients, idempotency keys, and what a client may do.
pub const VERSION_MAX: u16 = 11;
/// The first version in which clients can log in. Older ones are anonymous, and have no errors for what they may not do.
pub const LOGINS_SINCE: u16 = 9;
/// The first version with quotas.
pub const QUOTAS_SINCE: u16 = 10;
/// The first version with idempotency keys.
pub const KEYS_SINCE: u16 = 11;

const CLIENT_MAGIC: &[u8; 4] = b"QRTC";
const NODE_MAGIC: &[u8; 4] = b"QRTN";
const SIZE: usize = 16;
const CHECKSUM_AT: usize = 12;
const NO_COMMON_VERSION: u16 = 1;

/// Why a connection was not established.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The stream failed or ended.
    #[error("the connection closed during the handshake: {0}")]
    Io(#[from] io::Error),
    /// The other side did not answer in time.
    #[error("no handshake within {0:.1?}; is this the client port of a Quorate node?")]
    Timeout(Duration),
    /// Something else listens or connects there.
    #[error("the remote end does not speak Quorate's client protocol; is this the client port (7101 by default)?")]
    NotQuorate,
    /// The two sides have no common version.
    #[error("no common protocol version: ours {VERSION_MIN} to {VERSION_MAX}, theirs {theirs}; upgrade the older side")]
    Version {
        /// The other side's versions, in words.
        theirs: String,
    },
    /// The node is at its limit.
    #[error("the node is at its limit of client connections; close some or raise limits.client_connections")]
    TooManyConnections,
    /// Clients must log in.
    #[error(
        "authentication required: log in with quorate://USER:SECRET@HOST:PORT, or save credentials with `quorate context add`"
    )]
    LoginNeeded,
    /// The login would be open to everybody on the way.
    #[error(
        "authentication requires TLS unless the client is on the same machine: specify which certificates to trust, as in \
         quorate://USER:SECRET@HOST:PORT?ca=sha256:…"
    )]
    TlsNeeded,
    /// The node cannot check a login yet.
    #[error("the node is starting and cannot authenticate clients yet")]
    NotReady,
    /// The node is too old for logins.
    #[error("the node does not support authentication (protocol {0}); upgrade it, or connect without credentials")]
    NoLogins(u16),
    /// The login failed.
    #[error("cannot log in: {0}")]
    Login(#[from] ScramError),
    /// Clients without a login have all the connections that they may have.
    #[error(
        "unauthenticated clients have reached their connection quota on this node; close some connections, or log in"
    )]
    QuotaReached,
}

/// What a node says to the hello of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The client may go on, with its login if it wants one. Status 0.
    Accepted,
    /// The node is at its limit of connections. Status 2.
    Full,
    /// Clients must log in. Status 3; those that are too old for it are told that there is no common version.
    LoginNeeded,
    /// A login must come through TLS. Status 4.
    TlsNeeded,
    /// The node cannot check a login yet. Status 5.
    NotReady,
    /// Clients without a login have all the connections that they may have. Status 6; those of older builds hear that the node is at
    /// its limit.
    QuotaReached,
}

impl Verdict {
    const ALL: [Self; 6] =
        [Self::Accepted, Self::Full, Self::LoginNeeded, Self::TlsNeeded, Self::NotReady, Self::QuotaReached];

    fn status(self) -> u16 {
        match self {
            Self::Accepted => 0,
            Self::Full => 2,
            Self::LoginNeeded => 3,
            Self::TlsNeeded => 4,
            Self::NotReady => 5,
            Self::QuotaReached => 6,
        }
    }

    fn check(self) -> Result<(), HandshakeError> {
        match self {
            Self::Accepted => Ok(()),
            Self::Full => Err(HandshakeError::TooManyConnections),
            Self::LoginNeeded => Err(HandshakeError::LoginNeeded),
            Self::TlsNeeded => Err(HandshakeError::TlsNeeded),
            Self::NotReady => Err(HandshakeError::NotReady),
            Self::QuotaReached => Err(HandshakeError::QuotaReached),
        }
    }
}

/// What a client said first.
#[derive(Clone, Copy, Debug)]
pub struct Hello {
    version_min: u16,
    version_max: u16,
    /// Whether the client wants to log in.
    pub wants_login: bool,
}

/// Adds the checksum.
fn seal(message: &mut [u8; SIZE]) {
    let checksum = crc32c(&message[..CHECKSUM_AT]);
    message[CHECKSUM_AT..].copy_from_slice(&checksum.to_be_bytes());
}

fn check(message: &[u8; SIZE]) -> io::Result<()> {
    let sealed = &message[CHECKSUM_AT..];
    if sealed == [0; 4] || sealed == crc32c(&message[..CHECKSUM_AT]).to_be_bytes() {
        return Ok(());
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "the message was corrupted in transit"))
}

/// The client's side, without a login: offers our versions and returns the one the node chose.
///
/// # Errors
/// See [`HandshakeError`]; `deadline` bounds the whole exchange.
pub async fn connect_client<S>(stream: &mut S, deadline: Duration) -> Result<u16, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    within(deadline, say_hello(stream, false)).await
}

/// Bounds a handshake or a part of it.
pub(crate) async fn within<T>(
    deadline: Duration,
    exchange: impl Future<Output = Result<T, HandshakeError>>,
) -> Result<T, HandshakeError> {
    tokio::time::timeout(deadline, exchange).await.map_err(|_| HandshakeError::Timeout(deadline))?
}

/// Offers our versions, and returns the one the node chose.
pub(crate) async fn say_hello<S>(stream: &mut S, wants_login: bool) -> Result<u16, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut hello = [0; SIZE];
    hello[..4].copy_from_slice(CLIENT_MAGIC);
    hello[4..6].copy_from_slice(&VERSION_MIN.to_be_bytes());
    hello[6..8].copy_from_slice(&VERSION_MAX.to_be_bytes());
    hello[8..CHECKSUM_AT].copy_from_slice(&u32::from(wants_login).to_be_bytes());
    seal(&mut hello);
    stream.write_all(&hello).await?;
    stream.flush().await?;
    let mut answer = [0; SIZE];
    stream.read_exact(&mut answer).await?;
    if &answer[..4] != NODE_MAGIC {
        return Err(HandshakeError::NotQuorate);
    }
    check(&answer)?;
    let version = u16::from_be_bytes([answer[4], answer[5]]);
    let status = u16::from_be_bytes([answer[6], answer[7]]);
    match Verdict::ALL.into_iter().find(|verdict| verdict.status() == status) {
        Some(verdict) => verdict.check().map(|()| version),
        None => Err(HandshakeError::Version { theirs: format!("up to {version}") }),
    }
}

/// The node's side, for nodes that know no users: reads the offer, answers, and returns the chosen version. With `room` false the
/// client is told that the node is at its limit.
///
/// # Errors
/// See [`HandshakeError`]; `deadline` bounds the whole exchange.
pub async fn accept_client<S>(stream: &mut S, room: bool, deadline: Duration) -> Result<u16, HandshakeError>
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let exchange = async {
        let hello = hear_hello(stream).await?;
        answer_hello(stream, hello, if room { Verdict::Accepted } else { Verdict::Full }).await
    };
    within(deadline, exchange).await
}

/// The node's side: reads what a client says first. The caller sets the deadline.
///
/// # Errors
/// When the stream fails, or something else comes.
pub async fn hear_hello<S>(stream: &mut S) -> Result<Hello, HandshakeError>
where
    S: AsyncRead + Unpin,
{
    let mut hello = [0; SIZE];
    stream.read_exact(&mut hello).await?;
    if &hello[..4] != CLIENT_MAGIC {
        return Err(HandshakeError::NotQuorate);
    }
    check(&hello)?;
    Ok(Hello {
        version_min: u16::from_be_bytes([hello[4], hello[5]]),
        version_max: u16::from_be_bytes([hello[6], hello[7]]),
        wants_login: hello[8..CHECKSUM_AT] != [0; 4],
    })
}

/// The node's side: tells the client how it goes on, and returns the chosen version.
///
/// # Errors
/// When the client was not accepted, there is no common version, or the stream fails.
pub async fn answer_hello<S>(stream: &mut S, hello: Hello, verdict: Verdict) -> Result<u16, HandshakeError>
where
    S: AsyncWrite + Unpin,
{
    let Hello { version_min, version_max, .. } = hello;
    let version = version_max.min(VERSION_MAX);
    let verdict = match verdict {
        Verdict::QuotaReached if version < QUOTAS_SINCE => Verdict::Full,
        verdict => verdict,
    };
    let is_known = version >= version_min.max(VERSION_MIN);
    let is_new_enough = verdict != Verdict::LoginNeeded || version >= LOGINS_SINCE;
    let (chosen, status) = match is_known && is_new_enough {
        true => (version, verdict.status()),
        false => (VERSION_MAX, NO_COMMON_VERSION),
    };
    let mut answer = [0; SIZE];
    answer[..4].copy_from_slice(NODE_MAGIC);
    answer[4..6].copy_from_slice(&chosen.to_be_bytes());
    answer[6..8].copy_from_slice(&status.to_be_bytes());
    seal(&mut answer);
    stream.write_all(&answer).await?;
    stream.flush().await?;
    if status == NO_COMMON_VERSION {
        return Err(HandshakeError::Version { theirs: format!("{version_min} to {version_max}") });
    }
    verdict.check().map(|()| version)
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEADLINE: Duration = Duration::from_secs(5);

    #[tokio::test]
    async fn both_sides_settle_on_the_same_version() {
        let (mut client, mut node) = tokio::io::duplex(64);
        let (ours, theirs) =
            tokio::join!(connect_client(&mut client, DEADLINE), accept_client(&mut node, true, DEADLINE));
        assert_eq!((ours.ok(), theirs.ok()), (Some(VERSION_MAX), Some(VERSION_MAX)));
    }

    #[tokio::test]
    async fn a_client_of_the_future_is_told_our_versions() {
        let (mut client, mut node) = tokio::io::duplex(64);
        let mut hello = *b"QRTC\0\0\0\0\0\0\0\0\0\0\0\0";
        hello[4..6].copy_from_slice(&900u16.to_be_bytes());
        hello[6..8].copy_from_slice(&901u16.to_be_bytes());
        let mut answer = [0; SIZE];
        let client = async {
            client.write_all(&hello).await.ok();
            client.read_exact(&mut answer).await.ok();
        };
        let (refused, ()) = tokio::join!(accept_client(&mut node, true, DEADLINE), client);
        assert!(matches!(refused, Err(HandshakeError::Version { .. })));
        assert_eq!(u16::from_be_bytes([answer[6], answer[7]]), NO_COMMON_VERSION);
    }

    #[tokio::test]
    async fn a_client_of_the_past_is_told_our_versions() {
        let (mut client, mut node) = tokio::io::duplex(64);
        let mut hello = *b"QRTC\0\0\0\0\0\0\0\0\0\0\0\0";
        hello[4..6].copy_from_slice(&1u16.to_be_bytes());
        hello[6..8].copy_from_slice(&(VERSION_MIN - 1).to_be_bytes());
        let mut answer = [0; SIZE];
        let client = async {
            client.write_all(&hello).await.ok();
            client.read_exact(&mut answer).await.ok();
        };
        let (refused, ()) = tokio::join!(accept_client(&mut node, true, DEADLINE), client);
        assert!(matches!(refused, Err(HandshakeError::Version { .. })));
        assert_eq!(u16::from_be_bytes([answer[4], answer[5]]), VERSION_MAX);
        assert_eq!(u16::from_be_bytes([answer[6], answer[7]]), NO_COMMON_VERSION);
    }

    #[tokio::test]
    async fn a_client_that_is_too_old_to_log_in_reports_a_version_problem() {
        let (mut client, mut node) = tokio::io::duplex(64);
        // What the released build 8424bcc sends, and how it understands the answer.
        let mut hello = *b"QRTC\0\x07\0\x07\0\0\0\0\0\0\0\0";
        seal(&mut hello);
        client.write_all(&hello).await.ok();
        let Ok(heard) = hear_hello(&mut node).await else { panic!("the hello is right") };
        let refused = answer_hello(&mut node, heard, Verdict::LoginNeeded).await;
        assert!(matches!(refused, Err(HandshakeError::Version { .. })));
        let mut answer = [0; SIZE];
        client.read_exact(&mut answer).await.ok();
        assert_eq!(answer[4..8], [0, VERSION_MAX as u8, 0, 1]);
    }

    #[tokio::test]
    async fn a_client_learns_why_it_is_not_accepted() {
        for verdict in Verdict::ALL {
            let (mut client, mut node) = tokio::io::duplex(64);
            let answering = async {
                let hello = hear_hello(&mut node).await?;
                answer_hello(&mut node, hello, verdict).await
            };
            let (said, answered) = tokio::join!(connect_client(&mut client, DEADLINE), answering);
            let text = |result: Result<u16, HandshakeError>| result.map_err(|error| error.to_string());
            let expected = verdict.check().map(|()| VERSION_MAX);
            assert_eq!(text(said), text(expected));
            assert_eq!(answered.is_ok(), verdict == Verdict::Accepted);
        }
    }

    #[tokio::test]
    async fn what_was_damaged_on_its_way_is_neither_accepted_nor_taken_for_another_version() {
        for bit in 4 * 8..SIZE * 8 {
            let mut hello = *b"QRTC\0\x07\0\x07\0\0\0\0\0\0\0\0";
            seal(&mut hello);
            hello[bit / 8] ^= 1 << (bit % 8);
            let (mut client, mut node) = tokio::io::duplex(64);
            client.write_all(&hello).await.ok();
            let refused = accept_client(&mut node, true, DEADLINE).await;
            assert!(matches!(refused, Err(HandshakeError::Io(_))), "bit {bit}");
        }
    }

    #[tokio::test]
    async fn a_full_node_says_so() {
        let (mut client, mut node) = tokio::io::duplex(64);
        let (ours, _) = tokio::join!(connect_client(&mut client, DEADLINE), accept_client(&mut node, false, DEADLINE));
        assert!(matches!(ours, Err(HandshakeError::TooManyConnections)));
    }

    #[tokio::test]
    async fn another_protocol_is_recognised() {
        let (mut client, mut node) = tokio::io::duplex(64);
        let stranger = async { client.write_all(b"GET / HTTP/1.1\r\n\r\n").await };
        let (refused, _) = tokio::join!(accept_client(&mut node, true, DEADLINE), stranger);
        assert!(matches!(refused, Err(HandshakeError::NotQuorate)));
    }
}
