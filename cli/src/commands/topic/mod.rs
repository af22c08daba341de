//! `quorate topic …`

mod alter;
mod archive_options;
mod compact;
mod create;
mod delete;
mod describe;
mod key_index;
mod list;
mod options;
mod recover;
mod restore;
mod trim;

use clap::Subcommand;

pub(super) use self::options::assignment;
use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum TopicCommand {
    /// Create a topic
    Create(create::CreateArgs),
    /// Change a topic's settings
    Alter(alter::AlterArgs),
    /// List the topics
    List(list::ListArgs),
    /// Show a topic's partitions and replicas
    Describe(describe::DescribeArgs),
    /// Compact a topic now, for example to erase deleted values
    Compact(compact::CompactArgs),
    /// Delete the oldest records of a partition
    Trim(trim::TrimArgs),
    /// Recover partitions that have permanently lost their quorum; causes data loss
    Recover(recover::RecoverArgs),
    /// Create a topic from the archive: a deleted one, or one as it was at a time
    Restore(restore::RestoreArgs),
    /// Delete a topic and all of its records
    Delete(delete::DeleteArgs),
}

pub(crate) async fn run(context: &Context, command: TopicCommand) -> Result<(), Failure> {
    match command {
        TopicCommand::Create(args) => create::run(context, args).await,
        TopicCommand::Alter(args) => alter::run(context, args).await,
        TopicCommand::List(args) => list::run(context, args).await,
        TopicCommand::Describe(args) => describe::run(context, args).await,
        TopicCommand::Compact(args) => compact::run(context, args).await,
        TopicCommand::Trim(args) => trim::run(context, args).await,
        TopicCommand::Recover(args) => recover::run(context, args).await,
        TopicCommand::Restore(args) => restore::run(context, args).await,
        TopicCommand::Delete(args) => delete::run(context, args).await,
    }
}
