//! Session timeouts. Sessions exist only in memory, so a new coordinator restarts every member's timeout.

use std::time::Duration;

use super::{ModernGroup, ModernMember, group::Live};

/// A member is removed after this long without a heartbeat. Java clients take 30 seconds to notice an unresponsive
/// coordinator and keep reading their partitions until then, so the partitions must not be reassigned earlier.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(45);
/// The heartbeat interval. Members learn of changes only from heartbeat responses.
pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);

impl ModernMember {
    /// The time at which the member is removed, unless it sends a heartbeat.
    fn ends_at(&self) -> Duration {
        let silent = self.live.heard + SESSION_TIMEOUT;
        self.live.awaited.map_or(silent, |since| silent.min(since + self.rebalance_timeout))
    }
}

impl ModernGroup {
    /// Restarts the timeouts of all members after the group was loaded.
    pub(super) fn resume(&mut self, now: Duration) {
        if std::mem::replace(&mut self.is_timed, true) {
            return;
        }
        for member in self.members.values_mut() {
            member.live = Live { heard: now, awaited: None };
        }
    }

    /// The next time at which [`expire`](Self::expire) has work, if nothing else happens.
    pub(crate) fn next_at(&self) -> Option<Duration> {
        if !self.is_timed {
            return (!self.members.is_empty()).then_some(Duration::ZERO);
        }
        self.members.values().map(ModernMember::ends_at).min()
    }

    /// Removes members that were silent for too long or have not given up partitions; returns their ids with the
    /// reason.
    pub(crate) fn expire(&mut self, now: Duration) -> Vec<(String, &'static str)> {
        self.resume(now);
        let reason = |member: &ModernMember| match member.live.heard + SESSION_TIMEOUT <= now {
            true => "its session timed out",
            false => "it did not release its partitions in time",
        };
        let over = self.members.extract_if(.., |_, member| member.ends_at() <= now);
        let over: Vec<_> = over.map(|(id, member)| (id, reason(&member))).collect();
        if !over.is_empty() {
            self.retarget(now);
        }
        over
    }
}
