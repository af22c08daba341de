//! `quorate bench keys`

use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::{Args, ValueEnum, value_parser};
use quorate::{Client, Record, TopicName};
use tokio::task::JoinSet;

use super::report::{Latencies, Report, Workload, latencies};
use crate::args::TopicArg;
use crate::context::Context;
use crate::error::Failure;

/// The number of records after which a writer turns to a new key.
const RECORDS_PER_KEY: u64 = 20;

/// The operation that each client repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Operation {
    /// Append a record on the condition that its key has not changed
    Conditional,
    /// Append a record without a condition
    Append,
    /// Read all records of a key
    Read,
}

#[derive(Debug, Args)]
#[command(after_help = "\
Each client has one request in flight. A writer appends 20 records to a new key, and then takes another one. The \
records stay in the topic. A reader picks one of the existing keys 0 to N - 1, in decimal, at random. The messages of \
the report are requests.

Examples:
  quorate topic create events --partitions 4 --index-keys
  quorate bench keys events --clients 300
  seq 0 999 | sed 's/$/:created/' | quorate produce events --key-separator :
  quorate bench keys events --operation read --keys 1000")]
pub(crate) struct KeysArgs {
    #[command(flatten)]
    topic: TopicArg,
    /// The operation to measure
    #[arg(long, value_enum, default_value_t = Operation::Conditional)]
    operation: Operation,
    /// The number of concurrent clients
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = value_parser!(u32).range(1..=10_000))]
    clients: u32,
    /// The duration of the run
    #[arg(long, value_name = "S", default_value_t = 10, value_parser = value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// The size of each appended value
    #[arg(long, value_name = "BYTES", default_value_t = 200, value_parser = value_parser!(u32).range(..=1_000_000))]
    size: u32,
    /// The number of keys to read from
    #[arg(long, value_name = "N", required_if_eq("operation", "read"), conflicts_with = "size", value_parser = value_parser!(u64).range(1..))]
    keys: Option<u64>,
}

pub(crate) async fn run(context: &Context, args: KeysArgs) -> Result<(), Failure> {
    if args.keys.is_some() && args.operation != Operation::Read {
        return Err(Failure::Usage("--keys applies only to --operation read, omit it".to_owned()));
    }
    let client = context.connect().await?;
    let topic = context.within("fetching the topic", client.topic(&args.topic.topic)).await?;
    let began = Instant::now();
    let value = Bytes::from(vec![b'x'; args.size as usize]);
    let until = began + Duration::from_secs(args.seconds);
    let runner = Runner { client, topic: topic.name, operation: args.operation, keys: args.keys, value, until };
    let mut clients = JoinSet::from_iter((0..args.clients).map(|_| runner.clone().run()));
    let mut all = latencies()?;
    let mut bytes = 0;
    while let Some(joined) = clients.join_next().await {
        let (times, moved) = joined.map_err(|error| Failure::message(format!("a client has failed, {error}")))??;
        times.iter_recorded().for_each(|time| all.saturating_record_n(time.value_iterated_to(), time.count_at_value()));
        bytes += moved;
    }
    let partitions = topic.config.partitions;
    let replicas = topic.config.replication_factor;
    let workload = Workload { name: "keys", messages: all.len(), bytes, partitions, replicas };
    context.show(&Report::new(workload, began.elapsed(), Some(&all)))
}

#[derive(Clone)]
struct Runner {
    client: Client,
    topic: TopicName,
    operation: Operation,
    /// Present for reads.
    keys: Option<u64>,
    value: Bytes,
    until: Instant,
}

impl Runner {
    /// Returns the latencies, and the size of all values.
    async fn run(self) -> Result<(Latencies, u64), Failure> {
        let mut times = latencies()?;
        let mut bytes = 0;
        let mut last_offset = None;
        let writer = rand::random::<u64>();
        while let Some(began) = Some(Instant::now()).filter(|now| *now < self.until) {
            bytes += match self.keys {
                Some(keys) => self.read(rand::random_range(0..keys)).await?,
                None => {
                    let stream = self.client.key(&self.topic, format!("{writer:x}-{}", times.len() / RECORDS_PER_KEY));
                    let mut append = stream.append([Record::new(self.value.clone(), 0)]);
                    if self.operation == Operation::Conditional {
                        append = append.if_last(last_offset.filter(|_| !times.len().is_multiple_of(RECORDS_PER_KEY)));
                    }
                    last_offset = Some(append.await?.first_offset);
                    self.value.len()
                }
            };
            times.saturating_record(u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX));
        }
        Ok((times, bytes as u64))
    }

    async fn read(&self, key: u64) -> Result<usize, Failure> {
        let records = self.client.key(&self.topic, key.to_string()).read().await?.records;
        if records.is_empty() {
            return Err(Failure::message(format!("topic {} has no key {key}, append it or lower --keys", self.topic)));
        }
        Ok(records.iter().filter_map(|consumed| consumed.record.value.as_ref()).map(Bytes::len).sum())
    }
}
