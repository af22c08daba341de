//! Client configuration.

use std::{path::PathBuf, str::FromStr, time::Duration};

use quorate_cluster_config::Address;
use quorate_protocol::Tls;

use crate::{
    client::Client, connection_string::ConnectionString, connector::Connector, error::Error, login::Login,
    time::bounded,
};

/// The default timeout of a call.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// A builder for a [`Client`].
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
    /// Sets the bootstrap servers: the client addresses of one or more nodes. The client discovers the other nodes from
    /// them.
    #[must_use]
    pub fn servers(mut self, servers: Vec<Address>) -> Self {
        self.servers = servers;
        self
    }

    /// Sets the timeout of each operation, including retries. Default: 10 s. Producers have their own delivery timeout.
    #[must_use]
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Enables TLS for all connections and sets which node certificates are trusted. By default, connections are not
    /// encrypted.
    ///
    /// `quorate tls status` shows the fingerprint to pin, and `quorate tls ca` prints the CA certificate to save to a
    /// file.
    #[must_use]
    pub fn tls(mut self, tls: Tls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Sets the credentials for all connections. Without TLS, the client logs in only to nodes on the same machine.
    #[must_use]
    pub fn login(mut self, login: Login) -> Self {
        self.login = Some(login);
        self
    }

    /// Connects to a single node through the admin socket in its data directory, `admin.sock`. Any process that can
    /// open the socket has administrator permissions. This is sufficient to manage users, topics and nodes, but not to
    /// access records in partitions that other nodes lead.
    #[must_use]
    pub fn admin_socket(mut self, path: impl Into<PathBuf>) -> Self {
        self.socket = Some(path.into());
        self
    }

    /// Connects to the first node that responds and discovers the other nodes from it.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if no servers are set or the credentials are malformed, [`Error::Unreachable`] if no
    /// node responds in time, and [`Error::Refused`] with
    /// [`ErrorCode::NotAuthenticated`](crate::ErrorCode::NotAuthenticated) if authentication fails.
    pub async fn connect(self) -> Result<Client, Error> {
        let Self { servers, timeout, tls, login, socket } = self;
        if servers.is_empty() && socket.is_none() {
            return Err(Error::InvalidArgument("no servers specified; specify at least one node as HOST:PORT".into()));
        }
        let (tls, login) = Connector::secured(tls, login);
        if let Some(login) = &login {
            login.credentials().await.map_err(Error::InvalidArgument)?;
        }
        let client = Client::new(servers, bounded(timeout), Connector { tls, login, socket, dialer: None });
        client.cluster_info().await?;
        Ok(client)
    }
}

impl FromStr for ClientBuilder {
    type Err = Error;

    /// Parses a connection string as [`Client::connect`] does, for applications that also need to change other
    /// settings.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the text is not a valid connection string.
    fn from_str(text: &str) -> Result<Self, Error> {
        let ConnectionString { servers, login, tls, socket } =
            ConnectionString::parse(text).map_err(Error::InvalidArgument)?;
        Ok(Self { servers, login, tls, socket, ..Self::default() })
    }
}
