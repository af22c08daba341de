//! Combines concurrent queries about partitions into few requests.
//!
//! A query never joins a request that has begun, so its result is at least as recent as the query.

use std::{collections::BTreeMap, fmt, mem, sync::Arc};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_kafka_protocol::ErrorCode;
use tokio::sync::oneshot;

use crate::Error;

const PARTITIONS_PER_REQUEST_MAX: usize = 5_000;

/// A partition, by the name of its topic.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Partition {
    pub(crate) topic: Arc<str>,
    pub(crate) index: i32,
}

impl fmt::Display for Partition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "partition {} of topic {}", self.index, self.topic)
    }
}

/// The result for each partition of a request.
pub(crate) type Results<T> = BTreeMap<Partition, Result<T, Error>>;

/// Sends the request for some partitions, each with its argument.
type SendRequest<K, A, T> =
    Box<dyn Fn(K, BTreeMap<Partition, A>) -> BoxFuture<'static, Result<Results<T>, Error>> + Send + Sync>;

struct Query<A, T> {
    partition: Partition,
    argument: A,
    reply: oneshot::Sender<Result<T, Error>>,
}

/// Queues of queries by destination `K`, with arguments `A` and results `T`. A queue exists while its task runs.
pub(crate) struct Coalescer<K, A, T> {
    queues: Mutex<BTreeMap<K, Vec<Query<A, T>>>>,
    send: SendRequest<K, A, T>,
}

impl<K, A, T> Coalescer<K, A, T>
where
    K: Clone + Ord + Send + 'static,
    A: Copy + PartialEq + Send + 'static,
    T: Clone + Send + 'static,
{
    pub(crate) fn new<F>(send: impl Fn(K, BTreeMap<Partition, A>) -> F + Send + Sync + 'static) -> Arc<Self>
    where
        F: Future<Output = Result<Results<T>, Error>> + Send + 'static,
    {
        let send: SendRequest<K, A, T> = Box::new(move |key, arguments| Box::pin(send(key, arguments)));
        Arc::new(Self { queues: Mutex::default(), send })
    }

    pub(crate) async fn query(self: &Arc<Self>, key: K, partition: &Partition, argument: A) -> Result<T, Error> {
        let (reply, result) = oneshot::channel();
        let start = || {
            tokio::spawn(self.clone().drain(key.clone()));
            Vec::new()
        };
        let query = Query { partition: partition.clone(), argument, reply };
        self.queues.lock().entry(key.clone()).or_insert_with(start).push(query);
        result.await.unwrap_or_else(|_| Err(unanswered(partition)))
    }

    async fn drain(self: Arc<Self>, key: K) {
        while let Some(queries) = self.take(key.clone()) {
            let arguments = queries.iter().map(|query| (query.partition.clone(), query.argument)).collect();
            let results = (self.send)(key.clone(), arguments).await;
            for Query { partition, reply, .. } in queries {
                let result = match &results {
                    Ok(results) => results.get(&partition).cloned().unwrap_or_else(|| Err(unanswered(&partition))),
                    Err(error) => Err(error.clone()),
                };
                drop(reply.send(result));
            }
        }
    }

    /// Takes the queries for the next request, which can name a partition only once. Removes an empty queue.
    fn take(&self, key: K) -> Option<Vec<Query<A, T>>> {
        let mut queues = self.queues.lock();
        let queue = queues.get_mut(&key)?;
        let mut arguments = BTreeMap::new();
        let mut taken = Vec::new();
        for query in mem::take(queue).into_iter().filter(|query| !query.reply.is_closed()) {
            let fits = arguments.len() < PARTITIONS_PER_REQUEST_MAX
                && *arguments.entry(query.partition.clone()).or_insert(query.argument) == query.argument;
            if fits { taken.push(query) } else { queue.push(query) }
        }
        if taken.is_empty() {
            queues.remove(&key);
            return None;
        }
        Some(taken)
    }
}

fn unanswered(partition: &Partition) -> Error {
    Error::rejected(partition, ErrorCode::UNKNOWN_SERVER_ERROR)
}

/// Groups consecutive items with the same topic, as requests list them.
pub(crate) fn by_topic<N: PartialEq, P>(items: impl IntoIterator<Item = (N, P)>) -> Vec<(N, Vec<P>)> {
    let mut topics: Vec<(N, Vec<P>)> = Vec::new();
    for (topic, item) in items {
        match topics.last_mut() {
            Some((last, items)) if *last == topic => items.push(item),
            _ => topics.push((topic, vec![item])),
        }
    }
    topics
}
