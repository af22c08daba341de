//! `quorate group delete`

use clap::Args;
use quorate_cluster_config::{TopicName, visible};
use quorate_views::{GroupDeletedView, OffsetsDeletedView};

use super::GroupArg;
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, count};

#[derive(Debug, Args)]
#[command(after_help = "\
Deletes the group's committed offsets. Consumers that join the group later start at their configured position. Records \
are not deleted. A group with members cannot be deleted.

With --topic, only the offsets of that topic are deleted, so that it no longer counts as lag. The group may then have \
members, but none that reads the topic.

Examples:
  quorate group delete billing --yes
  quorate group delete billing --topic old-orders")]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    group: GroupArg,
    /// Delete only the committed offsets of this topic
    #[arg(long, value_name = "TOPIC")]
    topic: Option<TopicName>,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(context: &Context, args: DeleteArgs) -> Result<(), Failure> {
    let DeleteArgs { group, topic, yes } = args;
    let group = group.name();
    if let Some(topic) = topic {
        if !yes {
            confirm::ask(
                &format!("Delete the committed offsets of group {group} in topic {topic}?"),
                "no offsets were deleted",
            )?;
        }
        let context = context.renewed();
        let client = context.connect().await?;
        context.within("checking the permissions", super::require_manage(&client, &group)).await?;
        let partitions = context.within("deleting the offsets", client.delete_offsets(&group, &topic)).await?;
        return context.show(&OffsetsDeletedView {
            group: group.as_str().to_owned(),
            topic: topic.to_string(),
            partitions,
        });
    }
    let not_done = format!("group {group} was not deleted");
    if !yes {
        confirm::require_somebody(&not_done)?;
    }
    let client = context.connect().await?;
    context.within("checking the permissions", super::require_manage(&client, &group)).await?;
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

impl View for OffsetsDeletedView {
    fn text(&self) -> String {
        format!(
            "deleted {} of group {} in topic {}",
            count(self.partitions as u64, "offset"),
            visible(&self.group, ""),
            self.topic
        )
    }
}
