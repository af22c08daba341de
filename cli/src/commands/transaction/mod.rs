//! `quorate transaction …`

mod abort;
mod describe;
mod list;

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use clap::{Args, Subcommand};
use quorate::{Client, TransactionInfo, TransactionalId};
use quorate_views::TransactionView;

use crate::context::Context;
use crate::error::Failure;
use crate::output::milliseconds;

/// The transactional id that a command works on.
#[derive(Clone, Debug, Args)]
struct IdArg {
    /// The transactional id; put -- before one that starts with a dash
    #[arg(value_name = "ID")]
    id: TransactionalId,
}

#[derive(Debug, Subcommand)]
pub(crate) enum TransactionCommand {
    /// List the unfinished transactions
    List(list::ListArgs),
    /// Show a transaction and the partitions that it holds back
    Describe(describe::DescribeArgs),
    /// Abort an open transaction
    Abort(abort::AbortArgs),
}

pub(crate) async fn run(context: &Context, command: TransactionCommand) -> Result<(), Failure> {
    match command {
        TransactionCommand::List(args) => list::run(context, args).await,
        TransactionCommand::Describe(args) => describe::run(context, args).await,
        TransactionCommand::Abort(args) => abort::run(context, args).await,
    }
}

async fn find(context: &Context, client: &Client, id: &TransactionalId) -> Result<TransactionInfo, Failure> {
    context.within("fetching the transaction", client.describe_transaction(id.as_str())).await?.ok_or_else(|| {
        Failure::message(format!(
            "transactional id {id} does not exist, list the ids with `quorate transaction list --all`"
        ))
    })
}

fn view(info: &TransactionInfo) -> TransactionView {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    TransactionView::new(info, milliseconds(now).try_into().unwrap_or(i64::MAX))
}

/// Formats a duration, in whole seconds unless it is shorter than one.
fn lasting(ms: u64) -> String {
    let rounded = if ms < 1_000 { ms } else { ms / 1_000 * 1_000 };
    humantime::format_duration(Duration::from_millis(rounded)).to_string()
}
