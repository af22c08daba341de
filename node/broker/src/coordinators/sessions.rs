//! Liveness tracking of group members. Sessions are kept in memory only, so a new coordinator restarts each member's
//! session timeout.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};

use quorate_cluster_config::{Name, PartitionId, limits::BROKEN_CONNECTION_GRACE};
use quorate_coordinator::{CoordinatorState, Member};
use quorate_protocol::{ApiError, GroupResponse, Heartbeat, MemberId};
use tokio::{sync::oneshot, time::Instant};

use super::Connection;

type Key = (Name, MemberId);

/// A heartbeat whose response is deferred until the member has a new assignment.
#[derive(Debug)]
struct Parked {
    epoch: u64,
    until: Instant,
    responder: oneshot::Sender<Result<GroupResponse, ApiError>>,
}

#[derive(Debug)]
struct Session {
    last_heartbeat: Instant,
    connection: Option<Connection>,
    broken: Option<Instant>,
    /// The partitions that the member has yet to release, and the time at which each was revoked.
    revoking: BTreeMap<PartitionId, Instant>,
    parked: Option<Parked>,
}

impl Session {
    fn new(now: Instant) -> Self {
        Self { last_heartbeat: now, connection: None, broken: None, revoking: BTreeMap::new(), parked: None }
    }

    /// Returns the reason if the member must be removed.
    fn expiry_reason(&mut self, member: &Member, now: Instant) -> Option<&'static str> {
        let settings = &member.settings;
        // A member that is waiting for a response is alive as long as its connection is open.
        let is_parked = self.parked.is_some();
        let broken = self.connection.as_ref().is_some_and(|connection| connection.strong_count() == 0);
        self.broken = if broken { self.broken.or(Some(now)) } else { None };
        let passed = |since: Instant, time: Duration| now.saturating_duration_since(since) >= time;
        if self.broken.is_some_and(|since| settings.instance.is_none() && passed(since, BROKEN_CONNECTION_GRACE)) {
            return Some("its connection is broken");
        }
        if passed(self.last_heartbeat, settings.session_timeout) && (broken || !is_parked) {
            return Some("its session timed out");
        }
        if self.revoking.values().any(|since| passed(*since, settings.rebalance_timeout)) {
            return Some("it did not release its partitions in time");
        }
        None
    }
}

/// The sessions of all members of one coordinator.
#[derive(Debug, Default)]
pub(super) struct Sessions {
    sessions: HashMap<Key, Session>,
}

impl Sessions {
    pub(super) fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Creates a session for each new member, and drops those of former members, whose parked heartbeats fail.
    pub(super) fn follow(&mut self, state: &CoordinatorState, now: Instant) {
        let mut members: HashSet<Key> = HashSet::new();
        for (group, id, member) in state.members() {
            let key = (group.clone(), id);
            let session = self.sessions.entry(key.clone()).or_insert_with(|| Session::new(now));
            let revoking = member.held.iter().filter(|(_, held)| held.revoking).map(|(partition, _)| *partition);
            session.revoking =
                revoking.map(|partition| (partition, *session.revoking.get(&partition).unwrap_or(&now))).collect();
            members.insert(key);
        }
        self.sessions.retain(|key, _| members.contains(key));
    }

    /// Records a heartbeat if the member has a session.
    pub(super) fn refresh_heartbeat(&mut self, heartbeat: &Heartbeat, connection: &Connection, now: Instant) {
        if let Some(session) = self.sessions.get_mut(&(heartbeat.group.clone(), heartbeat.member)) {
            session.last_heartbeat = now;
            session.connection = Some(connection.clone());
            session.broken = None;
        }
    }

    pub(super) fn record_heartbeat(&mut self, heartbeat: &Heartbeat, connection: Connection, now: Instant) {
        let key = (heartbeat.group.clone(), heartbeat.member);
        let session = self.sessions.entry(key).or_insert_with(|| Session::new(now));
        session.last_heartbeat = now;
        session.connection = Some(connection);
        session.broken = None;
    }

    /// Parks a heartbeat. It replaces an older one from the same member, which the client is no longer waiting for.
    pub(super) fn park(
        &mut self,
        heartbeat: &Heartbeat,
        max_wait: Duration,
        responder: oneshot::Sender<Result<GroupResponse, ApiError>>,
        now: Instant,
    ) {
        let key = (heartbeat.group.clone(), heartbeat.member);
        let session = self.sessions.entry(key).or_insert_with(|| Session::new(now));
        session.parked = Some(Parked { epoch: heartbeat.epoch, until: now + max_wait, responder });
    }

    /// Responds to the heartbeats whose wait has elapsed or whose members have a new assignment.
    pub(super) fn respond(&mut self, state: &CoordinatorState, now: Instant) {
        for ((group, id), session) in &mut self.sessions {
            let is_due = |parked: &mut Parked| parked.until <= now || state.epoch(group, *id) != Some(parked.epoch);
            let Some(parked) = session.parked.take_if(is_due) else { continue };
            session.last_heartbeat = now;
            if let Some(assignment) = state.assignment(group, *id) {
                drop(parked.responder.send(Ok(GroupResponse::Assignment(assignment))));
            }
        }
    }

    /// Returns the members that must be removed, with the reason.
    pub(super) fn expired(&mut self, state: &CoordinatorState, now: Instant) -> Vec<(Name, MemberId, &'static str)> {
        let mut expired = Vec::new();
        for (group, id, member) in state.members() {
            let session = self.sessions.get_mut(&(group.clone(), id));
            if let Some(reason) = session.and_then(|session| session.expiry_reason(member, now)) {
                expired.push((group.clone(), id, reason));
            }
        }
        expired
    }

    /// Fails all parked heartbeats and drops all sessions.
    pub(super) fn end(&mut self, error: &ApiError) {
        for (_, session) in self.sessions.drain() {
            if let Some(parked) = session.parked {
                drop(parked.responder.send(Err(error.clone())));
            }
        }
    }
}
