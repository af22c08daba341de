//! The version handshake of a client connection, which precedes all tarpc messages.
//!
//! ```text
//! client → node   "QRTC"  version_min u16  version_max u16  login u32     CRC-32C u32      (16 bytes, big-endian)
//! node → client   "QRTN"  version u16      status u16       reserved u32  CRC-32C u32      (16 bytes, big-endian)
//! ```
//! The node chooses the highest version that both sides support. [`Verdict`] lists the statuses. The checksum covers
//! the first twelve bytes; builds up to version 6 send 0 instead.
//!
//! A client that wants to authenticate sets `login` to 1, and the login exchange (`login.rs`) follows once it is
//! accepted. Other clients send 0.

use std::{io, time::Duration};

use quorate_record::crc32c;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::scram::ScramError;

/// The oldest client protocol version that a node of this build speaks.
pub const VERSION_MIN: u16 = 7;
/// The newest client protocol version that this build supports. Version 6 added consumer groups; 7, message checksums;
/// 8, paged topic lists, node conditions and parked fetches; 9, authentication, users and certificates; 10, quotas, TLS
/// between nodes, node invitations and self-service password changes; 11, client certificates, idempotency keys and
/// listing a client's own permissions; 12, topic options and batches with a log-append time; 13, compaction;
/// 14, transactions; 15, reads of one key and conditions on one key; 16, the archive; 17, self-healing, planned
/// restores and timelines; 18, the identity of a node, the arrival times of many records, and mirrors.
pub const VERSION_MAX: u16 = 18;
/// The first version with authentication. Older clients are anonymous and have no error codes for missing permissions.
pub const LOGINS_SINCE: u16 = 9;
/// The first version with quotas.
pub const QUOTAS_SINCE: u16 = 10;
/// The first version with [free-form](quorate_cluster_config::Name::is_free_form) group names.
pub const FREE_FORM_GROUPS_SINCE: u16 = 12;
/// The first version with idempotency keys.
pub const KEYS_SINCE: u16 = 11;
/// The first version with lookups of an offset by record timestamp, and of the arrival time of a record.
pub const TIME_LOOKUPS_SINCE: u16 = 12;

const CLIENT_MAGIC: &[u8; 4] = b"QRTC";
const NODE_MAGIC: &[u8; 4] = b"QRTN";
const SIZE: usize = 16;
const CHECKSUM_AT: usize = 12;
const NO_COMMON_VERSION: u16 = 1;

/// The reason a connection was not established.
#[derive(Debug, thiserror::Error)]
pub enum HandshakeError {
    /// The stream failed or ended.
    #[error("the connection closed during the handshake: {0}")]
    Io(#[from] io::Error),
    /// The remote end did not respond in time.
    #[error("no handshake within {0:.1?}; is this the client port of a Quorate node?")]
    Timeout(Duration),
    /// The remote end uses a different protocol.
    #[error("the remote end does not speak Quorate's client protocol; is this the client port (7101 by default)?")]
    NotQuorate,
    /// The two sides have no common version.
    #[error("no common protocol version: ours {VERSION_MIN} to {VERSION_MAX}, theirs {theirs}; upgrade the older side")]
    Version {
        /// The other side's versions as text.
        theirs: String,
    },
    /// The node is at its limit.
    #[error("the node is at its limit of client connections; close some or raise limits.client_connections")]
    TooManyConnections,
    /// Clients must log in.
    #[error(
        "authentication required: log in with quorate://USER:SECRET@HOST:PORT, or save a login with `quorate \
         context add NAME HOST:PORT --login USER`"
    )]
    LoginNeeded,
    /// Authentication requires TLS, because the exchange would be exposed on the network.
    #[error(
        "authentication requires TLS unless the client is on the same machine: specify which certificates to \
         trust, as in \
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
    /// Unauthenticated clients have reached their connection quota.
    #[error(
        "unauthenticated clients have reached their connection quota on this node; close some connections, or log in"
    )]
    QuotaReached,
}

/// A node's response to a client's hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The client may proceed, and log in if it asked to. Status 0.
    Accepted,
    /// The node is at its limit of connections. Status 2.
    Full,
    /// Authentication is required. Status 3; clients that are too old for it get a version mismatch instead.
    LoginNeeded,
    /// A login must come through TLS. Status 4.
    TlsNeeded,
    /// The node cannot check a login yet. Status 5.
    NotReady,
    /// Unauthenticated clients have reached their connection quota. Status 6; older clients get the connection limit
    /// status instead.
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

/// The first message from a client.
#[derive(Clone, Copy, Debug)]
pub struct Hello {
    version_min: u16,
    version_max: u16,
    /// True if the client wants to log in.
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

/// Performs the node's side of the handshake without authentication, and returns the chosen version. If `room` is
/// false, rejects the client because the node is at its connection limit.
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

/// Reads a client's hello on the node's side. The caller sets the deadline.
///
/// # Errors
/// Fails if the stream fails or the message is not a hello.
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

/// Sends the node's verdict to the client, and returns the chosen version.
///
/// # Errors
/// Fails if the client was not accepted, there is no common version, or the stream fails.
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
        // The hello that the released build 8424bcc sends, and how it parses the response.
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
        let http_client = async { client.write_all(b"GET / HTTP/1.1\r\n\r\n").await };
        let (refused, _) = tokio::join!(accept_client(&mut node, true, DEADLINE), http_client);
        assert!(matches!(refused, Err(HandshakeError::NotQuorate)));
    }
}
