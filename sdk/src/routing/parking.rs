//! Parked fetches: a single long-poll request waits for all partitions that the consumers on one connection read from a
//! node.
//!
//! A parked fetch completes with data only when records arrive. On any other event, such as a leader change, the node
//! or this module completes it empty, and the consumer sends a regular fetch, which returns the error or waits.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use quorate_protocol::{FetchAnyRequest, FetchAnyResponse, PARKED_FETCHES_MAX, ParkedAnswer, ParkedFetch};
use tokio::sync::{mpsc, oneshot};

use crate::connection::{CallFailure, Connection};

/// The long-poll timeout.
const HELD_MAX: Duration = Duration::from_secs(2);
/// The additional time to wait for the response before the node is considered dead.
const ANSWER_WAIT: Duration = Duration::from_millis(2_500);
/// The interval at which all fetches are resent. The node then checks each partition and finds those that it cannot
/// serve because it is partitioned from the cluster. It also drops the fetches of consumers that no longer exist.
const RESTART_INTERVAL: Duration = Duration::from_secs(2);
/// One request waits, and a further one brings more fetches. Those that come meanwhile are sent together.
const REQUESTS_MAX: usize = 2;
/// New fetches that are not sent yet. Their consumers wait for space.
const UNSENT_MAX: usize = 1_024;

/// The records that ended a parked fetch.
#[derive(Debug)]
pub(crate) struct Found {
    pub(crate) batches: Bytes,
    pub(crate) high_watermark: u64,
}

#[derive(Debug)]
struct Parked {
    fetch: ParkedFetch,
    found: oneshot::Sender<Found>,
}

/// Parks fetches at one node. Its task ends with the connection.
#[derive(Debug)]
pub(crate) struct Parking(mpsc::Sender<Parked>);

impl Parking {
    pub(crate) fn start(connection: Connection) -> Self {
        let (sender, unsent) = mpsc::channel(UNSENT_MAX);
        tokio::spawn(Table::default().run(connection, unsent));
        Self(sender)
    }

    /// Waits until the partition has records. Returns `None` if the caller must send a regular fetch.
    pub(crate) async fn park(&self, fetch: ParkedFetch) -> Option<Found> {
        let (sender, found) = oneshot::channel();
        self.0.send(Parked { fetch, found: sender }).await.ok()?;
        found.await.ok()
    }
}

/// A flag that is true if the request was a restart, and the response.
type Answered = (bool, Result<FetchAnyResponse, CallFailure>);

/// The fetches that are parked at the node. To drop one is to end it with nothing.
#[derive(Default)]
struct Table {
    parked: HashMap<u64, Parked>,
    last_number: u64,
    /// The time at which all fetches were last sent.
    restarted: Option<Instant>,
    /// True while a restart is in flight. A node may process requests out of order and would then drop the fetches of a
    /// later request, so none is sent until the response arrives.
    restarting: bool,
}

impl Table {
    async fn run(mut self, connection: Connection, mut unsent: mpsc::Receiver<Parked>) {
        let mut requests = FuturesUnordered::new();
        loop {
            let mut new = Vec::new();
            tokio::select! {
                count = unsent.recv_many(&mut new, PARKED_FETCHES_MAX),
                    if requests.len() < REQUESTS_MAX && !self.restarting =>
                {
                    if count == 0 {
                        return;
                    }
                }
                Some(answered) = requests.next() => {
                    let (restart, answer): Answered = answered;
                    self.restarting &= !restart;
                    match answer {
                        Ok(response) => self.end(response),
                        Err(failure) if connection.is_usable() => {
                            tracing::debug!(?failure, parked = self.parked.len(), "abandoning parked fetches");
                            // The node's remaining state is unknown.
                            requests.clear();
                            self.parked.clear();
                            self.restarted = None;
                            self.restarting = false;
                        }
                        Err(_) => return,
                    }
                }
            }
            if !new.is_empty() || (requests.is_empty() && !self.parked.is_empty()) {
                requests.push(send(connection.clone(), self.request(new)));
            }
        }
    }

    fn request(&mut self, new: Vec<Parked>) -> FetchAnyRequest {
        let restart = self.restarted.is_none_or(|last| last.elapsed() >= RESTART_INTERVAL);
        if restart {
            self.restarted = Some(Instant::now());
            self.restarting = true;
            self.parked.retain(|_, parked| !parked.found.is_closed());
        }
        let mut fetches: Vec<_> = match restart {
            true => self.parked.values().map(|parked| parked.fetch).collect(),
            false => Vec::new(),
        };
        let room = PARKED_FETCHES_MAX.saturating_sub(self.parked.len());
        for mut parked in new.into_iter().take(room) {
            self.last_number += 1;
            parked.fetch.number = self.last_number;
            fetches.push(parked.fetch);
            self.parked.insert(self.last_number, parked);
        }
        let max_wait = if restart { Duration::ZERO } else { HELD_MAX };
        FetchAnyRequest { restart, fetches, max_wait }
    }

    /// Ends fetches. A response may name one again that has ended before.
    fn end(&mut self, response: FetchAnyResponse) {
        let mut batches = response.batches.into_bytes();
        let all = batches.len();
        for ParkedAnswer { number, size, high_watermark } in response.answers {
            let mut found = batches.split_to(batches.len().min(size as usize));
            if let Some(parked) = self.parked.remove(&number)
                && !found.is_empty()
            {
                if found.len() < all {
                    // A part would keep the whole response in memory.
                    found = Bytes::copy_from_slice(&found);
                }
                // The consumer may be gone.
                drop(parked.found.send(Found { batches: found, high_watermark }));
            }
        }
    }
}

async fn send(connection: Connection, request: FetchAnyRequest) -> Answered {
    let restart = request.restart;
    let deadline = Instant::now() + request.max_wait + ANSWER_WAIT;
    (restart, connection.call(deadline, |api, context| async move { api.fetch_any(context, request).await }).await)
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::sync::{Arc, Mutex, OnceLock};

    use quorate_cluster_config::{Address, TopicId};
    use quorate_protocol::{FetchResponse, Payload, QuorateApiRequest, QuorateApiResponse, ServeFrom};
    use quorate_record::{BatchBuilder, Compression, ProducerStamp, Record, UNPROTECTED_SIZE, stamp};

    use super::*;
    use crate::{client::Client, connector::Connector, consumer::Position, test_node};

    fn new(count: usize) -> (Vec<Parked>, Vec<oneshot::Receiver<Found>>) {
        let serve_from = ServeFrom::Leader;
        let fetch = ParkedFetch { number: 0, topic: TopicId(1), partition: 0, offset: 0, max_bytes: 1, serve_from };
        let channels = (0..count).map(|_| oneshot::channel());
        channels.map(|(sender, found)| (Parked { fetch, found: sender }, found)).unzip()
    }

    #[test]
    fn each_fetch_is_sent_once_until_all_are_sent_again_without_those_of_consumers_that_are_gone() {
        let mut table = Table::default();
        let (parked, mut found) = new(3);
        let sent = |request: FetchAnyRequest| (request.restart, request.fetches.len());
        assert_eq!(sent(table.request(parked)), (true, 3));
        assert_eq!(sent(table.request(new(2).0)), (false, 2));
        found.truncate(1);
        table.restarted = None;
        assert_eq!(sent(table.request(Vec::new())), (true, 1));
    }

    #[tokio::test]
    async fn fetches_beyond_the_limit_of_a_connection_end_at_once() {
        let mut table = Table::default();
        let (parked, mut found) = new(PARKED_FETCHES_MAX + 1);
        assert_eq!(table.request(parked).fetches.len(), PARKED_FETCHES_MAX);
        assert!(found.pop().unwrap().await.is_err());
        assert!(found.pop().unwrap().try_recv().is_err_and(|error| error == oneshot::error::TryRecvError::Empty));
    }

    #[tokio::test]
    async fn each_consumer_gets_its_part_of_an_answer() {
        let mut table = Table::default();
        let (parked, found) = new(3);
        table.request(parked);
        let answer = |number, size| ParkedAnswer { number, size, high_watermark: number };
        // Number 9 is unknown, and the last size is wrong.
        let answers = vec![answer(9, 1), answer(2, 2), answer(1, 0), answer(3, 8)];
        table.end(FetchAnyResponse { answers, batches: Bytes::from_static(b"9223").into() });
        let found = futures::future::join_all(found).await;
        let found: Vec<_> = found.into_iter().map(|found| found.ok().map(|found| found.batches)).collect();
        assert_eq!(found, [None, Some("22".into()), Some("3".into())]);
        assert!(table.parked.is_empty());
    }

    /// A node of version 7 that leads the only partition, which has one record.
    fn older_node() -> (Address, Arc<Mutex<u32>>) {
        let address = Arc::new(OnceLock::<Address>::new());
        let fetches = Arc::new(Mutex::new(0));
        let own = address.clone();
        let counted = fetches.clone();
        let started = test_node::start(7, 8, move |request| match request {
            QuorateApiRequest::Topics { .. } => QuorateApiResponse::Topics(Ok(test_node::topics(own.get().unwrap()))),
            QuorateApiRequest::Fetch { request } => {
                *counted.lock().unwrap() += 1;
                let batches = if request.offset == 0 { record() } else { Payload::default() };
                QuorateApiResponse::Fetch(Ok(FetchResponse { batches, high_watermark: 1, log_start_offset: 0 }))
            }
            request => panic!("version 7 does not know {request:?}"),
        });
        address.set(started.clone()).unwrap();
        (started, fetches)
    }

    fn record() -> Payload {
        let mut builder = BatchBuilder::new(Compression::None);
        builder.push(&Record::new("x", 0));
        let batch = builder.build(ProducerStamp::NONE).unwrap();
        vec![Bytes::copy_from_slice(&stamp(&batch, 0, 1)), batch.slice(UNPROTECTED_SIZE..)].into()
    }

    #[tokio::test]
    async fn an_older_node_is_asked_for_each_partition() {
        let (address, fetches) = older_node();
        let client = Client::new(vec![address], Duration::from_secs(5), Connector::default());
        let from = Position::Offset(0);
        let builder = client.consumer(&"orders".parse().unwrap()).partitions(vec![0]).from(from);
        let mut consumer = builder.build().await.unwrap();
        assert_eq!(consumer.poll(Duration::from_secs(5)).await.unwrap().len(), 1);
        assert!(*fetches.lock().unwrap() > 0);
    }
}
