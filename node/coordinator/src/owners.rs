//! Ownership of group members. A member belongs to the user who joined it, so read permission on a group does not allow
//! replacing or impersonating another user's member.
//!
//! Members that joined without logging in, or through a coordinator of an older build, have no owner. Anyone with read
//! permission on the group can act for them.

use std::collections::BTreeMap;

use quorate_cluster_config::Name;
use quorate_protocol::{Committer, GroupRequest, GroupResponse, Heartbeat, MemberId};

use crate::{
    CoordinatorState, KafkaRefusal, KafkaRequest, Refusal, Row, Ticket, Topics,
    kafka::{KafkaGroup, ModernGroup},
};

/// The sender of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Requester {
    /// The user, regardless of the credential used; `None` without a login, or if older builds may have to read the
    /// rows.
    pub user: Option<Name>,
    /// True if it may remove other users' members.
    pub manages: bool,
}

/// The owners of members, by group and by member id as a string.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Owners {
    by_group: BTreeMap<Name, BTreeMap<String, Name>>,
    /// The members that have new owners.
    changed: Vec<(Name, String)>,
}

impl Owners {
    fn of(&self, group: &Name, member: &str) -> Option<&Name> {
        self.by_group.get(group)?.get(member)
    }

    pub(crate) fn load(&mut self, group: Name, member: String, user: Name) {
        self.by_group.entry(group).or_default().insert(member, user);
    }

    pub(crate) fn forget(&mut self, group: &Name) {
        self.by_group.remove(group);
    }

    /// The groups that have owned members.
    pub(crate) fn groups(&self) -> Vec<Name> {
        self.by_group.keys().cloned().collect()
    }

    pub(crate) fn rows(&self) -> impl Iterator<Item = Row> {
        let row = |(group, members): (&Name, &BTreeMap<String, Name>)| {
            let row = |(member, user): (&String, &Name)| Row::MemberOwner {
                group: group.clone(),
                member: member.clone(),
                user: user.clone(),
            };
            members.iter().map(row).collect::<Vec<_>>()
        };
        self.by_group.iter().flat_map(row)
    }

    /// The rows of new owners since the last call.
    pub(crate) fn take_changes(&mut self) -> Vec<Row> {
        let changed = std::mem::take(&mut self.changed);
        let row = |(group, member): (Name, String)| {
            let user = self.of(&group, &member)?.clone();
            Some(Row::MemberOwner { group, member, user })
        };
        changed.into_iter().filter_map(row).collect()
    }
}

impl CoordinatorState {
    /// Like [`handle`](Self::handle), on behalf of this client.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn handle_for(
        &mut self,
        by: &Requester,
        request: &GroupRequest,
        topics: &impl Topics,
        now_ms: i64,
    ) -> Result<GroupResponse, Refusal> {
        self.check_own(by, request)?;
        let response = self.handle(request, topics, now_ms)?;
        if let GroupRequest::Heartbeat(Heartbeat { group, member, epoch: 0, .. }) = request {
            self.give(group, &member.to_string(), by);
        }
        Ok(response)
    }

    /// Like [`ask`](Self::ask), on behalf of this client.
    pub fn ask_for(
        &mut self,
        by: &Requester,
        ticket: Ticket,
        request: KafkaRequest,
        topics: &impl Topics,
        now: std::time::Duration,
    ) {
        if let Err(refusal) = self.check_kafka(by, &request) {
            self.answers.push((ticket, Err(refusal)));
            return;
        }
        let joins = match &request {
            KafkaRequest::Join(join) => Some((join.group.clone(), [join.member.clone(), join.new_member.clone()])),
            KafkaRequest::ModernHeartbeat(beat) if beat.epoch == 0 => {
                Some((beat.group.clone(), [beat.member.clone(), beat.new_member.clone()]))
            }
            _ => None,
        };
        self.ask(ticket, request, topics, now);
        if let Some((group, ids)) = joins {
            ids.iter().filter(|id| !id.is_empty()).for_each(|id| self.give(&group, id, by));
        }
    }

    /// Checks that a native request does not act for another user's member.
    ///
    /// # Errors
    /// The same as if there were no such member.
    pub fn check_own(&self, by: &Requester, request: &GroupRequest) -> Result<(), Refusal> {
        let check = |group: &Name, member: MemberId| match self.is_anothers(by, group, &member.to_string()) {
            true => Err(Refusal::UnknownMember { group: group.clone(), member }),
            false => Ok(()),
        };
        match request {
            GroupRequest::Heartbeat(Heartbeat { group, member, join, was, .. }) => {
                check(group, *member)?;
                was.map_or(Ok(()), |was| check(group, was))?;
                let Some(instance) = join.as_ref().and_then(|settings| settings.instance.as_ref()) else {
                    return Ok(());
                };
                let members = self.groups.get(group).into_iter().flat_map(|entry| &entry.group.members);
                let mut holders = members.filter(|(_, member)| member.settings.instance.as_ref() == Some(instance));
                match holders.any(|(id, _)| self.is_anothers(by, group, &id.to_string())) {
                    true => Err(Refusal::InstanceTaken { group: group.clone(), instance: instance.clone() }),
                    false => Ok(()),
                }
            }
            GroupRequest::Leave { group, member } if !by.manages => check(group, *member),
            GroupRequest::Commit { group, committer: Committer::Member { member, .. }, .. } => check(group, *member),
            GroupRequest::Leave { .. }
            | GroupRequest::Commit { .. }
            | GroupRequest::Committed { .. }
            | GroupRequest::Describe { .. }
            | GroupRequest::List
            | GroupRequest::Delete { .. } => Ok(()),
        }
    }

    fn check_kafka(&self, by: &Requester, request: &KafkaRequest) -> Result<(), KafkaRefusal> {
        let check = |group: &Name, member: &str| match self.is_anothers(by, group, member) {
            true => Err(KafkaRefusal::UnknownMember),
            false => Ok(()),
        };
        let is_anothers_instance = |group: &Name, instance: &Option<String>| {
            let holder = instance.as_deref().and_then(|instance| self.kafka_holder(group, instance));
            holder.is_some_and(|holder| self.is_anothers(by, group, &holder))
        };
        match request {
            KafkaRequest::Join(join) => match is_anothers_instance(&join.group, &join.instance) {
                true => Err(KafkaRefusal::FencedInstance),
                false => check(&join.group, &join.member),
            },
            KafkaRequest::ModernHeartbeat(beat) => match is_anothers_instance(&beat.group, &beat.instance) {
                // The client tries again: once the other member is gone, the name is free.
                true => Err(KafkaRefusal::UnreleasedInstance),
                false => check(&beat.group, &beat.member),
            },
            KafkaRequest::Sync(sync) => check(&sync.group, &sync.caller.member),
            KafkaRequest::Heartbeat { group, caller } | KafkaRequest::Commit { group, caller, .. } => {
                check(group, &caller.member)
            }
            KafkaRequest::Leave { group, members } if !by.manages => members.iter().try_for_each(|(id, instance)| {
                check(group, id)?;
                if is_anothers_instance(group, instance) { Err(KafkaRefusal::UnknownMember) } else { Ok(()) }
            }),
            KafkaRequest::Leave { .. }
            | KafkaRequest::Committed { .. }
            | KafkaRequest::DeleteOffsets { .. }
            | KafkaRequest::Describe { .. }
            | KafkaRequest::DescribeModern { .. }
            | KafkaRequest::List
            | KafkaRequest::Delete { .. } => Ok(()),
        }
    }

    pub(crate) fn is_anothers(&self, by: &Requester, group: &Name, member: &str) -> bool {
        // Rows may name owners of members that have since left.
        let owner = self.owners.of(group, member);
        owner.is_some_and(|owner| by.user.as_ref() != Some(owner) && self.has_member(group, member))
    }

    /// Returns true if the group has members, and all belong to other users.
    pub(crate) fn has_only_others(&self, by: &Requester, group: &Name) -> bool {
        let owned = self.owners.by_group.get(group).into_iter().flat_map(BTreeMap::keys);
        owned.filter(|member| self.is_anothers(by, group, member)).count() >= self.member_count(group).max(1)
    }

    /// Records the owner of a member that has just joined.
    fn give(&mut self, group: &Name, member: &str, by: &Requester) {
        let Some(user) = &by.user else { return };
        if self.owners.of(group, member) != Some(user) && self.has_member(group, member) {
            self.owners.load(group.clone(), member.to_owned(), user.clone());
            self.owners.changed.push((group.clone(), member.to_owned()));
        }
    }

    /// The id of the Kafka client that has an instance name.
    fn kafka_holder(&self, group: &Name, instance: &str) -> Option<String> {
        let classic = self.kafka.get(group).and_then(|group| group.holder(instance));
        classic.or_else(|| self.modern.get(group).and_then(|group| group.holder(instance)).cloned())
    }

    fn has_member(&self, group: &Name, member: &str) -> bool {
        let is_classic = |group: &KafkaGroup| group.members.contains_key(member);
        let is_modern = |group: &ModernGroup| group.members.contains_key(member);
        let own = u128::from_str_radix(member, 16).ok().map(MemberId);
        own.is_some_and(|id| self.member(group, id).is_some())
            || self.kafka.get(group).is_some_and(is_classic)
            || self.modern.get(group).is_some_and(is_modern)
    }

    /// Removes the owners of the former members of these groups.
    pub(crate) fn forget_former_owners(&mut self, groups: Vec<Name>) {
        for group in groups {
            let Some(mut owners) = self.owners.by_group.remove(&group) else { continue };
            owners.retain(|member, _| self.has_member(&group, member));
            if !owners.is_empty() {
                self.owners.by_group.insert(group, owners);
            }
        }
    }
}
