//! `quorate local start`

use std::num::NonZeroU16;

use std::time::Duration;

use clap::Args;
use quorate::RestorePlan;
use quorate_cluster_config::{Name, moment};
use serde::Serialize;

use super::DirArg;
use crate::commands::archive::{self, offline};
use crate::context::Context;
use crate::error::{Failure, note, warn};
use crate::interrupt::interrupted;
use crate::local::spawn::{self, Started};
use crate::local::state::{LocalCluster, LocalDir};
use crate::local::{binary, ports, secure, wait};
use crate::output::{View, count};

const NODES_DEFAULT: u16 = 3;
const BASE_PORT_DEFAULT: u16 = 7101;
/// The interval at which a foreground start checks its nodes.
const WATCH_POLL: Duration = Duration::from_millis(200);

/// The time for which the command waits for a restore, which continues afterward.
const RESTORE_WAIT: Duration = Duration::from_secs(3_600);

#[derive(Debug, Args)]
#[command(after_help = "\
Starts real quorate-node processes on 127.0.0.1 and waits until they have formed a cluster. The client port of node N \
is base port + N - 1; its peer port is 100 higher. The quorate-node binary is looked up in $QUORATE_NODE_BIN, next to \
this binary, and in $PATH. A stopped cluster restarts with the same ports and data, except for nodes that were \
removed. To create a new cluster, stop the old one and delete its directory.

By default, other users of this machine can access the cluster. With --secure, it uses TLS and requires \
authentication. You become its administrator, with the name in $USER. Your credentials are saved in the context \
`local` (local-PORT with a different base port), which becomes the current context, so later commands need no extra \
flags. The cluster still requires authentication after a restart.

Without --detach, Ctrl-C stops the nodes.

Examples:
  quorate local start
  quorate local start --secure --detach
  quorate local start --nodes 5 --dir /tmp/five --base-port 8101 --detach")]
pub(crate) struct StartArgs {
    /// The number of nodes [default: 3, or that of the stopped cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=i64::from(ports::NODES_MAX)))]
    nodes: Option<u16>,
    /// The client port of node 1 [default: 7101, or that of the stopped cluster]
    #[arg(long, value_name = "PORT")]
    base_port: Option<NonZeroU16>,
    #[command(flatten)]
    dir: DirArg,
    /// Return once the cluster has formed, and leave the nodes running
    #[arg(long)]
    detach: bool,
    /// Enable TLS and require authentication, to keep out other users of this machine
    #[arg(long)]
    secure: bool,
    /// Back up the cluster continuously to this directory or s3:// URL
    #[arg(long, value_name = "URL", value_parser = location)]
    archive: Option<String>,
    /// Restore a new cluster from this archive, by default from its newest point
    #[arg(long, value_name = "URL", value_parser = location)]
    restore_from: Option<String>,
    /// The time up to which it is restored, such as 2027-01-31T12:00 or @-2h
    #[arg(long, value_name = "TIME", requires = "restore_from")]
    restore_to: Option<String>,
    /// The hash of the point to restore, instead of a time
    #[arg(long, value_name = "HASH", requires = "restore_from", conflicts_with = "restore_to")]
    restore_point: Option<String>,
    /// Show what would be restored, and start nothing
    #[arg(long, requires = "restore_from")]
    dry_run: bool,
}

#[derive(Serialize)]
struct StartedView {
    dir: String,
    server: String,
    nodes: Vec<u16>,
    /// The URL of the web console on the first node.
    console: Option<String>,
    /// Omitted for a cluster without authentication.
    #[serde(flatten)]
    owner: Option<OwnerView>,
    #[serde(skip)]
    detached: bool,
}

/// The context and login of the owner of a cluster that requires authentication.
#[derive(Serialize)]
struct OwnerView {
    context: String,
    login: String,
}

pub(crate) async fn run(context: &Context, args: StartArgs) -> Result<(), Failure> {
    let context = context.with_timeout_default(wait::START_TIMEOUT_DEFAULT);
    let dir = args.dir.resolve()?;
    let program = binary::find()?;
    let plan = plan_restore(&program, &args).await?;
    if args.dry_run {
        return context.show(&archive::PlanView::from(&plan.ok_or_else(offline::older_node)?));
    }
    let context = context.renewed();
    let lock = dir.lock(context.deadline()).await?;
    let is_new = dir.load()?.is_none();
    let mut cluster = cluster(&dir, &args)?;
    if args.restore_from.is_some() && cluster.nodes.iter().any(|node| node.standing.id.is_some()) {
        return Err(Failure::message(format!(
            "{} already contains a cluster, restore into another --dir",
            dir.path().display()
        )));
    }
    cluster.archive = args.archive.clone().or(cluster.archive);
    if args.restore_from.is_some() {
        cluster.restore_from = args.restore_from.clone();
        cluster.restore_to = args.restore_to.clone();
        cluster.restore_point = args.restore_point.clone();
    }
    let all_ports: Vec<_> = cluster.members().map(|node| node.ports()).collect();
    ports::ensure_free(&all_ports)?;
    let name = if args.secure { Some(secure::prepare(&dir, &cluster)?) } else { cluster.context.clone() };
    if is_new
        && let Some(name) = &name
        && spawn::supports_cluster_secret(&program, &cluster)
    {
        secure::bootstrap_secured(&dir, &mut cluster, name)?;
    }

    if let Some(plan) = plan {
        note(&format!("restoring the point of {}", moment::format(plan.time_ms)));
    }
    let mut started = Vec::new();
    let formed = tokio::select! {
            formed = async {
        form(&context, &program, &dir, &mut cluster, &mut started).await?;
        let owner = match &name {
            Some(name) => Some(close(&context, &dir, &mut cluster, name, args.secure).await?),
            None => None,
        };
        if args.archive.is_some() {
            let client = secure::administrator(&cluster, context.timeout()).await?;
            archive::enable(&context, &client, None, None).await?;
        }
        Ok(owner)
    } => formed,
            interrupted = interrupted() => {
                interrupted.and_then(|()| Err(Failure::message("interrupted before the cluster had formed, its nodes \
                     were stopped")))
            }
        };
    let owner = match formed {
        Ok(owner) => owner,
        Err(failure) => {
            let processes: Vec<_> = started.iter().map(|started| started.process.clone()).collect();
            // Report why the start failed, not a failure of the clean-up.
            let _ = wait::stop(&processes, wait::STOP_GRACE).await;
            return Err(failure);
        }
    };
    drop(lock);
    if args.restore_from.is_some()
        && let Err(failure) = wait_for_restore(&context, &dir, &cluster).await
    {
        if args.detach {
            return Err(Failure::message(format!("{failure}; the nodes keep running")));
        }
        warn(&failure.to_string());
    }
    match &cluster.context {
        Some(name) if args.secure => secure::warn_of_variables(name),
        None if is_new => secure::warn_of_former(&cluster),
        _ => {}
    }
    let servers: Vec<_> = cluster.client_addresses().iter().map(ToString::to_string).collect();
    let scheme = if owner.is_some() { "https" } else { "http" };
    context.show(&StartedView {
        dir: dir.path().display().to_string(),
        server: servers.join(","),
        nodes: cluster.members().map(|node| node.number).collect(),
        console: cluster.members().next().map(|node| format!("{scheme}://{}/console", node.http_address())),
        owner,
        detached: args.detach,
    })?;
    if args.detach { Ok(()) } else { stay(&dir, started).await }
}

/// Prints the warnings of the restore, if there is one and the node's build can plan it.
async fn plan_restore(program: &std::path::Path, args: &StartArgs) -> Result<Option<RestorePlan>, Failure> {
    if args.restore_from.is_none() {
        return Ok(None);
    }
    let flags = [("from", &args.restore_from), ("to", &args.restore_to), ("point", &args.restore_point)];
    let flags: Vec<_> =
        flags.into_iter().filter_map(|(flag, value)| Some(format!("--restore-{flag}={}", value.as_ref()?))).collect();
    let plan: Option<RestorePlan> = offline::try_report(program, &flags, &["plan"]).await?;
    plan.iter().flat_map(|plan| &plan.warnings).for_each(|warning| warn(warning));
    Ok(plan)
}

async fn wait_for_restore(context: &Context, dir: &LocalDir, cluster: &LocalCluster) -> Result<(), Failure> {
    let client = secure::administrator(cluster, context.timeout()).await?;
    if cluster.context.is_none() && !client.security().await?.is_open {
        let dir_flag = dir.flag();
        note(&format!(
            "to log in to the restored cluster, run `quorate local stop{dir_flag}` and `quorate local start{dir_flag} \
             --secure --detach`"
        ));
    }
    tokio::select! {
        restored = archive::wait_for_restores(context, &client, None, RESTORE_WAIT) => restored,
        _ = interrupted() => Err(Failure::message("stopped waiting for the restore, see `quorate archive status`")),
    }
}

/// The nodes run in other directories.
fn location(url: &str) -> std::io::Result<String> {
    Ok(if url.contains("://") { url.to_owned() } else { std::path::absolute(url)?.display().to_string() })
}

/// The stopped cluster in this directory if it fits the arguments, or a new one if there is none.
fn cluster(dir: &LocalDir, args: &StartArgs) -> Result<LocalCluster, Failure> {
    let Some(cluster) = dir.load()? else {
        let base_port = match args.base_port {
            Some(port) => port,
            None => NonZeroU16::new(BASE_PORT_DEFAULT).unwrap_or(NonZeroU16::MAX),
        };
        let ports = ports::assign(base_port, args.nodes.unwrap_or(NODES_DEFAULT))?;
        return Ok(LocalCluster::new(dir, base_port, &ports));
    };
    let place = dir.path().display();
    let running = cluster.running().len();
    let members = cluster.members().count();
    if running > 0 {
        return Err(Failure::message(format!(
            "the local cluster in {place} is already running ({running} of {}), see `quorate local \
             status{dir_flag}`, or stop it with `quorate local stop{dir_flag}`",
            count(members as u64, "node"),
            dir_flag = dir.flag()
        )));
    }
    let nodes_differ = args.nodes.is_some_and(|nodes| usize::from(nodes) != members);
    if nodes_differ || args.base_port.is_some_and(|port| port != cluster.base_port) {
        return Err(Failure::message(format!(
            "{place} contains a cluster of {} at base port {}, start it with those settings, delete the directory or \
             use another --dir",
            count(members as u64, "node"),
            cluster.base_port
        )));
    }
    Ok(cluster)
}

async fn form(
    context: &Context,
    program: &std::path::Path,
    dir: &LocalDir,
    cluster: &mut LocalCluster,
    started: &mut Vec<Started>,
) -> Result<(), Failure> {
    for number in cluster.members().map(|node| node.number).collect::<Vec<_>>() {
        started.push(spawn::start(program, dir, cluster, number)?);
    }
    wait::until_formed(dir, cluster, started, context.deadline()).await
}

/// Enables authentication, or verifies that the owner can still log in.
async fn close(
    context: &Context,
    dir: &LocalDir,
    cluster: &mut LocalCluster,
    name: &Name,
    is_asked: bool,
) -> Result<OwnerView, Failure> {
    let closing = secure::close(cluster, name, is_asked, context.timeout());
    let login = context.within("enabling authentication", closing).await?;
    cluster.context = Some(name.clone());
    dir.save(cluster)?;
    secure::forget_secret(dir, cluster);
    Ok(OwnerView { context: name.to_string(), login: login.to_string() })
}

/// Waits for Ctrl-C and then stops the nodes. Returns early if another command has stopped all of them.
async fn stay(dir: &LocalDir, mut started: Vec<Started>) -> Result<(), Failure> {
    let stopped = tokio::select! {
        stopped = watch(dir, &mut started) => stopped,
        interrupted = interrupted() => interrupted,
    };
    // Includes nodes that another command has restarted in the meantime.
    let cluster = dir.load_existing()?;
    let processes = cluster.running();
    if !processes.is_empty() {
        note(&format!("stopping {}", count(processes.len() as u64, "node")));
        wait::stop(&processes, wait::STOP_GRACE).await?;
        secure::note_stopped(dir, &cluster);
    }
    stopped
}

/// Reports nodes that exit, and returns once none is running.
async fn watch(dir: &LocalDir, started: &mut Vec<Started>) -> Result<(), Failure> {
    loop {
        tokio::time::sleep(WATCH_POLL).await;
        for node in started.iter_mut() {
            // `try_wait` also reaps an exited node, which would otherwise stay a zombie until this process exits.
            if let Ok(Some(status)) = node.child.try_wait() {
                note(&format!("node {} (process {}) exited, {status}", node.number, node.process.pid));
            }
        }
        started.retain(|node| node.process.is_running());
        // During `quorate local restart` no node may run for a moment. That command holds the lock, so wait for it.
        if started.is_empty() && dir.load_existing()?.running().is_empty() {
            let _lock = dir.lock(tokio::time::Instant::now() + wait::START_TIMEOUT_DEFAULT).await?;
            if dir.load_existing()?.running().is_empty() {
                note("all nodes have exited");
                return Ok(());
            }
        }
    }
}

impl View for StartedView {
    fn text(&self) -> String {
        let nodes = count(self.nodes.len() as u64, "node");
        let stop = match self.detached {
            true => format!("stop it with `quorate local stop --dir {}`", crate::output::shell_quoted(&self.dir)),
            false => format!("its files are in {}; press Ctrl-C to stop it", self.dir),
        };
        let console = self.console.as_ref().map_or_else(String::new, |url| format!("the console is at {url}\n"));
        match &self.owner {
            Some(OwnerView { context, login }) => {
                format!(
                    "a cluster of {nodes} is up at {}: the context {context} logs in as {login}\n{console}{stop}",
                    self.server
                )
            }
            None => format!("a cluster of {nodes} is up: --server {}\n{console}{stop}", self.server),
        }
    }
}
