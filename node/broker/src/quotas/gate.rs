//! Throttling: pauses reads from a connection while its user is over quota.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::time::{Sleep, sleep_until};

use super::account::Account;

/// A gate that each request of a connection must pass before it is read.
#[derive(Debug)]
pub struct Gate {
    account: Arc<Account>,
    /// True if the next request may be read.
    is_open: bool,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Gate {
    /// Creates a gate that enforces the quota of an account.
    pub fn new(account: Arc<Account>) -> Self {
        Self { account, is_open: false, pause: None }
    }

    /// Becomes ready when the next request may be read, after at most one second. Stays ready until
    /// [`close`](Self::close).
    pub fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.is_open {
            return Poll::Ready(());
        }
        if self.pause.is_none() {
            self.pause = self.account.throttle().map(|until| Box::pin(sleep_until(until)));
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(context));
        }
        (self.is_open, self.pause) = (true, None);
        Poll::Ready(())
    }

    /// Closes the gate after a request has been read.
    pub fn close(&mut self) {
        self.is_open = false;
    }

    /// Waits until one request may be read.
    pub async fn pass(&mut self) {
        poll_fn(|context| self.poll_open(context)).await;
        self.close();
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures::FutureExt;
    use quorate_cluster_config::QuotaKind;
    use tokio::task::yield_now;

    use super::*;
    use crate::quotas::account::tests::{account, state};

    #[tokio::test]
    async fn a_user_over_quota_is_throttled_fairly_across_connections() {
        const ALL: usize = 30;
        let (greedy, limited) = (account(), state(1, &[(QuotaKind::Requests, 20)]));
        let taken = Cell::new(0);
        let client = async || {
            let (mut gate, mut turns) = (Gate::new(greedy.clone()), 0);
            while taken.get() < ALL {
                gate.pass().await;
                greedy.charge_request(&limited, 0);
                taken.set(taken.get() + 1);
                turns += 1;
                yield_now().await;
            }
            turns
        };
        let (first, second) = tokio::join!(client(), client());
        assert!(first >= ALL / 3 && second >= ALL / 3, "{first} {second}");
        assert!(!greedy.totals().delayed.is_zero());
        assert!(Gate::new(account()).pass().now_or_never().is_some(), "others do not wait");
    }
}
