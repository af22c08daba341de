//! Parked fetches, which wait for records without a request each: one long poll covers all partitions that a client
//! consumes.
//!
//! A change to a partition wakes only the fetches parked on it. The response includes records that are still in memory,
//! as new records are. Otherwise it only names the partition, and the client sends a separate fetch for it.

use std::{iter::zip, sync::Arc};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use quorate_cluster_config::{PartitionId, limits};
use quorate_node_broker::{
    partitions::{fetch_scope::FetchScope, read::PartitionReader},
    session::ClientSession,
};
use quorate_node_cluster::{JoinedNode, budget::ClientBudget};
use quorate_protocol::{ApiError, ErrorCode, FetchAnyRequest, FetchAnyResponse, PARKED_FETCHES_MAX, ParkedFetch};
use tokio::{
    sync::{Mutex, watch},
    time::{Instant, sleep_until},
};

/// The maximum number of parked fetches that one response completes.
const COMPLETED_MAX: usize = 256;
/// The maximum total size of the batches in one response.
const RESPONSE_BYTES_MAX: usize = limits::FETCH_BYTES_DEFAULT;

/// A parked fetch. Completes when the partition changes.
type Waiting = BoxFuture<'static, ParkedFetch>;
/// A new fetch: either parked, or completed immediately.
type New = Result<Waiting, ParkedFetch>;

/// The parked fetches of one connection. They do not keep replicas open.
#[derive(Debug, Default)]
pub(super) struct Parked {
    /// The number of the latest request, which takes over the wait.
    latest: watch::Sender<u64>,
    waiting: Mutex<FuturesUnordered<Waiting>>,
}

impl Parked {
    /// Parks the `new` fetches, and returns parked fetches, old or new, that have completed. The result includes every
    /// fetch that completes immediately, because no state is kept for those. It is empty if none completes before
    /// `until`, or if a later request takes over the wait. Returns `None` if there are too many fetches.
    async fn wait(
        &self,
        restart: bool,
        new: impl ExactSizeIterator<Item = New>,
        until: Instant,
    ) -> Option<Vec<ParkedFetch>> {
        let mut number = 0;
        self.latest.send_modify(|latest| {
            *latest += 1;
            number = *latest;
        });
        let mut latest = self.latest.subscribe();
        let mut waiting = self.waiting.lock().await;
        if restart {
            waiting.clear();
        }
        if waiting.len() + new.len() > PARKED_FETCHES_MAX {
            return None;
        }
        let mut completed = Vec::new();
        for new in new {
            match new {
                Ok(new) => waiting.push(new),
                Err(new) => completed.push(new),
            }
        }
        if completed.is_empty() {
            tokio::select! {
                biased;
                Some(first) = waiting.next() => completed.push(first),
                () = async { drop(latest.wait_for(|latest| *latest > number).await) } => {}
                () = sleep_until(until) => {}
            }
        }
        while (1..COMPLETED_MAX).contains(&completed.len())
            && let Some(Some(next)) = waiting.next().now_or_never()
        {
            completed.push(next);
        }
        Some(completed)
    }
}

pub(super) async fn fetch_any(
    session: &ClientSession,
    version: u16,
    parked: &Parked,
    request: FetchAnyRequest,
    deadline: Instant,
) -> Result<FetchAnyResponse, ApiError> {
    let joined = session.joined()?;
    let scope = FetchScope::new(session, joined, RESPONSE_BYTES_MAX, request.max_wait).with_deadline(deadline);
    let slots = session.parking_budget();
    let new = request.fetches.into_iter().map(|fetch| park(joined, &scope, &slots, version, fetch));
    match parked.wait(request.restart, new, scope.until()).await {
        Some(completed) => Ok(respond(joined, &scope, version, &completed)),
        None => {
            let message = format!("a connection can have at most {PARKED_FETCHES_MAX} parked fetches");
            Err(ApiError::new(ErrorCode::InvalidRequest, message))
        }
    }
}

fn reader(joined: &Arc<JoinedNode>, version: u16, fetch: &ParkedFetch) -> Result<PartitionReader, ApiError> {
    let id = PartitionId { topic: fetch.topic, index: fetch.partition };
    Ok(PartitionReader::open(joined, id, fetch.offset, fetch.serve_from)?.for_version(version))
}

/// Parks a fetch until its partition has records, or this node can no longer serve it.
fn park(
    joined: &Arc<JoinedNode>,
    scope: &FetchScope<'_>,
    slots: &ClientBudget,
    version: u16,
    fetch: ParkedFetch,
) -> New {
    let reader = scope.permit(fetch.topic).and_then(|_| reader(joined, version, &fetch));
    let reader = reader.and_then(|reader| reader.finish(true).map(|()| reader));
    // If no slot is free, the client falls back to a separate fetch for this partition.
    let (Ok(reader), Some(slot)) = (reader, slots.try_claim(1)) else { return Err(fetch) };
    let changed = reader.changed(fetch.offset);
    Ok(async move {
        let _slot = slot;
        changed.await;
        fetch
    }
    .boxed())
}

/// Builds the response for completed fetches, with as many batches as fit.
fn respond(
    joined: &Arc<JoinedNode>,
    scope: &FetchScope<'_>,
    version: u16,
    completed: &[ParkedFetch],
) -> FetchAnyResponse {
    let mut response = FetchAnyResponse::without_batches(completed.iter().copied());
    let Some(mut batches) = scope.cached_response(RESPONSE_BYTES_MAX) else {
        // The client's next fetches wait for memory.
        return response;
    };
    for (fetch, entry) in zip(completed, &mut response.answers) {
        let Ok(reader) = reader(joined, version, fetch) else { continue };
        let high_watermark = reader.visible_end();
        if let Some(size) = batches.add(&reader, fetch.max_bytes as usize) {
            entry.size = size as u32;
            entry.high_watermark = high_watermark;
        }
    }
    response.batches = batches.finish().into();
    response
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate_cluster_config::TopicId;
    use quorate_protocol::ServeFrom;
    use tokio::sync::oneshot;

    use super::*;

    /// Much longer than any test.
    const LONG: Duration = Duration::from_secs(600);

    fn fetch(number: u64) -> ParkedFetch {
        let serve_from = ServeFrom::Leader;
        ParkedFetch { number, topic: TopicId(1), partition: number as u32, offset: 0, max_bytes: 1, serve_from }
    }

    /// Returns fetches that never complete.
    fn idle(count: usize) -> impl ExactSizeIterator<Item = New> {
        (0..count).map(|_| Ok(std::future::pending().boxed()))
    }

    /// Returns fetches that complete when their senders fire.
    fn changing(numbers: std::ops::Range<u64>) -> (Vec<oneshot::Sender<()>>, std::vec::IntoIter<New>) {
        let (senders, waiting): (Vec<_>, Vec<_>) = numbers
            .map(|number| {
                let (sender, changed) = oneshot::channel::<()>();
                (sender, Ok(changed.map(move |_| fetch(number)).boxed()))
            })
            .unzip();
        (senders, waiting.into_iter())
    }

    async fn numbers(wait: impl Future<Output = Option<Vec<ParkedFetch>>>) -> Vec<u64> {
        let mut numbers: Vec<_> = wait.await.unwrap().iter().map(|fetch| fetch.number).collect();
        numbers.sort_unstable();
        numbers
    }

    #[tokio::test]
    async fn fetches_stay_parked_over_many_requests_until_their_partitions_change() {
        let parked = Parked::default();
        let until = Instant::now() + LONG;
        let (mut changes, waiting) = changing(0..3);
        changes.remove(1).send(()).unwrap();
        assert_eq!(numbers(parked.wait(false, waiting, until)).await, [1]);
        assert!(numbers(parked.wait(false, idle(0), Instant::now())).await.is_empty(), "nothing has changed since");
        changes.into_iter().for_each(|change| change.send(()).unwrap());
        assert_eq!(numbers(parked.wait(false, idle(0), until)).await, [0, 2]);
        assert_eq!(parked.waiting.lock().await.len(), 0);
    }

    #[tokio::test]
    async fn a_later_request_brings_fetches_and_takes_over_the_wait() {
        let parked = Parked::default();
        let until = Instant::now() + LONG;
        let (_unchanged, waiting) = changing(0..1);
        let (changes, more) = changing(1..2);
        changes.into_iter().for_each(|change| change.send(()).unwrap());
        let first = numbers(parked.wait(false, waiting, until));
        let second = numbers(parked.wait(false, more, until));
        // Polls them in this order.
        assert_eq!(futures::join!(first, second), (vec![], vec![1]));
        assert_eq!(parked.waiting.lock().await.len(), 1, "the first fetch is still parked");
    }

    #[tokio::test]
    async fn the_number_of_parked_fetches_is_bounded_and_a_restart_forgets_them() {
        let parked = Parked::default();
        let now = Instant::now();
        assert!(parked.wait(false, idle(PARKED_FETCHES_MAX), now).await.is_some());
        assert!(parked.wait(false, idle(1), now).await.is_none());
        assert!(parked.wait(true, idle(1), now).await.is_some());
        assert_eq!(parked.waiting.lock().await.len(), 1);
    }

    #[tokio::test]
    async fn a_response_completes_a_bounded_number_of_fetches() {
        let parked = Parked::default();
        let until = Instant::now() + LONG;
        let count = 3 * COMPLETED_MAX;
        let ready = (0..count as u64).map(|number| Ok(std::future::ready(fetch(number)).boxed()));
        let mut completed = parked.wait(false, ready.collect::<Vec<_>>().into_iter(), until).await.unwrap();
        while completed.len() < count {
            let more = parked.wait(false, idle(0), until).await.unwrap();
            assert!((1..=COMPLETED_MAX).contains(&more.len()));
            completed.extend(more);
        }
    }

    #[tokio::test]
    async fn nothing_is_kept_for_fetches_that_complete_immediately() {
        let parked = Parked::default();
        let until = Instant::now() + LONG;
        let count = 3 * COMPLETED_MAX;
        let new = idle(1).chain((0..count as u64).map(|number| Err(fetch(number)))).collect::<Vec<_>>();
        assert_eq!(parked.wait(false, new.into_iter(), until).await.unwrap().len(), count);
        assert_eq!(parked.waiting.lock().await.len(), 1, "the one that waits");
    }
}
