//! `quorate topic create`

use std::time::Duration;

use bytesize::ByteSize;
use clap::Args;
use quorate::topic_options::{CLEANUP_POLICY, INDEX_KEYS, PROTECTED, RETENTION_BYTES, RETENTION_MS, SEGMENT_BYTES};
use quorate_cluster_config::{TopicConfig, TopicOptionChanges, TopicOptions, limits};
use quorate_views::CreatedView;

use super::{archive_options::ArchiveOptions, options};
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

With --compact, the topic keeps the last record of each key indefinitely, and rejects records without a key. If a \
retention limit is also given, the cleanup policy is compact,delete: that limit deletes old records even if they are \
the last of their key. A limit that is not given is unlimited.

With --index-keys, the records of one key are read without a scan, and appends can have a condition on their key. Each \
key must then be in the partition of the default partitioner, and no partitions can be added. A --protected topic \
cannot be deleted, trimmed or given a shorter retention until an administrator lifts the \
protection.

Examples:
  quorate topic create orders --partitions 4 --replication-factor 3
  quorate topic create events --partitions 8 --index-keys --protected
  quorate topic create history --local-time 1d
  quorate topic create users --compact
  quorate topic create sessions --compact --retention-time 30d
  quorate topic create audit --retention-time unlimited --retention-size 500GiB
  quorate topic create metrics --retention-time 36h --retention-size unlimited --segment-size 64MiB
  quorate topic create clicks --config max.message.bytes=65536 --config message.timestamp.type=LogAppendTime")]
pub(crate) struct CreateArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The number of partitions
    #[arg(long, value_name = "N", default_value_t = limits::PARTITIONS_PER_TOPIC_DEFAULT)]
    partitions: u32,
    /// The number of replicas of each partition; 3 tolerates the loss of one node, 5 of two
    #[arg(long, value_name = "N", default_value_t = limits::REPLICATION_FACTOR_DEFAULT)]
    replication_factor: u32,
    /// Keep the last record of each key, and remove older ones
    #[arg(long)]
    compact: bool,
    /// Index the records by key
    #[arg(long)]
    index_keys: bool,
    /// Reject deletion, trims and a shorter retention
    #[arg(long)]
    protected: bool,
    /// The size at which a new segment file is started [default: 256MiB]
    #[arg(long, value_name = "SIZE", value_parser = args::size)]
    segment_size: Option<ByteSize>,
    /// How long records are retained [default: 7d; unlimited if compacted, indexed, protected or tiered]
    #[arg(long, value_name = "DURATION|unlimited", value_parser = args::duration_limit)]
    retention_time: Option<Limit<Duration>>,
    /// How much data each replica of a partition retains [default: 10GiB; unlimited if compacted, indexed, protected or
    /// tiered]
    #[arg(long, value_name = "SIZE|unlimited", value_parser = args::size_limit)]
    retention_size: Option<Limit<ByteSize>>,
    #[command(flatten)]
    archive: ArchiveOptions,
    /// Set a topic option, named like the topic config in Kafka; repeatable
    #[arg(long = "config", value_name = "NAME=VALUE", value_parser = options::assignment)]
    options: Vec<(String, String)>,
}

pub(crate) async fn run(context: &Context, args: CreateArgs) -> Result<(), Failure> {
    let config = args.config();
    config.validate().map_err(|error| Failure::Usage(format!("cannot create topic {}, {error}", args.topic.topic)))?;
    let has_time = args.retention_time.is_some();
    let has_size = args.retention_size.is_some();
    let changes = args.option_changes()?.with_chosen_limits(&config, has_time, has_size);
    let mut options = TopicOptions::default();
    options.apply(&changes, &mut config.clone()).map_err(|error| Failure::Usage(error.to_string()))?;
    if config.replication_factor == 2 {
        warn(
            "a replication factor of 2 tolerates no failure: \
             a write needs a majority, and the majority of 2 is 2; use 3",
        );
    }
    let client = context.connect().await?;
    let name = args.topic.topic;
    let creating = client.create_topic_with_options(&name, config, changes.clone());
    let info = context.within("creating the topic", creating).await?;
    let created = CreatedView::with_options(&info, &options);
    options::warn_of_size_limit(&name, created.warning.as_ref());
    if created.leaderless_partitions > 0 {
        let leaderless = count(created.leaderless_partitions as u64, "partition");
        warn(&format!("topic {name} was created, but has {leaderless} without a leader"));
    }
    context.show(&created)?;
    options::explain(context, &info, &options, &changes, options::RetentionFlags { has_time, has_size });
    Ok(())
}

impl CreateArgs {
    fn config(&self) -> TopicConfig {
        let default = TopicConfig::default();
        TopicConfig {
            partitions: self.partitions,
            replication_factor: self.replication_factor,
            segment_bytes: self.segment_size.map_or(default.segment_bytes, |size| size.as_u64()),
            retention_time: self
                .retention_time
                .map_or(default.retention_time.filter(|_| !self.compact), |Limit(time)| time),
            retention_bytes: self
                .retention_size
                .map_or(default.retention_bytes, |Limit(size)| size.map(|size| size.as_u64())),
        }
    }

    fn option_changes(&self) -> Result<TopicOptionChanges, Failure> {
        let flags = [
            (RETENTION_MS, "--retention-time", self.retention_time.is_some()),
            (RETENTION_BYTES, "--retention-size", self.retention_size.is_some()),
            (SEGMENT_BYTES, "--segment-size", self.segment_size.is_some()),
            (CLEANUP_POLICY, "--compact", self.compact),
            (INDEX_KEYS, "--index-keys", self.index_keys),
            (PROTECTED, "--protected", self.protected),
        ];
        let mut changes = self.archive.add_to(options::changes(&self.options, &[], flags)?)?;
        if self.index_keys {
            changes = changes.index_keys();
        }
        if self.protected {
            changes = changes.protected();
        }
        if !self.compact {
            return Ok(changes);
        }
        let has_flag = self.retention_time.is_some() || self.retention_size.is_some();
        let has_retention = has_flag || changes.names(RETENTION_MS) || changes.names(RETENTION_BYTES);
        Ok(changes.set(CLEANUP_POLICY, if has_retention { "compact,delete" } else { "compact" }))
    }
}

impl View for CreatedView {
    fn text(&self) -> String {
        let partitions = count(self.partitions.into(), "partition");
        let replicas = count(self.replication_factor.into(), "replica");
        format!(
            "created topic {} with {partitions} and {replicas} per partition{}",
            self.name,
            options::policy_suffix(&self.options)
        )
    }
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches;

    use super::*;

    #[test]
    fn what_is_not_given_is_what_a_topic_has_by_default() {
        let command = CreateArgs::augment_args(clap::Command::new("create"));
        let matches = command.try_get_matches_from(["create", "orders"]);
        let config = matches.and_then(|matches| CreateArgs::from_arg_matches(&matches)).map(|args| args.config());
        assert_eq!(config.ok(), Some(TopicConfig::default()));
    }
}
