//! The work that waits in a fair queue.
//!
//! Batches that reach a partition together share its write, its sync and its messages, and need a fraction of the CPU
//! time of single ones. A turn therefore also admits the small batches that wait for the same partition: the *riders*.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use quorate_cluster_config::{PartitionId, TopicId};
use tokio::{sync::oneshot, time::Instant};

use super::{
    Flow, Permit, TURN_COST,
    rounds::{Backlog, Job, Rounds},
};
use crate::Origin;

/// The most that the riders of one turn cost.
const RIDERS_COST_MAX: u32 = 32;

type ByTopic = Rounds<Option<TopicId>, VecDeque<Arc<Waiter>>>;

/// All waiting work. That of one connection for one partition leaves in the order of its arrival.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    turns: Rounds<Origin, Rounds<u64, ByTopic>>,
    /// The same batches by partition, in the order of their arrival.
    by_partition: HashMap<PartitionId, VecDeque<Arc<Waiter>>>,
    /// The size of `by_partition` at which the partitions without waiting batches are removed.
    prune_at: usize,
}

#[derive(Debug)]
struct Waiter {
    flow: Flow,
    /// Without [`TURN_COST`].
    size: u32,
    since: Instant,
    /// `None` once it is admitted.
    granted: Mutex<Option<oneshot::Sender<Permit>>>,
}

/// Work that has left the queue.
#[derive(Debug)]
pub(super) struct Admission {
    pub(super) flow: Flow,
    pub(super) cost: u32,
    pub(super) since: Instant,
    pub(super) granted: oneshot::Sender<Permit>,
}

impl Job for Arc<Waiter> {
    fn cost(&self) -> u32 {
        self.size.saturating_add(TURN_COST)
    }

    fn is_gone(&self) -> bool {
        self.granted.lock().as_ref().is_none_or(oneshot::Sender::is_closed)
    }
}

impl Waiter {
    fn admit(&self, cost: u32) -> Option<Admission> {
        Some(Admission { flow: self.flow, cost, since: self.since, granted: self.granted.lock().take()? })
    }
}

fn path(flow: Flow) -> (Origin, (u64, (Option<TopicId>, ()))) {
    (flow.origin, (flow.connection, (flow.partition.map(|partition| partition.topic), ())))
}

fn drop_gone(batches: &mut VecDeque<Arc<Waiter>>) {
    while batches.pop_front_if(|waiter| waiter.is_gone()).is_some() {}
}

impl Waiting {
    pub(super) fn push(&mut self, flow: Flow, size: u32, since: Instant, granted: oneshot::Sender<Permit>) {
        let waiter = Arc::new(Waiter { flow, size, since, granted: Mutex::new(Some(granted)) });
        if self.by_partition.len() >= self.prune_at {
            self.by_partition.retain(|_, batches| !batches.iter().all(Job::is_gone));
            self.prune_at = 2 * self.by_partition.len() + 1;
        }
        if let Some(partition) = flow.partition {
            let batches = self.by_partition.entry(partition).or_default();
            drop_gone(batches);
            batches.push_back(waiter.clone());
        }
        self.turns.push(path(flow), waiter);
    }

    /// Adds the work of the next turn to `admitted`. Returns false if nothing waits.
    pub(super) fn take_turn(&mut self, admitted: &mut Vec<Admission>) -> bool {
        let Some(first) = self.turns.pop() else {
            self.by_partition.clear();
            return false;
        };
        admitted.extend(first.admit(first.cost()));
        let Some(batches) = first.flow.partition.and_then(|partition| self.by_partition.get_mut(&partition)) else {
            return true;
        };
        let mut left = RIDERS_COST_MAX;
        drop_gone(batches);
        while let Some(rider) = batches.pop_front_if(|rider| rider.size < left) {
            let cost = rider.size + 1;
            left -= cost;
            self.turns.charge(path(rider.flow), cost);
            admitted.extend(rider.admit(cost));
            drop_gone(batches);
        }
        true
    }
}
