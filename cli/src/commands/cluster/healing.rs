//! `quorate cluster healing`

use std::time::Duration;

use clap::{Args, Subcommand};
use quorate::{Client, ErrorCode, HealingRequest, HealingStatus};
use quorate_cluster_config::visible;
use serde::Serialize;

use crate::args;
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

#[derive(Debug, Args)]
#[command(after_help = "\
The cluster moves leadership away from unfit nodes, rebuilds the replicas of failed nodes after healing.rebuild_after, and admits \
nodes with corrupt data under new IDs. A pause holds the last two. For the maintenance of one node, use `quorate node drain`.

Examples:
  quorate cluster healing status
  quorate cluster healing pause --for 4h")]
pub(crate) struct HealingArgs {
    #[command(subcommand)]
    command: HealingCommand,
}

#[derive(Debug, Subcommand)]
enum HealingCommand {
    /// Show the nodes that are not fit, and what the cluster does about them
    #[command(after_help = "Examples:\n  quorate cluster healing status --output json")]
    Status,
    /// Start no rebuilds and admit no damaged nodes for a while
    #[command(after_help = "Examples:\n  quorate cluster healing pause --for 4h")]
    Pause {
        /// The time after which healing resumes automatically
        #[arg(long = "for", value_name = "DURATION", default_value = "24h", value_parser = args::duration)]
        duration: Duration,
    },
    /// End the pause
    #[command(after_help = "Examples:\n  quorate cluster healing resume")]
    Resume,
}

#[derive(Default, Serialize)]
pub(crate) struct HealingView {
    paused_for_seconds: Option<u64>,
    nodes: Vec<NodeView>,
}

#[derive(Serialize)]
struct NodeView {
    node: u64,
    fitness: String,
    cause: String,
    duration_seconds: u64,
    action: Option<String>,
}

pub(crate) async fn run(context: &Context, args: HealingArgs) -> Result<(), Failure> {
    let request = match args.command {
        HealingCommand::Status => HealingRequest::Status,
        HealingCommand::Pause { duration } => HealingRequest::Pause(duration),
        HealingCommand::Resume => HealingRequest::Resume,
    };
    let client = context.connect().await?;
    context.show(&HealingView::new(context.within("managing self-healing", client.healing(request)).await?))
}

impl HealingView {
    fn new(status: HealingStatus) -> Self {
        let nodes = status.nodes.into_iter().map(|of| NodeView {
            node: of.node.0,
            fitness: of.fitness,
            cause: of.cause,
            duration_seconds: of.duration.as_secs(),
            action: of.action,
        });
        Self { paused_for_seconds: status.paused_for.map(|left| left.as_secs()), nodes: nodes.collect() }
    }

    /// Fetches the status for another command. It is empty if the node is too old for it, or the user may not see it.
    pub(crate) async fn if_available(context: &Context, client: &Client) -> Result<Self, Failure> {
        let ask = async {
            match client.healing(HealingRequest::Status).await {
                Err(error)
                    if matches!(
                        error.code(),
                        Some(ErrorCode::NotUpgraded | ErrorCode::NotAuthorized | ErrorCode::NotAuthenticated)
                    ) =>
                {
                    Ok(Self::default())
                }
                status => status.map(Self::new),
            }
        };
        context.within("fetching the status of self-healing", ask).await
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.paused_for_seconds.is_none() && self.nodes.is_empty()
    }
}

impl View for HealingView {
    fn text(&self) -> String {
        let time = |seconds| humantime::format_duration(Duration::from_secs(seconds));
        let mut lines =
            Vec::from_iter(self.paused_for_seconds.map(|left| format!("healing is paused for another {}", time(left))));
        for NodeView { node, fitness, cause, duration_seconds, action } in &self.nodes {
            let colon = if cause.is_empty() { "" } else { ": " };
            lines.push(format!("node {node} has been {fitness} for {}{colon}{cause}", time(*duration_seconds)));
            lines.extend(action.iter().map(|action| format!("  {action}")));
        }
        let lines: Vec<_> = lines.iter().map(|line| visible(line, "")).collect();
        if lines.is_empty() { "all nodes are fit".to_owned() } else { lines.join("\n") }
    }
}
