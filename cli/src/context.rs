//! The settings shared by all commands: the cluster, the timeout and the output format.

use std::future::{Future, pending};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate::{Client, connect_tcp};
use quorate_cluster_config::{Address, Name};
use tokio::net::UnixStream;
use tokio::time::{Instant, sleep, timeout_at};

use crate::args::GlobalArgs;
use crate::error::Failure;
use crate::output::{self, Format, View};
use crate::target::{ClusterChoice, Target};

/// The default of `--timeout`.
pub(crate) const TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The grace period after which the command times out on its own. It lets the SDK time out first, with a message that
/// names the cause.
const BACKSTOP_MARGIN: Duration = Duration::from_millis(500);

/// The time that the SDK may spend connecting before the CLI checks whether any server is listening.
const LISTENER_CHECK_DELAY: Duration = Duration::from_millis(300);

/// Resolves if no server accepts connections; otherwise never.
async fn nothing_listens(servers: &[Address]) -> Failure {
    sleep(LISTENER_CHECK_DELAY).await;
    let mut reason = None;
    for server in servers {
        match connect_tcp(server, TIMEOUT_DEFAULT).await {
            Ok(_) => return pending().await,
            // The server may only be slow.
            Err(error) if error.kind() == ErrorKind::TimedOut => return pending().await,
            Err(error) => reason = Some(format!("{server}: {error}")),
        }
    }
    match reason {
        Some(reason) => Failure::Unreachable(reason),
        None => pending().await,
    }
}

/// Fails immediately if the admin socket cannot be opened.
async fn check_socket(path: &Path) -> Result<(), Failure> {
    let opened = async { UnixStream::connect(&quorate::SocketPath::new(path)?).await.map(drop) }.await;
    let advice = match opened {
        Ok(()) => return Ok(()),
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            format!("{error}, run this as the node's OS user or as root")
        }
        Err(error) => format!("{error}, the socket is admin.sock in the data directory of a running node"),
    };
    Err(Failure::message(format!("cannot open {}, {advice}", path.display())))
}

/// The global flags, with the methods that use them.
#[derive(Clone, Debug)]
pub(crate) struct Context {
    cluster: ClusterChoice,
    timeout: Option<Duration>,
    began: Instant,
    /// The time spent in a password manager, which may prompt the user. It does not count toward the timeout.
    asked: Arc<OnceLock<Duration>>,
    /// The saved cluster that the command has connected to.
    saved: Arc<OnceLock<Name>>,
    pub(crate) format: Format,
}

impl Context {
    pub(crate) fn new(global: &GlobalArgs) -> Self {
        let cluster = ClusterChoice { servers: global.server.clone(), context: global.context.clone() };
        let timeout = global.timeout;
        let format = global.output;
        Self { cluster, timeout, began: Instant::now(), asked: Arc::default(), saved: Arc::default(), format }
    }

    /// Whether the command line itself selects a cluster.
    pub(crate) fn names_cluster(&self) -> bool {
        self.cluster.is_made()
    }

    /// The name of the saved cluster that the command has connected to, if it has.
    pub(crate) fn saved(&self) -> Option<&Name> {
        self.saved.get()
    }

    /// `--timeout`, or its default.
    pub(crate) fn timeout(&self) -> Duration {
        self.timeout.unwrap_or(TIMEOUT_DEFAULT)
    }

    /// The end of `--timeout` for the current step.
    pub(crate) fn deadline(&self) -> Instant {
        self.began + self.asked.get().copied().unwrap_or_default() + self.timeout()
    }

    /// A copy with another default for `--timeout`.
    pub(crate) fn with_timeout_default(&self, default: Duration) -> Self {
        Self { timeout: Some(self.timeout.unwrap_or(default)), ..self.clone() }
    }

    /// Returns a copy whose timeout is at most `max`.
    pub(crate) fn with_timeout_max(&self, max: Duration) -> Self {
        Self { timeout: Some(self.timeout().min(max)), ..self.clone() }
    }

    /// Returns a copy with a restarted timeout, for steps that follow a long operation or a prompt.
    pub(crate) fn renewed(&self) -> Self {
        Self { began: Instant::now(), asked: Arc::default(), ..self.clone() }
    }

    /// Connects to the first server that responds. The SDK retries until the deadline, which suits applications.
    /// Interactive users expect an immediate error if no server is listening, so this fails early in that case.
    pub(crate) async fn connect(&self) -> Result<Client, Failure> {
        let begun = Instant::now();
        let target = self.cluster.resolve().await?;
        self.asked.get_or_init(|| begun.elapsed());
        self.connect_to(target).await
    }

    /// Like [`connect`](Self::connect), for a cluster that the command line does not select.
    pub(crate) async fn connect_to(&self, target: Target) -> Result<Client, Failure> {
        let Target { servers, socket, tls, login, context } = target;
        if let Some(name) = context {
            self.saved.get_or_init(|| name);
        }
        let mut builder = Client::builder().servers(servers.clone()).timeout(self.timeout());
        if let Some(tls) = tls {
            builder = builder.tls(tls);
        }
        if let Some(login) = login {
            builder = builder.login(login);
        }
        if let Some(path) = &socket {
            check_socket(path).await?;
            builder = builder.admin_socket(path);
            return self.within("connecting", builder.connect()).await;
        }
        tokio::select! {
            biased;
            connected = self.within("connecting", builder.connect()) => connected,
            failure = nothing_listens(&servers) => Err(failure),
        }
    }

    /// Awaits a response from the cluster until the deadline.
    pub(crate) async fn within<T, E>(
        &self,
        what: &str,
        answer: impl Future<Output = Result<T, E>>,
    ) -> Result<T, Failure>
    where
        Failure: From<E>,
    {
        match timeout_at(self.deadline() + BACKSTOP_MARGIN, answer).await {
            Ok(answer) => Ok(answer?),
            Err(_) => Err(Failure::Timeout { what: what.to_owned(), timeout: self.timeout() }),
        }
    }

    /// Writes a result to stdout.
    pub(crate) fn show(&self, view: &impl View) -> Result<(), Failure> {
        output::show(self.format, view)
    }
}
