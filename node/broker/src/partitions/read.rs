//! Reads committed batches, from the leader or, on request, from any replica. Looks up offsets, on the leader only.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::{BufMut, Bytes, BytesMut};
use quorate_cluster_config::{PartitionId, limits};
use quorate_log_engine::Frame;
use quorate_protocol::{
    ApiError, ErrorCode, FetchRequest, FetchResponse, OffsetQuery, OffsetsRequest, OffsetsResponse, ServeFrom,
};
use quorate_raft::{PartitionReplica, ProposeError};
use tokio::time::Instant;

use super::{
    budget::{Claim, ClientBudget},
    errors,
};
use crate::{
    cluster::{Member, replicas::serving::find},
    metrics::counters,
};

/// How long a fetch waits at least for its share of the node's memory, before it is refused.
const CLAIM_WAIT_MIN: Duration = Duration::from_secs(1);
/// Batches of fewer bytes are copied together: each part of an answer costs more than that.
const JOINED_BELOW: usize = 16 << 10;

pub(super) async fn fetch(
    member: &Arc<Member>,
    budget: &ClientBudget,
    request: FetchRequest,
    deadline: Instant,
) -> Result<FetchResponse, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    let bytes_max = request.max_bytes as usize;
    if bytes_max == 0 || bytes_max > limits::FETCH_BYTES_MAX {
        let message = format!("max_bytes is {bytes_max}; it must be 1 to {}", limits::FETCH_BYTES_MAX);
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    let bytes_min = (request.min_bytes as usize).min(bytes_max);
    let until = deadline.min(Instant::now() + request.max_wait.min(limits::FETCH_WAIT_MAX));
    let source = Source::find(member, id, request.serve_from)?;
    let mut wanted = request.offset;
    loop {
        source.check(request.offset)?;
        // Records before the last high watermark were read already, so wait for those after it.
        let waited = tokio::time::timeout_at(until, source.wait_for(wanted)).await.is_ok();
        let high_watermark = source.replica.high_watermark();
        // So slow readers make other readers wait, and do not fill the node's memory.
        let mut claim = claim_of(budget, bytes_max, until).await.ok_or_else(|| overloaded(member))?;
        let (mut batches, mut end) = read(&source.replica, request.offset, bytes_max).await?;
        let mut found = size(&batches);
        // The first batch is returned whatever its size.
        if let Some(more) = found.checked_sub(claim.units()).filter(|more| *more > 0) {
            match budget.try_claim(more) {
                Some(more) => claim.merge(more),
                None => {
                    // Keep nothing while waiting: others may wait for it.
                    drop((batches, claim));
                    claim = claim_of(budget, found, until).await.ok_or_else(|| overloaded(member))?;
                    (batches, end) = read(&source.replica, request.offset, bytes_max).await?;
                    found = size(&batches);
                    if found > claim.units() {
                        return Err(overloaded(member));
                    }
                }
            }
        }
        // If not all committed batches fit, answer at once: the next fetch reads the others.
        let enough = found >= bytes_min || end < high_watermark;
        if enough && found > 0 || !waited {
            // Check again: a leader deposed meanwhile must not report the end of the partition, and trimmed records must not be
            // served.
            source.check(request.offset)?;
            if found == 0 {
                source.check_is_newest()?;
            }
            let log_start_offset = source.replica.log_start_offset();
            counters().fetched_bytes.fetch_add(found as u64, Relaxed);
            return Ok(FetchResponse { batches: held(batches, claim).into(), high_watermark, log_start_offset });
        }
        wanted = high_watermark.max(request.offset);
    }
}

/// The replica that answers a fetch.
pub(crate) struct Source {
    pub(crate) replica: Arc<PartitionReplica>,
    pub(crate) id: PartitionId,
    serve_from: ServeFrom,
}

impl Source {
    pub(crate) fn find(member: &Member, id: PartitionId, serve_from: ServeFrom) -> Result<Self, ApiError> {
        Ok(Self { replica: find(member, id)?, id, serve_from })
    }

    /// Whether this replica may answer, and still has the records from `offset` on.
    pub(crate) fn check(&self, offset: u64) -> Result<(), ApiError> {
        match (self.replica.check_leader(), self.serve_from) {
            (Ok(()), _) | (Err(ProposeError::NotLeader { .. }), ServeFrom::AnyReplica) => {}
            (Err(error), _) => return Err(errors::of_proposal(self.id, &error)),
        }
        let log_start = self.replica.log_start_offset();
        if offset < log_start {
            let message = format!(
                "partition {}: offset {offset} was deleted; the first one retained is {log_start}",
                self.id.index
            );
            return Err(ApiError::new(ErrorCode::OffsetOutOfRange, message));
        }
        Ok(())
    }

    /// Whether this replica may report the end of the partition. A leader that reaches no majority still serves its records, but a
    /// newer leader may have more.
    pub(crate) fn check_is_newest(&self) -> Result<(), ApiError> {
        if self.serve_from == ServeFrom::Leader && self.replica.raft().is_muted() {
            return Err(errors::of_proposal(self.id, &ProposeError::NotLeader { leader: None }));
        }
        Ok(())
    }

    /// Waits for records from `offset` on; on a leader, at most until it is deposed.
    async fn wait_for(&self, offset: u64) {
        self.unless_deposed(self.replica.wait_for(offset)).await;
    }

    /// Waits until the high watermark is not `offset` any more, or a leader is deposed. Does not keep the replica open.
    pub(crate) fn changed(&self, offset: u64) -> impl Future<Output = ()> + Send + use<> {
        self.unless_deposed(self.replica.moved_from(offset))
    }

    /// Ends with `wait`, or once a leader is deposed, if only that may answer.
    fn unless_deposed<W: Future<Output = ()>>(&self, wait: W) -> impl Future<Output = ()> + use<W> {
        let deposed = (self.serve_from == ServeFrom::Leader).then(|| self.replica.deposed());
        async move {
            let Some(deposed) = deposed else { return wait.await };
            tokio::select! {
                () = wait => {}
                () = deposed => {}
            }
        }
    }
}

/// Claims memory for what a fetch may read; `None` if there is no room in time.
pub(crate) async fn claim_of(budget: &ClientBudget, bytes_max: usize, until: Instant) -> Option<Claim> {
    // A fetch that need not wait for records may still have to wait for memory.
    let until = until.max(Instant::now() + CLAIM_WAIT_MIN);
    tokio::time::timeout_at(until, budget.claim(bytes_max)).await.ok()
}

fn overloaded(member: &Member) -> ApiError {
    let message = format!(
        "node {} holds {} bytes that its readers have not taken, its maximum; try again",
        member.identity.node, member.config.limits.fetch_bytes_in_flight
    );
    ApiError::new(ErrorCode::Overloaded, message)
}

/// Attaches the claim to the last part: it ends when that part is written to the client's socket, or dropped.
pub(crate) fn held(mut parts: Vec<Bytes>, mut claim: Claim) -> Vec<Bytes> {
    struct Held {
        part: Bytes,
        _claim: Claim,
    }
    impl AsRef<[u8]> for Held {
        fn as_ref(&self) -> &[u8] {
            &self.part
        }
    }
    // Give back the claim for what was not read. What was read takes at most twice its size in memory (`ColdRead::run`).
    let surplus = claim.units().saturating_sub(size(&parts));
    drop(claim.split(surplus));
    if let Some(last) = parts.pop() {
        parts.push(Bytes::from_owner(Held { part: last, _claim: claim }));
    }
    parts
}

pub(crate) fn size(parts: &[Bytes]) -> usize {
    parts.iter().map(Bytes::len).sum()
}

/// The batches for the client, with their offsets and leader epochs filled in, and the offset after them. Large batches are not
/// copied.
pub(crate) async fn read(
    replica: &PartitionReplica,
    offset: u64,
    bytes_max: usize,
) -> Result<(Vec<Bytes>, u64), ApiError> {
    let frames = replica.read(offset, bytes_max).await.map_err(|error| {
        ApiError::new(ErrorCode::Storage, format!("the log cannot be read at offset {offset}: {error}"))
    })?;
    let batches: Vec<_> = frames.iter().filter_map(Frame::stamped_batch).collect();
    Ok((parts(batches), frames.last().map_or(offset, |last| last.next_offset)))
}

/// Joins the heads and rests of batches. Small batches are copied together, into memory of exactly their size.
pub(super) fn parts<const N: usize>(batches: Vec<([u8; N], Bytes)>) -> Vec<Bytes> {
    let copied = |rest: &Bytes| N + if rest.len() < JOINED_BELOW { rest.len() } else { 0 };
    let mut joined = BytesMut::with_capacity(batches.iter().map(|(_, rest)| copied(rest)).sum());
    let mut parts = Vec::new();
    for (head, rest) in batches {
        joined.put_slice(&head);
        if rest.len() < JOINED_BELOW {
            joined.put_slice(&rest);
        } else {
            parts.extend([joined.split().freeze(), rest]);
        }
    }
    if !joined.is_empty() {
        parts.push(joined.freeze());
    }
    parts
}

pub(crate) async fn offsets(
    member: &Arc<Member>,
    request: OffsetsRequest,
    deadline: Instant,
) -> Result<OffsetsResponse, ApiError> {
    let id = PartitionId { topic: request.topic, index: request.partition };
    let replica = find(member, id)?;
    replica.check_leader().map_err(|error| errors::of_proposal(id, &error))?;
    let offset = match request.query {
        OffsetQuery::First => replica.log_start_offset(),
        OffsetQuery::AtTime { ms } => tokio::time::timeout_at(deadline, replica.offset_at_time(ms))
            .await
            .map_err(|_| ApiError::new(ErrorCode::Unavailable, "no majority answered in time"))?
            .map_err(|error| errors::of_lookup(id, &error))?,
        OffsetQuery::Last => confirmed_end(&replica, id, deadline).await?,
    };
    Ok(OffsetsResponse { offset })
}

/// The end of a partition, which covers everything acknowledged before this call.
pub(crate) async fn confirmed_end(
    replica: &PartitionReplica,
    id: PartitionId,
    deadline: Instant,
) -> Result<u64, ApiError> {
    tokio::time::timeout_at(deadline, replica.linearizable_end_offset())
        .await
        .map_err(|_| ApiError::new(ErrorCode::Unavailable, "no majority answered in time"))?
        .map_err(|error| errors::of_proposal(id, &error))
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use crate::clients::budget::{Budget, tests::client};

    #[test]
    fn small_batches_are_joined_and_large_ones_are_sent_from_where_they_lie() {
        let large = Bytes::from(vec![7; JOINED_BELOW]);
        let small = Bytes::from_static(b"small");
        let batches = vec![(*b"a", small.clone()), (*b"b", small.clone()), (*b"c", large.clone()), (*b"d", small)];
        let parts = parts(batches);
        let lengths: Vec<_> = parts.iter().map(Bytes::len).collect();
        assert_eq!(lengths, [13, JOINED_BELOW, 6]);
        assert_eq!(
            (parts[1].as_ptr(), parts[0].as_ref(), parts[2].as_ref()),
            (large.as_ptr(), &b"asmallbsmallc"[..], &b"dsmall"[..])
        );
        assert!(super::parts::<1>(Vec::new()).is_empty());
    }

    #[tokio::test]
    async fn the_claim_is_for_what_was_read_and_ends_with_the_last_part() {
        let all = Budget::new(1_000);
        let budget = all.of(client(1));
        let claim = budget.try_claim(600).unwrap();
        let parts = held(vec![Bytes::from(vec![1; 100]), Bytes::from(vec![2; 50])], claim);
        assert_eq!(all.free(), 850, "what was not read is given back at once");
        let [first, last] = parts.try_into().unwrap();
        drop(first);
        assert_eq!(all.free(), 850);
        drop(last);
        assert_eq!(all.free(), 1_000);
        let claim = budget.try_claim(600).unwrap();
        assert!(held(Vec::new(), claim).is_empty());
        assert_eq!(all.free(), 1_000, "nothing was read");
    }
}
