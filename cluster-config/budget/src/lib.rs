//! Resources that clients share fairly: a [`Budget`] of bytes or slots, and a [`FairQueue`] for work.

mod origin;
mod queue;
mod shares;

pub use origin::Origin;
pub use queue::{FairQueue, Flow, Sample, Ticket};

use std::{collections::HashMap, mem, sync::Arc};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use self::shares::{DEMAND_TTL, Shares, WaiterId};

/// A pool of units that is shared fairly among users and client addresses.
#[derive(Debug)]
pub struct Budget {
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    shares: Shares,
    waiting: HashMap<WaiterId, oneshot::Sender<Claim>>,
}

/// A budget, as accessed by the clients of one origin.
#[derive(Clone, Debug)]
pub struct ClientBudget {
    budget: Arc<Budget>,
    origin: Origin,
}

/// A number of units claimed from a budget. They are released on drop.
#[derive(Debug)]
pub struct Claim {
    of: ClientBudget,
    units: usize,
}

impl Budget {
    /// Creates a budget in which one user or address can claim at most three quarters, so that others need not wait.
    pub fn new(units: u64) -> Arc<Self> {
        let units = usize::try_from(units).unwrap_or(usize::MAX);
        Self::with_alone_max(units, units - units / 4)
    }

    /// Creates a budget in which one user or address can claim at most `alone_max` units.
    pub fn with_alone_max(units: usize, alone_max: usize) -> Arc<Self> {
        Arc::new(Self { state: Mutex::new(State { shares: Shares::new(units, alone_max), waiting: HashMap::new() }) })
    }

    /// Returns a handle to this budget for a client of the given origin.
    pub fn of(self: &Arc<Self>, origin: Origin) -> ClientBudget {
        ClientBudget { budget: self.clone(), origin }
    }

    /// Returns the number of unclaimed units.
    pub fn free(&self) -> usize {
        self.state.lock().shares.free()
    }

    /// Applies a change, then grants the waiting claims that can now be satisfied.
    fn change(self: &Arc<Self>, change: impl FnOnce(&mut State)) {
        let mut granted = Vec::new();
        let mut state = self.state.lock();
        change(&mut state);
        while let Some((waiter, origin, units)) = state.shares.next(Instant::now) {
            let claim = Claim { of: self.of(origin), units };
            granted.push((state.waiting.remove(&waiter), claim));
        }
        drop(state);
        // The lock must be released first: the claim of a waiter that has just given up is dropped here.
        for (waiting, claim) in granted {
            drop(waiting.map(|waiting| waiting.send(claim)));
        }
    }
}

impl ClientBudget {
    /// Returns the size of the whole budget.
    pub fn total(&self) -> usize {
        self.budget.state.lock().shares.total()
    }

    /// Returns the most that the claims of one origin may add up to. A single claim may be larger.
    pub fn alone_max(&self) -> usize {
        self.budget.state.lock().shares.alone_max()
    }

    /// Returns true if more than half of the whole budget is claimed.
    pub fn is_scarce(&self) -> bool {
        let state = self.budget.state.lock();
        state.shares.free() < state.shares.total() / 2
    }

    /// Claims units without waiting. Returns `None` if they are not available.
    pub fn try_claim(&self, units: usize) -> Option<Claim> {
        if units == 0 {
            return Some(Claim { of: self.clone(), units });
        }
        let mut state = self.budget.state.lock();
        let units = units.min(state.shares.total());
        let is_taken = state.shares.take(self.origin, units, Instant::now);
        drop(state);
        is_taken.then(|| Claim { of: self.clone(), units })
    }

    /// Marks the demand of this origin as met, so that it stops reducing the shares of others until it needs more.
    pub fn satisfied(&self) {
        self.budget.state.lock().shares.clear_demand(self.origin);
    }

    /// Waits until the units can be claimed. A request larger than the whole budget claims the whole budget.
    pub async fn claim(&self, units: usize) -> Claim {
        /// A guard that leaves the queue if the future is dropped.
        struct QueueEntry<'a>(&'a ClientBudget, WaiterId);
        impl Drop for QueueEntry<'_> {
            fn drop(&mut self) {
                let Self(client, waiter) = *self;
                client.budget.change(|state| {
                    if state.waiting.remove(&waiter).is_some() {
                        state.shares.leave(client.origin, waiter);
                    }
                });
            }
        }
        if let Some(claim) = self.try_claim(units) {
            return claim;
        }
        let (sender, granted) = oneshot::channel();
        let mut waiter = None;
        self.budget.change(|state| {
            let waiting = state.shares.wait(self.origin, units.min(state.shares.total()), Instant::now());
            state.waiting.insert(waiting, sender);
            waiter = Some(waiting);
        });
        let _entry = waiter.map(|waiter| QueueEntry(self, waiter));
        let mut granted = granted;
        loop {
            match timeout(DEMAND_TTL, &mut granted).await {
                Ok(Ok(claim)) => return claim,
                // Unreachable: only the queue entry above removes the sender without sending.
                Ok(Err(_)) => return std::future::pending().await,
                // The demand of other origins expires without a notification, so check again.
                Err(_) => self.budget.change(|_| {}),
            }
        }
    }
}

impl Claim {
    /// Returns the number of claimed units.
    pub fn units(&self) -> usize {
        self.units
    }

    /// Returns the budget from which they were claimed.
    pub fn budget(&self) -> &ClientBudget {
        &self.of
    }

    /// Releases all but `units`.
    pub fn shrink(&mut self, units: usize) {
        drop(self.split(self.units.saturating_sub(units)));
    }

    /// Splits off `units` into a new claim. Returns `None` if this claim is too small.
    pub fn split(&mut self, units: usize) -> Option<Self> {
        self.units = self.units.checked_sub(units)?;
        Some(Self { of: self.of.clone(), units })
    }

    /// Transfers the claim to another origin. Returns false if that origin would exceed its share.
    pub fn hand_to(&mut self, origin: Origin) -> bool {
        let from = self.of.origin;
        let units = self.units;
        let mut is_handed = false;
        self.of.budget.change(|state| is_handed = state.shares.hand(from, origin, units, Instant::now()));
        if is_handed {
            self.of.origin = origin;
        }
        is_handed
    }

    /// Merges another claim of the same budget and origin into this one.
    pub fn merge(&mut self, mut other: Self) {
        debug_assert!(Arc::ptr_eq(&self.of.budget, &other.of.budget) && self.of.origin == other.of.origin);
        self.units += mem::take(&mut other.units);
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        if self.units > 0 {
            self.of.budget.change(|state| state.shares.release(self.of.origin, self.units));
        }
    }
}

/// Attaches a claim to bytes, so that it is released when they are written to the client's socket or dropped.
pub fn attach(bytes: Bytes, claim: impl Send + 'static) -> Bytes {
    struct Held<C> {
        bytes: Bytes,
        _claim: C,
    }
    impl<C> AsRef<[u8]> for Held<C> {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(Held { bytes, _claim: claim })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::{net::SocketAddr, time::Duration};

    use futures::FutureExt;

    use super::*;

    /// Returns the origin of a client at the address with this number.
    fn client(number: u8) -> Origin {
        SocketAddr::from(([10, 0, 0, number], 1)).into()
    }

    #[tokio::test]
    async fn a_claim_waits_for_its_turn_and_is_given_back_in_parts() {
        let budget = Budget::with_alone_max(100, 100);
        let one = budget.of(client(1));
        let other = budget.of(client(2));
        let mut held = one.try_claim(100).unwrap();
        let mut waiting = Box::pin(other.claim(30));
        assert!(waiting.as_mut().now_or_never().is_none());
        drop(held.split(20));
        assert!(waiting.as_mut().now_or_never().is_none() && held.split(81).is_none());
        drop(held.split(20));
        let mut claim = timeout(Duration::from_secs(10), waiting).await.unwrap();
        assert_eq!((claim.units(), budget.free()), (30, 10));
        claim.merge(other.try_claim(10).unwrap());
        assert_eq!((claim.units(), budget.free()), (40, 0));
        drop((held, claim));
        assert_eq!(budget.free(), 100);
    }

    #[tokio::test]
    async fn a_canceled_claim_does_not_block_others() {
        let budget = Budget::with_alone_max(100, 100);
        let held = budget.of(client(1)).try_claim(50).unwrap();
        let large = budget.of(client(2));
        let small = budget.of(client(3));
        let mut first = Box::pin(large.claim(1_000));
        let mut second = Box::pin(small.claim(10));
        assert!(first.as_mut().now_or_never().is_none() && second.as_mut().now_or_never().is_none());
        drop(first);
        let second = timeout(Duration::from_secs(10), second).await.unwrap();
        // A claim that is granted, but dropped before it is polled again.
        let mut third = Box::pin(large.claim(100));
        assert!(third.as_mut().now_or_never().is_none());
        drop((held, second));
        assert_eq!(budget.free(), 0);
        drop(third);
        assert_eq!(budget.free(), 100);
    }
}
