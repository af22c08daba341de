//! `quorate group …`

mod delete;
mod describe;
mod list;
mod reset;

use clap::{Args, Subcommand};
use quorate::{Client, Grant, GroupRight, Name, NamePattern, PartitionId, TopicId};

use crate::context::Context;
use crate::error::Failure;
use crate::output::shell_quoted;

/// The consumer group that a command works on.
#[derive(Clone, Debug, Args)]
pub(crate) struct GroupArg {
    /// The consumer group; put -- before a name that starts with a dash
    #[arg(value_name = "GROUP", value_parser = Name::parse_group)]
    group: Name,
    #[command(flatten)]
    escapes: GroupEscapes,
}

impl GroupArg {
    fn name(self) -> Name {
        self.escapes.resolve(self.group)
    }
}

/// The notation for NUL, which no argument can contain.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct GroupEscapes {
    /// Read \x00 in the name of the group as a NUL character, and \\ as a backslash
    #[arg(long, requires = "group")]
    escaped_group: bool,
}

impl GroupEscapes {
    pub(super) fn resolve(self, group: Name) -> Name {
        let parts: Vec<_> = group.as_str().split(r"\\").map(|part| part.replace(r"\x00", "\0")).collect();
        Name::parse_group(&parts.join(r"\")).ok().filter(|_| self.escaped_group).unwrap_or(group)
    }
}

/// Returns a group as the last argument of a recommended command.
pub(super) fn last_argument(group: &Name) -> String {
    let end_of_options = if group.as_str().starts_with('-') { "-- " } else { "" };
    if group.as_str().contains('\0') {
        let escaped = group.as_str().replace('\\', r"\\").replace('\0', r"\x00");
        return format!("--escaped-group {end_of_options}{}", shell_quoted(&escaped));
    }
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

/// Has the cluster deny a user who may not manage the group. The lookups before a change would ask only for the
/// permission to read it.
async fn require_manage(client: &Client, group: &Name) -> Result<(), quorate::Error> {
    let wanted = Grant::Groups(GroupRight::Manage, NamePattern::Exactly(group.clone()));
    if client.own_rights().await.is_ok_and(|rights| !rights.hold(&wanted)) {
        let mut denied = client.reset_group(group, &[(PartitionId { topic: TopicId(u64::MAX), index: 0 }, None)]).await;
        if let Err(quorate::Error::Refused { action, .. }) = &mut denied {
            *action = format!("change consumer group {group}");
        }
        return denied;
    }
    Ok(())
}
