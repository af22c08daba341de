//! `quorate bench follow`

use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::Args;
use quorate::{Client, Consumer, Position, Producer, ProducerRecord, Record, TopicInfo};
use quorate_cluster_config::TopicName;
use quorate_cluster_config::limits::RECORD_BYTES_MAX;
use serde::Serialize;

use super::acks::{Measured, acks};
use super::load::now_ms;
use super::cpu_time::{NodeProcesses, own_time};
use super::report::{Latencies, Milliseconds, Report, Workload, latencies};
use super::schedule::Schedule;
use super::stamps::{STAMP_BYTES, Stamps};
use super::topic::{FreshTopic, with_topic};
use crate::args;
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

/// How long one poll waits. Longer waits take several polls.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// Records sent in this time are not measured: the first ones also wait for new connections.
const WARM_UP: Duration = Duration::from_secs(1);
/// The nodes still have some work with the last records, which is no part of the quiet time.
const SETTLES_WITHIN: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
#[command(after_help = "\
One consumer follows all partitions of a topic. One producer sends records at fixed times, each to a random partition, \
without linger. An arrival runs from the call that sends a record to the poll that returns it. It includes the way to \
stable storage of a majority, because no consumer gets a record earlier.

After the last record the consumer goes on to follow for --quiet seconds, in which nothing is sent. The processor time \
of this program and, with --node-pids, of the nodes shows what waiting for records costs. It is given in percent of one core.

Records sent during the first second are not measured.

Examples:
  quorate bench follow --partitions 1000
  quorate bench follow --topic orders --rate 10 --output json")]
pub(crate) struct FollowArgs {
    /// Records a second
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    rate: u64,
    /// How long to measure arrivals
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// How long to measure processor time afterwards
    #[arg(long, value_name = "S", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    quiet: u64,
    /// The size of a value
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "1024")]
    size: ByteSize,
    /// Append to this existing topic [default: a fresh one, deleted at the end]
    #[arg(long, value_name = "NAME", conflicts_with = "fresh")]
    topic: Option<TopicName>,
    #[command(flatten)]
    fresh: FreshTopic,
    #[command(flatten)]
    nodes: NodeProcesses,
}

/// The result of a run.
#[derive(Debug, Serialize)]
struct FollowReport {
    #[serde(flatten)]
    report: Report,
    /// From the call that sends a record to the poll that returns it.
    arrival_ms: Milliseconds,
    quiet: Quiet,
}

/// Processor time while nothing was sent, in percent of one core.
#[derive(Debug, Serialize)]
struct Quiet {
    seconds: f64,
    /// `None` where the system does not tell.
    consumer_cpu_percent: Option<f64>,
    /// `None` if no processes were named.
    node_cpu_percent: Option<f64>,
}

pub(crate) async fn run(context: &Context, args: FollowArgs) -> Result<(), Failure> {
    let size = usize::try_from(args.size.as_u64()).unwrap_or(usize::MAX);
    if !(STAMP_BYTES..RECORD_BYTES_MAX).contains(&size) {
        return Err(Failure::Usage(format!(
            "--size {size} does not lie within {STAMP_BYTES} and {} bytes",
            RECORD_BYTES_MAX - 1
        )));
    }
    // A wrong process id should be told before anything is created.
    args.nodes.time()?;
    let client = context.connect().await?;
    let report = with_topic(context, &client, args.topic.as_ref(), &args.fresh, async |info| {
        follow(&context.renewed(), &client, info, size, &args).await
    });
    context.show(&report.await?)
}

async fn follow(
    context: &Context,
    client: &Client,
    info: &TopicInfo,
    size: usize,
    args: &FollowArgs,
) -> Result<FollowReport, Failure> {
    let building = client.consumer(&info.name).from(Position::Last).build();
    let mut consumer = context.within("setting up the consumer", building).await?;
    let building = client.producer(&info.name).linger(Duration::ZERO).delivery_timeout(context.timeout()).build();
    let producer = context.within("setting up the producer", building).await?;

    let began = Instant::now();
    let from = began + WARM_UP;
    let schedule = Schedule::new(began, args.rate, WARM_UP + Duration::from_secs(args.seconds));
    let stamps = Stamps::new(began, size);
    let sending = send(producer, info.config.partitions, schedule, stamps, from);
    let receiving = receive(context, &mut consumer, schedule.messages, stamps, from);
    let (acked, arrivals) = tokio::try_join!(sending, receiving)?;
    let workload = Workload {
        name: "follow",
        messages: arrivals.len(),
        bytes: arrivals.len().saturating_mul(size as u64),
        partitions: info.config.partitions,
        replicas: info.config.replication_factor,
    };
    Ok(FollowReport {
        report: Report::new(workload, acked.took(from), Some(&acked.latencies)),
        arrival_ms: Milliseconds::of(&arrivals),
        quiet: wait_for_nothing(&mut consumer, args).await?,
    })
}

/// Sends all records of the schedule, each to a random partition, and measures their acknowledgements.
async fn send(
    producer: Producer,
    partitions: u32,
    schedule: Schedule,
    stamps: Stamps,
    from: Instant,
) -> Result<Measured, Failure> {
    let (outbox, acks) = acks(partitions as usize, from);
    let sending = async move {
        for number in 0..schedule.messages {
            tokio::time::sleep_until(schedule.at(schedule.tick_of(number)).into()).await;
            let partition = rand::random_range(0..partitions.max(1));
            let now = Instant::now();
            let record =
                ProducerRecord { partition: Some(partition), record: Record::new(stamps.value(now), now_ms()) };
            let delivery = producer.send(record).await?;
            if !outbox.note(partition as usize, delivery, now).await {
                break;
            }
        }
        drop(outbox);
        // Errors are reported by the deliveries.
        let _ = producer.close().await;
        Ok(())
    };
    let ((), measured) = tokio::try_join!(sending, acks.measure())?;
    Ok(measured)
}

/// Polls until `messages` stamped records have arrived.
async fn receive(
    context: &Context,
    consumer: &mut Consumer,
    messages: u64,
    stamps: Stamps,
    from: Instant,
) -> Result<Latencies, Failure> {
    let mut arrivals = latencies()?;
    let (mut missing, mut progress) = (messages, Instant::now());
    while missing > 0 {
        let records = consumer.poll(POLL_WAIT).await?;
        let now = Instant::now();
        let values = records.iter().filter_map(|consumed| consumed.record.value.as_deref());
        for sent in values.filter_map(|value| stamps.sent_at(value)) {
            (missing, progress) = (missing.saturating_sub(1), now);
            if sent >= from {
                let arrival = now.saturating_duration_since(sent).as_micros();
                arrivals.saturating_record(u64::try_from(arrival).unwrap_or(u64::MAX));
            }
        }
        if progress.elapsed() >= context.timeout() {
            let timeout = humantime::format_duration(context.timeout());
            return Err(Failure::message(format!(
                "{missing} of {messages} records have not arrived, and none did for {timeout}, look at `quorate cluster health`"
            )));
        }
    }
    Ok(arrivals)
}

/// Goes on to follow while nothing is sent, and measures the processor time that this takes.
async fn wait_for_nothing(consumer: &mut Consumer, args: &FollowArgs) -> Result<Quiet, Failure> {
    poll_for(consumer, SETTLES_WITHIN).await?;
    let (began, own, nodes) = (Instant::now(), own_time(), args.nodes.time()?);
    poll_for(consumer, Duration::from_secs(args.quiet)).await?;
    let seconds = began.elapsed().as_secs_f64();
    let percent = |time: Duration| 100.0 * time.as_secs_f64() / seconds;
    let own = own_time().zip(own).map(|(now, before)| now.saturating_sub(before));
    Ok(Quiet {
        seconds,
        consumer_cpu_percent: own.map(percent),
        node_cpu_percent: args.nodes.time_since(nodes)?.map(percent),
    })
}

async fn poll_for(consumer: &mut Consumer, time: Duration) -> Result<(), Failure> {
    let end = Instant::now() + time;
    while Instant::now() < end {
        consumer.poll(end.saturating_duration_since(Instant::now()).min(POLL_WAIT)).await?;
    }
    Ok(())
}

impl View for FollowReport {
    fn text(&self) -> String {
        let percent =
            |percent: Option<f64>| percent.map_or_else(|| "-".to_owned(), |percent| format!("{percent:.1} %"));
        let Quiet { seconds, consumer_cpu_percent, node_cpu_percent } = &self.quiet;
        format!(
            "{}\nArrival     {}\nQuiet       {seconds:.0} s, of a core: consumer {}, nodes {}",
            self.report.text(),
            self.arrival_ms.text(),
            percent(*consumer_cpu_percent),
            percent(*node_cpu_percent)
        )
    }
}
