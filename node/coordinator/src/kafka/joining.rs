//! JoinGroup handling: new members, rejoining members, and returning static members.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::limits;

use super::{
    consumers,
    group::{KafkaGroup, KafkaMember, Live, Phase},
    requests::{KafkaAnswer, KafkaJoin, KafkaRefusal, Ticket},
};

impl KafkaGroup {
    /// Handles a join. Responds immediately if nothing has to change, and otherwise once all members have joined.
    pub(super) fn join(&mut self, join: &KafkaJoin, ticket: Ticket, now: Duration) -> Result<(), KafkaRefusal> {
        self.check_protocols(join)?;
        let holder = join.instance.as_ref().and_then(|instance| self.holder(instance));
        if join.member.is_empty() {
            if let Some(previous) = holder {
                return self.come_back(&previous, join, ticket, now);
            }
            if join.instance.is_none() && join.in_two_steps {
                self.check_room(join, 0)?;
                self.course.promised.insert(join.new_member.clone(), now + join.session_timeout);
                return Err(KafkaRefusal::MemberIdRequired(join.new_member.clone()));
            }
            return self.add(&join.new_member, join, ticket, now);
        }
        if self.course.promised.contains_key(&join.member) {
            if holder.is_some() {
                return Err(KafkaRefusal::FencedInstance);
            }
            self.add(&join.member, join, ticket, now)?;
            self.course.promised.remove(&join.member);
            return Ok(());
        }
        self.check_identity(&join.member, join.instance.as_deref())?;
        self.join_again(join, ticket, now)
    }

    /// The member that has an instance name.
    pub(crate) fn holder(&self, instance: &str) -> Option<String> {
        let has_name = |member: &KafkaMember| member.instance.as_deref() == Some(instance);
        self.members.iter().find(|(_, member)| has_name(member)).map(|(id, _)| id.clone())
    }

    /// Checks the member's identity: an instance name belongs to the client that last joined with it.
    pub(super) fn check_identity(&self, id: &str, instance: Option<&str>) -> Result<(), KafkaRefusal> {
        if let Some(instance) = instance {
            return match self.holder(instance) {
                None => Err(KafkaRefusal::UnknownMember),
                Some(holder) if holder != id => Err(KafkaRefusal::FencedInstance),
                Some(_) => Ok(()),
            };
        }
        if self.members.contains_key(id) { Ok(()) } else { Err(KafkaRefusal::UnknownMember) }
    }

    fn is_same(join: &KafkaJoin, id: &str, member: &KafkaMember) -> bool {
        id == join.member || member.instance.is_some() && member.instance == join.instance
    }

    /// Checks that the client's protocols are compatible with those of the other members.
    fn check_protocols(&self, join: &KafkaJoin) -> Result<(), KafkaRefusal> {
        let mut others = self.members.iter().filter(|(id, member)| !Self::is_same(join, id, member)).peekable();
        let is_fit = match others.peek() {
            None => !join.kind.is_empty() && !join.protocols.is_empty(),
            Some(_) => {
                let others: Vec<_> = others.map(|(_, member)| member).collect();
                let is_common = |name: &str| others.iter().all(|member| member.metadata(name).is_some());
                self.kind == join.kind && join.protocols.iter().any(|(name, _)| is_common(name))
            }
        };
        if is_fit { Ok(()) } else { Err(KafkaRefusal::OtherProtocol) }
    }

    /// Checks that the group has capacity for a client, which may replace an existing member.
    fn check_room(&self, join: &KafkaJoin, places_taken: usize) -> Result<(), KafkaRefusal> {
        let others = self.members.iter().filter(|(id, member)| !Self::is_same(join, id, member));
        let (count, bytes) = others.fold((0, 0), |(count, bytes), (id, member)| (count + 1, bytes + size(id, member)));
        let members = count + self.course.promised.len().saturating_sub(places_taken);
        let own = size_of_join(join);
        match members < limits::MEMBERS_PER_GROUP_MAX && bytes + own <= limits::KAFKA_MEMBERS_BYTES_MAX {
            true => Ok(()),
            false => Err(KafkaRefusal::GroupFull),
        }
    }

    fn add(&mut self, id: &str, join: &KafkaJoin, ticket: Ticket, now: Duration) -> Result<(), KafkaRefusal> {
        self.check_room(join, usize::from(self.course.promised.contains_key(id)))?;
        self.came(now);
        if self.members.is_empty() {
            self.kind.clone_from(&join.kind);
        }
        self.members.insert(id.to_owned(), member(join));
        self.wait(id, ticket, now);
        Ok(())
    }

    /// Starts a rebalance, and makes the member wait for the next generation.
    fn wait(&mut self, id: &str, ticket: Ticket, now: Duration) {
        self.begin(now);
        let Some(member) = self.members.get_mut(id) else { return };
        let before = std::mem::replace(&mut member.live, Live { heard: now, is_ready: true, waiting: Some(ticket) });
        // The client has resent its join and reads only the response to the new one.
        if let Some(ticket) = before.waiting {
            self.answer(ticket, Err(KafkaRefusal::Rebalancing));
        }
    }

    /// Handles a rejoin. Nothing changes if the member only missed the response to its last join.
    fn join_again(&mut self, join: &KafkaJoin, ticket: Ticket, now: Duration) -> Result<(), KafkaRefusal> {
        self.check_room(join, 0)?;
        let Some(member) = self.members.get_mut(&join.member) else { return Err(KafkaRefusal::UnknownMember) };
        let is_known = member.protocols == join.protocols;
        let KafkaJoin { session_timeout, rebalance_timeout, protocols, .. } = join;
        member.session_timeout = *session_timeout;
        member.rebalance_timeout = *rebalance_timeout;
        member.protocols.clone_from(protocols);
        member.live.heard = now;
        // The leader joins again when it sees that topics have changed.
        let changes_nothing = match self.phase {
            Phase::Joining => false,
            Phase::Syncing => is_known,
            Phase::Stable => is_known && self.leader != join.member,
        };
        if changes_nothing {
            let joined = self.joined(&join.member, false);
            self.answer(ticket, Ok(joined));
        } else {
            self.wait(&join.member, ticket, now);
        }
        Ok(())
    }

    /// Handles a returning static member. It replaces its previous incarnation, and gets its assignment back without a
    /// rebalance if its subscription is unchanged.
    fn come_back(
        &mut self,
        previous: &str,
        join: &KafkaJoin,
        ticket: Ticket,
        now: Duration,
    ) -> Result<(), KafkaRefusal> {
        self.check_room(join, 0)?;
        let Some(before) = self.members.remove(previous) else { return Err(KafkaRefusal::UnknownMember) };
        if let Some(ticket) = before.live.waiting {
            self.answer(ticket, Err(KafkaRefusal::FencedInstance));
        }
        let id = &join.new_member;
        let wants_the_same = wants_the_same(before.metadata(&self.protocol), join, &self.protocol);
        let live = Live { heard: now, is_ready: true, waiting: None };
        self.members.insert(id.clone(), KafkaMember { assignment: before.assignment, live, ..member(join) });
        let led = self.leader == previous;
        if led {
            self.leader.clone_from(id);
        }
        self.course.is_changed = true;
        if self.phase != Phase::Stable || !wants_the_same || self.choose_protocol() != self.protocol {
            self.wait(id, ticket, now);
            return Ok(());
        }
        let mut joined = self.joined(id, join.may_skip);
        if let KafkaAnswer::Joined { leader, members, .. } = &mut joined
            && led
            && !join.may_skip
        {
            // An older client that reads its own id here would compute a new assignment.
            previous.clone_into(leader);
            members.clear();
        }
        self.answer(ticket, Ok(joined));
        Ok(())
    }
}

fn member(join: &KafkaJoin) -> KafkaMember {
    KafkaMember {
        instance: join.instance.clone(),
        client: join.client.clone(),
        host: join.host.clone(),
        session_timeout: join.session_timeout,
        rebalance_timeout: join.rebalance_timeout,
        protocols: join.protocols.clone(),
        assignment: Bytes::new(),
        live: Live::default(),
    }
}

/// The approximate size of the member that a join creates, in bytes.
pub(super) fn size_of_join(join: &KafkaJoin) -> usize {
    size(&join.new_member, &member(join))
}

/// The approximate size of a member in a saved row without its assignment, bytes.
pub(super) fn size(id: &str, member: &KafkaMember) -> usize {
    let protocols: usize = member.protocols.iter().map(|(name, metadata)| name.len() + metadata.len() + 16).sum();
    id.len()
        + member.instance.as_ref().map_or(0, String::len)
        + member.client.len()
        + member.host.len()
        + protocols
        + 64
}

/// Returns true if a returning client subscribes to the same topics. The rest of a consumer's metadata differs after
/// each restart. The metadata of other protocol types is opaque, so those members get their assignment back.
fn wants_the_same(before: Option<&Bytes>, join: &KafkaJoin, protocol: &str) -> bool {
    let Some((_, now)) = join.protocols.iter().find(|(name, _)| name == protocol) else { return false };
    join.kind != consumers::KIND || before.and_then(|before| consumers::topics(before)) == consumers::topics(now)
}
