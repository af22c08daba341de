//! The flooding clients. Each has as many requests in flight as its connections allow.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use clap::ValueEnum;
use futures::{FutureExt, future::BoxFuture};
use quorate::{Client, Name, PartitionId, Position, ProducerRecord, Record, TopicInfo, TopicName};
use serde::Serialize;
use tokio::task::{JoinSet, yield_now};

use super::TIMEOUT;
use crate::chaos::cluster::connect;

static VALUE: [u8; 256 << 10] = [b'q'; 256 << 10];
const SMALL_BYTES: usize = 200;
/// The number of partitions for the floods whose cost does not depend on it.
const FEW_PARTITIONS: u32 = 12;

/// The requests of a flood.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum FloodKind {
    /// Batches of one record of 200 bytes, to all partitions.
    SmallBatches,
    /// Batches of 256 KiB.
    LargeBatches,
    /// New consumers, each of which reads 256 KiB.
    Reads,
    /// Offsets of consumer groups.
    Commits,
    /// Descriptions of a topic with all its partitions.
    Metadata,
}

impl FloodKind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::SmallBatches => "small-batches",
            Self::LargeBatches => "large-batches",
            Self::Reads => "reads",
            Self::Commits => "commits",
            Self::Metadata => "metadata",
        }
    }

    /// Returns the number of partitions of its topic, if the user has asked for `many`.
    pub(super) fn partitions(self, many: u32) -> u32 {
        match self {
            Self::SmallBatches | Self::Metadata => many,
            Self::LargeBatches | Self::Reads | Self::Commits => many.min(FEW_PARTITIONS),
        }
    }

    /// Returns the number of concurrent operations of one client.
    fn concurrency(self) -> u32 {
        match self {
            Self::SmallBatches => 768,
            Self::Commits | Self::Metadata => 128,
            Self::LargeBatches | Self::Reads => 32,
        }
    }
}

/// Performs the operation with this number, and returns true if it has succeeded.
type Operation = Arc<dyn Fn(u32) -> BoxFuture<'static, bool> + Send + Sync>;

/// The clients of one flood.
pub(super) struct Flooders {
    kind: FloodKind,
    clients: Vec<Operation>,
    running: JoinSet<()>,
    succeeded: Arc<AtomicU64>,
    failed: Arc<AtomicU64>,
}

impl Flooders {
    /// Connects the clients. Each performs one operation, which creates what the others need.
    pub(super) async fn connect(servers: &str, kind: FloodKind, topic: &TopicName, count: u32) -> Result<Self, String> {
        let mut clients = Vec::new();
        for number in 0..count {
            let client = connect(servers, TIMEOUT).await?;
            let info = client.topic(topic).await.map_err(|error| error.to_string())?;
            if kind == FloodKind::Reads && number == 0 {
                for partition in &info.partitions {
                    let append = client.append(topic).partition(partition.index).records([record(VALUE.len())]);
                    append.await.map_err(|error| error.to_string())?;
                }
            }
            let operation = operation(kind, client, info, number).await?;
            if !operation(0).await {
                return Err(format!("the first operation of the flood {} has failed", kind.name()));
            }
            clients.push(operation);
        }
        Ok(Self { kind, clients, running: JoinSet::new(), succeeded: Arc::default(), failed: Arc::default() })
    }

    pub(super) fn start(&mut self) {
        let concurrency = self.kind.concurrency();
        for (client, first) in self.clients.iter().flat_map(|client| (0..concurrency).map(move |first| (client, first)))
        {
            let operation = client.clone();
            let succeeded = self.succeeded.clone();
            let failed = self.failed.clone();
            self.running.spawn(async move {
                for number in (first..).step_by(concurrency as usize) {
                    let count = if operation(number).await { &succeeded } else { &failed };
                    count.fetch_add(1, Relaxed);
                    yield_now().await;
                }
            });
        }
    }

    /// Gives up all operations in flight. Returns the numbers of those that have succeeded and failed.
    pub(super) async fn stop(mut self) -> (u64, u64) {
        let counts = (self.succeeded.load(Relaxed), self.failed.load(Relaxed));
        self.running.shutdown().await;
        counts
    }
}

fn record(bytes: usize) -> Record {
    Record::new(Bytes::from_static(&VALUE[..bytes]), 0)
}

async fn operation(kind: FloodKind, client: Client, topic: TopicInfo, client_number: u32) -> Result<Operation, String> {
    let TopicInfo { id, name, partitions, .. } = topic;
    let partitions = partitions.len() as u32;
    Ok(match kind {
        FloodKind::SmallBatches | FloodKind::LargeBatches => {
            let bytes = if kind == FloodKind::SmallBatches { SMALL_BYTES } else { VALUE.len() };
            let producer = client.producer(&name).linger(Duration::ZERO).batch_bytes(1).build().await;
            let producer = Arc::new(producer.map_err(|error| error.to_string())?);
            Arc::new(move |number| {
                let producer = producer.clone();
                let record = ProducerRecord { partition: Some(number % partitions), ..record(bytes).into() };
                async move { producer.send(record).await?.await }.map(|sent| sent.is_ok()).boxed()
            })
        }
        FloodKind::Reads => Arc::new(move |number| {
            let consumer = client.consumer(&name).partitions(vec![number % partitions]).from(Position::Offset(0));
            let read = async move { consumer.build().await?.poll(TIMEOUT).await };
            read.map(|read| read.is_ok_and(|records| !records.is_empty())).boxed()
        }),
        FloodKind::Commits => {
            let group = Name::parse(&format!("flood-{client_number}")).map_err(|error| error.to_string())?;
            Arc::new(move |number| {
                let client = client.clone();
                let group = group.clone();
                let offsets = [(PartitionId { topic: id, index: number % partitions }, Some(u64::from(number)))];
                async move { client.reset_group(&group, &offsets).await.is_ok() }.boxed()
            })
        }
        FloodKind::Metadata => Arc::new(move |_| {
            let client = client.clone();
            let name = name.clone();
            async move { client.topic(&name).await.is_ok() }.boxed()
        }),
    })
}
