//! `quorate topic create`

use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use quorate_cluster_config::{TopicConfig, limits};
use quorate_views::CreatedView;

use crate::args::{self, Limit, TopicArg};
use crate::context::Context;
use crate::error::{Failure, warn};
use crate::output::{View, count};

#[derive(Debug, Args)]
#[command(after_help = "\
Returns once every partition has a leader.

Records are deleted once they are older than --retention-time, measured from when the leader received them. The oldest \
records are also deleted while a partition is larger than --retention-size. Only whole segments are deleted, and never \
the active one, so a partition may exceed these limits; smaller segments make retention more precise.

Examples:
  quorate topic create orders --partitions 4 --replication-factor 3
  quorate topic create audit --retention-time unlimited --retention-size 500GiB
  quorate topic create metrics --retention-time 36h --retention-size unlimited --segment-size 64MiB")]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The number of partitions
    #[arg(long, value_name = "N", default_value_t = limits::PARTITIONS_PER_TOPIC_DEFAULT)]
    partitions: u32,
    /// The number of replicas of each partition; 3 tolerates the loss of one node, 5 of two
    #[arg(long, value_name = "N", default_value_t = limits::REPLICATION_FACTOR_DEFAULT)]
    replication_factor: u32,
    /// The size at which a new segment file is started
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "256MiB")]
    segment_size: ByteSize,
    /// How long records are retained
    #[arg(long, value_name = "DURATION|unlimited", value_parser = args::duration_limit, default_value = "7d")]
    retention_time: Limit<Duration>,
    /// How much data each replica of a partition retains
    #[arg(long, value_name = "SIZE|unlimited", value_parser = args::size_limit, default_value = "10GiB")]
    retention_size: Limit<ByteSize>,
}

pub(crate) async fn run(context: &Context, args: CreateArgs) -> Result<(), Failure> {
    let config = args.config();
    config.validate().map_err(|error| Failure::Usage(format!("cannot create topic {}, {error}", args.topic.topic)))?;
    if config.replication_factor == 2 {
        warn(
            "a replication factor of 2 tolerates no failure: \
             a write needs a majority, and the majority of 2 is 2; use 3",
        );
    }
    let client = context.connect().await?;
    let name = args.topic.topic;
    let info = context.within("creating the topic", client.create_topic(&name, config)).await?;
    let created = CreatedView::new(&info);
    if created.leaderless_partitions > 0 {
        let leaderless = count(created.leaderless_partitions as u64, "partition");
        warn(&format!("topic {name} was created, but has {leaderless} without a leader"));
    }
    context.show(&created)
}

impl CreateArgs {
    fn config(&self) -> TopicConfig {
        TopicConfig {
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            segment_bytes: self.segment_size.as_u64(),
            retention_time: self.retention_time.0,
            retention_bytes: self.retention_size.0.map(|size| size.as_u64()),
        }
    }
}

impl View for CreatedView {
    fn text(&self) -> String {
        let partitions = count(self.partitions.into(), "partition");
        let replicas = count(self.replication_factor.into(), "replica");
        format!("created topic {} with {partitions} and {replicas} per partition", self.name)
    }
}

#[cfg(test)]
mod tests {
    use clap::{Args as _, FromArgMatches};

    use super::*;

    #[test]
    fn what_is_not_given_is_what_a_topic_has_by_default() {
        let command = CreateArgs::augment_args(clap::Command::new("create"));
        let matches = command.try_get_matches_from(["create", "orders"]);
        let config = matches.and_then(|matches| CreateArgs::from_arg_matches(&matches)).map(|args| args.config());
        assert_eq!(config.ok(), Some(TopicConfig::default()));
    }
}
