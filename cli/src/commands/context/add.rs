//! `quorate context add`

use std::io::{self, IsTerminal};
use std::path::PathBuf;

use clap::Args;
use quorate::{Secret, Tls, check_certificate, connect_tcp, shown_authority};
use quorate_cluster_config::{Address, LoginName, Name};
use tokio::time::timeout;

use crate::confirm;
use crate::context::Context;
use crate::contexts::{Cluster, Contexts, is_local};
use crate::error::{Failure, warn};
use crate::saved_login::{SavedCertificate, SavedLogin, SavedSecret};
use crate::secret;
use crate::target::Target;

#[derive(Debug, Args)]
#[command(after_help = "\
The first context added becomes the current context. An existing context keeps its login and its `--ca` unless you \
specify new ones; to start over, remove it first. The secret is stored in a file that only you can read, unless you \
use --secret-command. The environment variable QUORATE_TOKEN, in the form anna/ci:SECRET, takes precedence over the \
saved login. A new login is tried, and a warning is printed if it fails.

Examples:
  quorate context add staging 10.0.0.1:7101,10.0.0.2:7101
  quorate context add prod 10.0.0.1:7101 --login anna --ca ca.pem
  quorate context add prod 10.0.0.1:7101 --login anna/ci --ca sha256:… --secret-command 'pass show prod'
  quorate context add prod 10.0.0.1:7101 --certificate anna.pem --key anna.key --ca ca.pem")]
pub(crate) struct AddArgs {
    /// The context name
    #[arg(value_name = "NAME")]
    name: Name,
    /// Client addresses of one or more nodes
    #[arg(value_name = "HOST:PORT[,…]", value_delimiter = ',', required = true)]
    servers: Vec<Address>,
    /// The user or token to log in as; prompts for its secret
    #[arg(long, value_name = "USER[/TOKEN]")]
    login: Option<LoginName>,
    /// Read the secret from stdin instead of prompting for it
    #[arg(long, requires = "login", conflicts_with = "secret_command")]
    secret_stdin: bool,
    /// A command that prints the secret; it is run each time the secret is needed
    #[arg(long, requires = "login", value_name = "COMMAND")]
    secret_command: Option<String>,
    /// Log in with the certificate in this PEM file
    #[arg(long, requires = "key", conflicts_with = "login", value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// The PEM file with the certificate's private key
    #[arg(long, requires = "certificate", value_name = "FILE")]
    key: Option<PathBuf>,
    /// Use TLS, and trust the certificate with this fingerprint (see `quorate tls status`), the certificate authorities
    /// in a PEM file, or the system trust store
    #[arg(long, value_name = "sha256:…|FILE|system")]
    ca: Option<Tls>,
    /// Save the login without trying it
    #[arg(long)]
    no_check: bool,
}

const NOT_ADDED: &str = "the context was not added";

pub(super) async fn run(context: &Context, args: AddArgs) -> Result<Contexts, Failure> {
    let AddArgs { name, servers, login, secret_stdin, secret_command, certificate, key, ca, no_check } = args;
    let is_new_login = login.is_some() || certificate.is_some();
    let certificate = certificate.zip(key).map(|(file, key)| saved(file, key)).transpose()?;
    // New addresses are assumed to belong to the same cluster. To switch clusters, the user removes the context first.
    let old = Contexts::load()?.contexts.remove(&name);
    let Cluster { ca: old_ca, login: old_login, certificate: old_certificate, .. } =
        old.unwrap_or_else(|| Cluster::of(Vec::new()));
    let ca = ca.map(with_absolute_path).or(old_ca);
    // A remote login requires TLS, and so does a client certificate.
    let needs_tls = |server: &&Address| certificate.is_some() || login.is_some() && !is_local(server);
    let ca = match (ca, servers.iter().find(needs_tls)) {
        (None, Some(server)) => Some(learn(context, server).await?),
        (ca, _) => ca,
    };
    let login = match login {
        None => None,
        Some(login) => {
            let secret = match secret_command {
                Some(command) => SavedSecret::Command(command),
                None if secret_stdin => SavedSecret::Kept(secret::from_stdin()?),
                None => SavedSecret::Kept(secret::ask(&format!("Secret for {login}")).await?),
            };
            if let SavedSecret::Kept(text) = &secret {
                Secret::parse(text.as_str()).map_err(|error| Failure::message(format!("{NOT_ADDED}, {error}")))?;
            }
            Some(SavedLogin { name: login, secret })
        }
    };
    let (login, certificate) = match (login, certificate) {
        (None, None) => (old_login, old_certificate),
        given => given,
    };
    let cluster = Cluster { servers, ca, login, certificate };
    if is_new_login && !no_check {
        check_login(context, &cluster).await;
    }
    Contexts::change(|contexts| {
        contexts.current.get_or_insert_with(|| name.clone());
        contexts.contexts.insert(name, cluster);
        Ok(())
    })
}

/// Tries the login, and warns if it fails. It is saved anyway, because scripts may add a context before they create its
/// cluster or its user.
async fn check_login(context: &Context, cluster: &Cluster) {
    let connect = async {
        let target = Target::of(cluster, Target::login_of(cluster).await?);
        context.renewed().connect_to(target).await
    };
    if let Err(failure) = connect.await {
        warn(&format!("the context is saved, but its login failed: {failure}"));
    }
}

/// Checks that the files contain a certificate and its key, and returns their absolute paths.
fn saved(file: PathBuf, key: PathBuf) -> Result<SavedCertificate, Failure> {
    let failed = |error: String| Failure::message(format!("{NOT_ADDED}, {error}"));
    let whole = |path: PathBuf| std::path::absolute(path).map_err(|error| failed(error.to_string()));
    let saved = SavedCertificate { file: whole(file)?, key: whole(key)? };
    check_certificate(&saved.file, &saved.key).map_err(|error| failed(error.to_string()))?;
    Ok(saved)
}

/// Makes the path of a CA file absolute, because later commands run in other directories.
fn with_absolute_path(ca: Tls) -> Tls {
    let text = ca.to_string();
    match std::path::absolute(&text) {
        Ok(path) if ca == Tls::ca_file(&text) => Tls::ca_file(path),
        _ => ca,
    }
}

/// Shows the CA behind a node's certificate for the user to verify once. From then on only that CA is trusted.
async fn learn(context: &Context, server: &Address) -> Result<Tls, Failure> {
    if !io::stdin().is_terminal() {
        let message = format!("{NOT_ADDED}, logging in requires TLS, use --ca to specify the certificate to trust");
        return Err(Failure::message(message));
    }
    let failed = |error: String| Failure::message(format!("{NOT_ADDED}, {server}: {error}"));
    let shown = async {
        let stream = connect_tcp(server, context.timeout()).await.map_err(|error| error.to_string())?;
        shown_authority(stream).await.map_err(|error| error.to_string())
    };
    let shown = timeout(context.timeout(), shown).await.map_err(|_| failed("no response".to_owned()))?;
    let authority = shown.map_err(failed)?;
    let question = format!(
        "{server} presented a certificate issued by the certificate authority\n  {authority}\nRun `quorate tls status` \
         on one of the nodes to see the expected fingerprint. Does it match?"
    );
    confirm::ask(&question, NOT_ADDED)?;
    Ok(Tls::pinned(authority))
}
