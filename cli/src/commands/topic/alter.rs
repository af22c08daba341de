//! `quorate topic alter`

use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::Args;
use quorate::topic_options::{CLEANUP_POLICY, INDEX_KEYS, PROTECTED, RETENTION_BYTES, RETENTION_MS, SEGMENT_BYTES};
use quorate::{
    Client, ClusterInfo, ConsumedRecord, Position, Tasks, TopicAlteration, TopicConfig, TopicId, TopicInfo,
    TopicOptionChanges, TopicOptions,
};
use quorate_views::AlteredView;

use super::{archive_options::ArchiveOptions, key_index, options};
use crate::args::{self, Limit, TopicArg};
use crate::confirm;
use crate::context::Context;
use crate::error::{Failure, warn};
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

The cleanup policy delete applies the retention limits, compact keeps the last record of each key, and compact,delete \
does both. The command asks for confirmation if a new policy removes records that the old one keeps, and before it \
adds partitions to a compacted topic.

--index-keys waits until the existing records are indexed. If it finds a key outside the partition of the default \
partitioner, it removes the index again and fails. --protected removes the default retention limits.

Examples:
  quorate topic alter orders --retention-time 30d --retention-size unlimited
  quorate topic alter orders --index-keys --protected
  quorate topic alter users --cleanup-policy compact --yes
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
    /// How old records are removed: by retention, by compaction, or both
    #[arg(long, value_name = "delete|compact|compact,delete")]
    cleanup_policy: Option<String>,
    /// Index the records by key
    #[arg(long, conflicts_with = "no_index_keys")]
    index_keys: bool,
    /// Remove the key index
    #[arg(long)]
    no_index_keys: bool,
    /// Reject deletion, trims and a shorter retention
    #[arg(long, conflicts_with = "no_protected")]
    protected: bool,
    /// Lift the protection; requires an administrator
    #[arg(long)]
    no_protected: bool,
    /// How long records are retained
    #[arg(long, value_name = "DURATION|unlimited", value_parser = args::duration_limit)]
    retention_time: Option<Limit<Duration>>,
    /// How much data each replica of a partition retains
    #[arg(long, value_name = "SIZE|unlimited", value_parser = args::size_limit)]
    retention_size: Option<Limit<ByteSize>>,
    /// The size at which a new segment file is started
    #[arg(long, value_name = "SIZE", value_parser = args::size)]
    segment_size: Option<ByteSize>,
    #[command(flatten)]
    archive: ArchiveOptions,
    /// Set a topic option, named like the topic config in Kafka; repeatable
    #[arg(long = "config", value_name = "NAME=VALUE", value_parser = options::assignment)]
    options: Vec<(String, String)>,
    /// Reset a topic option to its default; repeatable
    #[arg(long = "reset-config", value_name = "NAME")]
    reset_options: Vec<String>,
    /// Do not ask for confirmation; required if the command would ask and stdin is not a terminal
    #[arg(long)]
    yes: bool,
    /// How long to wait for replicas to be added, and for the key index; 0s to return immediately
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "1h")]
    wait: Duration,
}

pub(crate) async fn run(context: &Context, args: AlterArgs) -> Result<(), Failure> {
    let changes = args.option_changes()?;
    let alteration = args.alteration(&changes)?;
    let client = context.connect().await?;
    let name = &args.topic.topic;
    let before = context.within("looking up the topic", client.topic(name)).await?;
    let options = context.within("looking up the topic", client.topic_options(&before)).await?;
    let risks = args.compaction_risks(&before, &options, &changes);
    let had_no_retention = !options.has_retention();
    let had_key_index = options.has_key_index();
    let more = args.partitions.filter(|partitions| *partitions > before.config.partitions);
    if let Some(partitions) = more.filter(|_| !args.yes && risks.is_empty() && !had_key_index)
        && context.within("looking for keys", has_keys(&client, &before)).await?
    {
        let question = format!(
            "Topic {name} has keyed records. With {partitions} partitions instead of {}, new records with a given key \
             may go to a different partition than earlier ones. Continue?",
            before.config.partitions
        );
        confirm::ask(&question, &format!("topic {name} was not altered"))?;
    }
    risks.iter().for_each(|risk| warn(risk));
    if !args.yes && !risks.is_empty() {
        confirm::ask(&format!("Alter topic {name}?"), &format!("topic {name} was not altered"))?;
    }
    let context = context.renewed();
    context.within("altering the topic", client.alter_topic(name, &alteration)).await?;
    let done = match args.replication_factor {
        Some(factor) => wait_for_replicas(&context, &client, &args, before.id, factor).await?,
        None => true,
    };
    let after = context.renewed().within("looking up the topic", client.topic(name)).await?;
    let options = context.renewed().within("looking up the topic", client.topic_options(&after)).await?;
    if changes.names(INDEX_KEYS) && options.has_key_index() && !args.wait.is_zero() {
        key_index::wait(&context, &client, &after, args.wait).await?;
    }
    let has_limits = after.config.retention_time.is_some() || after.config.retention_bytes.is_some();
    if args.protected && options.has_retention() && has_limits {
        warn(&format!(
            "topic {name} has retention limits, which still delete records; to keep all records, run `quorate topic \
             alter {name} --retention-time unlimited --retention-size unlimited`"
        ));
    }
    let altered = AlteredView::with_options(&after, &options, done);
    options::warn_of_size_limit(name, altered.warning.as_ref());
    if had_no_retention && options.has_retention() && !has_limits {
        warn(&format!(
            "retention applies to all keys of topic {name}, but it has no limits, so nothing is deleted; set one with \
             --retention-time or --retention-size"
        ));
    }
    context.show(&altered)?;
    let flags =
        options::RetentionFlags { has_time: args.retention_time.is_some(), has_size: args.retention_size.is_some() };
    options::explain(&context, &after, &options, &changes, flags);
    Ok(())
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
    fn option_changes(&self) -> Result<TopicOptionChanges, Failure> {
        let flags = [
            (RETENTION_MS, "--retention-time", self.retention_time.is_some()),
            (RETENTION_BYTES, "--retention-size", self.retention_size.is_some()),
            (SEGMENT_BYTES, "--segment-size", self.segment_size.is_some()),
            (CLEANUP_POLICY, "--cleanup-policy", self.cleanup_policy.is_some()),
            (INDEX_KEYS, "--index-keys", self.index_keys || self.no_index_keys),
            (PROTECTED, "--protected", self.protected || self.no_protected),
        ];
        let mut changes = self.archive.add_to(options::changes(&self.options, &self.reset_options, flags)?)?;
        for (name, is_on, is_off) in
            [(INDEX_KEYS, self.index_keys, self.no_index_keys), (PROTECTED, self.protected, self.no_protected)]
        {
            if is_on || is_off {
                changes = if is_on { changes.set(name, true) } else { changes.reset(name) };
            }
        }
        let Some(policy) = &self.cleanup_policy else { return Ok(changes) };
        changes.set(CLEANUP_POLICY, policy).checked().map_err(|error| Failure::Usage(error.to_string()))
    }

    /// Describes how the change of a topic that is or becomes compacted removes records or moves keys.
    fn compaction_risks(&self, topic: &TopicInfo, before: &TopicOptions, changes: &TopicOptionChanges) -> Vec<String> {
        let name = &topic.name;
        let mut config = topic.config.clone();
        let mut after = before.clone();
        // The cluster reports invalid combinations.
        let _ = after.apply(changes, &mut config);
        let mut risks = Vec::new();
        if after.is_compacted() && !before.is_compacted() {
            risks.push(format!(
                "compaction permanently removes all records of topic {name} except the last of each key, and new \
                 records without a key are rejected"
            ));
        }
        let time = self.retention_time.map_or(config.retention_time, |Limit(time)| time);
        let size = self.retention_size.map_or(config.retention_bytes.map(ByteSize), |Limit(size)| size);
        let time = time.map(|time| format!("older than {}", quorate_cluster_config::format_period(time)));
        let limits: Vec<_> = time.into_iter().chain(size.map(|size| format!("beyond {size} per partition"))).collect();
        if after.has_retention() && !before.has_retention() && !limits.is_empty() {
            risks.push(format!(
                "retention applies to all keys of topic {name}: it deletes records {}, even the last record of a key",
                limits.join(" or ")
            ));
        }
        if let Some(partitions) = self.partitions.filter(|partitions| *partitions > config.partitions)
            && (before.is_compacted() || after.is_compacted())
        {
            risks.push(format!(
                "with {partitions} partitions instead of {}, keys of topic {name} move to other partitions; their \
                 earlier records stay in the old partition, where neither a new record nor a tombstone removes them",
                config.partitions
            ));
        }
        risks
    }

    fn alteration(&self, changes: &TopicOptionChanges) -> Result<TopicAlteration, Failure> {
        let mut alteration = TopicAlteration::default().options(changes);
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
        format!(
            "topic {} has {partitions} with {replicas} each{}{on_the_way}",
            self.name,
            options::policy_suffix(&self.options)
        )
    }
}
