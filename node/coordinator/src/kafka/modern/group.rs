//! One `group.protocol=consumer` group: partition ownership and its incremental reconciliation.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{PartitionId, TopicName};
use serde::{Deserialize, Serialize};

use super::{Assignor, topics::ResolvedTopics};

/// The subscription of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subscription {
    /// Topics by name. Some may not exist yet.
    pub topics: BTreeSet<TopicName>,
    /// A regular expression that selects additional topics.
    pub pattern: Option<String>,
}

/// A partition that a member owns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The epoch at which it was assigned.
    pub since: i32,
    /// True if the member has reported owning it since then.
    pub is_taken: bool,
    /// The epoch at which it was revoked.
    pub revoked: Option<i32>,
}

impl Holding {
    /// A partition that is assigned at this epoch.
    pub(super) fn new(since: i32) -> Self {
        Self { since, is_taken: false, revoked: None }
    }
}

/// A member of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModernMember {
    /// The name of a static member.
    pub instance: Option<String>,
    /// True for a static member that has left temporarily. It reads nothing, and its partitions are reserved for it.
    pub is_away: bool,
    /// The client id.
    pub client: String,
    /// Its rack.
    pub rack: Option<String>,
    /// The time it may take to release partitions.
    pub rebalance_timeout: Duration,
    /// The assignor that it requests.
    pub assignor: Option<Assignor>,
    /// Its subscription.
    pub wish: Subscription,
    /// The epoch at which it joined. An earlier epoch belongs to a previous incarnation.
    pub joined: i32,
    /// The epoch at which its partitions changed last.
    pub epoch: i32,
    /// The partitions it owns, until it reports that it has released them.
    pub held: BTreeMap<PartitionId, Holding>,
    /// Its target assignment.
    #[serde(skip)]
    pub(super) target: BTreeSet<PartitionId>,
    #[serde(skip)]
    pub(super) live: Live,
}

/// The in-memory state of a member, which is not persisted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Live {
    /// The time of its last heartbeat.
    pub(super) heard: Duration,
    /// The time since which it has owned partitions that it should release.
    pub(super) awaited: Option<Duration>,
}

impl ModernMember {
    /// The partitions it should read now.
    pub(super) fn assigned(&self) -> impl Iterator<Item = PartitionId> {
        self.held.iter().filter(|(_, held)| held.revoked.is_none()).map(|(partition, _)| *partition)
    }

    /// The partitions that are being revoked from it.
    pub(super) fn revoking(&self) -> impl Iterator<Item = PartitionId> {
        self.held.iter().filter(|(_, held)| held.revoked.is_some()).map(|(partition, _)| *partition)
    }
}

/// A `group.protocol=consumer` group, without its committed offsets.
///
/// Invariants: no partition is held by two members. The epoch grows whenever partitions are assigned, revoked or given
/// up, so that no partition is held by two members at the same epoch.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModernGroup {
    /// The epoch of the last change.
    pub epoch: i32,
    /// The metadata index as of which its topics were last looked up.
    pub metadata_index: u64,
    /// By id.
    pub members: BTreeMap<String, ModernMember>,
    /// The subscribed topics. `None` after the group was loaded, until the node's metadata reaches `metadata_index`.
    #[serde(skip)]
    pub(super) topics: Option<ResolvedTopics>,
    /// True if the timers are initialized. False right after the group was loaded.
    #[serde(skip)]
    pub(super) is_timed: bool,
}

impl ModernGroup {
    /// The group as another coordinator would load it.
    pub(crate) fn saved(&self) -> Self {
        let member = |(id, member): (&String, &ModernMember)| {
            (id.clone(), ModernMember { target: BTreeSet::new(), live: Live::default(), ..member.clone() })
        };
        Self {
            epoch: self.epoch,
            metadata_index: self.metadata_index,
            members: self.members.iter().map(member).collect(),
            topics: None,
            is_timed: false,
        }
    }

    pub(super) fn next_epoch(&self) -> i32 {
        // At one change per second, the epochs last for 68 years.
        self.epoch.saturating_add(1)
    }

    /// Revokes partitions that members should not keep, and assigns each member its target partitions that are free.
    /// Returns true if anything changed.
    pub(super) fn reconcile(&mut self, now: Duration) -> bool {
        // Otherwise members would lose partitions of topics that this node does not know yet.
        let Some(known) = &self.topics else { return false };
        let epoch = self.next_epoch();
        let mut changed = false;
        for member in self.members.values_mut() {
            let before = member.held.len();
            if member.is_away {
                member.held.retain(|partition, _| member.target.contains(partition));
            }
            let mut differs = member.held.len() < before;
            let mut is_awaited = false;
            for (partition, held) in &mut member.held {
                let exists = known.names.contains_key(&partition.topic);
                let goes = !member.target.contains(partition);
                // Clients report their partitions only when those change. If a partition were revoked before the client
                // had taken it, the client would never report it as released.
                if goes && held.revoked.is_none() && (held.is_taken || !exists) {
                    held.revoked = Some(epoch);
                    differs = true;
                }
                is_awaited |= exists && (goes || held.revoked.is_some());
            }
            member.live.awaited = is_awaited.then(|| member.live.awaited.unwrap_or(now));
            if differs {
                member.epoch = epoch;
                changed = true;
            }
        }
        let taken: BTreeSet<PartitionId> =
            self.members.values().flat_map(|member| member.held.keys().copied()).collect();
        for member in self.members.values_mut() {
            let free: Vec<PartitionId> = member.target.difference(&taken).copied().collect();
            if !free.is_empty() {
                member.held.extend(free.into_iter().map(|free| (free, Holding::new(epoch))));
                member.epoch = epoch;
                changed = true;
            }
        }
        if changed {
            self.epoch = epoch;
        }
        debug_assert!(self.is_disjoint(), "a partition is held by two members");
        changed
    }

    /// Records the partitions that a member owns as of this epoch. Returns true if anything changed.
    pub(super) fn report(&mut self, id: &str, epoch: i32, owned: &BTreeSet<PartitionId>, now: Duration) -> bool {
        let next = self.next_epoch();
        let Some(member) = self.members.get_mut(id) else { return false };
        let mut is_news = false;
        for (_, held) in member.held.iter_mut().filter(|(partition, _)| owned.contains(*partition)) {
            is_news |= !held.is_taken && held.since <= epoch;
            held.is_taken |= held.since <= epoch;
        }
        let before = member.held.len();
        // The report may have been in flight when a partition was revoked.
        let is_given_up = |held: &Holding| held.revoked.is_some_and(|revoked| revoked <= epoch);
        member.held.retain(|partition, held| owned.contains(partition) || !is_given_up(held));
        if member.held.len() < before {
            // A commit that is still in flight must be rejected once another member owns the partition.
            member.epoch = next;
            self.epoch = next;
            member.live.awaited = None;
            is_news = true;
        }
        is_news |= self.reconcile(now);
        is_news
    }

    fn is_disjoint(&self) -> bool {
        let mut seen = BTreeSet::new();
        self.members.values().flat_map(|member| member.held.keys()).all(|partition| seen.insert(*partition))
    }
}
