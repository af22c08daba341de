//! A watch channel: a single value that many receivers can observe.

use std::{
    mem,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll, Waker, ready},
};

use openraft::{
    OptionalSend, OptionalSync,
    async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender},
};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};
use smallvec::SmallVec;
use tokio::task::coop;

/// openraft's name for the watches of this module.
pub(crate) struct Watches;

/// The lock of `state` may be taken while that of `value` is held, never the other way round.
struct Watched<T> {
    value: RwLock<T>,
    state: Mutex<State>,
    /// See [`Receiver::wake_only_if`].
    filter: OnceLock<Mutex<Filter<T>>>,
}

type Filter<T> = Box<dyn FnMut(&T) -> bool + Send>;

/// In most groups two replicas follow, and the leader has a task for each of them.
type Waiting = SmallVec<[(u64, Waker); 2]>;

#[derive(Default)]
struct State {
    /// Grows with each change, while the value is locked.
    version: u64,
    senders: usize,
    receivers: usize,
    /// The tasks that wait for the next change, by ticket. A change empties the list.
    waiting: Waiting,
    /// The last ticket.
    tickets: u64,
}

impl State {
    /// Registers the task of `context` to be woken by a change. Returns the waker that was replaced.
    fn wait(&mut self, ticket: &mut Option<u64>, context: &Context<'_>) -> Option<Waker> {
        let waker = context.waker();
        let Some(place) = ticket.and_then(|ticket| self.place(ticket)) else {
            self.tickets += 1;
            *ticket = Some(self.tickets);
            self.waiting.push((self.tickets, waker.clone()));
            return None;
        };
        let known = &mut self.waiting[place].1;
        if known.will_wake(waker) { None } else { Some(mem::replace(known, waker.clone())) }
    }

    fn place(&self, ticket: u64) -> Option<usize> {
        self.waiting.binary_search_by_key(&ticket, |(ticket, _)| *ticket).ok()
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
}

impl<T> Receiver<T> {
    /// Makes all receivers of this channel ignore the changes that `filter` rejects. They still read the newest value. Only the
    /// first call has an effect.
    pub(crate) fn wake_only_if(&self, filter: impl FnMut(&T) -> bool + Send + 'static) {
        self.watched.filter.get_or_init(|| Mutex::new(Box::new(filter)));
    }
}

impl Watch for Watches {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(value: T) -> (Sender<T>, Receiver<T>) {
        let state = State { senders: 1, receivers: 1, ..State::default() };
        let watched =
            Arc::new(Watched { value: RwLock::new(value), state: Mutex::new(state), filter: OnceLock::new() });
        (Sender(watched.clone()), Receiver { watched, seen: 0 })
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<Watches, T> for Sender<T> {
    fn send(&self, mut value: T) -> Result<(), SendError<T>> {
        if self.0.state.lock().receivers == 0 {
            return Err(SendError(value));
        }
        self.send_if_modified(|current| {
            // The old value is dropped once nothing is locked.
            mem::swap(current, &mut value);
            true
        });
        Ok(())
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        let mut value = self.0.value.write();
        if !modify(&mut value) {
            return false;
        }
        if self.0.filter.get().is_some_and(|filter| !filter.lock()(&value)) {
            return true;
        }
        let mut state = self.0.state.lock();
        state.version += 1;
        if state.waiting.is_empty() {
            return true;
        }
        let waiting = mem::take(&mut state.waiting);
        drop(state);
        drop(value);
        wake(waiting);
        true
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        let mut state = self.0.state.lock();
        state.receivers += 1;
        Receiver { watched: self.0.clone(), seen: state.version }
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
        let waiting = if state.senders == 0 { mem::take(&mut state.waiting) } else { Waiting::new() };
        drop(state);
        wake(waiting);
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<Watches, T> for Receiver<T> {
    fn changed(&mut self) -> impl Future<Output = Result<(), RecvError>> + Send {
        Change { watched: &self.watched, seen: &mut self.seen, ticket: None }
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.watched.value.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.watched.value.read();
        self.seen = self.watched.state.lock().version;
        value
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        self.watched.state.lock().receivers += 1;
        Self { watched: self.watched.clone(), seen: self.seen }
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.watched.state.lock().receivers -= 1;
    }
}

/// Waits for a version that was not seen. Leaves no waker behind: a value that hardly ever changes would collect them.
struct Change<'a, T> {
    watched: &'a Watched<T>,
    seen: &'a mut u64,
    /// Set while this future is in the list of waiters.
    ticket: Option<u64>,
}

impl<T> Future for Change<'_, T> {
    type Output = Result<(), RecvError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let budget = ready!(coop::poll_proceed(context));
        let change = &mut *self;
        let mut state = change.watched.state.lock();
        let (version, abandoned) = (state.version, state.senders == 0);
        if version == *change.seen && !abandoned {
            let replaced = state.wait(&mut change.ticket, context);
            drop(state);
            drop(replaced);
            return Poll::Pending;
        }
        drop(state);
        budget.made_progress();
        // Both a change and the end of the last sender have emptied the list.
        change.ticket = None;
        if version == *change.seen {
            return Poll::Ready(Err(RecvError(())));
        }
        *change.seen = version;
        Poll::Ready(Ok(()))
    }
}

impl<T> Drop for Change<'_, T> {
    fn drop(&mut self) {
        let Some(ticket) = self.ticket else { return };
        let mut state = self.watched.state.lock();
        let left = state.place(ticket).map(|place| state.waiting.remove(place));
        drop(state);
        drop(left);
    }
}
