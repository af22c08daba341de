//! One classic Kafka group: its generation and its rebalance state machine.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::requests::{KafkaAnswer, KafkaRefusal, Ticket};

/// The first generation starts this long after the newest member joined, because applications often start together.
pub(super) const FIRST_GENERATION_DELAY: Duration = Duration::from_millis(500);

/// The phase of a group's rebalance.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The members have their assignments, or there are no members.
    #[default]
    Stable,
    /// The members have to join.
    Joining,
    /// The members have joined, and the leader has to assign.
    Syncing,
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaMember {
    /// The name of a static member.
    pub instance: Option<String>,
    /// The client id.
    pub client: String,
    /// The client's address.
    pub host: String,
    /// The member is removed after this long without a request.
    pub session_timeout: Duration,
    /// The time that the other members wait for it during a rebalance.
    pub rebalance_timeout: Duration,
    /// The assignment protocols that it supports, in order of preference, each with its metadata for the leader.
    pub protocols: Vec<(String, Bytes)>,
    /// Its assignment from the leader.
    pub assignment: Bytes,
    #[serde(skip)]
    pub(super) live: Live,
}

/// The in-memory state of a member, which is not persisted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Live {
    /// The time of its last request.
    pub(super) heard: Duration,
    /// True if it has sent the request that the phase waits for: a join or a sync.
    pub(super) is_ready: bool,
    /// Its pending request. The member counts as alive while it waits.
    pub(super) waiting: Option<Ticket>,
}

impl KafkaMember {
    /// Its metadata for a protocol.
    pub(super) fn metadata(&self, protocol: &str) -> Option<&Bytes> {
        self.protocols.iter().find(|(name, _)| name == protocol).map(|(_, metadata)| metadata)
    }
}

/// A classic Kafka group.
///
/// Invariants: all members support at least one common protocol. A request is pending only while its phase waits for
/// other members. A generation is persisted before any member learns of it, so that no two generations have the same
/// number.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KafkaGroup {
    /// Increases with each rebalance.
    pub generation: i32,
    /// The protocol type, such as `consumer`.
    pub kind: String,
    /// The selected assignment protocol.
    pub protocol: String,
    /// The member that assigns.
    pub leader: String,
    /// The rebalance phase.
    pub phase: Phase,
    /// By id.
    pub members: BTreeMap<String, KafkaMember>,
    #[serde(skip)]
    pub(super) course: TransientState,
}

/// The in-memory state of a group, which is not persisted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct TransientState {
    /// True if the timers are initialized. False right after the group was loaded.
    is_known: bool,
    /// The time at which the members were last asked to join or to sync.
    since: Duration,
    /// Before the first generation: the time at which the newest member joined.
    newest: Option<Duration>,
    /// Ids issued to clients that have not joined with them yet, and their deadlines.
    pub(super) promised: BTreeMap<String, Duration>,
    /// Responses to send once the changes are persisted.
    pub(super) answers: Vec<(Ticket, Result<KafkaAnswer, KafkaRefusal>)>,
    /// True if there are changes to persist.
    pub(super) is_changed: bool,
}

impl KafkaGroup {
    /// The group as another coordinator would load it.
    pub(crate) fn saved(&self) -> Self {
        let member = |(id, member): (&String, &KafkaMember)| {
            (id.clone(), KafkaMember { live: Live::default(), ..member.clone() })
        };
        Self {
            generation: self.generation,
            kind: self.kind.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            phase: self.phase,
            members: self.members.iter().map(member).collect(),
            course: TransientState::default(),
        }
    }

    /// Restarts the timeouts of all members after the group was loaded.
    pub(super) fn resume(&mut self, now: Duration) {
        if std::mem::replace(&mut self.course.is_known, true) {
            return;
        }
        self.course.since = now;
        let is_ready = self.phase == Phase::Stable;
        self.members.values_mut().for_each(|member| member.live = Live { heard: now, is_ready, waiting: None });
    }

    /// Returns true if the group can be discarded without losing anything.
    pub(super) fn is_vacant(&self) -> bool {
        self.members.is_empty() && self.course.promised.is_empty() && self.generation == 0
    }

    pub(super) fn answer(&mut self, ticket: Ticket, answer: Result<KafkaAnswer, KafkaRefusal>) {
        self.course.answers.push((ticket, answer));
    }

    /// Starts a rebalance: all members must rejoin.
    pub(super) fn begin(&mut self, now: Duration) {
        if self.phase == Phase::Joining {
            return;
        }
        self.phase = Phase::Joining;
        self.course.since = now;
        for member in self.members.values_mut() {
            member.live.is_ready = false;
            if let Some(ticket) = member.live.waiting.take() {
                member.live.heard = now;
                self.course.answers.push((ticket, Err(KafkaRefusal::Rebalancing)));
            }
        }
    }

    /// Records the arrival of a new member.
    pub(super) fn came(&mut self, now: Duration) {
        if self.members.is_empty() || self.course.newest.is_some() {
            self.course.newest = Some(now);
        }
    }

    /// Removes a member; the others have to join again.
    pub(super) fn remove(&mut self, id: &str, now: Duration) {
        let Some(member) = self.members.remove(id) else { return };
        self.course.is_changed = true;
        if let Some(ticket) = member.live.waiting {
            self.answer(ticket, Err(KafkaRefusal::UnknownMember));
        }
        self.begin(now);
    }

    fn rebalance_timeout(&self) -> Duration {
        self.members.values().map(|member| member.rebalance_timeout).max().unwrap_or_default()
    }

    /// The time at which the next generation starts, if nothing else happens.
    fn next_generation_at(&self) -> Duration {
        let latest = self.course.since + self.rebalance_timeout();
        let are_all_here = self.members.values().all(|member| member.live.is_ready);
        match self.course.newest {
            _ if !are_all_here || !self.course.promised.is_empty() => latest,
            Some(newest) => latest.min(newest + FIRST_GENERATION_DELAY),
            None => self.course.since,
        }
    }

    /// The deadline for members to fetch their assignments, if some have not. Static members may be away.
    fn synced_until(&self) -> Option<Duration> {
        let late = self.phase != Phase::Joining && self.members.iter().any(|(id, member)| self.may_be_late(id, member));
        late.then(|| self.course.since + self.rebalance_timeout())
    }

    /// Returns true if the others may have to wait for a member that has joined. They wait even for a static leader.
    fn may_be_late(&self, id: &str, member: &KafkaMember) -> bool {
        !member.live.is_ready && (member.instance.is_none() || self.leader == id)
    }

    /// The next time at which [`expire`](Self::expire) or [`advance`](Self::advance) has work, if nothing else happens.
    pub(super) fn next_at(&self) -> Option<Duration> {
        if !self.course.is_known {
            return (!self.members.is_empty()).then_some(Duration::ZERO);
        }
        let silent = self.members.values().filter(|member| member.live.waiting.is_none());
        let sessions = silent.map(|member| member.live.heard + member.session_timeout);
        let joined = (self.phase == Phase::Joining).then(|| self.next_generation_at());
        sessions.chain(self.course.promised.values().copied()).chain(joined).chain(self.synced_until()).min()
    }

    /// Removes members that were silent for too long or do not fetch their assignments; returns their ids with the
    /// reason.
    pub(super) fn expire(&mut self, now: Duration) -> Vec<(String, &'static str)> {
        self.course.promised.retain(|_, until| *until > now);
        let are_late = self.synced_until().is_some_and(|until| until <= now);
        let over = |id: &str, member: &KafkaMember| {
            let live = &member.live;
            if live.waiting.is_none() && live.heard + member.session_timeout <= now {
                return Some("its session timed out");
            }
            (are_late && self.may_be_late(id, member)).then_some("it did not fetch its assignment in time")
        };
        let over: Vec<_> =
            self.members.iter().filter_map(|(id, member)| Some((id.clone(), over(id, member)?))).collect();
        over.iter().for_each(|(id, _)| self.remove(id, now));
        over
    }

    /// Starts the next generation once all members have joined or the rebalance timeout has passed.
    pub(super) fn advance(&mut self, now: Duration) {
        if self.phase != Phase::Joining || now < self.next_generation_at() && !self.members.is_empty() {
            return;
        }
        // Static members are expected back until their sessions expire.
        self.members.retain(|_, member| member.live.is_ready || member.instance.is_some());
        if !self.members.is_empty() {
            let Some(leader) = self.choose_leader() else {
                self.course.is_changed = true;
                self.course.since = now;
                return;
            };
            self.leader = leader;
        }
        self.generation = self.generation.checked_add(1).unwrap_or(1);
        self.course.is_changed = true;
        self.course.newest = None;
        self.course.since = now;
        if self.members.is_empty() {
            self.phase = Phase::Stable;
            self.leader = String::new();
            self.protocol = String::new();
            return;
        }
        self.protocol = self.choose_protocol();
        self.phase = Phase::Syncing;
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let joined = self.joined(&id, false);
            let Some(member) = self.members.get_mut(&id) else { continue };
            member.live.is_ready = false;
            member.assignment = Bytes::new();
            if let Some(ticket) = member.live.waiting.take() {
                member.live.heard = now;
                self.answer(ticket, Ok(joined));
            }
        }
    }

    /// The leader stays if it can. One whose connection is gone would keep the others waiting.
    fn choose_leader(&self) -> Option<String> {
        let waits = |member: &KafkaMember| member.live.waiting.is_some();
        if self.members.get(&self.leader).is_some_and(waits) {
            return Some(self.leader.clone());
        }
        let first = self.members.iter().find(|(_, member)| waits(member));
        first.or_else(|| self.members.iter().find(|(_, member)| member.live.is_ready)).map(|(id, _)| id.clone())
    }

    /// The protocol that most members prefer among those that all support. The leader's order breaks ties.
    pub(super) fn choose_protocol(&self) -> String {
        let is_common = |name: &str| self.members.values().all(|member| member.metadata(name).is_some());
        let mut votes: BTreeMap<&str, usize> = BTreeMap::new();
        for member in self.members.values() {
            if let Some((name, _)) = member.protocols.iter().find(|(name, _)| is_common(name)) {
                *votes.entry(name).or_default() += 1;
            }
        }
        let most = votes.values().max().copied();
        let order = self.members.get(&self.leader).map(|leader| &leader.protocols);
        let chosen = order.into_iter().flatten().find(|(name, _)| votes.get(name.as_str()).copied() == most);
        debug_assert!(chosen.is_some(), "no protocol is common to all members");
        chosen.map(|(name, _)| name.clone()).unwrap_or_default()
    }

    /// Builds a member's join response for the current generation.
    pub(super) fn joined(&self, id: &str, skip_assignment: bool) -> KafkaAnswer {
        let described = |(id, member): (&String, &KafkaMember)| {
            (id.clone(), member.instance.clone(), member.metadata(&self.protocol).cloned().unwrap_or_default())
        };
        let is_leader = self.leader == id;
        KafkaAnswer::Joined {
            generation: self.generation,
            kind: self.kind.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            skip_assignment: is_leader && skip_assignment,
            member: id.to_owned(),
            members: if is_leader { self.members.iter().map(described).collect() } else { Vec::new() },
        }
    }
}
