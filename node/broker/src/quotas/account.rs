//! The resource usage of one user on this node, across all of their connections.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use quorate_cluster_config::{Name, Quota, RateLimiter};
use quorate_metadata::MetadataState;
use tokio::time::Instant;

/// A response is limited to this fraction of the user's read quota per second. A larger one would cause a long delay.
const RESPONSES_PER_SECOND: u64 = 4;
/// The burst size, as the time over which unused capacity accumulates.
const BURST: Duration = Duration::from_secs(1);
/// The maximum delay of a request. Clients consider a node dead after two or three seconds of silence, and group
/// members must be able to send heartbeats. So even a user who is far over quota gets one request per second on each
/// connection.
const DELAY_MAX: Duration = Duration::from_secs(1);

/// The usage account of a user. The default account belongs to no user and has no quota.
#[derive(Debug)]
pub struct Account {
    user: Option<Name>,
    /// A unique id.
    number: u64,
    /// The revision of users and quotas at which this user had no quota. Most requests need only this comparison.
    unlimited_at: AtomicU64,
    /// True if the user had a quota at their last request.
    is_limited: AtomicBool,
    used: Mutex<Used>,
}

#[derive(Debug)]
struct Used {
    quota: Quota,
    input: RateLimiter,
    output: RateLimiter,
    requests: RateLimiter,
    totals: Totals,
}

/// A user's usage since the node started. Except for connections, usage is counted only while the user has a quota.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Bytes of records written.
    pub in_bytes: u64,
    /// Bytes of records read.
    pub out_bytes: u64,
    /// The number of requests.
    pub requests: u64,
    /// The total time for which the user's connections were throttled.
    pub delayed: Duration,
    /// The number of open connections.
    pub connections: u64,
}

/// The kind of a request. The quota on requests delays all kinds, and a quota on bytes only its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    /// It appends records.
    Write,
    /// It fetches records.
    Read,
    /// It does neither.
    Other,
}

/// The error when a user has reached their connection quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QuotaReached(pub(crate) u64);

/// A guard that counts one connection of a user until it is dropped.
#[derive(Debug)]
pub(crate) struct Connected(Arc<Account>);

impl Default for Account {
    fn default() -> Self {
        static ACCOUNTS: AtomicU64 = AtomicU64::new(0);
        Self {
            user: None,
            number: ACCOUNTS.fetch_add(1, Relaxed),
            unlimited_at: AtomicU64::new(u64::MAX),
            is_limited: AtomicBool::new(false),
            used: Mutex::default(),
        }
    }
}

impl Account {
    pub(super) fn new(user: Name) -> Self {
        Self { user: Some(user), ..Self::default() }
    }

    /// Returns the unique id of this account.
    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    /// Counts a connection.
    ///
    /// # Errors
    /// If the user has reached their connection quota.
    pub(crate) fn connect(self: Arc<Self>, state: &MetadataState) -> Result<Connected, QuotaReached> {
        let mut used = self.refresh(state);
        if let Some(most) = used.quota.connections.filter(|most| used.totals.connections >= *most) {
            return Err(QuotaReached(most));
        }
        used.totals.connections += 1;
        drop(used);
        Ok(Connected(self))
    }

    /// Counts a request and the bytes of records that it contains.
    pub fn charge_request(&self, state: &MetadataState, bytes: usize) {
        if self.unlimited_at.load(Relaxed) == state.users_revision() {
            return;
        }
        let mut used = self.refresh(state);
        if used.quota.is_empty() {
            return;
        }
        let now = Instant::now().into_std();
        let quota = used.quota;
        let bytes = bytes as u64;
        used.totals.requests += 1;
        used.totals.in_bytes += bytes;
        if let Some(most) = quota.requests_per_second {
            used.requests.take(1, most as f64, now);
        }
        if let Some(most) = quota.in_bytes_per_second.filter(|_| bytes > 0) {
            used.input.take(bytes, most as f64, now);
        }
    }

    /// Counts bytes of records sent to the user.
    pub(crate) fn charge_fetch(&self, bytes: usize) {
        if !self.is_limited.load(Relaxed) || bytes == 0 {
            return;
        }
        let mut used = self.used.lock();
        used.totals.out_bytes += bytes as u64;
        if let Some(most) = used.quota.out_bytes_per_second {
            used.output.take(bytes as u64, most as f64, Instant::now().into_std());
        }
    }

    /// Reduces the client's limit on the bytes of records in a response according to the user's quota.
    pub fn fetch_bytes_max(&self, bytes_max: usize) -> usize {
        if !self.is_limited.load(Relaxed) {
            return bytes_max;
        }
        let most = self.used.lock().quota.out_bytes_per_second;
        let most = most.and_then(|most| usize::try_from(most / RESPONSES_PER_SECOND).ok());
        most.map_or(bytes_max, |most| bytes_max.min(most.max(1)))
    }

    /// Returns the time for which the next request of a kind will be throttled.
    pub fn delay(&self, kind: RequestKind) -> Duration {
        if !self.is_limited.load(Relaxed) {
            return Duration::ZERO;
        }
        let now = Instant::now();
        self.used.lock().until(kind, now).map_or(Duration::ZERO, |until| until - now)
    }

    /// Throttles a connection. Returns the end of the delay, or `None` if the user is within their quota.
    pub(super) fn throttle(&self, kind: RequestKind) -> Option<Instant> {
        if !self.is_limited.load(Relaxed) {
            return None;
        }
        let now = Instant::now();
        let mut used = self.used.lock();
        let until = used.until(kind, now)?;
        used.totals.delayed += until - now;
        Some(until)
    }

    pub(super) fn totals(&self) -> Totals {
        self.used.lock().totals
    }

    /// Looks up the quota.
    fn refresh(&self, state: &MetadataState) -> MutexGuard<'_, Used> {
        let mut used = self.used.lock();
        used.quota = self.user.as_ref().map(|user| state.quota(user)).unwrap_or_default();
        let is_limited = !used.quota.is_empty();
        self.is_limited.store(is_limited, Relaxed);
        if !is_limited {
            self.unlimited_at.store(state.users_revision(), Relaxed);
        }
        used
    }
}

impl Default for Used {
    fn default() -> Self {
        let unused = RateLimiter::new(BURST).with_debt_max(DELAY_MAX);
        Self { quota: Quota::default(), input: unused, output: unused, requests: unused, totals: Totals::default() }
    }
}

impl Used {
    /// Returns the time until which a limit for this kind of request is exhausted.
    fn until(&self, kind: RequestKind, now: Instant) -> Option<Instant> {
        let now = now.into_std();
        let of_bytes = match kind {
            RequestKind::Write => self.input.until(now),
            RequestKind::Read => self.output.until(now),
            RequestKind::Other => None,
        };
        of_bytes.max(self.requests.until(now)).map(Instant::from)
    }
}

impl Drop for Connected {
    fn drop(&mut self) {
        self.0.used.lock().totals.connections -= 1;
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
pub(super) mod tests {
    use quorate_cluster_config::{ANONYMOUS, QuotaKind, QuotaOf};
    use quorate_metadata::{QuotaRow, Row};

    use super::{RequestKind::*, *};
    use crate::quotas::account;

    /// Returns metadata at a revision, with a quota for unauthenticated clients.
    pub(in crate::quotas) fn state(revision: u64, numbers: &[(QuotaKind, u64)]) -> MetadataState {
        let mut quota = Quota::default();
        numbers.iter().for_each(|(kind, number)| quota.set(*kind, Some(*number)));
        let of = QuotaOf::User(Name::parse(ANONYMOUS).unwrap());
        let mut state = MetadataState::default();
        state.load(vec![Row::UsersChangedAt(revision), Row::Quota(QuotaRow { of, quota })]);
        state
    }

    pub(in crate::quotas) fn account() -> Arc<Account> {
        Arc::new(Account::new(Name::parse(ANONYMOUS).unwrap()))
    }

    #[test]
    fn a_quota_applies_from_the_next_request_until_it_is_removed() {
        let account = account();
        account.charge_request(&state(1, &[]), 1 << 30);
        assert_eq!(
            (account.throttle(Write), account.totals()),
            (None, Totals::default()),
            "without a quota nothing is counted"
        );
        let limited = state(2, &[(QuotaKind::In, 1 << 20)]);
        account.charge_request(&limited, 1 << 20);
        assert_eq!(account.throttle(Write), None, "the burst is one second of quota");
        account.charge_request(&limited, 1 << 20);
        assert!(account.throttle(Write).is_some() && account.delay(Write) > Duration::ZERO);
        assert_eq!([account.throttle(Read), account.throttle(Other)], [None; 2]);
        let totals = account.totals();
        assert_eq!((totals.requests, totals.in_bytes, totals.delayed.is_zero()), (2, 2 << 20, false));
        account.charge_request(&state(3, &[]), 1);
        assert_eq!((account.throttle(Write), account.delay(Write)), (None, Duration::ZERO));
    }

    #[test]
    fn bytes_read_and_requests_are_limited_independently() {
        let numbers = [(QuotaKind::Out, 4_000), (QuotaKind::Requests, 10)];
        let account = account();
        let limited = state(1, &numbers);
        account.charge_request(&limited, 1 << 30);
        assert_eq!(
            (account.throttle(Read), account.fetch_bytes_max(1 << 20), account.fetch_bytes_max(9)),
            (None, 1_000, 9)
        );
        account.charge_fetch(9_000);
        assert!(account.throttle(Read).is_some());
        assert_eq!([account.throttle(Write), account.throttle(Other)], [None; 2]);
        let account = account::tests::account();
        let limited = state(1, &numbers[1..]);
        (0..10).for_each(|_| account.charge_request(&limited, 0));
        assert_eq!((account.throttle(Other), account.fetch_bytes_max(1 << 20)), (None, 1 << 20));
        (0..10).for_each(|_| account.charge_request(&limited, 0));
        assert!(account.throttle(Other).is_some());
    }

    #[test]
    fn connections_over_the_quota_are_rejected_until_one_closes() {
        let account = account();
        let limited = state(1, &[(QuotaKind::Connections, 5)]);
        let mut connected: Vec<_> = (0..15).map(|_| account.clone().connect(&limited)).collect();
        let rejected = connected.extract_if(.., |connected| connected.is_err()).count();
        assert_eq!((rejected, account.totals().connections), (10, 5));
        connected.pop();
        let next = account.clone().connect(&limited);
        assert!(next.is_ok());
        assert_eq!(account.connect(&limited).unwrap_err(), QuotaReached(5));
    }
}
