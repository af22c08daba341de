//! The cluster time: the time on which a majority of the nodes agrees. Each node compares its clock with those of the
//! others, so that no single clock determines which records are deleted.
//!
//! New entries are stamped with the cluster time, so that the timestamps in a log do not depend on a single clock
//! either.
//!
//! ```text
//! key 'n' 't'   value i64 big-endian: when the clocks first agreed, in milliseconds since 1970
//! key 'n' 'l'   value i64 big-endian: the last trusted time of a single-node cluster, at most a minute old
//! ```

pub(crate) mod compare;
#[cfg(test)]
mod tests;

use std::{
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering::Relaxed},
    },
    time::Duration,
};

use parking_lot::{Mutex, MutexGuard};
use quorate_raft::{AgreedTime, FAMILY_NODE, KvBatch, KvError, KvStore, WallClock};
use tokio::time::Instant;

use self::compare::{Comparison, LoneClock, Reading, compare};
use super::peer_status::Reported;

pub(crate) const KEY: &[u8] = &[FAMILY_NODE, b't'];
pub(crate) const TRUSTED_KEY: &[u8] = &[FAMILY_NODE, b'l'];
/// The time for which a comparison is valid. After that, this node may have been suspended in between.
const VALID_FOR: Duration = Duration::from_secs(3);
/// The clock of a node that took longer to respond is ignored: one of the two nodes was suspended in between.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(1);
/// The clock offset above which a node reports a condition.
const OFFSET_WARNING_MS: i64 = 10_000;
/// The clock jump from which a single-node cluster reports a condition. Stopped nodes and sleeping computers commonly
/// cause jumps of hours.
const JUMP_WARNING_MS: i64 = 86_400_000;
/// Indicates that there is no cluster time yet.
const UNKNOWN: i64 = i64::MIN;

fn ms(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}

/// The clock of this node, compared with those of the others.
#[derive(Debug)]
pub struct SharedClock {
    own: Arc<dyn WallClock>,
    created: Instant,
    /// The cluster time at `created`, from which the timestamps of new entries are computed; or [`UNKNOWN`].
    stamps_ms: AtomicI64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(crate) struct State {
    last: Option<Compared>,
    lone: LoneClock,
    /// The time at which the clocks first agreed.
    since_ms: Option<i64>,
    /// The last trusted time of a single-node cluster.
    pub(crate) trusted_ms: Option<i64>,
}

#[derive(Clone, Copy, Debug)]
struct Compared {
    at: Instant,
    own_ms: i64,
    outcome: Comparison,
}

impl SharedClock {
    /// Creates the clock. Until the first comparison it returns the node's own time, which retention does not use.
    pub(crate) fn new(own: Arc<dyn WallClock>, store: &Arc<dyn KvStore>) -> Self {
        // If a saved time cannot be read, old records are kept a while longer. A store that fails stops the node
        // elsewhere.
        let saved = |key| store.get(key).ok().flatten().and_then(|value| value.try_into().ok()).map(i64::from_be_bytes);
        let lone = LoneClock::after(saved(TRUSTED_KEY));
        let state = State { since_ms: saved(KEY), lone, ..State::default() };
        Self { own, created: Instant::now(), stamps_ms: AtomicI64::new(UNKNOWN), state: Mutex::new(state) }
    }

    /// Returns the time on this node's own clock.
    pub(crate) fn own_ms(&self) -> i64 {
        self.own.now_ms()
    }

    /// Returns the time at which the clocks first agreed, as far as this node knows.
    pub(crate) fn since_ms(&self) -> Option<i64> {
        self.state().since_ms
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Compares this clock with those of the others, in a cluster that has `nodes` nodes.
    pub(crate) fn compare(&self, others: &[Reported], nodes: usize) {
        let now = Instant::now();
        let own_ms = self.own.now_ms();
        let gone_ms = ms(now.duration_since(self.created));
        let mut state = self.state();
        let outcome = if nodes == 1 {
            state.lone.check(own_ms, gone_ms)
        } else {
            let own = Reading { time_ms: own_ms, uncertainty_ms: 0 };
            let others = others.iter().filter_map(|reported| reading(reported, now));
            compare(others.chain([own]).collect(), nodes)
        };
        if let Comparison::Shared(time_ms) = outcome {
            let known = others.iter().filter_map(|reported| reported.report.shared_since_ms);
            state.since_ms = known.chain(state.since_ms).min().or(Some(time_ms));
            // A single node stamps entries with its own clock, even after a jump: that is correct after a suspend, and
            // deletes nothing.
            let stamps_ms = if nodes == 1 { UNKNOWN } else { time_ms.saturating_sub(gone_ms) };
            self.stamps_ms.store(stamps_ms, Relaxed);
            state.trusted_ms = (nodes == 1).then_some(time_ms);
        }
        state.last = Some(Compared { at: now, own_ms, outcome });
    }

    fn last(&self) -> Option<Compared> {
        self.state().last.filter(|last| last.at.elapsed() < VALID_FOR)
    }

    /// Returns the milliseconds by which this node's clock is ahead of the cluster time; `None` if there is no cluster
    /// time.
    pub fn ahead_ms(&self) -> Option<i64> {
        match self.last()? {
            Compared { own_ms, outcome: Comparison::Shared(time_ms), .. } => Some(own_ms.saturating_sub(time_ms)),
            _ => None,
        }
    }

    /// Returns a one-line warning for the operator if there is a problem with this clock.
    pub(crate) fn warning(&self) -> Option<String> {
        match self.last()?.outcome {
            Comparison::Shared(_) => {
                let ahead_ms = self.ahead_ms().filter(|ahead_ms| ahead_ms.saturating_abs() > OFFSET_WARNING_MS)?;
                let by = span(ahead_ms);
                let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
                Some(format!(
                    "its clock is {by} {side} the majority of the nodes, whose time is used instead; correct the clock \
                     and synchronize it with NTP"
                ))
            }
            Comparison::Apart => Some(
                "no majority of the nodes agrees on the time, so time-based retention is paused; correct the clocks \
                 and synchronize them with NTP"
                    .to_owned(),
            ),
            Comparison::Jumped(by_ms) => (by_ms.saturating_abs() >= JUMP_WARNING_MS).then(|| {
                format!(
                    "its clock has jumped by {}, or the node was down for that long, so time-based retention is paused \
                     for an hour; correct the clock if it is wrong",
                    span(by_ms)
                )
            }),
            Comparison::TooFew => None,
        }
    }
}

impl WallClock for SharedClock {
    /// Returns the cluster time, or this node's own time until there is one.
    fn now_ms(&self) -> i64 {
        match self.stamps_ms.load(Relaxed) {
            UNKNOWN => self.own.now_ms(),
            stamps_ms => stamps_ms.saturating_add(ms(self.created.elapsed())),
        }
    }

    fn agreed(&self) -> Option<AgreedTime> {
        let last = self.last()?;
        let since_ms = self.since_ms()?;
        let Comparison::Shared(time_ms) = last.outcome else { return None };
        // Use the monotonic clock: this node's wall clock may have jumped since the comparison.
        Some(AgreedTime { now_ms: time_ms.saturating_add(ms(last.at.elapsed())), since_ms })
    }
}

/// Estimates the current time on another node's clock from its last report.
fn reading(reported: &Reported, now: Instant) -> Option<Reading> {
    let took = reported.received.duration_since(reported.requested);
    let since = ms(now.duration_since(reported.received) + took / 2);
    let time_ms = reported.report.clock_ms.saturating_add(since);
    (took <= RESPONSE_TIME_MAX).then_some(Reading { time_ms, uncertainty_ms: ms(took / 2) })
}

/// Formats a duration in the largest unit of which it has at least two.
fn span(by_ms: i64) -> String {
    let seconds = by_ms.unsigned_abs() / 1_000;
    let units = [(86_400, "days"), (3_600, "hours"), (60, "minutes")];
    let unit = units.into_iter().find(|(unit, _)| seconds >= 2 * unit);
    unit.map_or_else(|| format!("{seconds} seconds"), |(unit, name)| format!("{} {name}", seconds / unit))
}

pub(crate) fn save(store: &Arc<dyn KvStore>, key: &[u8], time_ms: i64) -> Result<(), KvError> {
    store.write(KvBatch::default().put(key.to_vec(), time_ms.to_be_bytes().to_vec()))?;
    store.flush()
}
