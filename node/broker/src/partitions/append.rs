//! Appends batches: the checks, the place in the partition's order, then the wait for the majority.

use std::{pin::pin, sync::Arc, time::Duration};

use quorate_cluster_config::{PartitionId, limits};
use quorate_metadata::{KafkaBatches, KeyedBatches};
use quorate_node_cluster::{
    Member,
    budget::{Claim, ClientBudget},
};
use quorate_protocol::{ApiError, ErrorCode, KEYS_SINCE, ProduceRequest, ProduceResponse, is_key};
use quorate_raft::{AppendKind, AppendTicket, PartitionReplica, ProposeError};
use quorate_record::{BatchError, BatchHeader, BatchLimits, validate, validate_of_kafka};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{counters::COUNTERS, errors, limits::MemoryTimeout, locate::find_to_change};

/// Records in one batch: as many as its bytes can hold, but not more than this.
const RECORDS_PER_BATCH_MAX: i32 = 1 << 20;

/// How long a batch may wait for its place in a partition's queue, including the wait for earlier batches.
const ADMISSION_MAX: Duration = Duration::from_secs(1);
/// How long batches that need it may wait for memory.
const CLAIM_MAX: Duration = Duration::from_secs(30);
/// How often they ask for it.
const CLAIM_INTERVAL: Duration = Duration::from_millis(5);
/// How long a client can make the node wait for a majority.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(60);

/// Whose rules a batch follows.
#[derive(Clone, Copy, Debug)]
pub enum Author {
    /// One of our own clients, with this version of the protocol.
    Sdk(u16),
    /// One of our own clients that has given an idempotency key.
    Keyed(KeyedBatches),
    /// One of Kafka's clients.
    Kafka(KafkaBatches),
}

/// Why a batch was not taken.
#[derive(Debug)]
pub enum AppendRejection {
    /// The batch itself is at fault.
    Batch(BatchError),
    /// Anything else.
    Refused(ApiError),
}

impl From<ApiError> for AppendRejection {
    fn from(refused: ApiError) -> Self {
        Self::Refused(refused)
    }
}

impl From<AppendRejection> for ApiError {
    fn from(untaken: AppendRejection) -> Self {
        match untaken {
            AppendRejection::Batch(error) => errors::of_batch(&error),
            AppendRejection::Refused(refused) => refused,
        }
    }
}

/// An append that was checked, with its claim on the node's memory.
pub struct Checked {
    pub partition: PartitionId,
    replica: Arc<PartitionReplica>,
    request: ProduceRequest,
    header: BatchHeader,
    author: Author,
    bytes: Claim,
    came: Instant,
    /// The only term in which it may be appended, if it matters.
    term: Option<u64>,
}

/// An append that has its place in the order.
pub struct Admitted {
    partition: PartitionId,
    ticket: AppendTicket,
    timeout: Duration,
    batch_bytes: u64,
    came: Instant,
}

/// Claims memory for batches that must not be refused for want of it, and waits until there is some. Gives up once nothing `is_led` here
/// any more: then none is needed, and the client must hear of it soon.
///
/// Not in the queue of the budget: as long as somebody waits there, all others are refused.
///
/// # Errors
/// If it has waited for too long.
pub async fn claim(
    budget: &ClientBudget,
    bytes: usize,
    is_led: impl Fn() -> bool,
) -> Result<Option<Claim>, MemoryTimeout> {
    let until = Instant::now() + CLAIM_MAX;
    loop {
        match budget.try_claim(bytes) {
            Some(claimed) => return Ok(Some(claimed)),
            None if !is_led() => return Ok(None),
            None if Instant::now() > until => return Err(MemoryTimeout(CLAIM_MAX)),
            None => sleep(CLAIM_INTERVAL).await,
        }
    }
}

/// This node's replica of a partition, if it leads and reaches a majority of the others.
fn find_leader(member: &Member, partition: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let replica = find_to_change(member, partition)?;
    let led = replica.check_leader().and_then(|()| match replica.raft().is_muted() {
        true => Err(ProposeError::NotLeader { leader: None }),
        false => Ok(()),
    });
    led.map_err(|error| errors::of_proposal(partition, &error))?;
    Ok(replica)
}

/// Whether this node leads a partition and reaches a majority of its replicas.
pub fn leads(member: &Member, partition: PartitionId) -> bool {
    find_leader(member, partition).is_ok()
}

/// Checks a batch, and takes memory for it from what is claimed, or claims it. All refusals that need no wait happen here.
pub fn check(
    member: &Member,
    budget: &ClientBudget,
    request: ProduceRequest,
    author: Author,
    claimed: Option<&mut Claim>,
) -> Result<Checked, AppendRejection> {
    let partition = PartitionId { topic: request.topic, index: request.partition };
    let replica = find_leader(member, partition)?;
    let batch_limits =
        BatchLimits { batch_bytes_max: limits::BATCH_BYTES_MAX, record_count_max: RECORDS_PER_BATCH_MAX };
    let header = match author {
        Author::Sdk(_) | Author::Keyed(_) => validate(&request.batch, &batch_limits),
        Author::Kafka(_) => validate_of_kafka(&request.batch, &batch_limits),
    };
    let header = header.map_err(AppendRejection::Batch)?;
    let author = match author {
        Author::Sdk(version) if is_key(header.producer_id) => Author::Keyed(check_keys(member, version)?),
        author => author,
    };
    if member.space.is_low() {
        let message = format!(
            "node {} has {} bytes left on its disk and keeps {} free; make room there, or trim topics",
            member.identity.node,
            member.space.available(),
            member.space.reserve()
        );
        return Err(ApiError::new(ErrorCode::DiskFull, message).into());
    }
    check_followers(member, partition)?;
    let size = request.batch.len();
    let bytes = match claimed {
        Some(claimed) => claimed.split(size),
        None => budget.try_claim(size),
    };
    let bytes = bytes.ok_or_else(|| {
        let message = format!(
            "node {} has too many of its {} bytes for appends in flight; try again",
            member.identity.node, member.config.limits.append_bytes_in_flight
        );
        ApiError::new(ErrorCode::Overloaded, message)
    })?;
    member.space.take(size as u64);
    Ok(Checked { partition, replica, request, header, author, bytes, came: Instant::now(), term: None })
}

/// Whether a client of this version may append batches with idempotency keys.
fn check_keys(member: &Member, version: u16) -> Result<KeyedBatches, ApiError> {
    if version < KEYS_SINCE {
        let message = format!(
            "producer ids from 2^62 on are idempotency keys, which need protocol {KEYS_SINCE}; use a newer client"
        );
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    member.metadata.state().keyed_batches().map_err(|not_yet| {
        // If no node is too old, the level is about to rise.
        let code = if not_yet.older.is_empty() { ErrorCode::NotReady } else { ErrorCode::NotUpgraded };
        ApiError::new(code, not_yet.to_string())
    })
}

/// Refuses batches while the replicas with enough disk space are no majority. A new batch would be in the log before the trim that
/// has to free space.
fn check_followers(member: &Member, id: PartitionId) -> Result<(), ApiError> {
    let low = member.peer_statuses.low_on_disk();
    if low.is_empty() {
        return Ok(());
    }
    let state = member.metadata.state();
    let Some(placed) = state.topic(id.topic).and_then(|topic| topic.partitions.get(id.index as usize)) else {
        return Ok(());
    };
    let low = placed.iter().filter(|placed| low.contains(&placed.node)).count();
    if low == 0 || placed.len() - low > placed.len() / 2 {
        return Ok(());
    }
    let message = format!(
        "the disks of {low} of {} replicas of partition {} are nearly full; make room there, or trim topics",
        placed.len(),
        id.index
    );
    Err(ApiError::new(ErrorCode::DiskFull, message))
}

impl Checked {
    /// The sequence with which the batch's producer goes on in the partition, if that knows it.
    pub fn next_sequence(&self) -> Option<i32> {
        self.replica.next_sequence(self.header.producer_id, self.header.producer_epoch)
    }

    /// The term in which the partition is led here.
    pub fn current_term(&self) -> u64 {
        self.replica.term()
    }

    /// Has the batch refused in any other term than this one.
    pub fn within(self, term: Option<u64>) -> Self {
        Self { term, ..self }
    }

    /// Hands the batch to Raft, which may make it wait. Once this returns, the batch has its place, or was refused.
    pub async fn append(self) -> Result<Admitted, ApiError> {
        let Self { partition, replica, request, header, author, bytes, came, term } = self;
        let ProduceRequest { batch, expected_end_offset, .. } = request;
        let batch_bytes = batch.len() as u64;
        let bytes = Arc::new(bytes);
        let holders = Arc::downgrade(&bytes);
        let kind = match author {
            Author::Sdk(_) => AppendKind::Native { expected_end_offset },
            Author::Keyed(supported) => AppendKind::Keyed { expected_end_offset, supported },
            Author::Kafka(supported) => AppendKind::Kafka { term, supported },
        };
        let append = replica.append(kind, batch, &header, bytes);
        let ticket = {
            let append = pin!(append);
            // Counted before the append is given up: what was worked off by then has given its claim back.
            timeout_at(came + ADMISSION_MAX, append).await.map_err(|_| holders.strong_count() > 0)
        };
        let ticket = ticket.map_err(|had_claim| {
            // Raft may have taken the batch in the last moment. Then it holds the claim, or did.
            if !had_claim || holders.strong_count() > 0 {
                return errors::timeout("the append");
            }
            let message = format!(
                "partition {} takes no more appends now; nothing of it was appended, try again",
                partition.index
            );
            ApiError::new(ErrorCode::Overloaded, message)
        })?;
        // Whoever gives the next batch its place must know by then.
        if let AppendTicket::Known(Err(refused)) = &ticket {
            return Err(errors::of_append(partition, refused));
        }
        Ok(Admitted { partition, ticket, timeout: request.timeout.min(ANSWER_WAIT_MAX), batch_bytes, came })
    }
}

impl Admitted {
    /// Waits until the batch is on stable storage of a majority.
    pub async fn finish(self) -> Result<ProduceResponse, ApiError> {
        match tokio::time::timeout(self.timeout, self.ticket.finish()).await {
            Ok(Ok(appended)) => {
                COUNTERS.count_append(self.batch_bytes, self.came.elapsed());
                Ok(ProduceResponse {
                    base_offset: appended.base_offset,
                    leader_epoch: appended.leader_epoch,
                    duplicate: appended.duplicate,
                })
            }
            Ok(Err(error)) => Err(errors::of_append(self.partition, &error)),
            Err(_) => Err(errors::timeout("the append")),
        }
    }
}
