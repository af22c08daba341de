//! `quorate transaction list`

use clap::Args;
use quorate_views::TransactionView;
use serde::Serialize;

use super::{lasting, view};
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, or_dash};

#[derive(Debug, Args)]
#[command(after_help = "\
Lists the transactions that are open, committing or aborting, oldest first. Readers of committed records wait for \
them. A transaction that is still open after its timeout is aborted.

Examples:
  quorate transaction list
  quorate transaction list --output json | jq -r '.[] | select(.age_ms > 60000).id'")]
pub(crate) struct ListArgs {
    /// Also list the transactional ids without an unfinished transaction
    #[arg(long)]
    all: bool,
}

#[derive(Serialize)]
#[serde(transparent)]
struct TransactionsView {
    transactions: Vec<TransactionView>,
}

pub(super) async fn run(context: &Context, args: ListArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let listing = async { if args.all { client.transactions().await } else { client.unfinished_transactions().await } };
    let mut found = context.within("fetching the transactions", listing).await?;
    found.sort_by_cached_key(|info| (info.started_at_ms.unwrap_or(i64::MAX), info.id.clone()));
    context.show(&TransactionsView { transactions: found.iter().map(view).collect() })
}

impl View for TransactionsView {
    fn text(&self) -> String {
        let mut columns = Columns::new(&["ID", "STATE", "AGE", "TIMEOUT", "PARTITIONS"]).right(&[2, 3, 4]);
        for transaction in &self.transactions {
            columns.row([
                transaction.id.clone(),
                transaction.state.clone(),
                or_dash(transaction.age_ms.map(lasting)),
                lasting(transaction.timeout_ms),
                transaction.participant_count.to_string(),
            ]);
        }
        columns.text()
    }
}
