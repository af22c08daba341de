//! Dispatches requests of the native protocol.

use quorate_protocol::{Committer, GroupRequest, GroupResponse};

use crate::{CoordinatorState, Refusal, Topics};

impl CoordinatorState {
    /// Handles a request. A heartbeat gets an immediate response, regardless of its `max_wait`.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn handle(
        &mut self,
        request: &GroupRequest,
        topics: &impl Topics,
        now_ms: i64,
    ) -> Result<GroupResponse, Refusal> {
        match request {
            GroupRequest::Heartbeat(heartbeat) => {
                self.heartbeat(heartbeat, topics)?;
                let group = &heartbeat.group;
                let member = heartbeat.member;
                let gone = || Refusal::UnknownMember { group: group.clone(), member };
                self.assignment(group, member).map(GroupResponse::Assignment).ok_or_else(gone)
            }
            GroupRequest::Leave { group, member } => {
                self.remove(group, *member, topics);
                Ok(GroupResponse::Done)
            }
            GroupRequest::Commit { group, committer: Committer::Outside, offsets }
                if self.member_count(group) > 0 && offsets.iter().all(|(_, offset)| offset.is_none()) =>
            {
                let partitions: Vec<_> = offsets.iter().map(|(partition, _)| *partition).collect();
                let are_unused =
                    self.are_unused(group, &partitions, topics).is_ok_and(|unused| !unused.contains(&false));
                match are_unused && self.delete_offsets(group, &partitions, topics).is_ok() {
                    true => Ok(GroupResponse::Committed(Vec::new())),
                    false => Err(Refusal::NotEmpty { group: group.clone(), members: self.member_count(group) }),
                }
            }
            GroupRequest::Commit { group, committer, offsets } => {
                self.commit(group, *committer, offsets, now_ms).map(GroupResponse::Committed)
            }
            GroupRequest::Committed { group, partitions } => {
                let pending = self.pending.partitions(group);
                if partitions
                    .as_ref()
                    .map_or(!pending.is_empty(), |asked| asked.iter().any(|asked| pending.contains(asked)))
                {
                    return Err(Refusal::Unstable(group.clone()));
                }
                Ok(GroupResponse::Committed(self.committed(group, partitions.as_deref())))
            }
            GroupRequest::Describe { group } => {
                let mut info = self.describe(group)?;
                self.describe_kafka_members(&mut info, topics);
                Ok(GroupResponse::Group(info))
            }
            GroupRequest::List => Ok(GroupResponse::Groups(self.list())),
            GroupRequest::Delete { group } => self.delete(group).map(|()| GroupResponse::Done),
        }
    }
}
