//! Secures a local cluster against other users of the machine. Its owner becomes the administrator and logs in through
//! a saved context, so commands need no extra flags.
//!
//! Each step is idempotent: the next start completes an interrupted one.

use std::num::NonZeroU16;
use std::os::unix::net::UnixStream;
use std::time::Duration;

use futures::future::try_join_all;
use quorate::{Client, ClusterRight, ErrorCode, Grant, Login, LoginName, PeersState, Secret, Tls, UserInfo};
use quorate_cluster_config::{Address, CLIENT_PORT_DEFAULT, Name};
use tokio::time::{Instant, sleep};

use super::owner;
use super::state::{LocalCluster, LocalDir};
use crate::contexts::{self, Contexts, is_local};
use crate::error::{Failure, note, warn};
use crate::saved_login::{SavedLogin, SavedSecret};
use crate::variables;

/// The context name for the default ports. For other clusters, the base port is appended.
const CONTEXT: &str = "local";
/// The interval for retrying a login that has not reached a node yet, and for polling the nodes.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The token name for an owner who already has a password. Each start that needs the token recreates it.
const TOKEN: &str = "local-start";

/// Checks that a cluster can be secured and prepares for it, before any node starts. Returns the name of its context.
pub(crate) fn prepare(dir: &LocalDir, cluster: &LocalCluster) -> Result<Name, Failure> {
    let name = match &cluster.context {
        Some(name) => name.clone(),
        None => context_of(cluster.base_port)?,
    };
    // Also shows whether the file can be written.
    Contexts::change(|contexts| check_free(contexts, &name, cluster))?;
    cluster.nodes.iter().try_for_each(|node| dir.hide(node.number))?;
    Ok(name)
}

/// Makes a new cluster bootstrap with a secret. Otherwise other users could register as administrators or nodes right
/// after it starts.
pub(crate) fn bootstrap_secured(dir: &LocalDir, cluster: &mut LocalCluster, name: &Name) -> Result<(), Failure> {
    let secret = Secret::generate();
    cluster.nodes.iter().try_for_each(|node| dir.save_cluster_secret(node.number, secret.expose()))?;
    // If this start is interrupted, the next one creates the owner's login, even without the flag.
    cluster.context = Some(name.clone());
    dir.save(cluster)
}

/// Deletes the bootstrap secret of a cluster that has formed. It no longer grants access, so a failure is harmless.
pub(crate) fn forget_secret(dir: &LocalDir, cluster: &LocalCluster) {
    for node in &cluster.nodes {
        drop(std::fs::remove_file(dir.cluster_secret(node.number)));
    }
}

fn context_of(base_port: NonZeroU16) -> Result<Name, Failure> {
    let name = if base_port == CLIENT_PORT_DEFAULT { CONTEXT.to_owned() } else { format!("{CONTEXT}-{base_port}") };
    Name::parse(&name).map_err(|error| Failure::message(error.to_string()))
}

/// Whether a saved cluster is at the ports of this one.
fn is_here(saved: &contexts::Cluster, cluster: &LocalCluster) -> bool {
    let ports = || cluster.nodes.iter().map(|node| node.client_port.get());
    saved.servers.iter().any(|server| is_local(server) && ports().any(|port| port == server.port()))
}

fn check_free(contexts: &Contexts, name: &Name, cluster: &LocalCluster) -> Result<(), Failure> {
    match contexts.contexts.get(name) {
        Some(other) if !is_here(other, cluster) => Err(Failure::message(format!(
            "the context {name} refers to another cluster, remove it with `quorate context remove {name}`, or use \
             another --base-port"
        ))),
        _ => Ok(()),
    }
}

/// Creates and saves a login for the owner, unless they have one. If `is_asked`, also requires authentication and makes
/// the context current. Otherwise an earlier start has done that, and the owner may have changed it since. Returns the
/// owner's login name.
pub(crate) async fn close(
    cluster: &LocalCluster,
    name: &Name,
    is_asked: bool,
    timeout: Duration,
) -> Result<LoginName, Failure> {
    let owner = administrator(cluster, timeout).await?;
    let ca = Tls::pinned(owner.certificate_authority().await?.fingerprint);
    let servers = cluster.client_addresses();
    // A context with a different CA belongs to an earlier cluster at these ports.
    let saved = Contexts::load()?.contexts.remove(name).filter(|saved| saved.ca.as_ref() == Some(&ca));
    let kept = match saved.and_then(|saved| saved.login) {
        None => None,
        Some(login) => match log_in(&servers, &ca, &login, timeout).await {
            Ok(()) => Some(login),
            Err(error) if error.code() == Some(ErrorCode::NotAuthenticated) => None,
            Err(error) => return Err(error.into()),
        },
    };
    let login = match kept {
        Some(login) => login,
        None => {
            let login = new_login(&owner, owner::name()?).await?;
            until_known(&servers, &ca, &login, timeout).await?;
            login
        }
    };
    let who = login.name.clone();
    Contexts::change(|contexts| {
        check_free(contexts, name, cluster)?;
        contexts.contexts.insert(
            name.clone(),
            contexts::Cluster { ca: Some(ca), login: Some(login), ..contexts::Cluster::of(servers) },
        );
        if is_asked || contexts.current.is_none() {
            contexts.current = Some(name.clone());
        }
        Ok(())
    })?;
    if is_asked {
        owner.require_login().await?;
        seal(&owner).await?;
        warn_of_others(&owner.users().await?, &who.user);
    }
    Ok(who)
}

/// Returns once the nodes require mutual TLS. The caller sets the deadline.
async fn seal(owner: &Client) -> Result<(), quorate::Error> {
    loop {
        match owner.peers().await?.state {
            PeersState::Open => owner.secure_peers().await?,
            PeersState::Moving => sleep(RETRY_INTERVAL).await,
            PeersState::Sealed => return Ok(()),
        }
    }
}

/// Creates and saves an invitation for a new node of a secured cluster.
pub(crate) async fn invite(
    dir: &LocalDir,
    cluster: &LocalCluster,
    number: u16,
    timeout: Duration,
) -> Result<(), Failure> {
    let invitation = administrator(cluster, timeout).await?.invite_node().await?;
    dir.hide(number)?;
    dir.save_invitation(number, invitation.expose())
}

/// Warns about other users. Before authentication was required, anyone could create users and grant permissions, and
/// these persist.
fn warn_of_others(users: &[UserInfo], owner: &Name) {
    let can_come = |user: &&UserInfo| user.name != *owner && !(user.credentials.is_empty() && user.grants.is_empty());
    let others: Vec<&str> = users.iter().filter(can_come).map(|user| user.name.as_str()).collect();
    if !others.is_empty() {
        warn(&format!("other users also have access: {}; see `quorate user list`", others.join(", ")));
    }
}

/// Connects through the admin socket in a node's data directory, which needs no login.
pub(crate) async fn administrator(cluster: &LocalCluster, timeout: Duration) -> Result<Client, Failure> {
    let running = cluster.members().find(|node| node.running().is_some());
    let node = running.ok_or_else(|| Failure::message("cannot enable authentication, no node is running"))?;
    let socket = node.admin_socket();
    if let Err(error) = quorate::SocketPath::new(&socket).and_then(UnixStream::connect) {
        return Err(Failure::message(format!(
            "cannot enable authentication, {}: {error}, nodes of older builds do not support it",
            socket.display()
        )));
    }
    Ok(Client::builder().admin_socket(socket).timeout(timeout).connect().await?)
}

/// Creates an administrator. An existing user gets a token and keeps their password, since other applications may use
/// it.
async fn new_login(administrator: &Client, user: Name) -> Result<SavedLogin, Failure> {
    let admin = [Grant::Cluster(ClusterRight::Admin)];
    let users = administrator.users().await?;
    let (name, secret) = match users.into_iter().find(|known| known.name == user) {
        None => {
            let password = administrator.create_user(&user, &admin, None).await?;
            (LoginName::of_password(user), password)
        }
        Some(known) => {
            administrator.grant(&user, &admin).await?;
            let credential = Name::parse(TOKEN).map_err(|error| Failure::message(error.to_string()))?;
            let token = LoginName { user, credential };
            if known.credentials.iter().any(|known| known.name == token.credential) {
                administrator.revoke_login(&token).await?;
            }
            let secret = administrator.create_token(&token, None, None).await?;
            (token, secret)
        }
    };
    Ok(SavedLogin { name, secret: SavedSecret::Kept(secret.expose().to_owned()) })
}

/// Logs in at each node, and waits for those that have no certificate yet.
async fn log_in(servers: &[Address], ca: &Tls, login: &SavedLogin, timeout: Duration) -> Result<(), quorate::Error> {
    let SavedSecret::Kept(secret) = &login.secret else {
        // The user manages this secret, and the command may prompt for a password.
        return Ok(());
    };
    let connect = |server: &Address| {
        let login = Login::token(&login.name.to_string(), secret.clone());
        Client::builder().servers(vec![server.clone()]).tls(ca.clone()).login(login).timeout(timeout).connect()
    };
    try_join_all(servers.iter().map(connect)).await.map(|_| ())
}

/// Like `log_in`, but retries while the login has not reached all nodes.
async fn until_known(
    servers: &[Address],
    ca: &Tls,
    login: &SavedLogin,
    timeout: Duration,
) -> Result<(), quorate::Error> {
    let deadline = Instant::now() + timeout;
    loop {
        match log_in(servers, ca, login, timeout).await {
            Err(error) if error.code() == Some(ErrorCode::NotAuthenticated) && Instant::now() < deadline => {
                sleep(RETRY_INTERVAL).await;
            }
            ended => return ended,
        }
    }
}

/// Warns of variables that keep later commands from using the context.
pub(crate) fn warn_of_variables(context: &Name) {
    for variable in [variables::SERVER, variables::CONTEXT, variables::TOKEN] {
        let value = variables::read(variable).ok().flatten();
        if value.is_some_and(|value| variable != variables::CONTEXT || value != context.as_str()) {
            warn(&format!("{variable} is set and overrides the context {context}, unset it to use this cluster"));
        }
    }
}

/// Warns if commands would log in to a new cluster with the credentials of an earlier one at the same ports.
pub(crate) fn warn_of_former(cluster: &LocalCluster) {
    let contexts = Contexts::load().unwrap_or_default();
    let Some(name) = &contexts.current else { return };
    let is_former =
        |saved: &contexts::Cluster| (saved.login.is_some() || saved.ca.is_some()) && is_here(saved, cluster);
    if contexts.contexts.get(name).is_some_and(is_former) {
        warn(&format!(
            "the current context {name} has the login of an earlier cluster at these ports, remove it with `quorate \
             context remove {name}`"
        ));
    }
}

/// Prints a note if the current context refers to the cluster that was just stopped.
pub(crate) fn note_stopped(dir: &LocalDir, cluster: &LocalCluster) {
    let current = Contexts::load().ok().and_then(|contexts| contexts.current);
    if let Some(name) = current.filter(|name| cluster.context.as_ref() == Some(name)) {
        note(&format!(
            "the context {name} is still current: restart its cluster with `quorate local start --dir {}`, or switch \
             with `quorate context use NAME`",
            crate::output::shell_quoted(&dir.path().to_string_lossy())
        ));
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::local::ports;

    fn cluster(base_port: u16) -> LocalCluster {
        let dir = LocalDir::resolve(Some(Path::new("/nowhere"))).unwrap();
        let base_port = NonZeroU16::new(base_port).unwrap();
        LocalCluster::new(&dir, base_port, &ports::assign(base_port, 3).unwrap())
    }

    #[test]
    fn each_place_has_a_context_of_its_own() {
        let context = |port| context_of(NonZeroU16::new(port).unwrap()).unwrap().to_string();
        assert_eq!((context(7101), context(8101)), ("local".to_owned(), "local-8101".to_owned()));
    }

    #[test]
    fn a_context_for_another_cluster_is_not_overwritten() {
        let name = Name::parse("local").unwrap();
        let is_free = |servers: &str| {
            let servers = Address::parse_list(servers).unwrap();
            let saved = contexts::Cluster::of(servers);
            let contexts = Contexts { current: None, contexts: [(name.clone(), saved)].into() };
            check_free(&contexts, &name, &cluster(7101)).is_ok()
        };
        assert!(is_free("127.0.0.1:7102") && is_free("localhost:7101,127.0.0.1:7102"));
        assert!(!is_free("10.0.0.1:7101") && !is_free("127.0.0.1:7104"));
        assert!(check_free(&Contexts::default(), &name, &cluster(7101)).is_ok());
    }
}
