//! The async runtime for openraft: Tokio, with compact custom channels.
//!
//! Each replica has a dozen channels, which rarely contain more than one message. Tokio's queues cycle through blocks
//! of 32 slots, so with many replicas every message touches cold memory. Its watch channels wake tasks through eight
//! lists. The channels in this module fit in a few cache lines.
//!
//! Replication sessions also use these queues.
//!
//! All channels release their lock before they wake tasks or drop wakers and messages, because any of those may use the
//! same channel again.

pub(crate) mod mpsc;
#[cfg(test)]
mod tests;
pub(crate) mod watch;

use std::{
    task::{Context, Waker},
    time::Duration,
};

use openraft::{AsyncRuntime, OptionalSend, TokioRuntime};

/// Tokio with the channels of this module. openraft's oneshots and mutexes stay Tokio's: they are small.
#[derive(Debug)]
pub(crate) struct Runtime(TokioRuntime);

impl AsyncRuntime for Runtime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = mpsc::Queues;
    type Watch = watch::Watches;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    #[inline]
    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        TokioRuntime::spawn(future)
    }

    #[inline]
    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    #[inline]
    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    #[inline]
    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    #[inline]
    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    #[inline]
    fn is_panic(error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(error)
    }

    #[inline]
    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

/// Changes the value of one of Tokio's watch channels, and skips its eight lists of waiters if it has no receiver. A
/// later receiver must look at the value before it waits.
pub(crate) fn modify_quietly<T>(sender: &tokio::sync::watch::Sender<T>, modify: impl FnOnce(&mut T)) {
    sender.send_if_modified(|value| {
        modify(value);
        sender.receiver_count() > 0
    });
}

/// Stores the waker of `context` in `slot`. Returns the waker that was replaced, to be dropped without any lock.
fn register(slot: &mut Option<Waker>, context: &Context<'_>) -> Option<Waker> {
    match slot {
        Some(waker) if waker.will_wake(context.waker()) => None,
        _ => slot.replace(context.waker().clone()),
    }
}
