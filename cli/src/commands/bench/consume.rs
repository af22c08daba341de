//! `quorate bench consume`

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use quorate::{BatchHeader, Client, Consumer, Position, TopicInfo, split_batches};
use quorate_cluster_config::TopicName;

use super::load::{self, Load, Until};
use super::report::{Report, Workload};
use super::topic::{TemporaryTopic, with_topic};
use crate::context::Context;
use crate::error::Failure;

const MESSAGES_DEFAULT: u64 = 400_000;
/// The timeout of a single poll. Longer waits take several polls.
const POLL_WAIT: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
#[command(after_help = "\
Reads all partitions with one consumer. A temporary topic is first filled as by `bench produce`; that step is not \
measured. Elapsed time is measured from the first poll to the last record. Sizes count value bytes or, with --raw, the \
bytes of the batches as stored on disk.

Examples:
  quorate bench consume
  quorate bench consume --topic orders --raw --output json")]
pub(crate) struct ConsumeArgs {
    /// Read this existing topic [default: a temporary topic, filled first and deleted afterward]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["fresh", "load"])]
    topic: Option<TopicName>,
    #[command(flatten)]
    fresh: TemporaryTopic,
    /// Total number of messages to read [default: 400000; with --topic: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    messages: Option<u64>,
    /// Receive and verify batches, but do not decode their records
    #[arg(long)]
    raw: bool,
    #[command(flatten)]
    load: Load,
}

/// The amount of data read.
#[derive(Clone, Copy, Debug, Default)]
struct Read {
    messages: u64,
    bytes: u64,
}

pub(crate) async fn run(context: &Context, args: ConsumeArgs) -> Result<(), Failure> {
    let client = context.connect().await?;
    let report = with_topic(context, &client, args.topic.as_ref(), &args.fresh, async |info| {
        if args.topic.is_none() {
            let until = Until::Messages(args.messages.unwrap_or(MESSAGES_DEFAULT));
            load::produce(context, &client, info, until, &args.load).await?;
        }
        measure(&context.renewed(), &client, info, args.messages, args.raw).await
    });
    context.show(&report.await?)
}

async fn measure(
    context: &Context,
    client: &Client,
    info: &TopicInfo,
    wanted: Option<u64>,
    raw: bool,
) -> Result<Report, Failure> {
    let building = client.consumer(&info.name).from(Position::First).until(Position::Last).build();
    let mut consumer = context.within("setting up the consumer", building).await?;
    let is_enough = |records: u64| {
        if records >= wanted.unwrap_or(1) {
            return Ok(());
        }
        Err(Failure::message(format!(
            "topic {} has {records} records, too few for this benchmark, fill it with `quorate bench produce --topic \
             {}`",
            info.name, info.name
        )))
    };
    is_enough(available(context, &consumer).await?)?;
    let partitions = 0..info.config.partitions;
    let mut positions = partitions.filter_map(|partition| Some((partition, consumer.position(partition)?))).collect();
    let began = Instant::now();
    let mut progress = began;
    let mut read = Read::default();
    while read.messages < wanted.unwrap_or(u64::MAX) && !consumer.is_done() {
        let more = if raw { poll_raw(&mut consumer, &mut positions).await? } else { poll(&mut consumer).await? };
        if more.messages > 0 {
            progress = Instant::now();
        } else if progress.elapsed() >= context.timeout() && !consumer.is_done() {
            let timeout = humantime::format_duration(context.timeout());
            return Err(Failure::message(format!("no records received for {timeout}, check `quorate cluster health`")));
        }
        read = Read { messages: read.messages + more.messages, bytes: read.bytes + more.bytes };
    }
    // A compacted topic has fewer records than offsets.
    is_enough(read.messages)?;
    let workload = Workload {
        name: "consume",
        messages: read.messages,
        bytes: read.bytes,
        partitions: info.config.partitions,
        replicas: info.config.replication_factor,
    };
    Ok(Report::new(workload, progress - began, None))
}

/// The number of offsets between the consumer's positions and the ends of the partitions.
async fn available(context: &Context, consumer: &Consumer) -> Result<u64, Failure> {
    let ends = context.within("fetching the offsets", consumer.end_offsets()).await?;
    let unread = |(partition, end): (u32, u64)| end.saturating_sub(consumer.position(partition).unwrap_or(end));
    Ok(ends.into_iter().map(unread).sum())
}

async fn poll(consumer: &mut Consumer) -> Result<Read, Failure> {
    let records = consumer.poll(POLL_WAIT).await?;
    let size = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len) as u64;
    let bytes = records.iter().map(|consumed| size(&consumed.record.key) + size(&consumed.record.value)).sum();
    Ok(Read { messages: records.len() as u64, bytes })
}

async fn poll_raw(consumer: &mut Consumer, positions: &mut BTreeMap<u32, u64>) -> Result<Read, Failure> {
    let mut read = Read::default();
    for polled in consumer.poll_raw(POLL_WAIT).await? {
        let headers = split_batches(polled.batches.clone()).filter_map(|batch| BatchHeader::parse(&batch.ok()?).ok());
        let records: u64 = headers.map(|header| u64::from(header.record_count.unsigned_abs())).sum();
        // The first batch may start before the position.
        let position = positions.entry(polled.partition).or_insert(polled.next_offset);
        read.messages += polled.next_offset.saturating_sub(*position).min(records);
        read.bytes += polled.batches.len() as u64;
        *position = polled.next_offset;
    }
    Ok(read)
}
