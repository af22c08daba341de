//! Who gets how much of something that clients share. Time is an argument, and nobody waits here: `budget.rs` does that.

use std::{
    collections::{HashMap, VecDeque, hash_map::Entry},
    time::Duration,
};

use tokio::time::Instant;

use super::origin::Origin;

/// Who was refused counts for so long as somebody who wants more. Clients try again sooner.
pub(super) const WANTS_FOR: Duration = Duration::from_secs(1);
/// How often those are forgotten that want nothing more.
const FORGET_INTERVAL: Duration = Duration::from_millis(100);
/// The parts do not get smaller than this fraction of the whole: large claims must fit into them.
const PARTS_MAX: usize = 8;

/// A claim that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Ticket(u64);

/// Shares a number of units among clients, by user or by where they come from.
///
/// * One origin gets `alone_max` at most. So there may always be something left for another that comes.
/// * While others want something, too, nobody gets more than an equal part: half, if one other does, and an eighth, if many do.
/// * Waiting claims get their turns by origin, however many claims each of them has.
/// * Whoever has nothing gets all that it asks for once that much is free. Otherwise large claims would never be granted.
///
/// Nothing is taken away from anybody: shares become equal as claims end.
#[derive(Debug)]
pub(super) struct Shares {
    total: usize,
    free: usize,
    alone_max: usize,
    accounts: HashMap<Origin, Account>,
    /// The origins with waiting claims. The first one has its turn.
    turns: VecDeque<Origin>,
    /// Until when an origin counts as wanting more. Those that wait stay.
    wanting: HashMap<Origin, Instant>,
    forget_at: Option<Instant>,
    last_ticket: u64,
}

#[derive(Debug, Default)]
struct Account {
    held: usize,
    waiting: VecDeque<(Ticket, usize)>,
}

impl Shares {
    pub(super) fn new(total: usize, alone_max: usize) -> Self {
        Self {
            total,
            free: total,
            alone_max,
            accounts: HashMap::new(),
            turns: VecDeque::new(),
            wanting: HashMap::new(),
            forget_at: None,
            last_ticket: 0,
        }
    }

    pub(super) fn total(&self) -> usize {
        self.total
    }

    pub(super) fn free(&self) -> usize {
        self.free
    }

    /// Claims units at once, or not at all.
    pub(super) fn take(&mut self, origin: Origin, units: usize, now: impl FnOnce() -> Instant) -> bool {
        let mut is_free = self.is_free(origin, units);
        if !is_free {
            // Perhaps those for whom it was kept want nothing more.
            self.note(origin, now());
            is_free = self.is_free(origin, units);
        }
        if is_free {
            self.grant(origin, units);
        }
        is_free
    }

    /// Has a claim wait for its turn. [`next`](Self::next) tells when it has come.
    pub(super) fn wait(&mut self, origin: Origin, units: usize, now: Instant) -> Ticket {
        self.note(origin, now);
        self.last_ticket += 1;
        let ticket = Ticket(self.last_ticket);
        let account = self.accounts.entry(origin).or_default();
        if account.waiting.is_empty() {
            self.turns.push_back(origin);
        }
        account.waiting.push_back((ticket, units));
        ticket
    }

    /// Forgets a claim that waits no more.
    pub(super) fn leave(&mut self, origin: Origin, ticket: Ticket) {
        let Some(account) = self.accounts.get_mut(&origin) else { return };
        account.waiting.retain(|(waiting, _)| *waiting != ticket);
        if account.waiting.is_empty() {
            self.turns.retain(|waiting| *waiting != origin);
            if account.held == 0 {
                self.accounts.remove(&origin);
            }
        }
    }

    /// Gives units back.
    pub(super) fn give_back(&mut self, origin: Origin, units: usize) {
        self.free += units;
        debug_assert!(self.free <= self.total, "nobody gives back more than there is");
        if let Entry::Occupied(mut account) = self.accounts.entry(origin) {
            account.get_mut().held -= units;
            if account.get().held == 0 && account.get().waiting.is_empty() {
                account.remove();
            }
        }
    }

    /// Forgets that an origin wants more than it gets, unless some of its claims wait.
    pub(super) fn is_satisfied(&mut self, origin: Origin) {
        if self.accounts.get(&origin).is_none_or(|account| account.waiting.is_empty()) {
            self.wanting.remove(&origin);
        }
    }

    /// Counts units that one origin holds as those of another. Not if that one would have more than its part.
    pub(super) fn hand(&mut self, from: Origin, to: Origin, units: usize, now: Instant) -> bool {
        let mut may_have = from == to || self.may_have(to, units);
        if !may_have {
            // Perhaps those for whom it was kept want nothing more.
            self.note(to, now);
            may_have = self.may_have(to, units);
        }
        if may_have {
            self.give_back(from, units);
            self.grant(to, units);
        }
        may_have
    }

    /// Grants the next claim that waits, if there is enough for it. To be called after each change until it grants nothing.
    pub(super) fn next(&mut self, now: impl FnOnce() -> Instant) -> Option<(Ticket, Origin, usize)> {
        if self.turns.is_empty() {
            return None;
        }
        self.forget(now());
        for _ in 0..self.turns.len() {
            let origin = *self.turns.front()?;
            let (ticket, units) = *self.accounts.get(&origin)?.waiting.front()?;
            if self.may_have(origin, units) {
                // Nobody overtakes it: a large claim would wait for ever behind small ones.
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
                return Some((ticket, origin, units));
            }
            // It has its part already.
            self.turns.rotate_left(1);
        }
        None
    }

    /// Whether there is enough for a claim. What is free is for those who wait, even if it is not enough for them yet.
    fn is_free(&self, origin: Origin, units: usize) -> bool {
        let first = |origin: &Origin| self.accounts.get(origin)?.waiting.front().map(|(_, units)| *units);
        let is_next = |origin: &Origin| first(origin).is_some_and(|units| self.may_have(*origin, units));
        // Small claims must not overtake a large one from the same place either.
        units <= self.free
            && first(&origin).is_none()
            && self.may_have(origin, units)
            && !self.turns.iter().any(is_next)
    }

    fn may_have(&self, origin: Origin, units: usize) -> bool {
        let held = self.accounts.get(&origin).map_or(0, |account| account.held);
        let others = self.wanting.len() - usize::from(self.wanting.contains_key(&origin));
        held == 0 || held + units <= self.alone_max.min(self.total / (others + 1).min(PARTS_MAX))
    }

    fn grant(&mut self, origin: Origin, units: usize) {
        self.free -= units;
        self.accounts.entry(origin).or_default().held += units;
    }

    /// Notes that an origin wants more than it gets.
    fn note(&mut self, origin: Origin, now: Instant) {
        self.wanting.insert(origin, now + WANTS_FOR);
        self.forget(now);
    }

    /// Forgets who wants nothing more.
    fn forget(&mut self, now: Instant) {
        if self.forget_at.is_none_or(|at| at <= now) {
            self.forget_at = Some(now + FORGET_INTERVAL);
            let waits = |origin: &Origin| self.accounts.get(origin).is_some_and(|account| !account.waiting.is_empty());
            self.wanting.retain(|origin, until| *until > now || waits(origin));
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

    /// Claims as much as there is, in parts.
    fn take_all(shares: &mut Shares, number: u8, now: Instant) -> usize {
        while shares.take(origin(number), 10, || now) {}
        held(shares, number)
    }

    #[test]
    fn one_alone_leaves_something_for_another_and_then_gets_half() {
        let (mut shares, mut now) = (Shares::new(TOTAL, ALONE_MAX), Instant::now());
        assert_eq!(take_all(&mut shares, 1, now), ALONE_MAX);
        assert_eq!(take_all(&mut shares, 2, now), TOTAL - ALONE_MAX, "at once");
        // Whatever is given back, the second one gets until both have the same.
        for _ in 0..100 {
            shares.give_back(origin(1), 10);
            take_all(&mut shares, 1, now);
            take_all(&mut shares, 2, now);
        }
        assert_eq!((held(&shares, 1), held(&shares, 2)), (TOTAL / 2, TOTAL / 2));
        shares.give_back(origin(2), TOTAL / 2);
        assert_eq!(take_all(&mut shares, 1, now), TOTAL / 2, "the other one may want it again");
        now += WANTS_FOR;
        assert_eq!(take_all(&mut shares, 1, now), ALONE_MAX);
    }

    #[test]
    fn waiting_claims_get_their_turns_by_origin() {
        let (mut shares, now) = (Shares::new(TOTAL, TOTAL), Instant::now());
        assert!(shares.take(origin(9), TOTAL, || now));
        let greedy: Vec<_> = (0..50).map(|_| shares.wait(origin(1), 100, now)).collect();
        let modest = shares.wait(origin(2), 100, now);
        assert_eq!(shares.next(|| now), None);
        shares.give_back(origin(9), 200);
        assert_eq!(shares.next(|| now), Some((greedy[0], origin(1), 100)));
        assert_eq!(shares.next(|| now), Some((modest, origin(2), 100)));
        assert_eq!(shares.next(|| now), None);
        greedy[1..].iter().for_each(|ticket| shares.leave(origin(1), *ticket));
        shares.give_back(origin(9), 100);
        assert_eq!((shares.next(|| now), shares.turns.len(), shares.free()), (None, 0, 100));
    }

    #[test]
    fn a_large_claim_is_not_overtaken_and_one_beyond_its_part_holds_up_nobody() {
        let (mut shares, now) = (Shares::new(TOTAL, ALONE_MAX), Instant::now());
        assert!(shares.take(origin(1), 600, || now));
        let large = shares.wait(origin(2), 900, now);
        assert_eq!((shares.next(|| now), shares.take(origin(3), 10, || now)), (None, false));
        shares.give_back(origin(1), 600);
        assert_eq!(shares.next(|| now), Some((large, origin(2), 900)), "more than a part, but it had nothing");
        // It has to wait until it has given something back, and the others go on meanwhile.
        let more = shares.wait(origin(2), 50, now);
        assert_eq!((shares.next(|| now), shares.take(origin(3), 10, || now)), (None, true));
        shares.give_back(origin(2), 900);
        assert_eq!(shares.next(|| now), Some((more, origin(2), 50)));
    }

    #[test]
    fn one_user_at_full_greed_leaves_another_at_the_same_address_his_turns() {
        const PLACES: usize = 10;
        let (address, greedy, modest) = (origin(1), Origin::User(1), Origin::User(2));
        let (mut shares, now) = (Shares::new(PLACES, PLACES), Instant::now());
        // Who somebody is turns out once he has a place.
        let enter = |shares: &mut Shares, user| {
            let is_in = shares.take(address, 1, || now);
            let stays = is_in && shares.hand(address, user, 1, now);
            if is_in && !stays {
                shares.give_back(address, 1);
            }
            stays
        };
        assert_eq!((0..100).filter(|_| enter(&mut shares, greedy)).count(), PLACES, "alone, he gets all");
        assert!(!enter(&mut shares, modest));
        let mut turns = [0, 0];
        for _ in 0..3 {
            shares.give_back(greedy, 1);
            turns[0] += (0..100).filter(|_| enter(&mut shares, greedy)).count();
            turns[1] += usize::from(enter(&mut shares, modest));
        }
        assert_eq!((turns, shares.free()), ([0, 3], 0));
    }

    #[test]
    fn nothing_is_kept_of_those_who_are_gone() {
        let (mut shares, mut now) = (Shares::new(TOTAL, ALONE_MAX), Instant::now());
        for number in 0..200 {
            now += FORGET_INTERVAL;
            let ticket = shares.wait(origin(number), TOTAL, now);
            assert_eq!(shares.next(|| now), Some((ticket, origin(number), TOTAL)));
            assert!(!shares.take(origin(number), 1, || now));
            shares.give_back(origin(number), TOTAL);
        }
        assert_eq!((shares.free(), shares.accounts.len(), shares.turns.len()), (TOTAL, 0, 0));
        assert!(shares.wanting.len() <= 12, "{}", shares.wanting.len());
    }
}
