//! `quorate cluster rebalance`

use std::time::Duration;

use clap::Args;
use quorate_views::{CancelledView, RebalanceView};

use crate::args;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, count};
use crate::progress::{follow, unfinished};

#[derive(Debug, Args)]
#[command(after_help = "\
Reassigns as few replicas as possible so that all nodes hold the same number and the replicas of each partition span \
as many racks as possible. Producers and consumers keep running; reassignments are throttled to \
`raft.catch_up_bytes_per_second`. The rebalance moves no replicas while any node is unresponsive, and fills no disk \
beyond 80%. If the command is \
interrupted, the rebalance continues in the background; `quorate cluster tasks` shows its progress. \
Partitions that `kafka-reassign-partitions` has pinned to specific nodes are unpinned, and may move too.

Examples:
  quorate cluster rebalance
  quorate cluster rebalance --wait 0s
  quorate cluster rebalance --cancel")]
pub(crate) struct RebalanceArgs {
    /// How long to wait for all reassignments to finish; 0s to return immediately
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "1h")]
    wait: Duration,
    /// Stop the rebalance, and roll back reassignments whose new replica is not yet a voter
    #[arg(long, conflicts_with = "wait")]
    cancel: bool,
}

pub(crate) async fn run(context: &Context, args: RebalanceArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    if args.cancel {
        let cancelled = context.within("canceling the reassignments", client.cancel_moves()).await?;
        return context.show(&CancelledView { cancelled });
    }
    context.within("starting the rebalance", client.rebalance()).await?;
    let followed = follow(context, &client, args.wait, |tasks, _| !tasks.evening && tasks.moves.is_empty()).await?;
    if !followed.done && !args.wait.is_zero() {
        return Err(unfinished("rebalancing", args.wait, followed));
    }
    context.show(&RebalanceView { moved: followed.moved, left: followed.left, done: followed.done })
}

impl View for RebalanceView {
    fn text(&self) -> String {
        let left = count(self.left as u64, "replica");
        match (self.done, self.moved) {
            (false, _) => format!("rebalance in progress, {left} moving"),
            (true, 0) => "no replicas to move".to_owned(),
            (true, moved) => format!("moved {}", count(moved as u64, "replica")),
        }
    }
}

impl View for CancelledView {
    fn text(&self) -> String {
        format!("canceled {}", count(self.cancelled as u64, "reassignment"))
    }
}
