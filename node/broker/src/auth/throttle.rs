//! Who has guessed wrong how often. After a few times, a name has to wait, at the address that the tries came from: an account
//! that is locked for everybody could be locked by a stranger.
//!
//! No clock: callers pass the time.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::{IpAddr, Ipv6Addr},
    sync::OnceLock,
    time::{Duration, Instant},
};

use quorate_protocol::scram::ScramError;

/// Wrong secrets without a delay: people mistype, and our clients try each one twice.
const FREE: u32 = 4;
const DELAY_MIN: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(60);
/// After so long without a wrong secret, all is forgotten.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(10 * 60);
/// The most names and addresses that are remembered, about 64 bytes each.
const REMEMBERED_MAX: usize = 10_000;

/// A name at an address. The name is hashed, since strangers choose its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Guesser {
    name: u64,
    from: IpAddr,
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last: Instant,
}

/// The wrong secrets of the last minutes.
#[derive(Debug, Default)]
pub(super) struct Tries {
    failures: HashMap<Guesser, Failures>,
}

impl Guesser {
    pub(super) fn new(name: &str, from: IpAddr) -> Self {
        /// Random, so that nobody can find two names that share their delays.
        static HASHER: OnceLock<RandomState> = OnceLock::new();
        let from = match from.to_canonical() {
            // One machine usually has a whole /64.
            IpAddr::V6(address) => IpAddr::V6(Ipv6Addr::from_bits(address.to_bits() >> 64 << 64)),
            from => from,
        };
        Self { name: HASHER.get_or_init(RandomState::new).hash_one(name), from }
    }
}

impl Failures {
    /// When the next try counts.
    fn until(self) -> Instant {
        match self.count.checked_sub(FREE + 1) {
            None => self.last,
            Some(doublings) => self.last + DELAY_MIN.saturating_mul(1 << doublings.min(16)).min(DELAY_MAX),
        }
    }

    fn is_forgotten(self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) >= FORGOTTEN_AFTER
    }
}

impl Tries {
    /// Refuses a try that comes too early, whether its secret is right or not.
    pub(super) fn check(&self, guesser: Guesser, now: Instant) -> Result<(), ScramError> {
        let until = self.failures.get(&guesser).map_or(now, |failures| failures.until());
        match until.saturating_duration_since(now) {
            Duration::ZERO => Ok(()),
            left => Err(ScramError::TooManyTries(left.as_secs() + 1)),
        }
    }

    pub(super) fn failed(&mut self, guesser: Guesser, now: Instant) {
        if self.failures.len() >= REMEMBERED_MAX && !self.failures.contains_key(&guesser) {
            self.evict_idle(now);
        }
        let failures = self.failures.entry(guesser).or_insert(Failures { count: 0, last: now });
        if failures.is_forgotten(now) {
            failures.count = 0;
        }
        *failures = Failures { count: failures.count.saturating_add(1), last: now };
    }

    pub(super) fn succeeded(&mut self, guesser: Guesser) {
        self.failures.remove(&guesser);
    }

    fn evict_idle(&mut self, now: Instant) {
        self.failures.retain(|_, failures| !failures.is_forgotten(now));
        if self.failures.len() >= REMEMBERED_MAX
            && let Some(oldest) =
                self.failures.iter().min_by_key(|(_, failures)| failures.last).map(|(guesser, _)| *guesser)
        {
            self.failures.remove(&oldest);
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn guesser(name: &str, from: &str) -> Guesser {
        Guesser::new(name, from.parse().unwrap())
    }

    #[test]
    fn after_a_few_wrong_secrets_each_takes_twice_as_long() {
        let (mut tries, mut now) = (Tries::default(), Instant::now());
        let anna = guesser("anna", "10.0.0.1");
        let mut delays = Vec::new();
        for _ in 0..10 {
            tries.failed(anna, now);
            let second = |seconds: &u64| tries.check(anna, now + Duration::from_secs(*seconds)).is_ok();
            delays.push((0..100).find(second).unwrap());
            now += Duration::from_secs(60);
        }
        assert_eq!(delays, [0, 0, 0, 0, 1, 2, 4, 8, 16, 32]);
        tries.succeeded(anna);
        assert_eq!(tries.check(anna, now), Ok(()));
    }

    #[test]
    fn nobody_waits_for_the_mistakes_of_others() {
        let (mut tries, now) = (Tries::default(), Instant::now());
        for _ in 0..FREE + 2 {
            tries.failed(guesser("anna", "10.0.0.1"), now);
        }
        assert_eq!(tries.check(guesser("anna", "10.0.0.1"), now), Err(ScramError::TooManyTries(3)));
        assert_eq!(tries.check(guesser("anna", "::ffff:10.0.0.1"), now), Err(ScramError::TooManyTries(3)));
        assert_eq!(tries.check(guesser("anna", "10.0.0.2"), now), Ok(()));
        assert_eq!(tries.check(guesser("bert", "10.0.0.1"), now), Ok(()));
    }

    #[test]
    fn a_machine_with_many_addresses_of_ipv6_is_one() {
        assert_eq!(guesser("anna", "2001:db8::1"), guesser("anna", "2001:db8::ffff:1"));
        assert_ne!(guesser("anna", "2001:db8::1"), guesser("anna", "2001:db8:0:1::1"));
    }

    #[test]
    fn mistakes_are_forgotten_and_take_bounded_memory() {
        let (mut tries, now) = (Tries::default(), Instant::now());
        let anna = guesser("anna", "10.0.0.1");
        for _ in 0..9 {
            tries.failed(anna, now);
        }
        tries.failed(anna, now + FORGOTTEN_AFTER);
        assert_eq!(tries.check(anna, now + FORGOTTEN_AFTER), Ok(()), "it is the first one again");
        let later = now + FORGOTTEN_AFTER + Duration::from_secs(1);
        for number in 0..REMEMBERED_MAX + 10 {
            tries.failed(guesser(&number.to_string(), "10.0.0.2"), later);
        }
        assert_eq!(tries.failures.len(), REMEMBERED_MAX);
        assert!(!tries.failures.contains_key(&anna), "the oldest goes first");
    }
}
