//! `quorate bench latency`

use std::time::{Duration, Instant};

use clap::{ArgGroup, Args};
use quorate::{Client, TopicInfo};
use quorate_cluster_config::TopicName;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::acks::{Measured, acks};
use super::cpu_time::NodeProcesses;
use super::load::{Load, Produced, Share};
use super::report::{Report, Workload};
use super::schedule::Schedule;
use super::topic::{TemporaryTopic, with_topic};
use crate::args;
use crate::context::Context;
use crate::error::{Failure, warn};

/// The command warns if it achieves less than this fraction of `--rate`.
const RATE_KEPT: f64 = 0.99;
/// The longest warm-up: deadlines further away could overflow.
const WARM_UP_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// A producer begins to listen for ticks this long before its next record is due. Timers may be late by a millisecond.
const LISTENS_BEFORE: Duration = Duration::from_millis(2);

#[derive(Debug, Args)]
#[command(after_help = "\
With --rate, records are scheduled at fixed times, in bursts of at most half a millisecond's worth, whether or not \
earlier records were acknowledged. Latency is measured from a record's scheduled time to its acknowledgment, so it \
includes any delay if the cluster or this process falls behind. The command fails if sending takes more than twice the \
planned time.

With --one-at-a-time, each record is sent after the previous one is acknowledged, without linger. This is the latency \
seen by an application that waits for each write. Records are assigned to partitions round-robin. The default is one \
producer. With --producers, each producer waits only for its own records.

With --node-pids, the nodes' CPU time per record is also reported.

Records sent during --warm-up are not measured.

Examples:
  quorate bench latency --rate 50000
  quorate bench latency --rate 200 --linger 0ms --seconds 30 --output json
  quorate bench latency --one-at-a-time --partitions 1
  quorate bench latency --one-at-a-time --producers 300 --partitions 300")]
#[command(group = ArgGroup::new("pace").required(true).args(["rate", "one_at_a_time"]))]
pub(crate) struct LatencyArgs {
    /// Records per second, across all producers
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    rate: Option<u64>,
    /// Send each record only after the previous one was acknowledged
    #[arg(long, conflicts_with_all = ["in_flight", "batch_size", "linger"])]
    one_at_a_time: bool,
    /// Duration of the measurement, in seconds
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// How long to send records before measuring
    #[arg(long, value_name = "DURATION", value_parser = args::duration, default_value = "1s")]
    warm_up: Duration,
    /// Append to this existing topic [default: a temporary topic, deleted afterward]
    #[arg(long, value_name = "NAME", conflicts_with = "fresh")]
    topic: Option<TopicName>,
    #[command(flatten)]
    fresh: TemporaryTopic,
    #[command(flatten)]
    load: Load,
    #[command(flatten)]
    nodes: NodeProcesses,
}

impl LatencyArgs {
    fn measured(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }

    fn whole(&self) -> Duration {
        self.warm_up + self.measured()
    }
}

pub(crate) async fn run(context: &Context, args: LatencyArgs) -> Result<(), Failure> {
    if args.warm_up > WARM_UP_MAX {
        return Err(Failure::Usage("--warm-up must be at most 1day".to_owned()));
    }
    // Report an invalid process ID before anything is created.
    args.nodes.time()?;
    let client = context.connect().await?;
    let report = with_topic(context, &client, args.topic.as_ref(), &args.fresh, async |info| {
        let (name, (produced, node_time)) = match args.rate {
            Some(rate) => ("latency", at_rate(context, &client, info, rate, &args).await?),
            None => ("one-at-a-time", one_at_a_time(context, &client, info, &args).await?),
        };
        if produced.messages == 0 {
            return Err(Failure::message(
                "no record was scheduled during the measurement, increase --seconds or --rate",
            ));
        }
        let workload = Workload {
            name,
            messages: produced.messages,
            bytes: produced.bytes,
            partitions: info.config.partitions,
            replicas: info.config.replication_factor,
        };
        let report = Report::new(workload, produced.took, Some(&produced.latencies));
        Ok(report.with_work(produced.acknowledged, node_time))
    });
    let report = report.await?;
    if let Some(rate) = args.rate.map(|rate| rate as f64)
        && report.acked_per_s() < RATE_KEPT * rate
    {
        warn(&format!("{:.0} records/s were acknowledged, below the requested rate", report.acked_per_s()));
    }
    context.show(&report)
}

async fn at_rate(
    context: &Context,
    client: &Client,
    info: &TopicInfo,
    rate: u64,
    args: &LatencyArgs,
) -> Result<(Produced, Option<Duration>), Failure> {
    let shares = args.load.shares(context, client, info).await?;
    let began = Instant::now();
    let schedule = Schedule::new(began, rate, args.whole());
    let from = began + args.warm_up;
    let give_up = began + 2 * args.whole();
    let ticks = schedule.start()?;
    let mut running = JoinSet::new();
    for share in shares {
        running.spawn(keep_rate(share, schedule, ticks.clone(), from, give_up));
    }
    drop(ticks);
    let (measured, node_time) = gather(running, from, &args.nodes).await?;
    Ok((args.load.produced(measured, from), node_time))
}

/// Returns the combined measurements of all producers, and the nodes' CPU time since `from`.
async fn gather(
    running: JoinSet<Result<Measured, Failure>>,
    from: Instant,
    nodes: &NodeProcesses,
) -> Result<(Measured, Option<Duration>), Failure> {
    let at_start = async {
        tokio::time::sleep_until(from.into()).await;
        nodes.time()
    };
    let (measured, at_start) = tokio::try_join!(Measured::gather(running), at_start)?;
    Ok((measured, nodes.time_since(at_start)?))
}

async fn keep_rate(
    mut share: Share,
    schedule: Schedule,
    mut ticks: watch::Receiver<u64>,
    from: Instant,
    give_up: Instant,
) -> Result<Measured, Failure> {
    let (outbox, acks) = acks(share.partitions(), from);
    let sending = async move {
        let mut told = None;
        let numbers = (share.task.into()..schedule.messages).step_by(share.tasks.max(1) as usize);
        for (own, number) in (0..).zip(numbers) {
            let tick = schedule.tick_of(number);
            if told.is_none_or(|told| told < tick) {
                // A thousand producers that wake at each tick would take a core from the nodes.
                let pause = schedule.at(tick).saturating_duration_since(Instant::now());
                if pause > LISTENS_BEFORE {
                    tokio::time::sleep(pause - LISTENS_BEFORE).await;
                }
                // Fails only if the thread that sends the ticks has exited early.
                let heard = ticks.wait_for(|told| *told >= tick).await;
                told = Some(*heard.map_err(|_| Failure::message("the schedule stopped, try again"))?);
            }
            let now = Instant::now();
            if now > give_up {
                let rate = schedule.rate();
                let all = schedule.messages;
                return Err(Failure::message(format!(
                    "the cluster cannot sustain {rate} records/s: only {number} of {all} were sent in twice the \
                     planned time, choose a lower --rate"
                )));
            }
            if !share.send(own, now, schedule.at(tick), &outbox).await? {
                break;
            }
        }
        drop(outbox);
        share.close().await;
        Ok(())
    };
    let ((), measured) = tokio::try_join!(sending, acks.measure())?;
    Ok(measured)
}

async fn one_at_a_time(
    context: &Context,
    client: &Client,
    info: &TopicInfo,
    args: &LatencyArgs,
) -> Result<(Produced, Option<Duration>), Failure> {
    let load = args.load.one_at_a_time();
    let shares = load.shares(context, client, info).await?;
    let began = Instant::now();
    let from = began + args.warm_up;
    let end = began + args.whole();
    // Runs as a task, on the same threads as the client's own tasks.
    let mut running = JoinSet::new();
    for mut share in shares {
        running.spawn(async move {
            let mut measured = Measured::nothing()?;
            for number in 0.. {
                let sent = Instant::now();
                if sent >= end {
                    break;
                }
                share.send_and_wait(number, sent).await?;
                measured.note(sent, Instant::now(), from);
            }
            share.close().await;
            Ok(measured)
        });
    }
    let (measured, node_time) = gather(running, from, &args.nodes).await?;
    Ok((load.produced(measured, from), node_time))
}
