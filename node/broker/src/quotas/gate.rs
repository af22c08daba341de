//! Throttling: pauses reads from a connection while its user is over quota.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use tokio::time::{Sleep, sleep_until};

use super::account::{Account, RequestKind};

/// A gate that each request of a connection must pass before it is served.
#[derive(Debug)]
pub struct Gate {
    account: Arc<Account>,
    pause: Option<Pin<Box<Sleep>>>,
}

impl Gate {
    /// Creates a gate that enforces the quota of an account.
    pub fn new(account: Arc<Account>) -> Self {
        Self { account, pause: None }
    }

    /// Becomes ready when one request of this kind may pass, after at most one second.
    pub fn poll_pass(&mut self, kind: RequestKind, context: &mut Context<'_>) -> Poll<()> {
        if self.pause.is_none() {
            self.pause = self.account.throttle(kind).map(|until| Box::pin(sleep_until(until)));
        }
        if let Some(pause) = &mut self.pause {
            ready!(pause.as_mut().poll(context));
        }
        self.pause = None;
        Poll::Ready(())
    }

    /// Waits until one request of this kind may pass.
    pub async fn pass(&mut self, kind: RequestKind) {
        poll_fn(|context| self.poll_pass(kind, context)).await;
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
        let greedy = account();
        let limited = state(1, &[(QuotaKind::Requests, 20)]);
        let taken = Cell::new(0);
        let client = async || {
            let mut gate = Gate::new(greedy.clone());
            let mut turns = 0;
            while taken.get() < ALL {
                gate.pass(RequestKind::Other).await;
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
        assert!(Gate::new(account()).pass(RequestKind::Other).now_or_never().is_some(), "others do not wait");
    }
}
