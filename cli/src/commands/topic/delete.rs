//! `quorate topic delete`

use clap::Args;
use quorate::{Client, TopicName};
use quorate_views::TopicDeletedView;

use crate::args::TopicArg;
use crate::confirm;
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  quorate topic delete orders --yes")]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

pub(crate) async fn run(context: &Context, args: DeleteArgs) -> Result<(), Failure> {
    let name = args.topic.topic;
    let not_done = format!("topic {name} was not deleted");
    if !args.yes {
        confirm::ask(&format!("Delete topic {name} and all of its records?"), &not_done)?;
    }
    let client = context.renewed().connect().await?;
    back_up(&client, &name, args.yes, &not_done).await?;
    context.renewed().within("deleting the topic", client.delete_topic(&name)).await?;
    context.show(&TopicDeletedView { deleted: name.to_string() })
}

/// Warns, and asks again, if a restore may not be able to undo a deletion.
pub(super) async fn back_up(client: &Client, name: &TopicName, yes: bool, not_done: &str) -> Result<(), Failure> {
    // The deletion reports a refusal, unless the node only runs an older build.
    if let Ok(true) | Err(quorate::Error::Refused { .. }) = client.back_up_before_deletion(name).await {
        return Ok(());
    }
    warn(&format!(
        "the backup may lack records of topic {name}, so a restore may not bring them back; see `quorate archive \
         status`"
    ));
    if yes { Ok(()) } else { confirm::ask("Delete them anyway?", not_done) }
}

impl View for TopicDeletedView {
    fn text(&self) -> String {
        format!("deleted topic {}", self.deleted)
    }
}
