//! Keeps the appends of one connection in order.
//!
//! The order is per partition: an append waits only for earlier appends to the same partition. Other requests of the connection,
//! and its answers, do not wait.

use std::{collections::HashMap, pin::Pin, sync::Arc, task::Poll};

use futures::{future::BoxFuture, poll};
use quorate_cluster_config::PartitionId;
use tokio::{sync::Semaphore, task::unconstrained};

/// Starts appends in the order of arrival, each after the earlier ones to the same partition. An append must end by itself, since
/// others may wait for it.
pub struct AppendQueue<F> {
    /// The newest append. Nearly all appends get their place at once, so they use this memory one after the other.
    newest: Pin<Box<Option<F>>>,
    /// The partitions with a waiting append. It holds the only permit, for which later appends queue.
    queues: HashMap<PartitionId, Arc<Semaphore>>,
}

/// The outcome of an append, or a future for it. Dropping the future gives its turn to the next append.
pub enum QueuedAppend<T> {
    Taken(T),
    Awaited(BoxFuture<'static, T>),
}

impl<T> QueuedAppend<T> {
    pub async fn taken(self) -> T {
        match self {
            Self::Taken(taken) => taken,
            Self::Awaited(awaited) => awaited.await,
        }
    }
}

impl<F> Default for AppendQueue<F> {
    fn default() -> Self {
        Self { newest: Box::pin(None), queues: HashMap::new() }
    }
}

impl<F: Future<Output: Send> + Send + 'static> AppendQueue<F> {
    /// Starts an append, or queues it; returns at once either way.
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
        // Forget the partitions without a waiting append.
        self.queues.retain(|_, queue| queue.available_permits() == 0);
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

/// An append that begins once it has the permit of its partition.
async fn queued<F: Future<Output: Send> + Send + 'static>(queue: Arc<Semaphore>, append: F) -> QueuedAppend<F::Output> {
    let mut turn = Box::pin(queue.acquire_owned());
    // This append must be in the queue before the next one comes.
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

    /// Appends that begin when they are first polled, note that, and end when they are told to.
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

        fn begun(&self) -> Vec<u32> {
            self.0.lock().unwrap().clone()
        }
    }

    fn partition(index: u32) -> PartitionId {
        PartitionId { topic: TopicId(1), index }
    }

    fn is_taken<T>(place: &QueuedAppend<T>) -> bool {
        matches!(place, QueuedAppend::Taken(_))
    }

    fn ended() -> oneshot::Receiver<()> {
        oneshot::channel().1
    }

    async fn taken<T>(place: QueuedAppend<T>) -> T {
        tokio::time::timeout(Duration::from_secs(10), place.taken()).await.unwrap()
    }

    #[tokio::test]
    async fn an_append_waits_only_for_those_before_it_of_its_partition() {
        let (log, mut places) = (Log::default(), AppendQueue::default());
        let (end, first) = oneshot::channel();
        let first = places.take(partition(0), log.append(1, first)).await;
        let second = places.take(partition(0), log.append(2, ended())).await;
        let third = places.take(partition(0), log.append(3, ended())).await;
        assert!(!is_taken(&first) && !is_taken(&second) && !is_taken(&third));
        assert!(is_taken(&places.take(partition(1), log.append(4, ended())).await), "another partition");
        assert_eq!(log.begun(), [1, 4]);
        // Whichever task runs first, the order stays.
        let third = tokio::spawn(taken(third));
        let second = tokio::spawn(taken(second));
        tokio::task::yield_now().await;
        assert_eq!(log.begun(), [1, 4]);
        end.send(()).unwrap();
        assert_eq!((taken(first).await, second.await.unwrap(), third.await.unwrap()), (1, 2, 3));
        assert_eq!(log.begun(), [1, 4, 2, 3]);
        assert!(is_taken(&places.take(partition(0), log.append(5, ended())).await), "nobody waits any more");
        assert!(places.queues.is_empty());
    }

    #[tokio::test]
    async fn one_that_is_given_up_lets_those_behind_it_go_on_in_order() {
        let (log, mut places) = (Log::default(), AppendQueue::default());
        let (_end, first) = oneshot::channel();
        let first = places.take(partition(0), log.append(1, first)).await;
        let second = places.take(partition(0), log.append(2, ended())).await;
        let third = places.take(partition(0), log.append(3, ended())).await;
        drop(second);
        let third = tokio::spawn(taken(third));
        tokio::task::yield_now().await;
        assert_eq!(log.begun(), [1], "the first one has its turn still");
        drop(first);
        assert_eq!(third.await.unwrap(), 3);
        assert_eq!(log.begun(), [1, 3]);
    }

    #[tokio::test]
    async fn partitions_of_which_nothing_waits_any_more_are_forgotten() {
        let (log, mut places) = (Log::default(), AppendQueue::default());
        for index in 0..100 {
            let (end, wait) = oneshot::channel();
            let place = places.take(partition(index), log.append(index, wait)).await;
            assert!(!is_taken(&place) && places.queues.len() == 1);
            end.send(()).unwrap();
            taken(place).await;
        }
    }
}
