//! A mirror that a copier follows.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate::{
    PartitionId, PartitionIndex, TopicId, TopicName,
    mirror::{MirrorInfo, MirrorProgress},
};
use tokio::{task::JoinSet, time::Instant};

use crate::{
    groups::Destination,
    identity::SourceId,
    partition::{Lookups, PartitionTask, Progress, Shared, TopicRules},
};

/// A mirror and the tasks of its partitions, which end when it is dropped.
pub(super) struct Followed {
    pub(super) id: TopicId,
    name: TopicName,
    source_id: SourceId,
    pub(super) rules: Arc<Mutex<TopicRules>>,
    lookups: Arc<Lookups>,
    pub(super) partitions: Vec<Arc<Mutex<Progress>>>,
    tasks: JoinSet<()>,
}

impl Followed {
    pub(super) fn new(mirror: &MirrorInfo) -> Self {
        Self {
            id: mirror.id,
            name: mirror.name.clone(),
            source_id: SourceId::of(&mirror.options),
            rules: Arc::default(),
            lookups: Arc::default(),
            partitions: Vec::new(),
            tasks: JoinSet::new(),
        }
    }

    /// Starts the tasks that are missing, given the stored progress of all partitions.
    pub(super) fn start_partitions(&mut self, shared: &Arc<Shared>, stored: Vec<MirrorProgress>) {
        for (index, stored) in (0..).zip(stored).skip(self.partitions.len()) {
            let progress = Arc::new(Mutex::new(Progress::resume(stored)));
            self.partitions.push(progress.clone());
            let task = PartitionTask {
                shared: shared.clone(),
                name: self.name.clone(),
                partition: PartitionId { topic: self.id, index },
                source_id: self.source_id.clone(),
                rules: self.rules.clone(),
                lookups: self.lookups.clone(),
                progress,
            };
            self.tasks.spawn(task.run());
        }
    }

    pub(super) fn reports(&self) -> Vec<(PartitionIndex, MirrorProgress)> {
        (0..).zip(&self.partitions).map(|(index, progress)| (index, progress.lock().report.clone())).collect()
    }

    /// Takes over what other copiers have found.
    pub(super) fn learn(&self, stored: &[MirrorProgress], requested_at: Instant) {
        for (progress, stored) in self.partitions.iter().zip(stored) {
            progress.lock().learn(stored, requested_at);
        }
    }

    pub(super) fn destination(&self) -> Destination {
        let end = |progress: &Arc<Mutex<Progress>>| {
            let progress = progress.lock();
            progress.is_verified.then_some(progress.report.end_offset)
        };
        Destination { id: self.id, source: self.source_id.clone(), ends: self.partitions.iter().map(end).collect() }
    }
}
