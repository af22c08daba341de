//! A timer that wakes the task when the remote end has used up its [`Pace`] budget.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::time::{Instant, Sleep, sleep_until};

use crate::Pace;

/// Waits for the other side of a stream as long as its [`Pace`] allows.
#[derive(Debug)]
pub struct Timer {
    pace: Pace,
    sleep: Option<Pin<Box<Sleep>>>,
    /// True if the other side has done nothing since it was last waited for.
    is_blocked: bool,
}

impl Timer {
    /// Waits at this pace.
    #[must_use]
    pub fn new(pace: Pace) -> Self {
        Self { pace, sleep: None, is_blocked: false }
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.is_blocked
    }

    /// Waits for the remote end. Ready once it has timed out.
    pub fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        self.is_blocked = true;
        loop {
            let until = self.pace.wait(Instant::now);
            let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(until)));
            ready!(sleep.as_mut().poll(context));
            if sleep.deadline() >= until {
                return Poll::Ready(());
            }
            // The other side has earned time since the timer was set.
            sleep.as_mut().reset(until);
        }
    }

    /// Records that the remote end has read or written this many bytes.
    pub fn moved(&mut self, bytes: usize) {
        self.is_blocked = false;
        self.pace.moved(bytes, Instant::now);
    }

    /// Stops waiting, because the remote end has nothing left to transfer.
    pub fn rest(&mut self) {
        self.is_blocked = false;
        self.pace.rest();
        self.sleep = None;
    }
}
