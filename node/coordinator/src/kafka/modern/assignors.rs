//! The server-side assignors that members can select.

use std::collections::{BTreeMap, BTreeSet};

use quorate_cluster_config::{PartitionId, TopicId};
use quorate_protocol::MemberId;
use serde::{Deserialize, Serialize};

use crate::assign::{Subscriber, assign};

/// An assignor, under its Kafka name. New variants may only be appended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Assignor {
    /// Balances all partitions, and moves as few as it can.
    #[default]
    Uniform,
    /// Gives each member a contiguous range of partitions, the same range in each topic.
    Range,
}

/// The inputs of the assignment for one member.
#[derive(Clone, Debug)]
pub(super) struct Reader {
    /// The index of its subscription.
    pub(super) subscription: usize,
    /// The partitions it has.
    pub(super) has: BTreeSet<PartitionId>,
}

impl Assignor {
    /// The assignor of this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        [Self::Uniform, Self::Range].into_iter().find(|assignor| assignor.name() == name)
    }

    /// Its name in the Kafka protocol.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// Returns the assignment of each reader. `topics` contains the partition counts. Many readers share a
    /// subscription, so each subscription is processed only once.
    pub(super) fn assign(
        self,
        readers: &[Reader],
        subscriptions: &[&BTreeSet<TopicId>],
        topics: &BTreeMap<TopicId, u32>,
    ) -> Vec<BTreeSet<PartitionId>> {
        let mut subscribed: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
        for (subscription, topics) in subscriptions.iter().enumerate() {
            topics.iter().for_each(|topic| subscribed.entry(*topic).or_default().push(subscription));
        }
        let read = subscribed.into_iter().filter_map(|(topic, by)| {
            let count = *topics.get(&topic)?;
            Some((by, (0..count).map(|index| PartitionId { topic, index }).collect::<Vec<_>>()))
        });
        match self {
            Self::Uniform => uniform(readers, read),
            Self::Range => range(readers, read),
        }
    }
}

/// Treats topics with the same subscribers as one, because the work grows with the number of topics per member.
fn uniform(
    readers: &[Reader],
    topics: impl Iterator<Item = (Vec<usize>, Vec<PartitionId>)>,
) -> Vec<BTreeSet<PartitionId>> {
    let mut merged: BTreeMap<Vec<usize>, Vec<PartitionId>> = BTreeMap::new();
    topics.for_each(|(by, partitions)| merged.entry(by).or_default().extend(partitions));
    let mut places: BTreeMap<PartitionId, PartitionId> = BTreeMap::new();
    let mut counts = BTreeMap::new();
    let mut of_subscription: BTreeMap<usize, BTreeSet<TopicId>> = BTreeMap::new();
    for (topic, (by, partitions)) in (0..).map(TopicId).zip(&merged) {
        counts.insert(topic, partitions.len() as u32);
        by.iter().for_each(|subscription| _ = of_subscription.entry(*subscription).or_default().insert(topic));
        places.extend(partitions.iter().zip(0..).map(|(partition, index)| (*partition, PartitionId { topic, index })));
    }
    let subscriber = |reader: &Reader| Subscriber {
        topics: of_subscription.get(&reader.subscription).cloned().unwrap_or_default(),
        has: reader.has.iter().filter_map(|partition| places.get(partition).copied()).collect(),
    };
    let members = (0..).map(MemberId).zip(readers.iter().map(subscriber)).collect();
    let partitions: Vec<&Vec<PartitionId>> = merged.values().collect();
    let original = |place: PartitionId| partitions.get(place.topic.0 as usize)?.get(place.index as usize).copied();
    assign(&members, &counts).into_values().map(|places| places.into_iter().filter_map(original).collect()).collect()
}

/// The readers come in the order in which they get their ranges.
fn range(
    readers: &[Reader],
    topics: impl Iterator<Item = (Vec<usize>, Vec<PartitionId>)>,
) -> Vec<BTreeSet<PartitionId>> {
    let mut assigned = vec![BTreeSet::new(); readers.len()];
    for (by, partitions) in topics {
        let takers = assigned.iter_mut().zip(readers).filter(|(_, reader)| by.contains(&reader.subscription));
        let takers: Vec<&mut BTreeSet<PartitionId>> = takers.map(|(assigned, _)| assigned).collect();
        let count = takers.len();
        let mut rest = partitions.into_iter();
        for (place, taker) in takers.into_iter().enumerate() {
            // The first ones get one more if the partitions cannot be shared equally.
            let share = rest.len().div_ceil(count - place);
            taker.extend(rest.by_ref().take(share));
        }
    }
    assigned
}
