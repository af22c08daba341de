//! Settings of a client.

use std::{path::PathBuf, str::FromStr, time::Duration};

use quorate_cluster_config::Address;
use quorate_protocol::Tls;

use crate::{client::Client, connection_string::Target, connector::Way, error::Error, login::Login, time::bounded};

/// The default timeout of a call.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// Settings of a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientBuilder {
    servers: Vec<Address>,
    timeout: Duration,
    tls: Option<Tls>,
    login: Option<Login>,
    socket: Option<PathBuf>,
}

impl Default for ClientBuilder {
    fn default() -> Self {
        Self { servers: Vec::new(), timeout: TIMEOUT_DEFAULT, tls: None, login: None, socket: None }
    }
}

impl ClientBuilder {
    /// The client addresses of one or more nodes. The client learns the other nodes from them.
    #[must_use]
    pub fn servers(mut self, servers: Vec<Address>) -> Self {
        self.servers = servers;
        self
    }

    /// The timeout of every call, retries included. Default 10 s. Producers have a delivery timeout of their own.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Uses TLS for all connections, and accepts only nodes with such certificates. By default connections are not encrypted.
    ///
    /// `quorate tls status` shows the fingerprint to pin, `quorate tls ca` prints the authority for a file.
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Logs in on all connections. Nothing of a login is sent without TLS, unless the node is on the same machine.
    #[must_use]
    pub fn login(mut self, login: Login) -> Self {
        self.login = Some(login);
        self
    }

    /// Talks to one node through the socket in its data directory, `admin.sock`, and to no other. Who may open it is administrator. That
    /// is enough for users, topics and nodes, but not for the records of partitions that other nodes lead.
    #[must_use]
    pub fn admin_socket(mut self, path: impl Into<PathBuf>) -> Self {
        self.socket = Some(path.into());
        self
    }

    /// Connects to the first node that answers and learns the other nodes from it.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] without servers or with a login that cannot be one, [`Error::Unreachable`] if no node answers in time,
    /// and [`Error::Refused`] with [`ErrorCode::NotAuthenticated`](crate::ErrorCode::NotAuthenticated) if the login is refused.
    pub async fn connect(self) -> Result<Client, Error> {
        let Self { servers, timeout, tls, login, socket } = self;
        if servers.is_empty() && socket.is_none() {
            return Err(Error::InvalidArgument("no servers specified; specify at least one node as HOST:PORT".into()));
        }
        let (tls, login) = Way::secured(tls, login);
        if let Some(login) = &login {
            login.credentials().await.map_err(Error::InvalidArgument)?;
        }
        let client = Client::new(servers, bounded(timeout), Way { tls, login, socket, dialer: None });
        client.cluster_info().await?;
        Ok(client)
    }
}

impl FromStr for ClientBuilder {
    type Err = Error;

    /// Takes what [`Client::connect`] takes, for programs that change other settings as well.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if it is no such text.
    fn from_str(text: &str) -> Result<Self, Error> {
        let Target { servers, login, tls, socket } = Target::parse(text).map_err(Error::InvalidArgument)?;
        Ok(Self { servers, login, tls, socket, ..Self::default() })
    }
}
