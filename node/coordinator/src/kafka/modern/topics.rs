//! Resolves the subscriptions of a group to topics, and computes the target assignment.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{TopicId, TopicName, limits};

use super::{Assignor, ModernGroup, ModernMember, Patterns, Subscription, assignors::Reader};
use crate::{CoordinatorState, Topics};

/// The existing topics that the members of a group subscribe to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ResolvedTopics {
    /// Their partition counts.
    counts: BTreeMap<TopicId, u32>,
    pub(super) names: BTreeMap<TopicId, TopicName>,
    /// The topics of each subscription.
    wished: BTreeMap<Subscription, BTreeSet<TopicId>>,
    /// True if topics were left out, the last by name first, because of the group's partition limit.
    pub(super) is_cut: bool,
}

impl ResolvedTopics {
    fn find<'a>(wishes: impl Iterator<Item = &'a Subscription>, topics: &impl Topics, patterns: &mut Patterns) -> Self {
        let wishes: BTreeSet<&Subscription> = wishes.collect();
        if wishes.iter().any(|wish| wish.pattern.is_some()) {
            patterns.follow(topics);
        }
        let mut wanted: BTreeMap<TopicName, Vec<&Subscription>> = BTreeMap::new();
        for wish in wishes.iter().copied() {
            let matching = wish.pattern.as_ref().map(|pattern| patterns.matching(pattern));
            let names = wish.topics.iter().chain(matching.iter().flat_map(|matching| matching.iter()));
            names.for_each(|name| wanted.entry(name.clone()).or_default().push(wish));
        }
        let mut known = Self::default();
        let mut partitions = 0;
        known.wished = wishes.into_iter().map(|wish| (wish.clone(), BTreeSet::new())).collect();
        for (name, wishes) in wanted {
            let Some((topic, count)) = topics.find(&name) else { continue };
            if partitions + count as usize > limits::PARTITIONS_PER_GROUP_MAX {
                known.is_cut = true;
                continue;
            }
            partitions += count as usize;
            known.counts.insert(topic, count);
            known.names.insert(topic, name);
            for wish in wishes {
                if let Some(topics) = known.wished.get_mut(wish) {
                    topics.insert(topic);
                }
            }
        }
        known
    }
}

impl ModernGroup {
    /// Looks up the subscribed topics, and returns true if they have changed. Ignores metadata older than the last
    /// lookup.
    pub(super) fn resolve(&mut self, topics: &impl Topics, patterns: &mut Patterns) -> bool {
        if topics.metadata_version() < self.metadata_index {
            return false;
        }
        let known = ResolvedTopics::find(self.members.values().map(|member| &member.wish), topics, patterns);
        self.metadata_index = topics.metadata_version();
        let changed = self.topics.as_ref() != Some(&known);
        self.topics = Some(known);
        changed
    }

    /// Recomputes the target assignment, and moves toward it as far as is currently possible. Returns true if anything
    /// changed.
    pub(super) fn retarget(&mut self, now: Duration) -> bool {
        let Some(known) = &self.topics else { return false };
        let places: BTreeMap<&Subscription, usize> = known.wished.keys().zip(0..).collect();
        let subscriptions: Vec<&BTreeSet<TopicId>> = known.wished.values().collect();
        let mut members: Vec<_> = self.members.iter_mut().collect();
        // Static members keep their ranges when they come back with other ids.
        members.sort_by_key(|(id, member)| member.instance.clone().unwrap_or_else(|| (*id).clone()));
        let reader = |member: &ModernMember| Reader {
            subscription: places.get(&member.wish).copied().unwrap_or(usize::MAX),
            has: member.assigned().collect(),
        };
        let readers: Vec<Reader> = members.iter().map(|(_, member)| reader(member)).collect();
        let assignor = preferred(members.iter().filter_map(|(_, member)| member.assignor));
        let targets = assignor.assign(&readers, &subscriptions, &known.counts);
        members.into_iter().zip(targets).for_each(|((_, member), target)| member.target = target);
        self.reconcile(now)
    }

    /// The topics that a member asks for by name, and those of which it has partitions. Others may match its
    /// expression, too, but thousands of members with thousands of topics each would fill the memory.
    pub(super) fn read_by(&self, member: &ModernMember) -> Vec<TopicName> {
        let has = member.held.keys().filter_map(|partition| self.topics.as_ref()?.names.get(&partition.topic));
        has.chain(&member.wish.topics).cloned().collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// The topics that the members read.
    pub(crate) fn read(&self) -> BTreeSet<TopicName> {
        let known = self.topics.iter().flat_map(|known| known.names.values());
        known.chain(self.members.values().flat_map(|member| &member.wish.topics)).cloned().collect()
    }

    /// The assignor of the group.
    pub(super) fn assignor(&self) -> Assignor {
        preferred(self.members.values().filter_map(|member| member.assignor))
    }
}

/// The assignor that most members request.
fn preferred(asked: impl Iterator<Item = Assignor>) -> Assignor {
    let mut votes: BTreeMap<Assignor, usize> = BTreeMap::new();
    asked.for_each(|assignor| *votes.entry(assignor).or_default() += 1);
    // The first one wins a tie.
    votes.into_iter().rev().max_by_key(|(_, votes)| *votes).map(|(assignor, _)| assignor).unwrap_or_default()
}

impl CoordinatorState {
    /// Updates `group.protocol=consumer` groups after topics were created, deleted or expanded. Call it with
    /// [`refresh`](Self::refresh).
    pub fn refresh_modern(&mut self, topics: &impl Topics, now: Duration) {
        for (name, group) in self.modern.iter_mut().filter(|(_, group)| !group.members.is_empty()) {
            group.resume(now);
            if group.resolve(topics, &mut self.patterns) && group.retarget(now) {
                self.modern_changed.insert(name.clone());
            }
        }
    }
}
