//! `quorate group …`

mod delete;
mod describe;
mod list;
mod reset;

use clap::{Args, Subcommand};
use quorate::Name;

use crate::context::Context;
use crate::error::Failure;
use crate::output::shell_quoted;

/// The consumer group that a command works on.
#[derive(Clone, Debug, Args)]
pub(crate) struct GroupArg {
    /// The consumer group; put -- before a name that starts with a dash
    #[arg(value_name = "GROUP", value_parser = Name::parse_group)]
    group: Name,
}

/// Returns a group as the last argument of a recommended command.
pub(super) fn last_argument(group: &Name) -> String {
    let end_of_options = if group.as_str().starts_with('-') { "-- " } else { "" };
    format!("{end_of_options}{}", shell_quoted(group.as_str()))
}

#[derive(Debug, Subcommand)]
pub(crate) enum GroupCommand {
    /// List the consumer groups
    List(list::ListArgs),
    /// Show a group's members, offsets and lag
    Describe(describe::DescribeArgs),
    /// Reset a group's committed offsets
    Reset(reset::ResetArgs),
    /// Delete a group, or its committed offsets in one topic
    Delete(delete::DeleteArgs),
}

pub(crate) async fn run(context: &Context, command: GroupCommand) -> Result<(), Failure> {
    match command {
        GroupCommand::List(_) => list::run(context).await,
        GroupCommand::Describe(args) => describe::run(context, args).await,
        GroupCommand::Reset(args) => reset::run(context, args).await,
        GroupCommand::Delete(args) => delete::run(context, args).await,
    }
}
