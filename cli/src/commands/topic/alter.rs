//! `quorate topic alter`

use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::Args;
use quorate::topic_options::{RETENTION_BYTES, RETENTION_MS, SEGMENT_BYTES};
use quorate::{Client, ClusterInfo, ConsumedRecord, Position, Tasks, TopicAlteration, TopicConfig, TopicId, TopicInfo};
use quorate_views::AlteredView;

use super::options;
use crate::args::{self, Limit, TopicArg};
use crate::confirm;
use crate::context::Context;
use crate::error::Failure;
use crate::output::{View, count};
use crate::progress::{follow, unfinished};

/// The interval for polling the replicas.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The time to wait for records when checking whether they have keys.
const KEY_SAMPLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
#[command(after_help = "\
Settings that are not specified are unchanged. The number of partitions can only be increased. New records with a \
given key may then go to a different partition than earlier ones, which breaks per-key ordering; if records have keys, \
the command asks for confirmation. Replicas are added and removed one at a time while producers and consumers keep \
running. The command waits for that to finish; if it is interrupted, the change continues in the background.

Examples:
  quorate topic alter orders --retention-time 30d --retention-size unlimited
  quorate topic alter orders --replication-factor 5
  quorate topic alter orders --config segment.ms=3600000 --reset-config max.message.bytes
  quorate topic alter orders --partitions 12 --yes")]
pub(crate) struct AlterArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The new number of partitions; it cannot be decreased
    #[arg(long, value_name = "N")]
    partitions: Option<u32>,
    /// The number of replicas of each partition
    #[arg(long, value_name = "N")]
    replication_factor: Option<u32>,
    /// How long records are retained
    #[arg(long, value_name = "DURATION|unlimited", value_parser = args::duration_limit)]
    retention_time: Option<Limit<Duration>>,
    /// How much data each replica of a partition retains
    #[arg(long, value_name = "SIZE|unlimited", value_parser = args::size_limit)]
    retention_size: Option<Limit<ByteSize>>,
    /// The size at which a new segment file is started
    #[arg(long, value_name = "SIZE", value_parser = args::size)]
    segment_size: Option<ByteSize>,
    /// Set a topic option, named like the topic config in Kafka; repeatable
    #[arg(long = "config", value_name = "NAME=VALUE", value_parser = options::assignment)]
    options: Vec<(String, String)>,
    /// Reset a topic option to its default; repeatable
    #[arg(long = "reset-config", value_name = "NAME")]
    reset_options: Vec<String>,
    /// Do not ask for confirmation; required to add partitions if records have keys and stdin is not a terminal
    #[arg(long)]
    yes: bool,
    /// How long to wait for replicas to be added; 0s to return immediately
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "1h")]
    wait: Duration,
}

pub(crate) async fn run(context: &Context, args: AlterArgs) -> Result<(), Failure> {
    let alteration = args.alteration()?;
    let client = context.connect().await?;
    let name = &args.topic.topic;
    let before = context.within("looking up the topic", client.topic(name)).await?;
    let more = args.partitions.filter(|partitions| *partitions > before.config.partitions);
    if let Some(partitions) = more.filter(|_| !args.yes)
        && context.within("looking for keys", has_keys(&client, &before)).await?
    {
        let question = format!(
            "Topic {name} has keyed records. With {partitions} partitions instead of {}, new records with a given key \
             may go to a different partition than earlier ones. Continue?",
            before.config.partitions
        );
        confirm::ask(&question, &format!("topic {name} was not altered"))?;
    }
    let context = context.renewed();
    context.within("altering the topic", client.alter_topic(name, &alteration)).await?;
    let done = match args.replication_factor {
        Some(factor) => wait_for_replicas(&context, &client, &args, before.id, factor).await?,
        None => true,
    };
    let after = context.renewed().within("looking up the topic", client.topic(name)).await?;
    let options = context.renewed().within("looking up the topic", client.topic_options(&after)).await?;
    let altered = AlteredView::with_options(&after, &options, done);
    options::warn_of_size_limit(name, altered.warning.as_ref());
    context.show(&altered)
}

/// Waits until each partition has `factor` replicas. Returns false if it has not and `--wait` is 0.
async fn wait_for_replicas(
    context: &Context,
    client: &Client,
    args: &AlterArgs,
    topic: TopicId,
    factor: u32,
) -> Result<bool, Failure> {
    let name = &args.topic.topic;
    let until = Instant::now().checked_add(args.wait);
    loop {
        let left = until.map_or(Duration::MAX, |until| until.saturating_duration_since(Instant::now()));
        let idle = |tasks: &Tasks, _: &ClusterInfo| tasks.moves.iter().all(|info| info.topic != topic);
        let followed = follow(context, client, left, idle).await?;
        let info = context.renewed().within("looking up the topic", client.topic(name)).await?;
        if name.is_system() && info.config.replication_factor > factor {
            return Err(Failure::message(format!(
                "the cluster raised the replication factor of the internal topic {name} to {} again, which is the \
                 minimum for its number of nodes, use that or more",
                info.config.replication_factor
            )));
        }
        // Also compare the number of replicas: right after the change, no move has begun yet.
        let all = info.partitions.iter().all(|partition| partition.replicas.len() == factor as usize);
        if followed.done && all {
            return Ok(true);
        }
        if left <= POLL_INTERVAL {
            return match args.wait.is_zero() {
                true => Ok(false),
                false => Err(unfinished(&format!("the change to topic {name}"), args.wait, followed)),
            };
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Whether any of the first or last records of the topic's partitions has a key.
async fn has_keys(client: &Client, topic: &TopicInfo) -> Result<bool, quorate::Error> {
    let mut consumer = client.consumer(&topic.name).from(Position::First).build().await?;
    let keyed = |records: Vec<ConsumedRecord>| records.iter().any(|record| record.record.key.is_some());
    if keyed(consumer.poll(KEY_SAMPLE_TIMEOUT).await?) {
        return Ok(true);
    }
    for (partition, end) in consumer.end_offsets().await? {
        consumer.seek(partition, Position::Offset(end.saturating_sub(1))).await?;
    }
    Ok(keyed(consumer.poll(KEY_SAMPLE_TIMEOUT).await?))
}

impl AlterArgs {
    fn alteration(&self) -> Result<TopicAlteration, Failure> {
        let flags = [
            (RETENTION_MS, "--retention-time", self.retention_time.is_some()),
            (RETENTION_BYTES, "--retention-size", self.retention_size.is_some()),
            (SEGMENT_BYTES, "--segment-size", self.segment_size.is_some()),
        ];
        let changes = options::changes(&self.options, &self.reset_options, flags)?;
        let mut alteration = TopicAlteration::default().options(&changes);
        if let Some(size) = self.segment_size {
            let config = TopicConfig { segment_bytes: size.as_u64(), ..TopicConfig::default() };
            config.validate().map_err(|error| Failure::Usage(error.to_string()))?;
            alteration = alteration.segment_bytes(config.segment_bytes);
        }
        if let Some(partitions) = self.partitions {
            alteration = alteration.partitions(partitions);
        }
        if let Some(factor) = self.replication_factor {
            alteration = alteration.replication_factor(factor);
        }
        if let Some(Limit(time)) = self.retention_time {
            alteration = alteration.retention_time(time);
        }
        if let Some(Limit(size)) = self.retention_size {
            alteration = alteration.retention_bytes(size.map(|size| size.as_u64()));
        }
        if alteration == TopicAlteration::default() {
            return Err(Failure::Usage(
                "no changes specified, give at least one setting, such as --retention-time 30d".to_owned(),
            ));
        }
        Ok(alteration)
    }
}

impl View for AlteredView {
    fn text(&self) -> String {
        let partitions = count(self.partitions.into(), "partition");
        let replicas = count(self.replication_factor.into(), "replica");
        let on_the_way = if self.done { "" } else { "; reassignment in progress, see `quorate cluster tasks`" };
        format!("topic {} has {partitions} with {replicas} each{on_the_way}", self.name)
    }
}
