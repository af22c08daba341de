//! `quorate bench produce`

use std::time::Duration;

use clap::Args;
use quorate_cluster_config::TopicName;

use super::load::{self, Load, Until};
use super::report::{Report, Workload};
use super::topic::{TemporaryTopic, with_topic};
use crate::context::Context;
use crate::error::Failure;

#[derive(Debug, Args)]
#[command(after_help = "\
Sends as fast as acknowledgments allow. Elapsed time is measured from the first send to the last acknowledgment. \
Latency is measured from the call that sends a record to its acknowledgment, including any wait for buffer space. \
Every acknowledged record is on stable storage on a majority of its replicas.

Examples:
  quorate bench produce
  quorate bench produce --partitions 1 --seconds 10
  quorate bench produce --partitions 8 --messages 1000000 --size 100 --output json")]
pub(crate) struct ProduceArgs {
    /// Append to this existing topic [default: a temporary topic, deleted afterward]
    #[arg(long, value_name = "NAME", conflicts_with = "fresh")]
    topic: Option<TopicName>,
    #[command(flatten)]
    fresh: TemporaryTopic,
    /// Total number of messages to send
    #[arg(long, value_name = "N", default_value_t = 400_000, value_parser = clap::value_parser!(u64).range(1..))]
    messages: u64,
    /// Send for this many seconds instead of a fixed number of messages
    #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    #[arg(conflicts_with = "messages")]
    seconds: Option<u64>,
    #[command(flatten)]
    load: Load,
}

pub(crate) async fn run(context: &Context, args: ProduceArgs) -> Result<(), Failure> {
    let until = match args.seconds {
        Some(seconds) => Until::Time(Duration::from_secs(seconds)),
        None => Until::Messages(args.messages),
    };
    let client = context.connect().await?;
    let report = with_topic(context, &client, args.topic.as_ref(), &args.fresh, async |info| {
        let produced = load::produce(context, &client, info, until, &args.load).await?;
        let workload = Workload {
            name: "produce",
            messages: produced.messages,
            bytes: produced.bytes,
            partitions: info.config.partitions,
            replicas: info.config.replication_factor,
        };
        Ok(Report::new(workload, produced.took, Some(&produced.latencies)))
    });
    context.show(&report.await?)
}
