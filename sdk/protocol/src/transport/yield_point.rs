//! The end of a turn: every task that was ready has run.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Context, Poll, Wake, Waker},
};

use futures::task::AtomicWaker;

/// Lets a task wait for the end of the turn, however often it is woken meanwhile.
#[derive(Debug, Default)]
pub(super) struct Turn {
    bell: Arc<Bell>,
    waits: bool,
}

#[derive(Debug, Default)]
struct Bell {
    rung: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.rung.store(true, SeqCst);
        self.task.wake();
    }
}

impl Turn {
    /// Ready at the end of the turn in which it was polled first; on an idle runtime that is at once.
    pub(super) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.bell.task.register(context.waker());
        if !self.waits {
            self.bell.rung.store(false, SeqCst);
            // The first poll hands the waker to tokio, which wakes it when no task is ready, or after some dozens of
            // polls. Outside of tokio it wakes it at once.
            let waker = Waker::from(self.bell.clone());
            self.waits = pin!(tokio::task::yield_now()).poll(&mut Context::from_waker(&waker)).is_pending();
        }
        if self.waits && !self.bell.rung.load(SeqCst) {
            return Poll::Pending;
        }
        self.waits = false;
        Poll::Ready(())
    }
}
