//! `quorate group delete`

use clap::Args;
use quorate_cluster_config::visible;
use quorate_views::GroupDeletedView;

use super::GroupArg;
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
Deletes the group's committed offsets. Consumers that join the group later start at their configured position. Records \
are not deleted. A group with members cannot be deleted.

Example:
  quorate group delete billing --yes")]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    group: GroupArg,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(context: &Context, args: DeleteArgs) -> Result<(), Failure> {
    let DeleteArgs { group: GroupArg { group }, yes } = args;
    let not_done = format!("group {group} was not deleted");
    if !yes {
        confirm::require_somebody(&not_done)?;
    }
    let client = context.connect().await?;
    let info = context.within("fetching the group", client.group(&group)).await?;
    if !yes {
        let question =
            format!("Delete the committed offsets of group {group} for {} partitions?", info.committed.len());
        confirm::ask(&question, &not_done)?;
    }
    let context = context.renewed();
    context.within("deleting the group", client.delete_group(&group)).await?;
    context.show(&GroupDeletedView { group: group.as_str().to_owned() })
}

impl View for GroupDeletedView {
    fn text(&self) -> String {
        format!("deleted group {}", visible(&self.group, ""))
    }
}
