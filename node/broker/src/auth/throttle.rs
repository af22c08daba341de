//! Throttling of failed password logins. After a few failures, further attempts are delayed per name and source
//! address: a lockout of the whole account could be triggered by any unauthenticated client.
//!
//! This module has no clock: callers pass in the time.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    net::IpAddr,
    sync::OnceLock,
    time::{Duration, Instant},
};

use quorate_node_cluster::budget::Origin;
use quorate_protocol::scram::ScramError;

/// The number of failures without a delay: users mistype, and the SDK tries each secret twice.
const FREE_FAILURES: u32 = 4;
const DELAY_MIN: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The time without a failure after which the count is reset.
const RESET_AFTER: Duration = Duration::from_secs(10 * 60);
/// The maximum number of tracked pairs of name and address, about 64 bytes each.
const ENTRIES_MAX: usize = 10_000;

/// A login name and a source address. The name is hashed, because unauthenticated clients control its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct ThrottleKey {
    name: u64,
    from: Origin,
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    count: u32,
    last: Instant,
}

/// The recent login failures.
#[derive(Debug, Default)]
pub(super) struct Throttle {
    failures: HashMap<ThrottleKey, Failures>,
}

impl ThrottleKey {
    pub(super) fn new(name: &str, from: IpAddr) -> Self {
        /// Randomly seeded, so that an attacker cannot find two names that share a delay.
        static HASHER: OnceLock<RandomState> = OnceLock::new();
        Self { name: HASHER.get_or_init(RandomState::new).hash_one(name), from: from.into() }
    }
}

impl Failures {
    /// Returns the earliest time of the next attempt.
    fn until(self) -> Instant {
        match self.count.checked_sub(FREE_FAILURES + 1) {
            None => self.last,
            Some(doublings) => self.last + DELAY_MIN.saturating_mul(1 << doublings.min(16)).min(DELAY_MAX),
        }
    }

    fn is_expired(self, now: Instant) -> bool {
        now.saturating_duration_since(self.last) >= RESET_AFTER
    }
}

impl Throttle {
    /// Rejects an attempt that comes too early, whether or not its secret is correct.
    pub(super) fn check(&self, key: ThrottleKey, now: Instant) -> Result<(), ScramError> {
        let until = self.failures.get(&key).map_or(now, |failures| failures.until());
        match until.saturating_duration_since(now) {
            Duration::ZERO => Ok(()),
            left => Err(ScramError::TooManyTries(left.as_secs() + 1)),
        }
    }

    pub(super) fn failed(&mut self, key: ThrottleKey, now: Instant) {
        if self.failures.len() >= ENTRIES_MAX && !self.failures.contains_key(&key) {
            self.evict_idle(now);
        }
        let failures = self.failures.entry(key).or_insert(Failures { count: 0, last: now });
        if failures.is_expired(now) {
            failures.count = 0;
        }
        *failures = Failures { count: failures.count.saturating_add(1), last: now };
    }

    pub(super) fn succeeded(&mut self, key: ThrottleKey) {
        self.failures.remove(&key);
    }

    fn evict_idle(&mut self, now: Instant) {
        self.failures.retain(|_, failures| !failures.is_expired(now));
        if self.failures.len() >= ENTRIES_MAX
            && let Some(oldest) = self.failures.iter().min_by_key(|(_, failures)| failures.last).map(|(key, _)| *key)
        {
            self.failures.remove(&oldest);
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    fn key(name: &str, from: &str) -> ThrottleKey {
        ThrottleKey::new(name, from.parse().unwrap())
    }

    #[test]
    fn after_a_few_wrong_secrets_each_takes_twice_as_long() {
        let mut throttle = Throttle::default();
        let mut now = Instant::now();
        let anna = key("anna", "10.0.0.1");
        let mut delays = Vec::new();
        for _ in 0..10 {
            throttle.failed(anna, now);
            let second = |seconds: &u64| throttle.check(anna, now + Duration::from_secs(*seconds)).is_ok();
            delays.push((0..100).find(second).unwrap());
            now += Duration::from_secs(60);
        }
        assert_eq!(delays, [0, 0, 0, 0, 1, 2, 4, 8, 16, 32]);
        throttle.succeeded(anna);
        assert_eq!(throttle.check(anna, now), Ok(()));
    }

    #[test]
    fn failures_do_not_delay_other_names_or_addresses() {
        let mut throttle = Throttle::default();
        let now = Instant::now();
        for _ in 0..FREE_FAILURES + 2 {
            throttle.failed(key("anna", "10.0.0.1"), now);
        }
        assert_eq!(throttle.check(key("anna", "10.0.0.1"), now), Err(ScramError::TooManyTries(3)));
        assert_eq!(throttle.check(key("anna", "::ffff:10.0.0.1"), now), Err(ScramError::TooManyTries(3)));
        assert_eq!(throttle.check(key("anna", "10.0.0.2"), now), Ok(()));
        assert_eq!(throttle.check(key("bert", "10.0.0.1"), now), Ok(()));
    }

    #[test]
    fn addresses_in_one_ipv6_prefix_share_a_key() {
        assert_eq!(key("anna", "2001:db8::1"), key("anna", "2001:db8::ffff:1"));
        assert_ne!(key("anna", "2001:db8::1"), key("anna", "2001:db8:0:1::1"));
    }

    #[test]
    fn failures_expire_and_take_bounded_memory() {
        let mut throttle = Throttle::default();
        let now = Instant::now();
        let anna = key("anna", "10.0.0.1");
        for _ in 0..9 {
            throttle.failed(anna, now);
        }
        throttle.failed(anna, now + RESET_AFTER);
        assert_eq!(throttle.check(anna, now + RESET_AFTER), Ok(()), "the count was reset");
        let later = now + RESET_AFTER + Duration::from_secs(1);
        for number in 0..ENTRIES_MAX + 10 {
            throttle.failed(key(&number.to_string(), "10.0.0.2"), later);
        }
        assert_eq!(throttle.failures.len(), ENTRIES_MAX);
        assert!(!throttle.failures.contains_key(&anna), "the oldest is evicted first");
    }
}
