//! `quorate local …`

mod add;
mod kill;
mod logs;
mod restart;
mod start;
mod status;
mod stop;

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::context::Context;
use crate::error::Failure;
use crate::local::state::LocalDir;

#[derive(Debug, Subcommand)]
pub(crate) enum LocalCommand {
    /// Start a new or stopped cluster
    Start(start::StartArgs),
    /// Show the nodes and their state
    Status(status::StatusArgs),
    /// Start another node that joins the cluster
    Add(add::AddArgs),
    /// Stop all nodes and keep their data
    Stop(stop::StopArgs),
    /// Kill a node to simulate a crash (kill -9)
    Kill(kill::KillArgs),
    /// Restart a stopped or running node
    Restart(restart::RestartArgs),
    /// Print a node's log
    Logs(logs::LogsArgs),
}

/// The directory that identifies a local cluster.
#[derive(Debug, Args)]
pub(crate) struct DirArg {
    /// The directory of the cluster's files [default: quorate/local in $XDG_STATE_HOME or ~/.local/state]
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,
}

impl DirArg {
    fn resolve(&self) -> Result<LocalDir, Failure> {
        LocalDir::resolve(self.dir.as_deref())
    }
}

pub(crate) async fn run(context: &Context, command: LocalCommand) -> Result<(), Failure> {
    match command {
        LocalCommand::Start(args) => start::run(context, args).await,
        LocalCommand::Status(args) => status::run(context, args).await,
        LocalCommand::Add(args) => add::run(context, args).await,
        LocalCommand::Stop(args) => stop::run(context, args).await,
        LocalCommand::Kill(args) => kill::run(context, args).await,
        LocalCommand::Restart(args) => restart::run(context, args).await,
        LocalCommand::Logs(args) => logs::run(args).await,
    }
}
