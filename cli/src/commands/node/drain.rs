//! `quorate node drain` and `quorate node undrain`

use std::time::{Duration, Instant};

use clap::Args;
use quorate::{Client, NodeId};
use quorate_views::DrainedView;

use crate::args;
use crate::context::Context;
use crate::error::{Failure, note};
use crate::output::{View, count};

/// The interval for checking how many partitions the node still leads.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Debug, Args)]
#[command(after_help = "\
Prepares a node for maintenance. The node transfers all leadership to other nodes and does not become a leader again \
until it is undrained, even after a restart. Its replicas remain as followers, and producers and consumers keep \
running. The command waits until all leadership is transferred. If the command is interrupted, draining continues in \
the background.

Examples:
  quorate node drain 2
  quorate node drain 2 --wait 0s && quorate node list")]
pub(crate) struct DrainArgs {
    /// The node ID; see `quorate node list`
    #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
    /// How long to wait for the leadership transfers; 0s to return immediately
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "60s")]
    wait: Duration,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Within seconds, leadership is rebalanced so that all nodes lead the same number of partitions.

Example:
  quorate node undrain 2")]
pub(crate) struct UndrainArgs {
    /// The node ID; see `quorate node list`
    #[arg(value_name = "NODE", value_parser = clap::value_parser!(u64).range(1..))]
    node: u64,
}

pub(crate) async fn drain(context: &Context, args: DrainArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let node = NodeId(args.node);
    context.within("draining the node", client.drain_node(node, true)).await?;
    let leads = wait_until_it_leads_nothing(&context.renewed(), &client, node, args.wait).await?;
    if leads > 0 && !args.wait.is_zero() {
        return Err(Failure::message(format!(
            "node {node} still leads {leads} Raft groups after {}, because none of their other replicas is caught up; \
             draining continues, check `quorate node list`",
            humantime::format_duration(args.wait)
        )));
    }
    context.show(&DrainedView { node: args.node, drained: true, leads })
}

pub(crate) async fn undrain(context: &Context, args: UndrainArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let node = NodeId(args.node);
    context.within("undraining the node", client.drain_node(node, false)).await?;
    let leads = led_by(&context.renewed(), &client, node).await?;
    context.show(&DrainedView { node: args.node, drained: false, leads })
}

async fn wait_until_it_leads_nothing(
    context: &Context,
    client: &Client,
    node: NodeId,
    wait: Duration,
) -> Result<u32, Failure> {
    let until = Instant::now() + wait;
    let mut last = None;
    loop {
        let leads = led_by(context, client, node).await?;
        if leads == 0 || Instant::now() + POLL_INTERVAL >= until {
            return Ok(leads);
        }
        if last.replace(leads) != Some(leads) {
            note(&format!("node {node} leads {}", count(leads.into(), "Raft group")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns the last known number of partitions that a node leads. The metadata group counts as one more.
async fn led_by(context: &Context, client: &Client, node: NodeId) -> Result<u32, Failure> {
    let info = context.renewed().within("fetching the nodes", client.cluster_info()).await?;
    Ok(DrainedView::new(&info, node, true).leads)
}

impl View for DrainedView {
    fn text(&self) -> String {
        let Self { node, leads, .. } = self;
        match (self.drained, leads) {
            (true, 0) => format!("node {node} is drained and will not be a leader until it is undrained"),
            (true, leads) => {
                format!("node {node} is draining; it still leads {}", count((*leads).into(), "Raft group"))
            }
            (false, _) => format!("node {node} is eligible for leadership again"),
        }
    }
}
