//! `quorate transaction abort`

use clap::Args;
use quorate::TransactionState;
use quorate_cluster_config::visible;
use serde::Serialize;

use super::{IdArg, find};
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, count};

#[derive(Debug, Args)]
#[command(after_help = "\
Aborts the open transaction of a transactional id, as its timeout would. Its records and offsets are discarded, and \
readers continue past them. Its producer gets an error. A transaction that is already committing cannot be aborted. \
The exit code is 1 if no transaction is open.

Example:
  quorate transaction abort billing-1 --yes")]
pub(crate) struct AbortArgs {
    #[command(flatten)]
    id: IdArg,
    /// Do not ask for confirmation; required if stdin is not a terminal
    #[arg(long)]
    yes: bool,
}

#[derive(Serialize)]
struct AbortedView {
    aborted: String,
}

pub(super) async fn run(context: &Context, args: AbortArgs) -> Result<(), Failure> {
    let AbortArgs { id: IdArg { id }, yes } = args;
    let not_done = format!("the transaction of {id} was not aborted");
    if !yes {
        confirm::require_somebody(&not_done)?;
    }
    let not_open =
        |state| Failure::message(format!("{id} has no open transaction to abort, its latest one is {state}"));
    let client = context.connect().await?;
    let info = find(context, &client, &id).await?;
    if info.state != TransactionState::Open {
        return Err(not_open(info.state));
    }
    if !yes {
        let partitions = count(info.participant_count.into(), "partition");
        confirm::ask(&format!("Abort the transaction of {id} and discard its records in {partitions}?"), &not_done)?;
    }
    let context = context.renewed();
    if !context.within("aborting the transaction", client.abort_transaction(id.as_str())).await? {
        return Err(not_open(find(&context, &client, &id).await?.state));
    }
    context.show(&AbortedView { aborted: id.as_str().to_owned() })
}

impl View for AbortedView {
    fn text(&self) -> String {
        format!("aborted the transaction of {}", visible(&self.aborted, ""))
    }
}
