//! `quorate node remove`

use std::time::Duration;

use clap::Args;
use quorate::{Departure, NodeId};
use quorate_views::{KeptView, RemovedView};
use tokio::time::timeout;

use crate::args;
use crate::context::Context;
use crate::error::{Failure, note};
use crate::output::{View, count};
use crate::progress::{follow, unfinished};

/// The timeout for checking whether the cluster has a built-in CA. Without a response, the note about it is omitted.
const AUTHORITY_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
#[command(after_help = "\
The node transfers its leadership, its replicas are reassigned to the other nodes, and it leaves the metadata group. \
The cluster then unregisters the node, which shuts down automatically; its data directory can be deleted. Producers \
and consumers keep running. The command waits until the node is removed. If the command is interrupted, the removal \
continues in the background; --cancel stops it.

Use --dead only for a node that is permanently lost; a node that is started again catches up automatically. Its \
replicas are rebuilt from the remaining ones, and records that exist only on it are lost. If the node comes back, the \
cluster ignores it.

The command fails if fewer nodes would remain than the replication factor of a topic.

Examples:
  quorate node remove 2
  quorate node remove 3 --dead
  quorate node remove 2 --cancel")]
pub(crate) struct RemoveArgs {
    /// The node ID; see `quorate node list`
    #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    /// Remove a node that is permanently lost
    #[arg(long)]
    dead: bool,
    /// Cancel the removal; replicas that were already reassigned do not move back
    #[arg(long, conflicts_with_all = ["dead", "wait"])]
    cancel: bool,
    /// How long to wait until the node is removed; 0s to return immediately
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "1h")]
    wait: Duration,
}

pub(crate) async fn run(context: &Context, args: RemoveArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let node = NodeId(args.node);
    let departure = match (args.cancel, args.dead) {
        (true, _) => None,
        (false, true) => Some(Departure::Dead),
        (false, false) => Some(Departure::Serving),
    };
    context.within("removing the node", client.remove_node(node, departure)).await?;
    if args.cancel {
        return context.show(&KeptView { node: args.node, kept: true });
    }
    let gone = follow(context, &client, args.wait, |_, info| info.nodes.iter().all(|info| info.id != node)).await?;
    if !gone.done && !args.wait.is_zero() {
        return Err(unfinished(&format!("the removal of node {node}"), args.wait, gone));
    }
    if matches!(timeout(AUTHORITY_WAIT, client.certificate_authority()).await, Ok(Ok(_))) {
        note(
            "The node's disk contains the private key of the cluster's CA. If you do not trust that machine, run \
             `quorate tls rotate-ca`.",
        );
    }
    context.show(&RemovedView { node: args.node, removed: gone.done, left: gone.left })
}

impl View for RemovedView {
    fn text(&self) -> String {
        match self.removed {
            true => format!("node {} was removed from the cluster, and its data can be deleted", self.node),
            false => format!("node {} is leaving, {} moving", self.node, count(self.left as u64, "replica")),
        }
    }
}

impl View for KeptView {
    fn text(&self) -> String {
        format!("node {} remains in the cluster", self.node)
    }
}
