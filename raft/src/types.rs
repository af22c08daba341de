//! The openraft type configuration that all Raft groups share.

use std::{
    any::Any,
    collections::{BTreeMap, HashMap},
    fmt,
    sync::Arc,
};

use bytes::Bytes;
use openraft::{
    EntryPayload, OptionalSend, RaftTypeConfig,
    alias::{EntryOf, LogIdOf, StoredMembershipOf, VoteOf},
    impls::{InlineBatch, leader_id_std},
    raft::responder::Responder,
    vote::RaftLeaderId,
};
use parking_lot::{Mutex, MutexGuard};
use quorate_cluster_config::{NodeId, ReplicaId};
use quorate_log_engine::FrameKind;
use quorate_partition_state::Outcome;

use crate::runtime::Runtime;

/// A claim on a budget, given back when the last clone is dropped.
#[derive(Clone)]
pub struct Claim(#[expect(dead_code, reason = "held, not looked at")] Arc<dyn Any + Send + Sync>);

impl Claim {
    /// Wraps `held`, for example a semaphore permit. It is dropped with the last clone.
    pub fn new(held: impl Send + Sync + 'static) -> Self {
        Self(Arc::new(held))
    }
}

impl PartialEq for Claim {
    /// Always equal: claims do not matter for what is proposed.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Claim {}

/// Counts each producer's batches that are proposed and not in the log yet.
#[derive(Clone, Debug, Default)]
pub struct Queue(Arc<Mutex<HashMap<i64, u32>>>);

impl Queue {
    /// Counts one batch of a producer until the returned guard is dropped.
    #[must_use]
    pub fn enter(&self, producer_id: i64) -> Queued {
        *self.lock().entry(producer_id).or_default() += 1;
        Queued { queue: self.clone(), producer_id }
    }

    /// Returns true if a batch of this producer is on its way into the log. If so, the log does not show the producer's
    /// last sequence yet.
    #[must_use]
    pub fn has(&self, producer_id: i64) -> bool {
        self.lock().contains_key(&producer_id)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<i64, u32>> {
        self.0.lock()
    }
}

/// Guard of one counted batch. Each clone counts as another batch.
#[derive(Debug)]
pub struct Queued {
    queue: Queue,
    producer_id: i64,
}

impl Clone for Queued {
    fn clone(&self) -> Self {
        self.queue.enter(self.producer_id)
    }
}

impl Drop for Queued {
    fn drop(&mut self) {
        let mut queue = self.queue.lock();
        if let Some(count) = queue.get_mut(&self.producer_id) {
            *count -= 1;
            if *count == 0 {
                queue.remove(&self.producer_id);
            }
        }
    }
}

impl PartialEq for Queued {
    /// Always equal: the count does not matter for what is proposed.
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Queued {}

/// An entry that a leader proposes.
#[derive(Clone, PartialEq, Eq)]
pub struct Proposal {
    /// [`FrameKind::Command`] in the metadata group. In a partition, any kind of entry that Raft itself does not write.
    pub kind: FrameKind,
    /// The leader's clock, milliseconds since 1970.
    pub leader_time_ms: i64,
    /// The end offset the append is conditional on, or the number of its transaction.
    pub expected_end_offset: Option<u64>,
    /// A record batch, an encoded command, or the payload of a trim, an expiry or an entry of compaction.
    pub payload: Bytes,
    /// Counts the batch on the leader until its log has the entry or the entry is rejected.
    pub queued: Option<Queued>,
    /// Held on the leader until the entry is on its stable storage or rejected.
    pub claim: Option<Claim>,
}

impl fmt::Debug for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{:?} of {} bytes", self.kind, self.payload.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

/// The result of applying an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Applied {
    /// No result: the entry was one of Raft's own.
    Nothing,
    /// The outcome of a partition entry.
    Partition(Outcome),
    /// A command's encoded reply.
    Reply(Bytes),
}

/// Completes a proposal by calling a closure. This saves a task and a channel for each proposal.
pub(crate) struct FnResponder<T>(pub(crate) Box<dyn FnOnce(T) + Send>);

impl<T: Send + 'static> Responder<TypeConfig, T> for FnResponder<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// Standard Raft: one leader per term, so a log id is (term, index). openraft's node id is our replica id, its node our
/// node id; addresses come from the registry.
///
/// Written by hand, since `declare_raft_types!` takes no generic `Responder`.
#[derive(Debug, Clone, Copy, Default, Eq, PartialEq, Ord, PartialOrd)]
pub(crate) struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = Proposal;
    type R = Applied;
    type NodeId = ReplicaId;
    type Node = NodeId;
    type Term = u64;
    type LeaderId = leader_id_std::LeaderId<u64, ReplicaId>;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<ReplicaId, NodeId>;
    type Payload = EntryPayload<Proposal, Membership>;
    type Entry = openraft::Entry<<Self::LeaderId as RaftLeaderId>::Committed, Self::Payload>;
    type AsyncRuntime = Runtime;
    type Responder<T>
        = FnResponder<T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

pub(crate) type Entry = EntryOf<TypeConfig>;
pub(crate) type LogId = LogIdOf<TypeConfig>;
pub(crate) type Vote = VoteOf<TypeConfig>;
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<ReplicaId, NodeId>;

/// The replicas of a Raft group, and their nodes.
pub type Members = BTreeMap<ReplicaId, NodeId>;

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    LogId::new(term.into(), index)
}
