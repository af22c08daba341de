//! `quorate cluster tasks`

use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use quorate::Tasks;
use quorate_views::TasksView;
use serde::Serialize;

use super::healing::HealingView;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{Columns, View, count};
use crate::progress::follow;

#[derive(Debug, Args)]
#[command(after_help = "\
Shows the background operations of the cluster: replica reassignments, node removals, rebalancing and self-healing. They resume \
automatically after node failures.

Reassignments of topics on which you have no permission are not shown.

Examples:
  quorate cluster tasks --output json
  quorate cluster tasks --watch")]
pub(crate) struct TasksArgs {
    /// Show progress until all tasks have finished
    #[arg(long)]
    watch: bool,
}

pub(crate) async fn run(context: &Context, args: TasksArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    if args.watch {
        let idle = |tasks: &Tasks| tasks.moves.is_empty() && tasks.leaving.is_empty() && !tasks.evening;
        follow(context, &client, Duration::MAX, |tasks, _| idle(tasks)).await?;
    }
    let tasks = context.renewed().within("fetching the tasks", client.tasks()).await?;
    let healing = HealingView::if_available(&context.renewed(), &client).await?;
    context.show(&AllTasks { tasks: TasksView::new(&tasks), healing })
}

#[derive(Serialize)]
struct AllTasks {
    #[serde(flatten)]
    tasks: TasksView,
    #[serde(skip_serializing_if = "HealingView::is_empty")]
    healing: HealingView,
}

impl View for AllTasks {
    fn text(&self) -> String {
        if self.healing.is_empty() {
            self.tasks.text()
        } else {
            format!("{}\n{}", self.healing.text(), self.tasks.text())
        }
    }
}

impl View for TasksView {
    fn text(&self) -> String {
        let mut lines = Vec::new();
        for leaving in &self.leaving {
            let how = if leaving.dead { "is being removed as dead" } else { "is leaving" };
            let replicas = count(leaving.replicas.into(), "replica");
            lines.push(format!("node {} {how}, {replicas} left to move", leaving.node));
        }
        if self.evening {
            let awaited: Vec<String> = self.awaited.iter().map(ToString::to_string).collect();
            let waits = if awaited.is_empty() {
                String::new()
            } else {
                format!(", waiting for node {} to respond, or to have disk space", awaited.join(", "))
            };
            lines.push(format!("rebalancing replicas across nodes{waits}"));
        }
        if self.moves.is_empty() {
            if lines.is_empty() {
                return "no reassignments in progress".to_owned();
            }
            return lines.join("\n");
        }
        let node = |node: Option<u64>| node.map_or_else(|| "-".to_owned(), |node| node.to_string());
        let mut columns =
            Columns::new(&["TOPIC", "PARTITION", "FROM", "TO", "STATE", "DONE", "TOTAL"]).right(&[1, 2, 3, 5, 6]);
        for row in &self.moves {
            columns.row([
                row.topic.clone(),
                row.partition.to_string(),
                node(row.from),
                node(row.to),
                row.state.to_owned(),
                ByteSize(row.bytes_done).to_string(),
                ByteSize(row.bytes_total).to_string(),
            ]);
        }
        lines.push(columns.text());
        lines.join("\n")
    }
}
