//! `quorate bench …`: producer, consumer and disk benchmarks.
//!
//! Repeated runs, medians and ratios are handled by `scripts/bench.sh`.

mod acks;
mod consume;
mod cpu_time;
mod disk;
mod disk_files;
mod follow;
mod keys;
mod latency;
mod load;
mod payload;
mod produce;
mod report;
mod schedule;
mod stamps;
mod topic;

use std::time::Duration;

use clap::Subcommand;
use quorate_cluster_config::UNOPTIMIZED_NOTICE;

use crate::context::Context;
use crate::error::{Failure, warn};

/// A disk under load responds slowly. A benchmark should report that as latency, not fail with a timeout.
const TIMEOUT_DEFAULT: Duration = Duration::from_secs(60);

#[derive(Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Measure produce throughput
    Produce(produce::ProduceArgs),
    /// Measure the throughput of reading a topic from start to end
    Consume(consume::ConsumeArgs),
    /// Measure acknowledgment latency, at a fixed rate or one record at a time
    Latency(latency::LatencyArgs),
    /// Measure end-to-end latency and the CPU cost of an idle consumer
    Follow(follow::FollowArgs),
    /// Measure conditional appends and reads of single keys
    Keys(keys::KeysArgs),
    /// Measure raw disk write and sync performance, without a cluster
    Disk(disk::DiskArgs),
}

pub(crate) async fn run(context: &Context, command: BenchCommand) -> Result<(), Failure> {
    let context = context.with_timeout_default(TIMEOUT_DEFAULT);
    match command {
        BenchCommand::Produce(args) => produce::run(&context, args).await,
        BenchCommand::Consume(args) => consume::run(&context, args).await,
        BenchCommand::Latency(args) => latency::run(&context, args).await,
        BenchCommand::Follow(args) => follow::run(&context, args).await,
        BenchCommand::Keys(args) => keys::run(&context, args).await,
        // The disk's figures do not depend on the build.
        BenchCommand::Disk(args) => return disk::run(&context, args).await,
    }?;
    // Printed last, so that it is seen beside the figures and a failure remains one line.
    if let Some(notice) = UNOPTIMIZED_NOTICE {
        warn(&format!("these figures are from a {notice}"));
    }
    Ok(())
}
