//! A yield point that completes after every ready task has run.

use std::{
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
    task::{Context, Poll, Wake, Waker},
};

use futures::task::AtomicWaker;

/// Lets a task wait until all other ready tasks have run, even if it is woken in the meantime.
#[derive(Debug, Default)]
pub(super) struct YieldPoint {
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

impl YieldPoint {
    /// Ready once the tasks that were ready at the first poll have run; immediately on an idle runtime.
    pub(super) fn poll_end(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.bell.task.register(context.waker());
        if !self.waits {
            self.bell.rung.store(false, SeqCst);
            // The first poll hands the waker to tokio, which wakes it when no task is ready, or after its event
            // interval. Outside tokio, it is woken immediately.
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
