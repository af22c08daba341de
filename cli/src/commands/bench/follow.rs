//! `quorate bench follow`

use std::time::{Duration, Instant};

use bytesize::ByteSize;
use clap::Args;
use quorate::{Client, Consumer, Position, Producer, ProducerRecord, Record, TopicInfo};
use quorate_cluster_config::TopicName;
use quorate_cluster_config::limits::RECORD_BYTES_MAX;
use serde::Serialize;

use super::acks::{Measured, acks};
use super::cpu_time::{NodeProcesses, own_time};
use super::load::now_ms;
use super::report::{Latencies, Milliseconds, Report, Workload, latencies};
use super::schedule::Schedule;
use super::stamps::{STAMP_BYTES, Stamps};
use super::topic::{TemporaryTopic, with_topic};
use crate::args;
use crate::context::Context;
use crate::error::Failure;
use crate::output::View;

/// The timeout of a single poll. Longer waits take several polls.
const POLL_WAIT: Duration = Duration::from_millis(500);
/// Records sent in this time are not measured: the first ones also wait for new connections.
const WARM_UP: Duration = Duration::from_secs(1);
/// The time allowed for the nodes to finish processing the last records. It is excluded from the idle period.
const SETTLES_WITHIN: Duration = Duration::from_secs(1);

#[derive(Debug, Args)]
#[command(after_help = "\
One consumer reads all partitions of a topic. One producer sends records at fixed intervals, each to a random \
partition, without linger. Arrival latency is measured from the call that sends a record to the poll that returns it. \
It includes the write to stable storage on a majority of replicas, because consumers only receive committed records.

After the last record, the consumer keeps polling for --quiet seconds while nothing is sent. The CPU time of this \
process and, with --node-pids, of the nodes shows the cost of an idle consumer. It is reported as a percentage of one \
core.

Records sent during the first second are not measured.

Examples:
  quorate bench follow --partitions 1000
  quorate bench follow --topic orders --rate 10 --output json")]
pub(crate) struct FollowArgs {
    /// Records per second
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    rate: u64,
    /// Duration of the latency measurement, in seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Duration of the idle CPU measurement that follows, in seconds
    #[arg(long, value_name = "S", default_value_t = 5, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    quiet: u64,
    /// The size of each record value
    #[arg(long, value_name = "SIZE", value_parser = args::size, default_value = "1024")]
    size: ByteSize,
    /// Append to this existing topic [default: a temporary topic, deleted afterward]
    #[arg(long, value_name = "NAME", conflicts_with = "fresh")]
    topic: Option<TopicName>,
    #[command(flatten)]
    fresh: TemporaryTopic,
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

/// CPU time while nothing was sent, in percent of one core.
#[derive(Debug, Serialize)]
struct Quiet {
    seconds: f64,
    /// `None` if the system does not report it.
    consumer_cpu_percent: Option<f64>,
    /// `None` if no processes were named.
    node_cpu_percent: Option<f64>,
}

pub(crate) async fn run(context: &Context, args: FollowArgs) -> Result<(), Failure> {
    let size = usize::try_from(args.size.as_u64()).unwrap_or(usize::MAX);
    if !(STAMP_BYTES..RECORD_BYTES_MAX).contains(&size) {
        return Err(Failure::Usage(format!(
            "--size is {size}, but must be between {STAMP_BYTES} and {} bytes",
            RECORD_BYTES_MAX - 1
        )));
    }
    // Report an invalid process ID before anything is created.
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
        quiet: measure_idle(&mut consumer, args).await?,
    })
}

/// Sends all records of the schedule, each to a random partition, and measures their acknowledgments.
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
    let mut missing = messages;
    let mut progress = Instant::now();
    while missing > 0 {
        let records = consumer.poll(POLL_WAIT).await?;
        let now = Instant::now();
        let values = records.iter().filter_map(|consumed| consumed.record.value.as_deref());
        for sent in values.filter_map(|value| stamps.sent_at(value)) {
            missing = missing.saturating_sub(1);
            progress = now;
            if sent >= from {
                let arrival = now.saturating_duration_since(sent).as_micros();
                arrivals.saturating_record(u64::try_from(arrival).unwrap_or(u64::MAX));
            }
        }
        if progress.elapsed() >= context.timeout() {
            let timeout = humantime::format_duration(context.timeout());
            return Err(Failure::message(format!(
                "{missing} of {messages} records have not arrived, none received for {timeout}, check `quorate cluster \
                 health`"
            )));
        }
    }
    Ok(arrivals)
}

/// Keeps polling while nothing is sent, and measures the CPU time used.
async fn measure_idle(consumer: &mut Consumer, args: &FollowArgs) -> Result<Quiet, Failure> {
    poll_for(consumer, SETTLES_WITHIN).await?;
    let began = Instant::now();
    let own = own_time();
    let nodes = args.nodes.time()?;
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
            "{}\nArrival     {}\nQuiet       {seconds:.0} s, CPU usage: consumer {}, nodes {}",
            self.report.text(),
            self.arrival_ms.text(),
            percent(*consumer_cpu_percent),
            percent(*node_cpu_percent)
        )
    }
}
