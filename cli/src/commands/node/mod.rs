//! `quorate node …`

mod add;
mod drain;
mod invite;
mod list;
mod remove;

use clap::Subcommand;

use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List the registered nodes
    List(list::ListArgs),
    /// Add a node that was started with --standby
    Add(add::AddArgs),
    /// Create a single-use invitation for a new node to join a secured cluster
    Invite(invite::InviteArgs),
    /// Remove a node from the cluster
    Remove(remove::RemoveArgs),
    /// Transfer all leadership away from a node, for maintenance
    Drain(drain::DrainArgs),
    /// Make a drained node eligible for leadership again
    Undrain(drain::UndrainArgs),
}

pub(crate) async fn run(context: &Context, command: NodeCommand) -> Result<(), Failure> {
    match command {
        NodeCommand::List(args) => list::run(context, args).await,
        NodeCommand::Add(args) => add::run(context, args).await,
        NodeCommand::Invite(_) => invite::run(context).await,
        NodeCommand::Remove(args) => remove::run(context, args).await,
        NodeCommand::Drain(args) => drain::drain(context, args).await,
        NodeCommand::Undrain(args) => drain::undrain(context, args).await,
    }
}
