//! Records the partitions for which the status of a replica has changed, on this node or on another.
//!
//! A change is recorded after it has happened, and a reader takes its set before it reads the statuses. So it either
//! sees the change, or finds the partition in its next set.

use std::{collections::BTreeSet, mem};

use parking_lot::Mutex;
use quorate_cluster_config::{PartitionId, limits};

use crate::peers::ReplicaStatus;

/// The partitions that have changed.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) enum Changed {
    /// Any may have: this is the reader's first look, or it has not looked for a long time.
    #[default]
    All,
    Listed(BTreeSet<PartitionId>),
}

/// A consumer of the changes. Each has its own set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reader {
    /// The counts of unhealthy partitions.
    Counts,
    /// The write rates of the console.
    Rates,
    /// The pages of the console.
    Descriptions,
    /// Elections, which ignore offsets and sizes.
    Elections,
}

const READERS: [Reader; 4] = [Reader::Counts, Reader::Rates, Reader::Descriptions, Reader::Elections];

/// The changed partitions, for each [`Reader`].
#[derive(Debug, Default)]
pub(crate) struct PartitionChanges(Mutex<[Changed; READERS.len()]>);

impl PartitionChanges {
    /// Records that the status of a replica was added, replaced or removed.
    pub(crate) fn note(&self, before: Option<&ReplicaStatus>, after: Option<&ReplicaStatus>) {
        let Some(status) = after.or(before) else { return };
        let has_same_state = before.zip(after).is_some_and(|(before, after)| before.has_same_state(after));
        let mut sets = self.0.lock();
        for reader in READERS.into_iter().filter(|reader| !has_same_state || *reader != Reader::Elections) {
            match &mut sets[reader as usize] {
                Changed::Listed(set) if set.len() < limits::PARTITIONS_MAX => _ = set.insert(status.partition),
                changed => *changed = Changed::All,
            }
        }
    }

    /// Returns the partitions that have changed since the reader's last call.
    pub(crate) fn take(&self, reader: Reader) -> Changed {
        mem::replace(&mut self.0.lock()[reader as usize], Changed::Listed(BTreeSet::new()))
    }
}
