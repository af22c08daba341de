//! A watch channel: a single value that many receivers can observe.

use std::{
    future::poll_fn,
    mem,
    sync::{
        Arc,
        atomic::{
            AtomicU64,
            Ordering::{Acquire, Release},
        },
    },
    task::{Context, Poll, Waker, ready},
};

use openraft::{
    OptionalSend, OptionalSync,
    async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender},
};
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use smallvec::SmallVec;
use tokio::task::coop;

/// openraft's name for the watches of this module.
pub(crate) struct Watches;

/// The lock of `state` may be taken while that of `value` is held, never the other way round.
#[repr(C)]
struct Watched<T> {
    /// Grows by [`CHANGE`] with each change, and by 1 when the last sender is dropped. Written only while `state` is
    /// locked.
    version: AtomicU64,
    state: Mutex<State<T>>,
    value: RwLock<T>,
}

const CHANGE: u64 = 2;

type Filter<T> = Box<dyn FnMut(&T) -> bool + Send>;

/// In most groups two replicas follow, and the leader has a task for each of them.
type Waiting = SmallVec<[(u64, Waker); 2]>;

/// The fields that most operations need come first, in the cache line of the lock.
#[repr(C)]
struct State<T> {
    senders: u32,
    receivers: u32,
    /// See [`Receiver::wake_only_if`].
    filter: Option<Filter<T>>,
    /// The tasks that wait for the next change, by ticket. A change empties the list.
    waiting: Waiting,
    /// The last ticket.
    tickets: u64,
}

impl<T> State<T> {
    /// Registers the task of `context` to be woken by a change. Returns the waker that was replaced.
    fn wait(&mut self, ticket: &mut Option<u64>, context: &Context<'_>) -> Option<Waker> {
        let waker = context.waker();
        let Some(place) = ticket.and_then(|ticket| self.place(ticket)) else {
            self.tickets += 1;
            *ticket = Some(self.tickets);
            self.waiting.push((self.tickets, waker.clone()));
            return None;
        };
        let (_, known) = &mut self.waiting[place];
        if known.will_wake(waker) { None } else { Some(mem::replace(known, waker.clone())) }
    }

    fn place(&self, ticket: u64) -> Option<usize> {
        self.waiting.binary_search_by_key(&ticket, |(ticket, _)| *ticket).ok()
    }
}

impl<T> Watched<T> {
    /// Announces a change of the value.
    fn publish(&self, value: RwLockWriteGuard<'_, T>, mut state: MutexGuard<'_, State<T>>) {
        if state.filter.as_mut().is_some_and(|filter| !filter(&value)) {
            return;
        }
        self.version.store(self.version.load(Acquire) + CHANGE, Release);
        if !state.waiting.is_empty() {
            let waiting = mem::take(&mut state.waiting);
            drop((state, value));
            wake(waiting);
        }
    }

    /// Returns the version of the last change.
    fn changes(&self) -> u64 {
        self.version.load(Acquire) / CHANGE * CHANGE
    }
}

fn wake(waiting: Waiting) {
    waiting.into_iter().for_each(|(_, waker)| waker.wake());
}

/// Changes the value.
pub(crate) struct Sender<T>(Arc<Watched<T>>);

/// Reads the value, and waits for changes.
pub(crate) struct Receiver<T> {
    watched: Arc<Watched<T>>,
    /// The version seen last.
    seen: u64,
    /// The place among the waiters. It outlives a cancelled wait: openraft waits for several channels at once in a
    /// loop, and would otherwise leave and enter each list for each entry.
    ticket: Option<u64>,
    /// The waker at that place, which stays there for as long as the channel has this version.
    registered: Option<(u64, Waker)>,
}

impl<T> Receiver<T> {
    /// Makes all receivers of this channel ignore the changes that `filter` rejects. They still read the newest value.
    pub(crate) fn wake_only_if(&self, filter: impl FnMut(&T) -> bool + Send + 'static) {
        self.watched.state.lock().filter = Some(Box::new(filter));
    }
}

impl Watch for Watches {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(value: T) -> (Sender<T>, Receiver<T>) {
        let state = State { senders: 1, receivers: 1, filter: None, waiting: Waiting::new(), tickets: 0 };
        let watched =
            Arc::new(Watched { version: AtomicU64::new(0), value: RwLock::new(value), state: Mutex::new(state) });
        (Sender(watched.clone()), Receiver { watched, seen: 0, ticket: None, registered: None })
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<Watches, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        let mut current = self.0.value.write();
        let state = self.0.state.lock();
        if state.receivers == 0 {
            return Err(SendError(value));
        }
        // The old value is dropped once nothing is locked.
        mem::swap(&mut *current, &mut value);
        self.0.publish(current, state);
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.0.value.write();
        let is_modified = modify(&mut value);
        if is_modified {
            self.0.publish(value, self.0.state.lock());
        }
        is_modified
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        let mut state = self.0.state.lock();
        state.receivers += 1;
        Receiver { watched: self.0.clone(), seen: self.0.changes(), ticket: None, registered: None }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        self.0.state.lock().senders += 1;
        Self(self.0.clone())
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.senders -= 1;
        self.0.version.fetch_add((state.senders == 0).into(), Release);
        let waiting = if state.senders == 0 { mem::take(&mut state.waiting) } else { Waiting::new() };
        drop(state);
        wake(waiting);
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<Watches, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        poll_fn(|context| {
            // Most polls find nothing new. Without a lock, the CPU loads the cold versions of a task's channels in
            // parallel.
            let mut version = self.watched.version.load(Acquire);
            if version == self.seen {
                let waker = context.waker();
                // openraft also polls with a waker that does nothing, to test for a change.
                let is_known = |(at, known): &(u64, Waker)| *at == version && known.will_wake(waker);
                if self.registered.as_ref().is_some_and(is_known) || waker.will_wake(futures::task::noop_waker_ref()) {
                    return Poll::Pending;
                }
                let mut state = self.watched.state.lock();
                version = self.watched.version.load(Acquire);
                if version == self.seen {
                    let replaced = state.wait(&mut self.ticket, context);
                    drop(state);
                    drop(replaced);
                    let (at, known) = self.registered.get_or_insert_with(|| (version, waker.clone()));
                    *at = version;
                    known.clone_from(waker);
                    return Poll::Pending;
                }
            }
            ready!(coop::poll_proceed(context)).made_progress();
            let seen = mem::replace(&mut self.seen, version / CHANGE * CHANGE);
            Poll::Ready(if seen == self.seen { Err(RecvError(())) } else { Ok(()) })
        })
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.watched.value.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.watched.value.read();
        self.seen = self.watched.changes();
        value
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        self.watched.state.lock().receivers += 1;
        Self { watched: self.watched.clone(), seen: self.seen, ticket: None, registered: None }
    }
}

impl<T> Drop for Receiver<T> {
    /// Leaves no waker behind: a value that hardly ever changes would collect them.
    fn drop(&mut self) {
        let mut state = self.watched.state.lock();
        state.receivers -= 1;
        let left = self.ticket.and_then(|ticket| state.place(ticket)).map(|place| state.waiting.remove(place));
        drop(state);
        drop(left);
    }
}
