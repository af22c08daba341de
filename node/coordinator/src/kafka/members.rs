//! Heartbeat, SyncGroup and LeaveGroup handling for classic groups.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::limits;

use super::{
    group::{KafkaGroup, Phase},
    requests::{Caller, KafkaAnswer, KafkaRefusal, KafkaSync, Ticket},
};

impl KafkaGroup {
    /// Checks that a request comes from a member of the current generation, and renews its session.
    pub(super) fn hear(&mut self, caller: &Caller, now: Duration) -> Result<(), KafkaRefusal> {
        self.check_identity(&caller.member, caller.instance.as_deref())?;
        if caller.generation != self.generation {
            return Err(KafkaRefusal::OtherGeneration);
        }
        if let Some(member) = self.members.get_mut(&caller.member) {
            member.live.heard = now;
        }
        Ok(())
    }

    pub(super) fn heartbeat(&mut self, caller: &Caller, now: Duration) -> Result<KafkaAnswer, KafkaRefusal> {
        self.hear(caller, now)?;
        match self.phase {
            Phase::Joining => Err(KafkaRefusal::Rebalancing),
            Phase::Syncing | Phase::Stable => Ok(KafkaAnswer::Done),
        }
    }

    /// Handles a sync. Responds once the leader has sent the assignment.
    pub(super) fn sync(&mut self, sync: &KafkaSync, ticket: Ticket, now: Duration) -> Result<(), KafkaRefusal> {
        self.hear(&sync.caller, now)?;
        let is_other = |said: &Option<String>, known: &String| said.as_ref().is_some_and(|said| said != known);
        if is_other(&sync.kind, &self.kind) || is_other(&sync.protocol, &self.protocol) {
            return Err(KafkaRefusal::OtherProtocol);
        }
        let id = &sync.caller.member;
        match self.phase {
            Phase::Joining => return Err(KafkaRefusal::Rebalancing),
            Phase::Syncing if self.leader == *id => self.assign(&sync.assignments)?,
            Phase::Syncing | Phase::Stable => {}
        }
        let Some(member) = self.members.get_mut(id) else { return Err(KafkaRefusal::UnknownMember) };
        member.live.is_ready = true;
        if let Some(older) = member.live.waiting.replace(ticket) {
            // The client has resent its sync and reads only the response to the new one.
            self.answer(older, Err(KafkaRefusal::Rebalancing));
        }
        if self.phase == Phase::Stable {
            self.hand_out(now);
        }
        Ok(())
    }

    fn assign(&mut self, assignments: &[(String, Bytes)]) -> Result<(), KafkaRefusal> {
        let bytes: usize = assignments.iter().map(|(_, assignment)| assignment.len()).sum();
        if bytes > limits::KAFKA_ASSIGNMENTS_BYTES_MAX {
            return Err(KafkaRefusal::AssignmentTooLarge);
        }
        let mut by_member: BTreeMap<&String, &Bytes> = assignments.iter().map(|(id, part)| (id, part)).collect();
        for (id, member) in &mut self.members {
            member.assignment = by_member.remove(id).cloned().unwrap_or_default();
        }
        self.phase = Phase::Stable;
        self.course.is_changed = true;
        Ok(())
    }

    /// Sends the assignments to all waiting members.
    fn hand_out(&mut self, now: Duration) {
        for member in self.members.values_mut() {
            let Some(ticket) = member.live.waiting.take() else { continue };
            member.live.heard = now;
            let assigned = KafkaAnswer::Assigned {
                kind: self.kind.clone(),
                protocol: self.protocol.clone(),
                assignment: member.assignment.clone(),
            };
            self.course.answers.push((ticket, Ok(assigned)));
        }
    }

    /// A member leaves, or a tool removes a static member by its name.
    pub(super) fn leave(&mut self, id: &str, instance: Option<&str>, now: Duration) -> Result<(), KafkaRefusal> {
        if self.course.promised.remove(id).is_some() {
            return Ok(());
        }
        let holder = instance.filter(|_| id.is_empty()).and_then(|instance| self.holder(instance));
        let id = holder.unwrap_or_else(|| id.to_owned());
        self.check_identity(&id, instance)?;
        self.remove(&id, now);
        Ok(())
    }

    /// Drops a pending request whose client has disconnected. The member has its session timeout to come back.
    pub(super) fn abandon(&mut self, ticket: Ticket, now: Duration) -> bool {
        let Some(member) = self.members.values_mut().find(|member| member.live.waiting == Some(ticket)) else {
            return false;
        };
        member.live.waiting = None;
        member.live.heard = now;
        true
    }
}
