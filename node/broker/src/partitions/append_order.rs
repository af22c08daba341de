//! Ordering of the appends of one connection.
//!
//! The order is per partition: an append waits only for earlier appends to the same partition. The connection's other
//! requests and its responses do not wait.

use std::{collections::HashMap, pin::Pin, sync::Arc, task::Poll};

use futures::{future::BoxFuture, poll};
use quorate_cluster_config::PartitionId;
use tokio::{
    sync::Semaphore,
    task::{JoinError, unconstrained},
};

/// A queue that starts appends in order of arrival, each after the earlier ones to the same partition. Every append
/// must finish in bounded time, because others may be waiting for it.
pub struct AppendQueue<F> {
    /// The newest append. Nearly all appends complete on their first poll, so they reuse this allocation.
    newest: Pin<Box<Option<F>>>,
    /// The partitions with a waiting append. It holds the only permit, for which later appends queue.
    queues: HashMap<PartitionId, Arc<Semaphore>>,
    /// The size of `queues` at which those without a waiting append are removed.
    prune_at: usize,
}

/// The outcome of an append, or a future for it. Dropping the future gives its turn to the next append.
pub enum QueuedAppend<T> {
    /// The outcome of an append that did not have to wait.
    Taken(T),
    /// An append that is still waiting.
    Awaited(BoxFuture<'static, T>),
}

impl<T> QueuedAppend<T> {
    /// Waits for the outcome.
    pub async fn taken(self) -> T {
        match self {
            Self::Taken(taken) => taken,
            Self::Awaited(awaited) => awaited.await,
        }
    }
}

impl<T: Send + 'static> QueuedAppend<T> {
    /// Lets a waiting append continue in its own task, for a caller that does not poll it soon. It can no longer be
    /// canceled.
    #[must_use]
    pub fn detached(self) -> Self {
        let Self::Awaited(awaited) = self else { return self };
        let task = tokio::spawn(awaited);
        Self::Awaited(Box::pin(async move {
            match task.await.map_err(JoinError::try_into_panic) {
                Ok(taken) => taken,
                Err(Ok(panic)) => std::panic::resume_unwind(panic),
                // The runtime shuts down.
                Err(Err(_)) => std::future::pending().await,
            }
        }))
    }
}

impl<F> Default for AppendQueue<F> {
    fn default() -> Self {
        Self { newest: Box::pin(None), queues: HashMap::new(), prune_at: 0 }
    }
}

impl<F: Future<Output: Send> + Send + 'static> AppendQueue<F> {
    /// Starts or queues an append. Returns immediately in both cases.
    pub async fn take(&mut self, partition: PartitionId, append: F) -> QueuedAppend<F::Output> {
        if let Some(queue) = self.queues.get(&partition) {
            if queue.available_permits() == 0 {
                return queued(queue.clone(), append).await;
            }
            self.queues.remove(&partition);
        }
        self.newest.set(Some(append));
        if let Some(append) = self.newest.as_mut().as_pin_mut()
            && let Poll::Ready(taken) = poll!(unconstrained(append))
        {
            self.newest.set(None);
            return QueuedAppend::Taken(taken);
        }
        let mut append = std::mem::replace(&mut self.newest, Box::pin(None));
        if self.queues.len() >= self.prune_at {
            self.queues.retain(|_, queue| queue.available_permits() == 0);
            self.prune_at = 2 * self.queues.len();
        }
        let queue = Arc::new(Semaphore::new(1));
        self.queues.insert(partition, queue.clone());
        let turn = queue.acquire_owned().await;
        QueuedAppend::Awaited(Box::pin(async move {
            let taken = std::future::poll_fn(|context| match append.as_mut().as_pin_mut() {
                Some(append) => append.poll(context),
                None => Poll::Pending,
            });
            let taken = taken.await;
            drop(turn);
            taken
        }))
    }
}

/// Queues an append, which starts once it has the permit of its partition.
async fn queued<F: Future<Output: Send> + Send + 'static>(queue: Arc<Semaphore>, append: F) -> QueuedAppend<F::Output> {
    let mut turn = Box::pin(queue.acquire_owned());
    // This append must be in the queue before the next one arrives.
    let first = poll!(unconstrained(turn.as_mut()));
    QueuedAppend::Awaited(Box::pin(async move {
        let turn = match first {
            Poll::Ready(turn) => turn,
            Poll::Pending => turn.await,
        };
        let taken = append.await;
        drop(turn);
        taken
    }))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{sync::Mutex, time::Duration};

    use quorate_cluster_config::TopicId;
    use tokio::sync::oneshot;

    use super::*;

    /// A log of test appends, which are recorded when first polled and finish on a signal.
    #[derive(Clone, Default)]
    struct Log(Arc<Mutex<Vec<u32>>>);

    impl Log {
        fn append(&self, number: u32, end: oneshot::Receiver<()>) -> impl Future<Output = u32> + Send + use<> {
            let log = self.0.clone();
            async move {
                log.lock().unwrap().push(number);
                end.await.ok();
                number
            }
        }

        fn started(&self) -> Vec<u32> {
            self.0.lock().unwrap().clone()
        }
    }

    fn partition(index: u32) -> PartitionId {
        PartitionId { topic: TopicId(1), index }
    }

    fn is_ready<T>(append: &QueuedAppend<T>) -> bool {
        matches!(append, QueuedAppend::Taken(_))
    }

    fn ended() -> oneshot::Receiver<()> {
        oneshot::channel().1
    }

    async fn taken<T>(append: QueuedAppend<T>) -> T {
        tokio::time::timeout(Duration::from_secs(10), append.taken()).await.unwrap()
    }

    #[tokio::test]
    async fn an_append_waits_only_for_earlier_ones_to_its_partition() {
        let log = Log::default();
        let mut queue = AppendQueue::default();
        let (end, first) = oneshot::channel();
        let first = queue.take(partition(0), log.append(1, first)).await;
        let second = queue.take(partition(0), log.append(2, ended())).await;
        let third = queue.take(partition(0), log.append(3, ended())).await;
        assert!(!is_ready(&first) && !is_ready(&second) && !is_ready(&third));
        assert!(is_ready(&queue.take(partition(1), log.append(4, ended())).await), "another partition");
        assert_eq!(log.started(), [1, 4]);
        // The order does not depend on which task runs first.
        let third = tokio::spawn(taken(third));
        let second = tokio::spawn(taken(second));
        tokio::task::yield_now().await;
        assert_eq!(log.started(), [1, 4]);
        end.send(()).unwrap();
        assert_eq!((taken(first).await, second.await.unwrap(), third.await.unwrap()), (1, 2, 3));
        assert_eq!(log.started(), [1, 4, 2, 3]);
        assert!(is_ready(&queue.take(partition(0), log.append(5, ended())).await), "no append is waiting");
        assert!(queue.queues.is_empty());
    }

    #[tokio::test]
    async fn a_detached_append_continues_without_being_polled() {
        let log = Log::default();
        let mut queue = AppendQueue::default();
        let (end, first) = oneshot::channel();
        let first = queue.take(partition(0), log.append(1, first)).await.detached();
        let second = queue.take(partition(0), log.append(2, ended())).await;
        end.send(()).unwrap();
        assert_eq!((taken(second).await, taken(first).await), (2, 1));
    }

    #[tokio::test]
    async fn a_canceled_append_lets_later_ones_continue_in_order() {
        let log = Log::default();
        let mut queue = AppendQueue::default();
        let (_end, first) = oneshot::channel();
        let first = queue.take(partition(0), log.append(1, first)).await;
        let second = queue.take(partition(0), log.append(2, ended())).await;
        let third = queue.take(partition(0), log.append(3, ended())).await;
        drop(second);
        let third = tokio::spawn(taken(third));
        tokio::task::yield_now().await;
        assert_eq!(log.started(), [1], "the first one still holds the permit");
        drop(first);
        assert_eq!(third.await.unwrap(), 3);
        assert_eq!(log.started(), [1, 3]);
    }

    #[tokio::test]
    async fn partitions_without_waiting_appends_are_removed() {
        let log = Log::default();
        let mut queue = AppendQueue::default();
        for index in 0..100 {
            let (end, wait) = oneshot::channel();
            let append = queue.take(partition(index), log.append(index, wait)).await;
            assert!(!is_ready(&append) && queue.queues.len() == 1);
            end.send(()).unwrap();
            taken(append).await;
        }
    }
}
