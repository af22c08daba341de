//! `quorate topic delete`

use clap::Args;
use quorate_views::TopicDeletedView;

use crate::args::TopicArg;
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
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
    if !args.yes {
        let (question, not_done) =
            (format!("Delete topic {name} and all of its records?"), format!("topic {name} was not deleted"));
        confirm::ask(&question, &not_done)?;
    }
    let context = context.renewed();
    let client = context.connect().await?;
    context.within("deleting the topic", client.delete_topic(&name)).await?;
    context.show(&TopicDeletedView { deleted: name.to_string() })
}

impl View for TopicDeletedView {
    fn text(&self) -> String {
        format!("deleted topic {}", self.deleted)
    }
}
