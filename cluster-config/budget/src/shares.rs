//! The fair-share algorithm behind a budget. The caller passes in the time, and `Budget` does the waiting.

use std::{
    collections::{HashMap, VecDeque, hash_map::Entry},
    time::Duration,
};

use tokio::time::Instant;

use super::origin::Origin;

/// The time for which a rejected origin counts as having unmet demand. Clients retry sooner than this.
pub(super) const DEMAND_TTL: Duration = Duration::from_secs(1);
/// The interval at which expired demand is removed.
const FORGET_INTERVAL: Duration = Duration::from_millis(100);
/// The budget is divided into at most this many shares, so that large claims still fit in one.
const SHARES_MAX: usize = 8;

/// The identifier of a waiting claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct WaiterId(u64);

/// Divides a number of units among clients, by user or by source address.
///
/// * One origin gets at most `alone_max`, which can leave capacity for a newly arriving origin.
/// * While other origins have unmet demand, none gets more than an equal share: half with one other, an eighth with
///   many.
/// * Waiting claims are served round-robin by origin, regardless of how many claims each origin has.
/// * An origin that holds nothing gets its whole request once enough is free. Otherwise large claims would starve.
///
/// Claims are never revoked: shares converge as claims are released.
#[derive(Debug)]
pub(super) struct Shares {
    total: usize,
    free: usize,
    alone_max: usize,
    accounts: HashMap<Origin, Account>,
    /// The origins with waiting claims, in the order in which they are served.
    turns: VecDeque<Origin>,
    /// The time at which the unmet demand of each origin expires. It does not expire while claims are waiting.
    demand: HashMap<Origin, Instant>,
    forget_at: Option<Instant>,
    last_waiter: u64,
}

#[derive(Debug, Default)]
struct Account {
    held: usize,
    waiting: VecDeque<(WaiterId, usize)>,
}

impl Shares {
    pub(super) fn new(total: usize, alone_max: usize) -> Self {
        Self {
            total,
            free: total,
            alone_max,
            accounts: HashMap::new(),
            turns: VecDeque::new(),
            demand: HashMap::new(),
            forget_at: None,
            last_waiter: 0,
        }
    }

    pub(super) fn total(&self) -> usize {
        self.total
    }

    pub(super) fn alone_max(&self) -> usize {
        self.alone_max
    }

    pub(super) fn free(&self) -> usize {
        self.free
    }

    /// Claims units without waiting. Returns false if they are not available.
    pub(super) fn take(&mut self, origin: Origin, units: usize, now: impl FnOnce() -> Instant) -> bool {
        let mut is_free = self.is_free(origin, units);
        if !is_free {
            // The demand for which the units were reserved may have expired.
            self.record_demand(origin, now());
            is_free = self.is_free(origin, units);
        }
        if is_free {
            self.grant(origin, units);
        }
        is_free
    }

    /// Enqueues a claim. [`next`](Self::next) returns its waiter when it is granted.
    pub(super) fn wait(&mut self, origin: Origin, units: usize, now: Instant) -> WaiterId {
        self.record_demand(origin, now);
        self.last_waiter += 1;
        let waiter = WaiterId(self.last_waiter);
        let account = self.accounts.entry(origin).or_default();
        if account.waiting.is_empty() {
            self.turns.push_back(origin);
        }
        account.waiting.push_back((waiter, units));
        waiter
    }

    /// Removes a waiting claim from the queue.
    pub(super) fn leave(&mut self, origin: Origin, waiter: WaiterId) {
        let Some(account) = self.accounts.get_mut(&origin) else { return };
        account.waiting.retain(|(waiting, _)| *waiting != waiter);
        if account.waiting.is_empty() {
            self.turns.retain(|waiting| *waiting != origin);
            if account.held == 0 {
                self.accounts.remove(&origin);
            }
        }
    }

    /// Releases units.
    pub(super) fn release(&mut self, origin: Origin, units: usize) {
        self.free += units;
        debug_assert!(self.free <= self.total, "more units were released than exist");
        if let Entry::Occupied(mut account) = self.accounts.entry(origin) {
            account.get_mut().held -= units;
            if account.get().held == 0 && account.get().waiting.is_empty() {
                account.remove();
            }
        }
    }

    /// Clears the unmet demand of an origin, unless it has waiting claims.
    pub(super) fn clear_demand(&mut self, origin: Origin) {
        if self.accounts.get(&origin).is_none_or(|account| account.waiting.is_empty()) {
            self.demand.remove(&origin);
        }
    }

    /// Transfers units from one origin to another. Returns false if the recipient would exceed its share.
    pub(super) fn hand(&mut self, from: Origin, to: Origin, units: usize, now: Instant) -> bool {
        let mut may_have = from == to || self.may_have(to, units);
        if !may_have {
            // The demand for which the units were reserved may have expired.
            self.record_demand(to, now);
            may_have = self.may_have(to, units);
        }
        if may_have {
            self.release(from, units);
            self.grant(to, units);
        }
        may_have
    }

    /// Grants the next waiting claim, if enough units are free. Call this after each change until it returns `None`.
    pub(super) fn next(&mut self, now: impl FnOnce() -> Instant) -> Option<(WaiterId, Origin, usize)> {
        if self.turns.is_empty() {
            return None;
        }
        self.forget(now());
        for _ in 0..self.turns.len() {
            let origin = *self.turns.front()?;
            let (waiter, units) = *self.accounts.get(&origin)?.waiting.front()?;
            if self.may_have(origin, units) {
                // No claim may overtake this one, or small claims could starve a large one.
                if units > self.free {
                    return None;
                }
                self.turns.pop_front();
                let account = self.accounts.entry(origin).or_default();
                account.waiting.pop_front();
                if !account.waiting.is_empty() {
                    self.turns.push_back(origin);
                }
                self.grant(origin, units);
                return Some((waiter, origin, units));
            }
            // This origin already has its share.
            self.turns.rotate_left(1);
        }
        None
    }

    /// Returns true if a claim can be granted now. Free units are reserved for waiting claims, even if they are not
    /// enough yet.
    fn is_free(&self, origin: Origin, units: usize) -> bool {
        let first = |origin: &Origin| self.accounts.get(origin)?.waiting.front().map(|(_, units)| *units);
        let is_next = |origin: &Origin| first(origin).is_some_and(|units| self.may_have(*origin, units));
        // Small claims must not overtake a large one from the same origin either.
        units <= self.free
            && first(&origin).is_none()
            && self.may_have(origin, units)
            && !self.turns.iter().any(is_next)
    }

    fn may_have(&self, origin: Origin, units: usize) -> bool {
        let held = self.accounts.get(&origin).map_or(0, |account| account.held);
        let others = self.demand.len() - usize::from(self.demand.contains_key(&origin));
        held == 0 || held + units <= self.alone_max.min(self.total / (others + 1).min(SHARES_MAX))
    }

    fn grant(&mut self, origin: Origin, units: usize) {
        self.free -= units;
        self.accounts.entry(origin).or_default().held += units;
    }

    /// Records that an origin has unmet demand.
    fn record_demand(&mut self, origin: Origin, now: Instant) {
        self.demand.insert(origin, now + DEMAND_TTL);
        self.forget(now);
    }

    /// Removes expired demand.
    fn forget(&mut self, now: Instant) {
        if self.forget_at.is_none_or(|at| at <= now) {
            self.forget_at = Some(now + FORGET_INTERVAL);
            let waits = |origin: &Origin| self.accounts.get(origin).is_some_and(|account| !account.waiting.is_empty());
            self.demand.retain(|origin, until| *until > now || waits(origin));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;

    const TOTAL: usize = 1_000;
    const ALONE_MAX: usize = 750;

    fn origin(number: u8) -> Origin {
        SocketAddr::from(([10, 0, 0, number], 1)).into()
    }

    fn held(shares: &Shares, number: u8) -> usize {
        shares.accounts.get(&origin(number)).map_or(0, |account| account.held)
    }

    /// Claims as much as possible, in small steps.
    fn take_all(shares: &mut Shares, number: u8, now: Instant) -> usize {
        while shares.take(origin(number), 10, || now) {}
        held(shares, number)
    }

    #[test]
    fn one_alone_leaves_something_for_another_and_then_gets_half() {
        let mut shares = Shares::new(TOTAL, ALONE_MAX);
        let mut now = Instant::now();
        assert_eq!(take_all(&mut shares, 1, now), ALONE_MAX);
        assert_eq!(take_all(&mut shares, 2, now), TOTAL - ALONE_MAX, "immediately");
        // Released units go to the second origin until both hold the same amount.
        for _ in 0..100 {
            shares.release(origin(1), 10);
            take_all(&mut shares, 1, now);
            take_all(&mut shares, 2, now);
        }
        assert_eq!((held(&shares, 1), held(&shares, 2)), (TOTAL / 2, TOTAL / 2));
        shares.release(origin(2), TOTAL / 2);
        assert_eq!(take_all(&mut shares, 1, now), TOTAL / 2, "the other one may want it again");
        now += DEMAND_TTL;
        assert_eq!(take_all(&mut shares, 1, now), ALONE_MAX);
    }

    #[test]
    fn waiting_claims_get_their_turns_by_origin() {
        let mut shares = Shares::new(TOTAL, TOTAL);
        let now = Instant::now();
        assert!(shares.take(origin(9), TOTAL, || now));
        let greedy: Vec<_> = (0..50).map(|_| shares.wait(origin(1), 100, now)).collect();
        let modest = shares.wait(origin(2), 100, now);
        assert_eq!(shares.next(|| now), None);
        shares.release(origin(9), 200);
        assert_eq!(shares.next(|| now), Some((greedy[0], origin(1), 100)));
        assert_eq!(shares.next(|| now), Some((modest, origin(2), 100)));
        assert_eq!(shares.next(|| now), None);
        greedy[1..].iter().for_each(|waiter| shares.leave(origin(1), *waiter));
        shares.release(origin(9), 100);
        assert_eq!((shares.next(|| now), shares.turns.len(), shares.free()), (None, 0, 100));
    }

    #[test]
    fn a_large_claim_is_not_overtaken_and_one_beyond_its_part_holds_up_nobody() {
        let mut shares = Shares::new(TOTAL, ALONE_MAX);
        let now = Instant::now();
        assert!(shares.take(origin(1), 600, || now));
        let large = shares.wait(origin(2), 900, now);
        assert_eq!((shares.next(|| now), shares.take(origin(3), 10, || now)), (None, false));
        shares.release(origin(1), 600);
        assert_eq!(shares.next(|| now), Some((large, origin(2), 900)), "more than a part, but it had nothing");
        // This origin must wait until it releases something, while the others continue.
        let more = shares.wait(origin(2), 50, now);
        assert_eq!((shares.next(|| now), shares.take(origin(3), 10, || now)), (None, true));
        shares.release(origin(2), 900);
        assert_eq!(shares.next(|| now), Some((more, origin(2), 50)));
    }

    #[test]
    fn a_greedy_user_does_not_starve_another_at_the_same_address() {
        const SLOTS: usize = 10;
        let address = origin(1);
        let greedy = Origin::User(1);
        let modest = Origin::User(2);
        let mut shares = Shares::new(SLOTS, SLOTS);
        let now = Instant::now();
        // The user is known only after the connection has a slot.
        let enter = |shares: &mut Shares, user| {
            let is_in = shares.take(address, 1, || now);
            let stays = is_in && shares.hand(address, user, 1, now);
            if is_in && !stays {
                shares.release(address, 1);
            }
            stays
        };
        assert_eq!((0..100).filter(|_| enter(&mut shares, greedy)).count(), SLOTS, "a single user gets all slots");
        assert!(!enter(&mut shares, modest));
        let mut turns = [0, 0];
        for _ in 0..3 {
            shares.release(greedy, 1);
            turns[0] += (0..100).filter(|_| enter(&mut shares, greedy)).count();
            turns[1] += usize::from(enter(&mut shares, modest));
        }
        assert_eq!((turns, shares.free()), ([0, 3], 0));
    }

    #[test]
    fn nothing_is_kept_of_those_who_are_gone() {
        let mut shares = Shares::new(TOTAL, ALONE_MAX);
        let mut now = Instant::now();
        for number in 0..200 {
            now += FORGET_INTERVAL;
            let waiter = shares.wait(origin(number), TOTAL, now);
            assert_eq!(shares.next(|| now), Some((waiter, origin(number), TOTAL)));
            assert!(!shares.take(origin(number), 1, || now));
            shares.release(origin(number), TOTAL);
        }
        assert_eq!((shares.free(), shares.accounts.len(), shares.turns.len()), (TOTAL, 0, 0));
        assert!(shares.demand.len() <= 12, "{}", shares.demand.len());
    }
}
