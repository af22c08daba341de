//! The task that reads one partition ahead of its consumer.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_cluster_config::PartitionId;
use quorate_protocol::{ErrorCode, FetchRequest, Isolation, OffsetQuery, ParkedFetch, ServeFrom, SparseFetchResponse};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::timeout,
};

use super::{builder::FetchSettings, chunk::Chunk, position::OnTruncated};
use crate::{
    backoff::Backoff,
    client::Client,
    connection::NodeApi,
    error::Error,
    place::Place,
    routing::{Found, ReplicaChoice, SILENCE_MAX, attempt_timeout},
};

/// Fetches per partition ahead of the consumer: one that waits to be polled and one in flight.
const FETCHES_AHEAD: usize = 2;

/// The time that followers may lag behind the requested offset before the consumer checks with the leader.
const FOLLOWER_LAG_TIMEOUT: Duration = Duration::from_secs(3);

/// The result that a fetch task sends to its consumer.
#[derive(Debug)]
pub(super) struct Fetched {
    pub(super) partition: PartitionId,
    /// The number of the task. Chunks from an earlier task of the same partition are out of date.
    pub(super) generation: u64,
    /// After an error the task has ended. An empty chunk only says at which offset the task continues.
    pub(super) outcome: Result<Chunk, Error>,
    /// The end offset of the partition in the response.
    pub(super) high_watermark: u64,
    /// Allows the task to fetch again once the chunk is polled.
    pub(super) _ahead: Option<OwnedSemaphorePermit>,
}

/// Reads one partition from `offset` on.
#[derive(Debug)]
pub(super) struct FetchTask {
    pub(super) client: Client,
    pub(super) partition: PartitionId,
    pub(super) generation: u64,
    pub(super) offset: u64,
    /// The offset is that of the first record, and nothing was read yet.
    pub(super) at_first: bool,
    /// The records before `offset` were read, by this consumer or another member of its group: the partition cannot end
    /// earlier, unless it lost records.
    pub(super) was_read: bool,
    /// The leader epoch of the batch before the offset, if that is known.
    pub(super) read_epoch: Option<i32>,
    /// The time since which the responding replicas have ended before `offset`.
    pub(super) unknown_since: Option<Instant>,
    /// The replica selection; `None` reads from the leader.
    pub(super) choice: Option<ReplicaChoice>,
    /// `offset` is the end of the partition, as far as is known: the next records are still to come.
    pub(super) is_at_end: bool,
    pub(super) settings: FetchSettings,
    /// Bounds the fetches of all partitions of the consumer.
    pub(super) in_flight: Arc<Semaphore>,
    pub(super) fetched: mpsc::Sender<Fetched>,
}

impl FetchTask {
    /// Runs until an error, or until the consumer is gone.
    pub(super) async fn run(mut self) {
        let ahead = Arc::new(Semaphore::new(FETCHES_AHEAD));
        let mut backoff = Backoff::default();
        while let Ok(permit) = Arc::clone(&ahead).acquire_owned().await {
            let mut high_watermark = 0;
            let outcome = loop {
                let asked_at = Instant::now();
                match self.next_chunk().await {
                    Ok((chunk, end)) if chunk.is_empty() => {
                        if self.is_cut_off(end).await {
                            break self.handle_lost_records().await;
                        }
                        if self.found_nothing(asked_at) {
                            tokio::time::sleep(backoff.next()).await;
                        }
                    }
                    Ok((chunk, end)) => {
                        self.unknown_since = None;
                        high_watermark = end;
                        break self.check_what_it_follows(&chunk).await.unwrap_or(Ok(chunk));
                    }
                    Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                        match self.explain_out_of_range(error).await {
                            Some(outcome) => break outcome,
                            None => tokio::time::sleep(backoff.next()).await,
                        }
                    }
                    Err(error) => break Err(error),
                }
            };
            backoff.reset();
            let ended = outcome.is_err();
            if let Ok(chunk) = &outcome {
                self.offset = chunk.next_offset();
                self.at_first &= chunk.is_empty();
                // A gap has no epoch, so the last one stays.
                self.read_epoch =
                    chunk.epochs().map(|(_, last)| last).or(self.read_epoch.filter(|_| !chunk.is_empty()));
                self.was_read = !chunk.is_empty();
            }
            let Self { partition, generation, .. } = self;
            let fetched = Fetched { partition, generation, outcome, high_watermark, _ahead: Some(permit) };
            if self.fetched.send(fetched).await.is_err() || ended {
                return;
            }
        }
    }

    /// The next chunk, and the end offset of the partition as far as the responding replica knows.
    async fn next_chunk(&mut self) -> Result<(Chunk, u64), Error> {
        // Parked fetches read only committed records.
        let parks = self.is_at_end && self.settings.isolation == Isolation::Committed;
        let parked = if parks { self.park().await } else { None };
        let (batches, end, compacted) = match parked {
            Some(Found { batches, high_watermark }) => (batches, high_watermark, None),
            None => {
                let SparseFetchResponse { response, compacted } = self.fetch().await?;
                (response.batches.into_bytes(), response.high_watermark, compacted)
            }
        };
        let chunk = Chunk::check(self.place(), self.offset, batches, compacted)?;
        // A partition that ends before the offset may have lost records. Only a regular fetch checks for that.
        self.is_at_end = if chunk.is_empty() { end == self.offset } else { end <= chunk.next_offset() };
        if let Some(choice) = &mut self.choice
            && !chunk.is_empty()
        {
            choice.answered();
        }
        Ok((chunk, end))
    }

    /// Waits for records together with all other partitions read from the same node. Returns `None` if a regular fetch
    /// is needed.
    async fn park(&mut self) -> Option<Found> {
        let Self { partition: PartitionId { topic, index: partition }, offset, settings, .. } = *self;
        let router = self.client.router();
        let max_bytes = settings.bytes as u32;
        let fetch = |serve_from| ParkedFetch { number: 0, topic, partition, offset, max_bytes, serve_from };
        loop {
            let attempt = attempt_timeout(self.client.timeout());
            let deadline = Instant::now() + attempt;
            let Some(choice) = &mut self.choice else {
                let (_, leader) = router.leader_connection(topic, partition, attempt, deadline).await.ok()?;
                return leader.park(fetch(ServeFrom::Leader)).await;
            };
            let replica = router.replica_connection(topic, partition, choice, attempt, deadline).await?;
            match timeout(SILENCE_MAX, replica.park(fetch(ServeFrom::AnyReplica))).await {
                Ok(found) => return found,
                Err(_) => choice.was_silent(Instant::now()),
            }
        }
    }

    /// Fetches from this partition alone. Waits for records, but not for long.
    async fn fetch(&mut self) -> Result<SparseFetchResponse, Error> {
        let Self { partition: PartitionId { topic, index: partition }, offset, settings, .. } = *self;
        let _permit = self.in_flight.acquire().await;
        let mut call = self.client.call(format!("read {} at offset {offset}", self.place()));
        call.timeout += settings.max_wait;
        call.wait = settings.max_wait;
        let request = FetchRequest {
            topic,
            partition,
            offset,
            max_bytes: settings.bytes as u32,
            min_bytes: 1,
            max_wait: settings.max_wait,
            serve_from: if self.choice.is_some() { ServeFrom::AnyReplica } else { ServeFrom::Leader },
        };
        let router = self.client.router();
        let fetch = |api: NodeApi, context| api.fetch_across_gaps(context, request.clone(), settings.isolation);
        match &mut self.choice {
            Some(choice) => router.call_replica(topic, partition, call, choice, fetch).await,
            None => router.call_leader(topic, partition, call, fetch).await,
        }
    }

    /// Returns true if an unsafe recovery lost records that were already read, so that the partition now ends before
    /// them. A replica may report such an end just because its commit index lags, so the leader's linearizable response
    /// decides.
    async fn is_cut_off(&mut self, end: u64) -> bool {
        if end >= self.offset || !self.was_read {
            self.unknown_since = None;
            return false;
        }
        let wait_max = if self.choice.is_some() { FOLLOWER_LAG_TIMEOUT } else { Duration::ZERO };
        if self.unknown_since.get_or_insert_with(Instant::now).elapsed() < wait_max {
            return false;
        }
        self.unknown_since = None;
        let last = self.client.partition_offset(self.partition, OffsetQuery::Last).await;
        last.is_ok_and(|last| last < self.offset)
    }

    pub(super) fn place(&self) -> Box<Place> {
        self.client.router().topology().place(self.partition)
    }

    /// Handles an empty response. Returns true if the task should pause: a leader waits for records, but a follower may
    /// respond immediately.
    fn found_nothing(&mut self, asked_at: Instant) -> bool {
        let now = Instant::now();
        self.choice.as_mut().is_some_and(|choice| {
            choice.returned_nothing(now);
            now.saturating_duration_since(asked_at) < self.settings.max_wait
        })
    }

    /// Decides what an out-of-range error means. A new leader may not know yet what is committed, and a follower may
    /// not have deleted old records yet. So the leader's linearizable offsets decide. `None`: the offset is valid, and
    /// the fetch is tried again.
    async fn explain_out_of_range(&mut self, error: Error) -> Option<Result<Chunk, Error>> {
        let Self { partition: id, offset, .. } = *self;
        let first = self.client.partition_offset(id, OffsetQuery::First).await;
        let last = self.client.partition_offset(id, OffsetQuery::Last).await;
        match (first, last) {
            (Ok(first), Ok(last)) if (first..=last).contains(&offset) => {
                if let Some(choice) = &mut self.choice {
                    choice.avoid_current(Instant::now());
                }
                None
            }
            (Ok(_), Ok(last)) if offset > last && self.was_read => Some(self.handle_lost_records().await),
            (Ok(first), Ok(_)) if self.at_first && offset < first => Some(Ok(Chunk::moved(self.place(), first))),
            (Ok(first), Ok(_)) if offset < first && self.settings.on_truncated != OnTruncated::Error => {
                let go_on = match self.settings.on_truncated {
                    OnTruncated::Last => self.client.end_offset(id, self.settings.isolation).await.ok()?.max(first),
                    _ => first,
                };
                tracing::warn!(partition = %id, offset, go_on, "records were deleted before they were read");
                Some(Ok(Chunk::moved(self.place(), go_on)))
            }
            (Ok(log_start_offset), Ok(end_offset)) => {
                let place = self.place().at(error.node());
                Some(Err(Error::OffsetOutOfRange { place, offset, log_start_offset, end_offset }))
            }
            _ => Some(Err(error)),
        }
    }
}

/// Shortens the wait of single-partition fetches so that one round over all partitions takes no longer when there are
/// more partitions than in-flight fetches.
pub(super) fn divided_wait(max_wait: Duration, partition_count: usize, in_flight_max: usize) -> Duration {
    let rounds = partition_count.div_ceil(in_flight_max).max(1);
    max_wait / u32::try_from(rounds).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_is_divided_only_among_more_partitions_than_are_asked_at_once() {
        let wait = Duration::from_millis(500);
        assert_eq!(divided_wait(wait, 0, 128), wait);
        assert_eq!(divided_wait(wait, 128, 128), wait);
        assert_eq!(divided_wait(wait, 129, 128), wait / 2);
        assert_eq!(divided_wait(wait, 1000, 128), wait / 8);
    }
}
