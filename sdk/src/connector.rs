//! Connection setup: TCP, optional TLS and authentication, or the admin socket. A node that sends requests on behalf of
//! its HTTP clients supplies a custom dialer.

use std::{
    fmt::Debug,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::BoxFuture;
use quorate_cluster_config::Address;
use quorate_protocol::{
    ApiError, ErrorCode, HandshakeError, LOOKUP_TIMEOUT, Tls, await_addresses, connect_client, connect_client_as,
    connect_tcp, scram::ScramError, tls::TlsClient,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::{sleep, timeout, timeout_at},
};

use crate::{
    connection::CallFailure,
    login::{Credentials, Login},
};

/// The timeout for establishing a connection, including the handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The additional time allowed for TLS or authentication: after a leader change, thousands of clients may connect to
/// one node.
const SECURITY_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay before a rejected login is retried once: one node may learn of a new user slightly later than the others.
const LOGIN_RETRY_DELAY: Duration = Duration::from_millis(300);

/// A stream to a node, encrypted or not.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// Opens connections for a client that has no credentials of its own. Nodes identify the user by the connection.
pub trait Dialer: Debug + Send + Sync {
    /// Opens a stream to the node with this client address, or returns an error message.
    fn dial<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, Result<Box<dyn ByteStream>, String>>;
}

/// The settings shared by all connections of a client.
#[derive(Debug, Default)]
pub(crate) struct Connector {
    /// The trusted certificates. `None` disables TLS.
    pub(crate) tls: Option<TlsClient>,
    pub(crate) login: Option<Login>,
    /// The admin socket of one node, which is used for all addresses.
    pub(crate) socket: Option<PathBuf>,
    /// A custom dialer that opens the streams.
    pub(crate) dialer: Option<Arc<dyn Dialer>>,
}

/// A stream on which both sides have agreed on a version.
type Open = (Box<dyn ByteStream>, u16);

/// The reason a connection could not be established.
enum Failed {
    /// The transport failed.
    Transport(String),
    Handshake(HandshakeError),
}

impl From<HandshakeError> for Failed {
    fn from(error: HandshakeError) -> Self {
        Self::Handshake(error)
    }
}

fn transport_error(error: impl ToString) -> Failed {
    Failed::Transport(error.to_string())
}

impl Connector {
    /// Returns the TLS client and the login to perform after the handshake. A client certificate is presented during
    /// the handshake and needs no separate login.
    pub(crate) fn secured(tls: Option<Tls>, login: Option<Login>) -> (Option<TlsClient>, Option<Login>) {
        let tls = tls.map(TlsClient::new);
        match (tls, login.as_ref().and_then(Login::certificate_files)) {
            (Some(tls), Some((certificate, key))) => (Some(tls.showing(certificate, key)), None),
            (tls, _) => (tls, login),
        }
    }

    /// Returns the error message for a node that requires a login although the client presented a certificate.
    fn unknown_certificate(&self, error: &HandshakeError) -> Option<String> {
        let shown = self.tls.as_ref()?.shown().filter(|_| matches!(error, HandshakeError::LoginNeeded))?;
        Some(format!(
            "the certificate in {} is not registered with the cluster: an administrator can register it for a user \
             with `quorate token create USER/NAME \
             --certificate FILE`",
            shown.display()
        ))
    }

    /// Returns where the connections for an address go, for messages.
    pub(crate) fn describe(&self, address: &Address) -> String {
        self.socket.as_ref().map_or_else(|| address.to_string(), |path| path.display().to_string())
    }

    /// Waits for a lookup of the host that is not older than `since`, if connections need one.
    pub(crate) async fn resolve(
        &self,
        address: &Address,
        since: Instant,
        deadline: Instant,
    ) -> Result<(), CallFailure> {
        if self.socket.is_some() || self.dialer.is_some() {
            return Ok(());
        }
        let limit = LOOKUP_TIMEOUT.min(deadline.saturating_duration_since(Instant::now()));
        await_addresses(address, since, limit)
            .await
            .map_err(|error| CallFailure::Unreachable(format!("{address}: {error}")))
    }

    /// Connects, performs the handshake and logs in.
    pub(crate) async fn connect(&self, address: &Address, deadline: Instant) -> Result<Open, CallFailure> {
        let now = Instant::now();
        let is_secured = self.tls.is_some() || self.login.is_some() || self.dialer.is_some();
        let wait_max = CONNECT_TIMEOUT + if is_secured { SECURITY_TIMEOUT } else { Duration::ZERO };
        let limit = wait_max.min(deadline.saturating_duration_since(now));
        let connected = timeout_at((now + limit).into(), self.connect_within(address, limit)).await;
        connected.unwrap_or_else(|_| Err(transport_error(format!("no connection within {limit:.1?}")))).map_err(
            |failed| {
                let place = self.describe(address);
                match failed {
                    Failed::Transport(reason) => CallFailure::Unreachable(format!("{place}: {reason}")),
                    Failed::Handshake(error) if is_final(&error) => {
                        let why = self.unknown_certificate(&error).unwrap_or_else(|| error.to_string());
                        CallFailure::Refused(ApiError::new(ErrorCode::NotAuthenticated, format!("{place}: {why}")))
                    }
                    Failed::Handshake(error) => CallFailure::Unreachable(format!("{place}: {error}")),
                }
            },
        )
    }

    async fn connect_within(&self, address: &Address, limit: Duration) -> Result<Open, Failed> {
        if let Some(path) = &self.socket {
            return by_socket(path, limit).await;
        }
        if let Some(dialer) = &self.dialer {
            let mut stream = dialer.dial(address).await.map_err(transport_error)?;
            let version = connect_client(&mut stream, limit).await?;
            return Ok((stream, version));
        }
        let began = Instant::now();
        let first = self.try_once(address, limit).await;
        let may_be_new = match &first {
            Err(Failed::Handshake(HandshakeError::Login(ScramError::WrongSecret))) => true,
            Err(Failed::Handshake(error)) => self.unknown_certificate(error).is_some(),
            Ok(_) | Err(Failed::Transport(_)) => false,
        };
        if !may_be_new {
            return first;
        }
        let again = async {
            sleep(LOGIN_RETRY_DELAY).await;
            self.try_once(address, limit).await
        };
        // A little earlier than the limit, so that the caller gets the reason for the rejection.
        let left = limit.saturating_sub(began.elapsed()).mul_f32(0.9);
        match timeout(left, again).await {
            Ok(Ok(open)) => Ok(open),
            Ok(Err(_)) | Err(_) => first,
        }
    }

    async fn try_once(&self, address: &Address, limit: Duration) -> Result<Open, Failed> {
        let tcp = connect_tcp(address, limit.min(CONNECT_TIMEOUT)).await.map_err(transport_error)?;
        tcp.set_nodelay(true).map_err(transport_error)?;
        let peer = tcp.peer_addr().map_err(transport_error)?.ip();
        let (mut stream, binding) = self.secure(address, tcp).await?;
        let version = match &self.login {
            None => connect_client(&mut stream, limit).await?,
            Some(_) if !may_log_in(peer, binding.is_some()) => return Err(HandshakeError::TlsNeeded.into()),
            Some(login) => {
                let Credentials { name, secret } = login.credentials().await.map_err(transport_error)?;
                let binding = binding.as_ref().map(|binding| &binding[..]);
                let name = name.to_string();
                connect_client_as(&mut stream, (name.as_str(), &secret), binding, limit).await?
            }
        };
        Ok((stream, version))
    }

    /// Wraps a stream in TLS. Also returns the channel binding.
    async fn secure(
        &self,
        address: &Address,
        tcp: TcpStream,
    ) -> Result<(Box<dyn ByteStream>, Option<[u8; 32]>), Failed> {
        match &self.tls {
            None => Ok((Box::new(tcp), None)),
            Some(tls) => {
                let (stream, binding) = tls.connect(address, tcp).await.map_err(transport_error)?;
                Ok((Box::new(stream), Some(binding)))
            }
        }
    }
}

/// Returns true if authentication messages cannot be read by others on the network.
fn may_log_in(peer: IpAddr, is_encrypted: bool) -> bool {
    is_encrypted || peer.to_canonical().is_loopback()
}

#[cfg(unix)]
async fn by_socket(path: &Path, limit: Duration) -> Result<Open, Failed> {
    let path = quorate_protocol::SocketPath::new(path).map_err(transport_error)?;
    let mut stream: Box<dyn ByteStream> =
        Box::new(tokio::net::UnixStream::connect(&path).await.map_err(transport_error)?);
    let version = connect_client(&mut stream, limit).await?;
    Ok((stream, version))
}

#[cfg(not(unix))]
async fn by_socket(_: &Path, _: Duration) -> Result<Open, Failed> {
    Err(transport_error(std::io::Error::other("this system has no admin sockets; connect to a host and port")))
}

/// Returns true if a retry would fail in the same way.
fn is_final(error: &HandshakeError) -> bool {
    match error {
        HandshakeError::LoginNeeded | HandshakeError::TlsNeeded | HandshakeError::NoLogins(_) => true,
        // The delay after failed logins expires, and other connections may close.
        HandshakeError::Login(why) => {
            !matches!(why, ScramError::TooManyTries(_) | ScramError::QuotaReached(_) | ScramError::Full)
        }
        HandshakeError::Io(_)
        | HandshakeError::Timeout(_)
        | HandshakeError::NotQuorate
        | HandshakeError::Version { .. }
        | HandshakeError::TooManyConnections
        | HandshakeError::QuotaReached
        | HandshakeError::NotReady => false,
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use quorate_protocol::{QuorateApiResponse, VERSION_MAX};

    use super::*;
    use crate::test_node;

    #[test]
    fn a_login_leaves_the_machine_only_inside_of_tls() {
        let may = |peer: &str, is_encrypted| may_log_in(peer.parse().unwrap(), is_encrypted);
        assert!(may("127.0.0.1", false) && may("::1", false) && may("::ffff:127.0.0.1", false));
        assert!(!may("10.0.0.1", false) && !may("2001:db8::1", false));
        assert!(may("10.0.0.1", true));
    }

    #[tokio::test]
    async fn a_node_without_logins_is_refused_at_once() {
        let login = Some(Login::password("anna", "hush"));
        for (version, part) in [(8, "does not support authentication"), (VERSION_MAX, "")] {
            let address = test_node::start(version, 8, |_| QuorateApiResponse::Rebalance(Ok(7)));
            let connector = Connector { login: login.clone(), ..Connector::default() };
            let soon = Instant::now() + Duration::from_millis(500);
            let failed = connector.connect(&address, soon).await.err().unwrap();
            // This one never responds to the login.
            assert_eq!(matches!(failed, CallFailure::Refused(_)), version == 8, "{failed:?}");
            assert!(failed.reason().contains(part), "{failed:?}");
        }
    }
}
