//! Resolves the cluster and credentials that a command uses. Flags take precedence over environment variables, and
//! servers over a context.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use quorate::{Login, Tls};
use quorate_cluster_config::{Address, AddressError, Name};

use crate::contexts::{Cluster, Contexts};
use crate::error::Failure;
use crate::local::servers;
use crate::secret;
use crate::variables;

const SOCKET: &str = "unix:";

/// A value of `--server`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Server {
    /// A node.
    Node(Address),
    /// The admin socket in the data directory of a node on this machine.
    Socket(PathBuf),
    /// A value that may contain a secret, and is therefore neither used nor shown.
    WithSecret,
}

impl FromStr for Server {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        match text.strip_prefix(SOCKET) {
            Some(path) if !path.is_empty() => Ok(Self::Socket(path.into())),
            _ if text.starts_with("quorate://") || text.contains('@') => Ok(Self::WithSecret),
            _ => Address::parse(text).map(Self::Node),
        }
    }
}

impl fmt::Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(address) => address.fmt(formatter),
            Self::Socket(path) => write!(formatter, "{SOCKET}{}", path.display()),
            Self::WithSecret => formatter.write_str("quorate://…"),
        }
    }
}

/// The cluster selection on the command line.
#[derive(Clone, Debug)]
pub(crate) struct ClusterChoice {
    pub(crate) servers: Vec<Server>,
    pub(crate) context: Option<Name>,
}

/// The addresses, TLS settings and credentials for connecting to a cluster.
#[derive(Debug, Default)]
pub(crate) struct Target {
    pub(crate) servers: Vec<Address>,
    /// Instead of servers.
    pub(crate) socket: Option<PathBuf>,
    pub(crate) tls: Option<Tls>,
    pub(crate) login: Option<Login>,
    /// The saved cluster that all this is taken from.
    pub(crate) context: Option<Name>,
}

impl ClusterChoice {
    /// Whether the command line itself selects a cluster.
    pub(crate) fn is_made(&self) -> bool {
        !self.servers.is_empty() || self.context.is_some()
    }

    /// Finds the cluster, and gets the secret of the login.
    pub(crate) async fn resolve(&self) -> Result<Target, Failure> {
        let mut target = self.find().await?;
        // The admin socket needs no login.
        if target.socket.is_none()
            && let Some(token) = variables::read(variables::TOKEN)?
        {
            target.login = Some(secret::login_of_variable(&token));
        }
        Ok(target)
    }

    async fn find(&self) -> Result<Target, Failure> {
        if !self.servers.is_empty() {
            return Target::to(&self.servers);
        }
        if let Some(context) = &self.context {
            return Target::saved(context, Contexts::load()?.get(context)?).await;
        }
        if let Some(servers) = variables::read(variables::SERVER)? {
            let servers: Result<Vec<Server>, _> = servers.split(',').map(|server| server.trim().parse()).collect();
            let wrong = |error: AddressError| Failure::Usage(format!("{}: {error}", variables::SERVER));
            return Target::to(&servers.map_err(wrong)?);
        }
        let contexts = Contexts::load()?;
        let named = match variables::read(variables::CONTEXT)? {
            Some(name) => {
                let name =
                    Name::parse(&name).map_err(|error| Failure::Usage(format!("{}: {error}", variables::CONTEXT)))?;
                Some(name)
            }
            None => {
                variables::warn_of_misspelled();
                contexts.current.clone()
            }
        };
        match named {
            Some(name) => Target::saved(&name, contexts.get(&name)?).await,
            None => Ok(Target { servers: servers::defaults(), ..Target::default() }),
        }
    }
}

impl Target {
    fn to(servers: &[Server]) -> Result<Self, Failure> {
        if let [Server::Socket(path)] = servers {
            return Ok(Self { socket: Some(path.clone()), ..Self::default() });
        }
        let node = |server: &Server| match server {
            Server::Node(address) => Ok(address.clone()),
            Server::Socket(_) => Err(Failure::Usage(format!(
                "{server} connects to a single node, so it cannot be combined with other servers"
            ))),
            Server::WithSecret => {
                let message = "specify a server as HOST:PORT, without credentials, which other users could see: set \
                    QUORATE_TOKEN, or save the cluster with `quorate context add NAME HOST:PORT --login USER`";
                Err(Failure::Usage(message.to_owned()))
            }
        };
        Ok(Self { servers: servers.iter().map(node).collect::<Result<_, _>>()?, ..Self::default() })
    }

    async fn saved(name: &Name, cluster: &Cluster) -> Result<Self, Failure> {
        // The variable takes precedence, so the password manager need not be run.
        let login = if variables::read(variables::TOKEN)?.is_some() { None } else { Self::login_of(cluster).await? };
        Ok(Self { context: Some(name.clone()), ..Self::of(cluster, login) })
    }

    /// A saved cluster with this login.
    pub(crate) fn of(cluster: &Cluster, login: Option<Login>) -> Self {
        Self { servers: cluster.servers.clone(), socket: None, tls: cluster.ca.clone(), login, context: None }
    }

    /// The saved login of a cluster, with its secret.
    pub(crate) async fn login_of(cluster: &Cluster) -> Result<Option<Login>, Failure> {
        Ok(match (&cluster.login, &cluster.certificate) {
            (Some(saved), _) => Some(Login::token(&saved.name.to_string(), secret::of(saved).await?)),
            (None, Some(saved)) => Some(Login::certificate(&saved.file, &saved.key)),
            (None, None) => None,
        })
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn server(text: &str) -> Server {
        text.parse().unwrap()
    }

    #[test]
    fn a_server_is_an_address_or_a_socket() {
        for text in ["h1:7101", "unix:/var/lib/quorate/admin.sock", "unix:data/admin.sock"] {
            assert_eq!(server(text).to_string(), text);
        }
        assert!("unix:".parse::<Server>().is_err() && "/var/lib/quorate/admin.sock".parse::<Server>().is_err());
    }

    #[test]
    fn a_secret_in_a_server_is_not_shown() {
        for text in ["quorate://anna:hush@h1:7101", "anna:hush@h1:7101"] {
            let refused = Target::to(&[server(text)]).unwrap_err();
            assert!(!format!("{refused:?} {:?} {}", server(text), server(text)).contains("hush"), "{refused:?}");
        }
    }

    #[test]
    fn a_socket_comes_alone() {
        let socket = server("unix:/var/lib/quorate/admin.sock");
        let target = Target::to(std::slice::from_ref(&socket)).unwrap();
        assert_eq!((target.servers.len(), target.socket), (0, Some("/var/lib/quorate/admin.sock".into())));
        assert!(Target::to(&[server("h1:7101"), socket]).is_err());
        assert_eq!(Target::to(&[server("h1:7101"), server("h2:7101")]).unwrap().servers.len(), 2);
    }
}
