//! The rules that apply to every read of records, whatever the protocol: size, time, memory, permission and quota.

use std::time::Duration;

use bytes::Bytes;
use quorate_cluster_config::{TopicId, limits};
use quorate_metadata::TopicAccess;
use quorate_node_cluster::{
    JoinedNode,
    budget::{Claim, ClientBudget},
};
use quorate_protocol::{ApiError, ErrorCode};
use tokio::time::Instant;

use super::{
    fetch_memory::{HeldRecords, ReadTotals, Readable, Reservation, attach_claim, fill},
    read::{Batches, PartitionReader, SharedBatches},
};
use crate::{access::Requirement, session::ClientSession};

/// One request for records.
///
/// Invariant: records reach a response only through a [`ReadPermit`] or a [`CachedResponse`], which check the
/// permission after any wait, and charge the user's quota. So no record that was written after a revocation is
/// delivered.
#[derive(Debug)]
pub struct FetchScope<'a> {
    session: &'a ClientSession,
    joined: &'a JoinedNode,
    budget: ClientBudget,
    bytes_max: usize,
    until: Instant,
}

/// Proof that the client may read a topic. It must not be kept across a wait.
#[derive(Clone, Copy, Debug)]
pub struct ReadPermit<'a>(&'a ClientSession);

impl ReadPermit<'_> {
    /// Charges the records to the user's quota, and returns their bytes.
    #[must_use]
    pub fn deliver(self, records: HeldRecords) -> Vec<Bytes> {
        self.0.count_fetched(records.size());
        records.0
    }
}

impl<'a> FetchScope<'a> {
    /// Begins a request. Its size and its wait are reduced to the node's limits and the user's quota.
    #[must_use]
    pub fn new(session: &'a ClientSession, joined: &'a JoinedNode, max_bytes: usize, max_wait: Duration) -> Self {
        Self {
            session,
            joined,
            budget: session.fetch_budget(),
            bytes_max: session.account.fetch_bytes_max(max_bytes).clamp(1, limits::FETCH_BYTES_MAX),
            until: Instant::now() + max_wait.min(limits::FETCH_WAIT_MAX),
        }
    }

    /// Like [`new`](Self::new), but rejects a size outside the limits.
    pub fn strict(session: &'a ClientSession, max_bytes: u32, max_wait: Duration) -> Result<Self, ApiError> {
        let joined = session.joined()?;
        let bytes_max = session.account.fetch_bytes_max(max_bytes as usize);
        if !(1..=limits::FETCH_BYTES_MAX).contains(&bytes_max) {
            let message = format!("max_bytes is {bytes_max}; it must be between 1 and {}", limits::FETCH_BYTES_MAX);
            return Err(ApiError::new(ErrorCode::InvalidRequest, message));
        }
        Ok(Self::new(session, joined, bytes_max, max_wait))
    }

    /// Ends the wait for records at the deadline of the request, if that is earlier.
    #[must_use]
    pub fn with_deadline(self, deadline: Instant) -> Self {
        Self { until: self.until.min(deadline), ..self }
    }

    /// The maximum size of the response. A single batch may exceed it.
    #[must_use]
    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    /// The time until which the request waits for records.
    #[must_use]
    pub fn until(&self) -> Instant {
        self.until
    }

    /// Checks that the client may read a topic now. Call this after the last wait, once for each topic.
    pub fn permit(&self, topic: TopicId) -> Result<ReadPermit<'a>, ApiError> {
        let requirement = Requirement::Topic { id: topic, named: None, access: TopicAccess::Read };
        self.session.access.check(&self.joined.metadata.state(), requirement)?;
        Ok(ReadPermit(self.session))
    }

    /// Reads one partition.
    ///
    /// # Errors
    /// If the read fails, or no memory becomes free in time.
    pub async fn read(&self, reader: &PartitionReader) -> Result<Batches<HeldRecords>, ApiError> {
        let mut reservation = self.reserve().await?;
        let mut is_first_attempt = true;
        loop {
            let Batches { parts, is_cut, compacted } = reader.read(self.bytes_max).await?;
            match reservation.hold(parts.0) {
                Ok(parts) => return Ok(Batches { parts, is_cut, compacted }),
                Err(too_large) if is_first_attempt => {
                    reservation = reservation.replace(&too_large).await.ok_or_else(|| self.overloaded())?;
                }
                Err(_) => return Err(self.overloaded()),
            }
            is_first_attempt = false;
        }
    }

    /// Reads several partitions in order, and divides `space` bytes among them. Without memory, the result is cut
    /// short.
    pub async fn read_many<P: Readable>(&self, partitions: Vec<&mut P>, space: usize) -> ReadTotals {
        fill(&self.budget, partitions, space.min(self.bytes_max), self.until).await
    }

    /// Begins a response of `space` bytes that needs no wait. Returns `None` if that much memory is not free.
    #[must_use]
    pub fn cached_response(&self, space: usize) -> Option<CachedResponse<'_>> {
        let claim = self.budget.try_claim(space)?;
        Some(CachedResponse { scope: self, batches: SharedBatches::default(), claim, space })
    }

    /// Waits for the memory of a response of the maximum size.
    pub(crate) async fn reserve(&self) -> Result<Reservation<'_>, ApiError> {
        Reservation::wait(&self.budget, self.bytes_max, self.until).await.ok_or_else(|| self.overloaded())
    }

    pub(crate) fn overloaded(&self) -> ApiError {
        let message = format!(
            "node {} has reached its limit of {} bytes of fetched records that clients have not read yet; try again",
            self.joined.identity.node, self.joined.config.limits.fetch_bytes_in_flight
        );
        ApiError::new(ErrorCode::Overloaded, message)
    }
}

/// A response in which the batches of several partitions share buffers. It has only batches that are still in memory.
#[derive(Debug)]
pub struct CachedResponse<'a> {
    scope: &'a FetchScope<'a>,
    batches: SharedBatches,
    claim: Claim,
    /// The bytes that it can still take.
    space: usize,
}

impl CachedResponse<'_> {
    /// Adds the next batches of a partition if the client may read it and they fit. Returns their size.
    pub fn add(&mut self, reader: &PartitionReader, bytes_max: usize) -> Option<usize> {
        self.scope.permit(reader.partition().topic).ok()?;
        let size = reader.read_cached(bytes_max, self.space, &mut self.batches)?;
        self.space -= size;
        Some(size)
    }

    /// Charges the batches to the user's quota, and returns their bytes in the order in which they were added.
    #[must_use]
    pub fn finish(self) -> Vec<Bytes> {
        ReadPermit(self.scope.session).deliver(HeldRecords(attach_claim(self.batches.into_parts(), self.claim)))
    }
}
