//! Applies the coordinator's assignment: releases revoked partitions and starts reading new ones.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{StreamExt, stream};
use quorate_cluster_config::{PartitionId, TopicName};
use quorate_protocol::Assignment;

use super::{
    super::{CommitMode, RebalanceEvent},
    Binding, GroupConsumer,
};
use crate::{
    consumer::{OFFSETS_IN_FLIGHT_MAX, Position, Start},
    error::Error,
};

/// The pause between two attempts to start reading a partition.
const TAKE_UP_PAUSE: Duration = Duration::from_millis(500);

impl GroupConsumer {
    /// Applies the current assignment. Returns `true` if any partitions were started, including by an earlier call that
    /// was canceled.
    pub(super) async fn follow(&mut self) -> Result<bool, Error> {
        self.rewind_after_abort().await?;
        let shared = Arc::clone(self.shared());
        loop {
            let (incarnation, failure, member, assignment) = {
                let told = shared.told();
                (told.incarnation, told.failure.clone(), told.member, told.assignment.clone())
            };
            if incarnation != self.incarnation {
                self.incarnation = incarnation;
                self.lose_all();
            }
            let Some(member) = member else {
                return failure.map_or_else(|| Ok(std::mem::take(&mut self.took_up)), Err);
            };
            let retries = self.retry_at.is_some_and(|at| at <= Instant::now());
            if (self.followed == Some((member, assignment.epoch)) && !retries) || self.delays_rebalance() {
                return Ok(std::mem::take(&mut self.took_up));
            }
            let names = names(&assignment);
            self.give_up(&names).await;
            // Claim the new partitions before reading them. If there is a newer assignment by now, follow that one.
            let added: BTreeSet<PartitionId> = {
                let mut told = shared.told();
                if told.incarnation != incarnation || told.assignment.epoch != assignment.epoch {
                    continue;
                }
                told.owned.extend(names.keys());
                names.keys().copied().filter(|id| !self.engine.reads(*id)).collect()
            };
            shared.changed.notify_one();
            // If this future is dropped midway, the next call tries again.
            self.followed = Some((member, assignment.epoch));
            self.retry_at = Some(Instant::now());
            let before = self.engine.partitions().count();
            let taken_up = self.take_up(added, &names).await;
            self.took_up |= self.engine.partitions().count() > before;
            self.retry_at = (!matches!(taken_up, Ok(true))).then(|| Instant::now() + TAKE_UP_PAUSE);
            // The partitions already started are read meanwhile.
            match taken_up {
                Err(error) if self.engine.partitions().next().is_none() => return Err(error),
                Err(error) => {
                    tracing::warn!(group = %shared.group, %error, "cannot start reading an assigned partition yet")
                }
                Ok(_) => {}
            }
        }
    }

    pub(super) fn delays_rebalance(&self) -> bool {
        self.settings.binding.as_ref().is_some_and(Binding::delays_rebalance)
    }

    /// Drops all partitions. Their offsets can no longer be committed.
    fn lose_all(&mut self) {
        let lost = self.assignment();
        lost.iter().for_each(|partition| self.engine.remove(*partition));
        self.handed_out.clear();
        self.processed.clear();
        self.topics.clear();
        self.settings.binding.iter_mut().for_each(Binding::note_lost);
        self.followed = None;
        self.retry_at = None;
        self.took_up = false;
        self.tell(RebalanceEvent::Lost(lost));
    }

    /// Releases partitions that are no longer assigned, and commits the offsets of their processed records.
    async fn give_up(&mut self, assigned: &BTreeMap<PartitionId, Arc<TopicName>>) {
        let revoked: Vec<PartitionId> = self.engine.partitions().filter(|id| !assigned.contains_key(id)).collect();
        if !revoked.is_empty() {
            revoked.iter().for_each(|partition| self.engine.remove(*partition));
            self.tell(RebalanceEvent::Revoked(revoked.clone()));
        }
        let shared = Arc::clone(self.shared());
        // Includes the partitions of an earlier call that was dropped midway.
        let leaving: Vec<PartitionId> =
            shared.told().owned.iter().copied().filter(|id| !assigned.contains_key(id)).collect();
        let last = |id: &PartitionId| Some((*id, *self.processed.get(id)?));
        let offsets: Vec<(PartitionId, u64)> = leaving.iter().filter_map(last).collect();
        if !offsets.is_empty()
            && self.settings.commit_mode != CommitMode::Manual
            && let Err(error) = self.send_commit(&offsets).await
        {
            tracing::warn!(group = %shared.group, %error, "failed to commit offsets for revoked partitions");
        }
        for partition in &leaving {
            self.processed.remove(partition);
            self.handed_out.remove(partition);
            self.topics.remove(partition);
        }
        shared.told().owned.retain(|id| assigned.contains_key(id));
        shared.changed.notify_one();
    }

    /// Starts to read new partitions, at the committed offset or where the settings say. Returns false if some have to
    /// wait, because their offsets are in an open transaction.
    async fn take_up(
        &mut self,
        mut added: BTreeSet<PartitionId>,
        names: &BTreeMap<PartitionId, Arc<TopicName>>,
    ) -> Result<bool, Error> {
        let shared = Arc::clone(self.shared());
        let pending = if added.is_empty() { Vec::new() } else { shared.client.pending_offsets(&shared.group).await? };
        let is_complete = pending.iter().filter(|id| added.remove(id)).count() == 0;
        if added.is_empty() {
            return Ok(is_complete);
        }
        let committed = shared.client.committed(&shared.group, Some(added.iter().copied().collect())).await?;
        let committed: BTreeMap<PartitionId, u64> = committed.into_iter().map(|(id, at)| (id, at.offset)).collect();
        let from = self.settings.from;
        let fetch = self.engine.settings();
        let client = &shared.client;
        let at_first = from == Position::First;
        let starts: Vec<(PartitionId, Result<Start, Error>)> = stream::iter(added.iter().copied())
            .map(|id| {
                let committed = committed.get(&id).copied();
                async move {
                    let start = match committed {
                        // At 0 the group has read nothing yet.
                        Some(offset) => {
                            Ok(Start { offset, at_first: at_first && offset == 0, was_read: offset > 0, end: None })
                        }
                        None => from.resolve(client, id, fetch).await.map(|offset| Start {
                            offset,
                            at_first,
                            was_read: false,
                            end: None,
                        }),
                    };
                    (id, start)
                }
            })
            .buffer_unordered(OFFSETS_IN_FLIGHT_MAX)
            .collect()
            .await;
        // The offset for a time or for the end cannot be reproduced later, so it is committed in every commit mode:
        // another member must not start at a higher offset.
        let moves = !matches!(from, Position::First | Position::Offset(_));
        let begun = starts.iter().filter(|(id, _)| moves && !committed.contains_key(id));
        let begun: Vec<(PartitionId, u64)> =
            begun.filter_map(|(id, start)| Some((*id, start.as_ref().ok()?.offset))).collect();
        if !begun.is_empty() {
            self.send_commit(&begun).await?;
        }
        let mut taken = Vec::new();
        let mut failure = None;
        for (partition, start) in starts {
            match (start, names.get(&partition)) {
                (Ok(start), Some(name)) => {
                    self.topics.insert(partition, Arc::clone(name));
                    self.engine.add(partition, Arc::clone(name), start);
                    taken.push(partition);
                }
                (Err(error), _) => failure = Some(error),
                (Ok(_), None) => {}
            }
        }
        taken.sort_unstable();
        self.tell(RebalanceEvent::Assigned(taken));
        failure.map_or(Ok(is_complete), Err)
    }
}

fn names(assignment: &Assignment) -> BTreeMap<PartitionId, Arc<TopicName>> {
    let of_topic = |assigned: &quorate_protocol::AssignedTopic| {
        let topic = assigned.topic;
        let name = Arc::new(assigned.name.clone());
        let named = |index: &u32| (PartitionId { topic, index: *index }, Arc::clone(&name));
        assigned.partitions.iter().map(named).collect::<Vec<_>>()
    };
    assignment.topics.iter().flat_map(of_topic).collect()
}
