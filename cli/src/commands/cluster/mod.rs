//! `quorate cluster …`

mod healing;
pub(crate) mod health;
mod info;
mod rebalance;
mod tasks;

use clap::Subcommand;

use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the cluster ID, the metadata leader, and the number of nodes, topics and partitions
    Info(info::InfoArgs),
    /// Check the health of the cluster; exit code 1 if it is unhealthy
    Health(health::HealthArgs),
    /// Show, pause or resume self-healing
    Healing(healing::HealingArgs),
    /// Reassign replicas to distribute them evenly across nodes
    Rebalance(rebalance::RebalanceArgs),
    /// Show operations in progress: replica reassignments and node removals
    Tasks(tasks::TasksArgs),
}

pub(crate) async fn run(context: &Context, command: ClusterCommand) -> Result<(), Failure> {
    match command {
        ClusterCommand::Info(_) => info::run(context).await,
        ClusterCommand::Health(args) => health::run(context, args).await,
        ClusterCommand::Healing(args) => healing::run(context, args).await,
        ClusterCommand::Rebalance(args) => rebalance::run(context, args).await,
        ClusterCommand::Tasks(args) => tasks::run(context, args).await,
    }
}
