//! Bounded queues with one receiver.

use std::{
    collections::VecDeque,
    fmt,
    future::poll_fn,
    mem,
    ops::RangeInclusive,
    sync::Arc,
    task::{Context, Poll, Waker, ready},
};

use openraft::{
    OptionalSend,
    async_runtime::{Mpsc, MpscReceiver, MpscSender, MpscWeakSender, SendError, TryRecvError},
};
use parking_lot::{Mutex, MutexGuard};
use tokio::task::coop;

use super::register;

/// openraft's name for the queues of this module.
pub(crate) struct Queues;

struct Queue<T> {
    /// Maximum messages in `State::messages`.
    bound: usize,
    state: Mutex<State<T>>,
}

struct State<T> {
    messages: VecDeque<T>,
    /// The senders that found the queue full, in order of arrival. While there are any, no slot is free.
    blocked: VecDeque<Blocked>,
    /// The number of slots that belong to unblocked senders that have not used them yet.
    reserved: usize,
    /// The last ticket of a blocked sender.
    tickets: u64,
    /// Wakes the receiver, if it waits.
    receiver: Option<Waker>,
    senders: usize,
    /// True if the receiver was dropped.
    closed: bool,
}

struct Blocked {
    ticket: u64,
    sender: Option<Waker>,
}

impl<T> State<T> {
    /// Takes the first message. The first blocked sender gets the free slot, and must be woken.
    fn take(&mut self) -> Option<(T, Option<Waker>)> {
        let message = self.messages.pop_front()?;
        let unblocked = self.offer_slot();
        if self.messages.is_empty() {
            // A node has thousands of idle queues. The next queue that needs slots gets these, which are in the CPU
            // cache.
            self.messages = VecDeque::new();
        }
        Some((message, unblocked))
    }

    /// Reserves a free slot for the first blocked sender, which must be woken.
    fn offer_slot(&mut self) -> Option<Waker> {
        let blocked = self.blocked.pop_front()?;
        self.reserved += 1;
        blocked.sender
    }

    fn used_slots(&self) -> usize {
        self.messages.len() + self.reserved
    }

    /// The queue position of a blocked sender; `None` once it has a slot.
    fn place(&self, ticket: u64) -> Option<usize> {
        self.blocked.binary_search_by_key(&ticket, |blocked| blocked.ticket).ok()
    }
}

/// Enqueues a message for which there is a slot, and wakes the receiver.
fn enqueue<T>(mut state: MutexGuard<'_, State<T>>, message: T) {
    state.messages.push_back(message);
    let receiver = state.receiver.take();
    drop(state);
    receiver.into_iter().for_each(Waker::wake);
}

impl<T> Queue<T> {
    /// Enqueues a message. If the queue is full, returns it with a place among the blocked senders.
    fn push(&self, message: T) -> Result<Option<(T, Ticket<'_, T>)>, SendError<T>> {
        let mut state = self.state.lock();
        if state.closed {
            return Err(SendError(message));
        }
        if state.used_slots() >= self.bound {
            state.tickets += 1;
            let number = state.tickets;
            state.blocked.push_back(Blocked { ticket: number, sender: None });
            return Ok(Some((message, Ticket { queue: self, number })));
        }
        enqueue(state, message);
        Ok(None)
    }
}

/// The place of a blocked sender, and then its slot. Dropping it passes both to the next sender.
struct Ticket<'a, T> {
    queue: &'a Queue<T>,
    number: u64,
}

impl<T> Ticket<'_, T> {
    /// Waits until this sender has a slot, or the receiver is dropped.
    fn poll_slot(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.queue.state.lock();
        let Some(place) = state.place(self.number).filter(|_| !state.closed) else { return Poll::Ready(()) };
        let replaced = register(&mut state.blocked[place].sender, context);
        drop(state);
        drop(replaced);
        Poll::Pending
    }

    fn redeem(self, message: T) -> Result<(), SendError<T>> {
        let queue = self.queue;
        mem::forget(self);
        let mut state = queue.state.lock();
        if state.closed {
            return Err(SendError(message));
        }
        state.reserved -= 1;
        enqueue(state, message);
        Ok(())
    }
}

impl<T> Drop for Ticket<'_, T> {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        if let Some(place) = state.place(self.number) {
            let blocked = state.blocked.remove(place);
            drop(state);
            return drop(blocked);
        }
        state.reserved -= 1;
        let next = state.offer_slot();
        drop(state);
        next.into_iter().for_each(Waker::wake);
    }
}

/// Sends to a queue.
pub struct Sender<T>(Arc<Queue<T>>);

/// Sends to a queue as long as it has other senders.
pub(crate) struct WeakSender<T>(Arc<Queue<T>>);

/// Receives from a queue.
pub struct Receiver<T>(Arc<Queue<T>>);

/// The reason why a message was not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotSent {
    /// The queue is full.
    Full,
    /// The receiver was dropped.
    Closed,
}

/// Creates a queue with a capacity of `bound` messages, at least one.
#[must_use]
pub fn queue<T: Send>(bound: usize) -> (Sender<T>, Receiver<T>) {
    Queues::channel(bound)
}

impl<T> Sender<T> {
    /// Sends if the queue has capacity.
    ///
    /// # Errors
    /// If the queue is full or has no receiver.
    pub fn try_send(&self, message: T) -> Result<(), NotSent> {
        let state = self.0.state.lock();
        if state.closed || state.used_slots() >= self.0.bound {
            let why = if state.closed { NotSent::Closed } else { NotSent::Full };
            drop(state);
            drop(message);
            return Err(why);
        }
        enqueue(state, message);
        Ok(())
    }

    /// Returns true if the receiver was dropped.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.0.state.lock().closed
    }
}

impl<T: Send> Receiver<T> {
    /// The next message; `None` once it has come from the last sender. Dropping the future loses nothing.
    pub async fn next(&mut self) -> Option<T> {
        self.recv().await
    }
}

impl<T> fmt::Debug for Sender<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Sender").finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for Receiver<T> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Receiver").finish_non_exhaustive()
    }
}

impl Mpsc for Queues {
    type Sender<T: OptionalSend> = Sender<T>;
    type Receiver<T: OptionalSend> = Receiver<T>;
    type WeakSender<T: OptionalSend> = WeakSender<T>;

    fn buffer_size_range() -> RangeInclusive<usize> {
        1..=usize::MAX
    }

    fn channel<T: OptionalSend>(bound: usize) -> (Sender<T>, Receiver<T>) {
        assert!(bound > 0, "the capacity of a queue must be at least 1");
        let state = State {
            messages: VecDeque::new(),
            blocked: VecDeque::new(),
            reserved: 0,
            tickets: 0,
            receiver: None,
            senders: 1,
            closed: false,
        };
        let queue = Arc::new(Queue { bound, state: Mutex::new(state) });
        (Sender(queue.clone()), Receiver(queue))
    }
}

impl<T: OptionalSend> MpscSender<Queues, T> for Sender<T> {
    /// If the future is dropped before it completes, the message is not sent.
    async fn send(&self, message: T) -> Result<(), SendError<T>> {
        let Some((message, ticket)) = self.0.push(message)? else { return Ok(()) };
        poll_fn(|context| ticket.poll_slot(context)).await;
        ticket.redeem(message)
    }

    fn downgrade(&self) -> WeakSender<T> {
        WeakSender(self.0.clone())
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
        let receiver = if state.senders == 0 { state.receiver.take() } else { None };
        drop(state);
        receiver.into_iter().for_each(Waker::wake);
    }
}

impl<T: OptionalSend> MpscWeakSender<Queues, T> for WeakSender<T> {
    fn upgrade(&self) -> Option<Sender<T>> {
        let mut state = self.0.state.lock();
        if state.senders == 0 {
            return None;
        }
        state.senders += 1;
        drop(state);
        Some(Sender(self.0.clone()))
    }
}

impl<T> Clone for WeakSender<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T: OptionalSend> MpscReceiver<T> for Receiver<T> {
    fn recv(&mut self) -> impl Future<Output = Option<T>> + OptionalSend {
        poll_fn(move |context| {
            // A task that always finds a message would never let others run.
            let budget = ready!(coop::poll_proceed(context));
            let mut state = self.0.state.lock();
            let received = state.take();
            if received.is_none() && state.senders > 0 {
                let replaced = register(&mut state.receiver, context);
                drop(state);
                drop(replaced);
                return Poll::Pending;
            }
            drop(state);
            budget.made_progress();
            Poll::Ready(received.map(|(message, unblocked)| {
                unblocked.into_iter().for_each(Waker::wake);
                message
            }))
        })
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        let mut state = self.0.state.lock();
        let received = state.take();
        let disconnected = state.senders == 0;
        drop(state);
        match received {
            Some((message, unblocked)) => {
                unblocked.into_iter().for_each(Waker::wake);
                Ok(message)
            }
            None if disconnected => Err(TryRecvError::Disconnected),
            None => Err(TryRecvError::Empty),
        }
    }
}

#[cfg(test)]
impl<T> Receiver<T> {
    /// Returns the number of allocated slots.
    pub(crate) fn slots(&self) -> usize {
        self.0.state.lock().messages.capacity()
    }
}

impl<T> Drop for Receiver<T> {
    /// Drops what is in the queue. The blocked senders get their messages back.
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.closed = true;
        let messages = mem::take(&mut state.messages);
        let receiver = state.receiver.take();
        let blocked: Vec<_> = state.blocked.iter_mut().filter_map(|blocked| blocked.sender.take()).collect();
        drop(state);
        blocked.into_iter().for_each(Waker::wake);
        drop((messages, receiver));
    }
}
