//! A fair queue in front of a window of work in progress.

mod rounds;
mod waiting;

use std::{collections::HashMap, mem, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::{PartitionId, TopicId};
use tokio::{
    sync::{Notify, oneshot},
    time::Instant,
};

use self::waiting::{Admission, Waiting};
use crate::Origin;

/// The cost of work of size 0. A batch that is admitted with another one for its partition costs 1 instead.
const TURN_COST: u32 = 4;
/// The maximum number of sources whose waiting work one [`Sample`] lists.
const SOURCES_MAX: usize = 1024;

/// The sender and the target of work. Origins have equal shares, then the connections of an origin, then the topics of
/// a connection. The work of one flow is admitted in order.
#[derive(Clone, Copy, Debug)]
pub struct Flow {
    /// The user or the address.
    pub origin: Origin,
    /// A number that identifies the connection.
    pub connection: u64,
    /// The partition, if the work is an append.
    pub partition: Option<PartitionId>,
}

/// Admits work while the total cost in progress is below a window. All other work waits for its turn.
#[derive(Debug)]
pub struct FairQueue {
    state: Mutex<State>,
    /// The cost in progress from which the queue counts as busy.
    busy_from: u64,
    became_busy: Notify,
}

#[derive(Debug)]
struct State {
    window: u64,
    /// The cost in progress. It is below the window only while nothing waits.
    held: u64,
    waiting: Waiting,
    sample: Sample,
}

/// The activity of a queue since the previous sample.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The highest cost that was in progress.
    pub peak: u64,
    /// The cost of the completed work.
    pub completed: u64,
    /// The time for which that work was in progress, multiplied by its cost.
    pub time_in_progress: Duration,
    /// The number of admissions that had to wait.
    pub delayed: u64,
    /// The sum of their waits.
    pub waited: Duration,
    /// Their cost, by source.
    pub sources: HashMap<(Origin, Option<TopicId>), u64>,
}

/// A place in a queue. Dropping it gives up the place or, once it is admitted, ends the work.
#[derive(Debug)]
pub struct Ticket(Place);

#[derive(Debug)]
enum Place {
    Waiting(oneshot::Receiver<Permit>),
    Admitted { _permit: Permit },
}

/// A part of the window, until it is dropped.
#[derive(Debug)]
struct Permit {
    queue: Arc<FairQueue>,
    cost: u32,
    since: Instant,
}

impl FairQueue {
    /// Creates a queue that counts as busy while a cost of at least `busy_from` is in progress.
    pub fn new(window: u64, busy_from: u64) -> Arc<Self> {
        let state = State { window: window.max(1), held: 0, waiting: Waiting::default(), sample: Sample::default() };
        Arc::new(Self { state: Mutex::new(state), busy_from, became_busy: Notify::new() })
    }

    /// Admits work, or queues it. It costs 4 more than its `size`. The last work that is admitted may exceed the
    /// window, so no size is too large.
    pub fn enter(self: &Arc<Self>, flow: Flow, size: u32) -> Ticket {
        let since = Instant::now();
        let mut state = self.state.lock();
        if state.held < state.window {
            return Ticket(Place::Admitted { _permit: self.admit(&mut state, size.saturating_add(TURN_COST), since) });
        }
        let (granted, waiting) = oneshot::channel();
        state.waiting.push(flow, size, since, granted);
        Ticket(Place::Waiting(waiting))
    }

    /// Changes the window. Work in progress is not affected.
    pub fn set_window(self: &Arc<Self>, window: u64) {
        self.change(Instant::now(), |state| state.window = window.max(1));
    }

    /// Returns the current window.
    pub fn window(&self) -> u64 {
        self.state.lock().window
    }

    /// Returns the activity since the previous call.
    pub fn sample(&self) -> Sample {
        let mut state = self.state.lock();
        let next = Sample { peak: state.held, ..Sample::default() };
        mem::replace(&mut state.sample, next)
    }

    /// Returns once the queue is busy, or has been since the last [`sample`](Self::sample).
    pub async fn until_busy(&self) {
        while self.state.lock().sample.peak < self.busy_from {
            self.became_busy.notified().await;
        }
    }

    fn admit(self: &Arc<Self>, state: &mut State, cost: u32, since: Instant) -> Permit {
        state.held += u64::from(cost);
        if state.sample.peak < self.busy_from && state.held >= self.busy_from {
            self.became_busy.notify_one();
        }
        state.sample.peak = state.sample.peak.max(state.held);
        Permit { queue: self.clone(), cost, since }
    }

    /// Applies a change, then admits waiting work until the window is full.
    fn change(self: &Arc<Self>, now: Instant, change: impl FnOnce(&mut State)) {
        let mut admitted = Vec::new();
        let mut state = self.state.lock();
        change(&mut state);
        let mut turn = Vec::new();
        while state.held < state.window && state.waiting.take_turn(&mut turn) {
            for admission in turn.drain(..) {
                state.sample.count_wait(&admission, now);
                admitted.push((admission.granted, self.admit(&mut state, admission.cost, now)));
            }
        }
        drop(state);
        // The lock must be released first: the permit of a waiter that has just given up is dropped here.
        for (granted, permit) in admitted {
            drop(granted.send(permit));
        }
    }
}

impl Sample {
    fn count_wait(&mut self, admission: &Admission, now: Instant) {
        self.delayed += 1;
        self.waited = self.waited.saturating_add(now.duration_since(admission.since));
        let source = (admission.flow.origin, admission.flow.partition.map(|partition| partition.topic));
        if self.sources.len() < SOURCES_MAX || self.sources.contains_key(&source) {
            *self.sources.entry(source).or_default() += u64::from(admission.cost);
        }
    }
}

impl Ticket {
    /// Returns true if the work was admitted at once, or [`admitted`](Self::admitted) has returned.
    pub fn is_admitted(&self) -> bool {
        matches!(self.0, Place::Admitted { .. })
    }

    /// Waits until the work is admitted. If the future is dropped, the ticket keeps its place.
    pub async fn admitted(&mut self) {
        if let Place::Waiting(waiting) = &mut self.0 {
            match waiting.await {
                Ok(permit) => self.0 = Place::Admitted { _permit: permit },
                // Unreachable: while work waits, other work is in progress, and its permits keep the queue alive.
                Err(_) => std::future::pending().await,
            }
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let now = Instant::now();
        let time = now.duration_since(self.since).saturating_mul(self.cost);
        self.queue.change(now, |state| {
            state.held -= u64::from(self.cost);
            state.sample.completed += u64::from(self.cost);
            state.sample.time_in_progress = state.sample.time_in_progress.saturating_add(time);
        });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use futures::FutureExt;

    use super::*;

    const ONE: u64 = TURN_COST as u64;

    fn flow(user: u64) -> Flow {
        Flow { origin: Origin::User(user), connection: user, partition: None }
    }

    fn append(user: u64, index: u32) -> Flow {
        Flow { partition: Some(PartitionId { topic: TopicId(1), index }), ..flow(user) }
    }

    fn is_admitted(ticket: &mut Ticket) -> bool {
        ticket.admitted().now_or_never().is_some()
    }

    #[tokio::test]
    async fn a_quiet_client_gets_the_next_free_slot() {
        let queue = FairQueue::new(2 * ONE, 1);
        let mut flood: VecDeque<_> = (0..100).map(|_| queue.enter(flow(1), 0)).collect();
        assert_eq!(flood.iter().filter(|ticket| ticket.is_admitted()).count(), 2);
        flood.pop_front();
        let mut quiet = queue.enter(flow(2), 0);
        assert!(!is_admitted(&mut quiet));
        flood.pop_front();
        assert!(is_admitted(&mut quiet));
        assert_eq!(flood.iter_mut().map(is_admitted).take(2).collect::<Vec<_>>(), [true, false]);
        let sample = queue.sample();
        assert_eq!((sample.peak, sample.completed, sample.delayed), (2 * ONE, 2 * ONE, 2));
        assert_eq!(sample.sources[&(Origin::User(2), None)], ONE);
    }

    #[tokio::test]
    async fn small_batches_for_one_partition_share_a_turn_and_keep_their_order() {
        let queue = FairQueue::new(1, 1);
        let running = queue.enter(flow(9), 0);
        let batches = [(1, 0, 0), (1, 1, 0), (2, 0, 0), (1, 0, 0), (2, 0, 500), (2, 0, 0)];
        let mut tickets = batches.map(|(user, partition, size)| queue.enter(append(user, partition), size));
        drop(running);
        assert_eq!(tickets.each_mut().map(is_admitted), [true, false, true, true, false, false]);
        assert_eq!(queue.state.lock().held, ONE + 2);
    }

    #[tokio::test]
    async fn a_turn_admits_a_limited_number_of_batches() {
        let queue = FairQueue::new(1, 1);
        let running = queue.enter(flow(9), 0);
        let mut tickets: Vec<_> = (0..100).map(|_| queue.enter(append(1, 0), 0)).collect();
        drop(running);
        assert_eq!(tickets.iter_mut().map(is_admitted).filter(|is_admitted| *is_admitted).count(), 33);
    }

    #[tokio::test]
    async fn work_that_is_given_up_takes_no_part_of_the_window() {
        let queue = FairQueue::new(1, 1);
        let large = queue.enter(flow(1), u32::MAX);
        let [canceled, unpolled, mut last] = [1, 2, 3].map(|_| queue.enter(flow(1), 0));
        assert!(large.is_admitted());
        drop(canceled);
        drop(large);
        assert!(!is_admitted(&mut last));
        drop(unpolled);
        assert!(is_admitted(&mut last));
        drop(last);
        assert_eq!(queue.state.lock().held, 0);
    }

    #[tokio::test]
    async fn a_larger_window_admits_waiting_work() {
        let queue = FairQueue::new(1, 3 * ONE);
        let mut tickets = [1, 2, 3, 4].map(|_| queue.enter(flow(1), 0));
        let mut busy = std::pin::pin!(queue.until_busy());
        assert!(busy.as_mut().now_or_never().is_none());
        queue.set_window(3 * ONE);
        assert_eq!(tickets.each_mut().map(is_admitted), [true, true, true, false]);
        assert!(busy.now_or_never().is_some());
    }
}
