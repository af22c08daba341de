//! Which cluster a command talks to, and as whom. Flags take precedence over variables, and servers over a context.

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

/// Where a command finds a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Server {
    /// A node.
    Node(Address),
    /// The socket for administrators in the data directory of a node on this machine.
    Socket(PathBuf),
    /// What may have a secret in it, and so is neither used nor shown.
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

/// What the command line says about the cluster.
#[derive(Clone, Debug)]
pub(crate) struct ClusterChoice {
    pub(crate) servers: Vec<Server>,
    pub(crate) context: Option<Name>,
}

/// How a command reaches its cluster.
#[derive(Debug, Default)]
pub(crate) struct Reach {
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
    pub(crate) async fn reach(&self) -> Result<Reach, Failure> {
        let mut reach = self.find().await?;
        // Who may open the socket needs no login.
        if reach.socket.is_none()
            && let Some(token) = variables::read(variables::TOKEN)?
        {
            reach.login = Some(Login::from_text(&token));
        }
        Ok(reach)
    }

    async fn find(&self) -> Result<Reach, Failure> {
        if !self.servers.is_empty() {
            return Reach::to(&self.servers);
        }
        if let Some(context) = &self.context {
            return Reach::saved(context, Contexts::load()?.get(context)?).await;
        }
        if let Some(servers) = variables::read(variables::SERVER)? {
            let servers: Result<Vec<Server>, _> = servers.split(',').map(|server| server.trim().parse()).collect();
            let wrong = |error: AddressError| Failure::Usage(format!("{}: {error}", variables::SERVER));
            return Reach::to(&servers.map_err(wrong)?);
        }
        let contexts = Contexts::load()?;
        let named = match variables::read(variables::CONTEXT)? {
            Some(name) => {
                let name =
                    Name::parse(&name).map_err(|error| Failure::Usage(format!("{}: {error}", variables::CONTEXT)))?;
                Some(name)
            }
            None => {
                variables::warn_of_misspelt();
                contexts.current.clone()
            }
        };
        match named {
            Some(name) => Reach::saved(&name, contexts.get(&name)?).await,
            None => Ok(Reach { servers: servers::usual(), ..Reach::default() }),
        }
    }
}

impl Reach {
    fn to(servers: &[Server]) -> Result<Self, Failure> {
        if let [Server::Socket(path)] = servers {
            return Ok(Self { socket: Some(path.clone()), ..Self::default() });
        }
        let node = |server: &Server| match server {
            Server::Node(address) => Ok(address.clone()),
            Server::Socket(_) => {
                Err(Failure::Usage(format!("{server} reaches one node, so it cannot be given together with others")))
            }
            Server::WithSecret => {
                let message = "a server is given as HOST:PORT, without a user and a secret that others could see: set \
                               QUORATE_TOKEN, or save the cluster with `quorate context add`";
                Err(Failure::Usage(message.to_owned()))
            }
        };
        Ok(Self { servers: servers.iter().map(node).collect::<Result<_, _>>()?, ..Self::default() })
    }

    async fn saved(name: &Name, cluster: &Cluster) -> Result<Self, Failure> {
        let login = match (&cluster.login, &cluster.certificate) {
            // The variable counts instead, and a password manager need not be asked.
            _ if variables::read(variables::TOKEN)?.is_some() => None,
            (Some(saved), _) => Some(Login::token(&saved.name.to_string(), secret::of(saved).await?)),
            (None, Some(saved)) => Some(Login::certificate(&saved.file, &saved.key)),
            (None, None) => None,
        };
        let context = Some(name.clone());
        Ok(Self { servers: cluster.servers.clone(), socket: None, tls: cluster.ca.clone(), login, context })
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
            let refused = Reach::to(&[server(text)]).unwrap_err();
            assert!(!format!("{refused:?} {:?} {}", server(text), server(text)).contains("hush"), "{refused:?}");
        }
    }

    #[test]
    fn a_socket_comes_alone() {
        let socket = server("unix:/var/lib/quorate/admin.sock");
        let reach = Reach::to(std::slice::from_ref(&socket)).unwrap();
        assert_eq!((reach.servers.len(), reach.socket), (0, Some("/var/lib/quorate/admin.sock".into())));
        assert!(Reach::to(&[server("h1:7101"), socket]).is_err());
        assert_eq!(Reach::to(&[server("h1:7101"), server("h2:7101")]).unwrap().servers.len(), 2);
    }
}
