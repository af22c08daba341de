//! The append path: validation, submission to the partition's Raft group, and the wait for a majority.
//!
//! 1. [`check`] does everything that needs no wait, and returns a [`Checked`] batch.
//! 2. [`Checked::append`] waits for the batch's turn, validates its records and proposes it. Its place in the
//!    partition's order is then fixed, so the caller may submit the next batch.
//! 3. [`Admitted::finish`] waits for the majority.

mod admitted;
mod audit;
mod condition;
pub mod mirrored;
mod read_only;

use std::{pin::pin, sync::Arc, time::Duration};

use quorate_cluster_config::{PartitionId, limits};
use quorate_log_engine::BackgroundBudget;
use quorate_metadata::{KafkaBatches, KeyedBatches};
use quorate_node_cluster::{
    JoinedNode,
    budget::{Claim, ClientBudget, Ticket},
};
use quorate_protocol::{ApiError, ErrorCode, KEYS_SINCE, ProduceRequest, ProducerEpoch, is_key};
use quorate_raft::{AppendKind, AppendTicket, Appended, Enlisted, KeyLock, PartitionReplica, ProposeError};
use quorate_record::{
    BatchHeader, BatchLimits, validate, validate_of_kafka, validate_transactional, with_log_append_time,
};
use tokio::time::{Instant, sleep, timeout, timeout_at};

pub use self::admitted::Admitted;
use self::{admitted::AppendTime, audit::WriteAudit, read_only::ReadOnly};
pub use super::validation::AppendRejection;
use super::validation::{Keys, Records, TopicRules};
use crate::{
    errors,
    limits::MemoryTimeout,
    load::TURN_WAIT_MAX,
    locate::find_to_change,
    session::ClientSession,
    transaction_service::{TransactionService, Writer},
};

/// The limits of a batch in any topic.
const BATCH_LIMITS: BatchLimits =
    BatchLimits { batch_bytes_max: limits::BATCH_BYTES_MAX, record_count_max: limits::RECORDS_PER_BATCH_MAX };

/// The timeout for entering a partition's queue, including the wait for earlier batches.
const ADMISSION_MAX: Duration = Duration::from_secs(1);
/// The timeout for batches that wait for memory.
const CLAIM_MAX: Duration = Duration::from_secs(30);
/// The interval at which they poll for memory.
const CLAIM_INTERVAL: Duration = Duration::from_millis(5);
/// The upper bound on the time that a client can make the node wait for a majority.
const RESPONSE_WAIT_MAX: Duration = Duration::from_secs(60);

/// The kind of producer, which determines the rules that apply to a batch.
#[derive(Clone, Copy, Debug)]
pub enum Author {
    /// A native client with this protocol version.
    Sdk(u16),
    /// A native client that has supplied an idempotency key.
    Keyed(KeyedBatches),
    /// A Kafka client.
    Kafka(KafkaBatches),
}

/// An append of an intact batch, with its claim on the node's memory. Its records are not validated yet.
///
/// Invariant: an error with the code `Overloaded` means that the batch was not appended. Once Raft may have it, the
/// error is a timeout, whose outcome is unknown.
pub struct Checked {
    /// The target partition.
    pub partition: PartitionId,
    replica: Arc<PartitionReplica>,
    request: ProduceRequest,
    header: BatchHeader,
    author: Author,
    rules: TopicRules,
    memory: Claim,
    /// Its place in the node's fair queue.
    place: Ticket,
    turn_deadline: Instant,
    validation_memory: ClientBudget,
    arrived: Instant,
    /// The time at which it left that queue, if it had to wait.
    waited_until: Option<Instant>,
    background: Arc<BackgroundBudget>,
    /// If set, the only term in which the batch may be appended.
    term: Option<u64>,
    transaction: Option<Box<Transaction>>,
    /// Present if the topic is a mirror, as far as this node knows.
    read_only: Option<Box<ReadOnly>>,
    audit: WriteAudit,
}

/// The transaction of a batch, and the way to its coordinator.
struct Transaction {
    joined: Arc<JoinedNode>,
    service: Arc<TransactionService>,
    writer: Writer,
}

/// What a batch holds from its proposal until it is applied or rejected, even if its client has stopped waiting.
struct InFlight {
    _memory: Claim,
    _key_lock: KeyLock,
    _place: Ticket,
}

/// Waits for memory for batches that must not be rejected for lack of it. Returns `None` as soon as `is_led` returns
/// false: this node then leads none of their partitions, so no memory is needed and the client must be notified
/// promptly.
///
/// Polls instead of joining the budget's queue, because all other appends are rejected while that queue is not empty.
///
/// # Errors
/// If the wait times out.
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

/// Returns this node's replica of a partition if it is the leader and can reach a majority.
fn find_leader(joined: &JoinedNode, partition: PartitionId) -> Result<Arc<PartitionReplica>, ApiError> {
    let replica = find_to_change(joined, partition)?;
    check_leads(&replica, partition)?;
    Ok(replica)
}

/// Checks that the replica leads, and can reach a majority.
fn check_leads(replica: &PartitionReplica, partition: PartitionId) -> Result<(), ApiError> {
    let led = replica.check_leader().and_then(|()| match replica.raft().leads_without_quorum() {
        true => Err(ProposeError::NotLeader { leader: None }),
        false => Ok(()),
    });
    led.map_err(|error| errors::of_proposal(partition, &error))
}

/// Returns true if this node leads a partition and can reach a majority of its replicas.
pub fn leads(joined: &JoinedNode, partition: PartitionId) -> bool {
    find_leader(joined, partition).is_ok()
}

/// Validates a batch as a whole and reserves its memory, from `claimed` if given and otherwise from the client's
/// budget. All checks that need no waiting happen here.
pub fn check(
    joined: &Arc<JoinedNode>,
    session: &ClientSession,
    request: ProduceRequest,
    author: Author,
    writer: Option<Writer>,
    claimed: Option<&mut Claim>,
) -> Result<Checked, AppendRejection> {
    let topic = request.topic;
    check_batch(joined, session, request, author, writer, claimed)
        .inspect_err(|rejection| WriteAudit::new(&session.access, topic, || joined.metadata.state()).reject(rejection))
}

fn check_batch(
    joined: &Arc<JoinedNode>,
    session: &ClientSession,
    request: ProduceRequest,
    author: Author,
    transaction: Option<Writer>,
    claimed: Option<&mut Claim>,
) -> Result<Checked, AppendRejection> {
    let partition = PartitionId { topic: request.topic, index: request.partition };
    let replica = find_leader(joined, partition)?;
    let header = match author {
        Author::Sdk(_) | Author::Keyed(_) => validate(&request.batch, &BATCH_LIMITS),
        Author::Kafka(_) if transaction.is_some() => validate_transactional(&request.batch, &BATCH_LIMITS),
        Author::Kafka(_) => validate_of_kafka(&request.batch, &BATCH_LIMITS),
    };
    let header = header.map_err(AppendRejection::Batch)?;
    if transaction.is_some()
        && (header.producer_id < 0 || is_key(header.producer_id) || request.expected_end_offset.is_some())
    {
        let message = "a batch in a transaction must have its producer, and neither an idempotency key nor a condition";
        return Err(ApiError::new(ErrorCode::InvalidRequest, message).into());
    }
    let transaction = transaction.map(|writer| {
        Box::new(Transaction { joined: joined.clone(), service: session.broker.transactions.clone(), writer })
    });
    let author = match author {
        Author::Sdk(version) if is_key(header.producer_id) => Author::Keyed(check_keys(joined, version)?),
        author => author,
    };
    let size = request.batch.len();
    let memory = reserve(joined, session, partition, size, claimed)?;
    let rules = TopicRules::of(&joined.metadata.state(), partition.topic);
    let arrived = Instant::now();
    Ok(Checked {
        partition,
        replica,
        request,
        header,
        author,
        rules,
        memory,
        place: session.queue_append(partition, size),
        validation_memory: session.validation_budget(),
        arrived,
        waited_until: None,
        turn_deadline: arrived + TURN_WAIT_MAX,
        background: joined.replicas.environment().engine.background().clone(),
        term: None,
        transaction,
        read_only: rules.is_mirror.then(|| ReadOnly::new(joined, session, partition.topic)),
        audit: WriteAudit::new(&session.access, partition.topic, || joined.metadata.state()),
    })
}

/// Reserves disk space and memory for batches, the latter from `claimed` if given and otherwise from the client's
/// budget.
fn reserve(
    joined: &JoinedNode,
    session: &ClientSession,
    partition: PartitionId,
    size: usize,
    claimed: Option<&mut Claim>,
) -> Result<Claim, ApiError> {
    if joined.space.is_low() {
        let message = format!(
            "node {} has {} bytes left on its disk and reserves {}; free disk space on it, or trim topics",
            joined.identity.node,
            joined.space.available(),
            joined.space.reserve()
        );
        return Err(ApiError::new(ErrorCode::DiskFull, message));
    }
    check_followers(joined, partition)?;
    let memory = match claimed {
        Some(claimed) => claimed.split(size),
        None => session.append_budget().try_claim(size),
    };
    let memory = memory.ok_or_else(|| {
        let message = format!(
            "node {} has too many appends in flight for its limit of {} bytes; try again",
            joined.identity.node, joined.config.limits.append_bytes_in_flight
        );
        ApiError::new(ErrorCode::Overloaded, message)
    })?;
    joined.space.take(size as u64);
    Ok(memory)
}

/// Checks that a client with this protocol version may append batches with idempotency keys.
fn check_keys(joined: &JoinedNode, version: u16) -> Result<KeyedBatches, ApiError> {
    if version < KEYS_SINCE {
        let message = format!(
            "producer ids of 2^62 and above are idempotency keys, which require protocol {KEYS_SINCE}; use a newer \
             client"
        );
        return Err(ApiError::new(ErrorCode::InvalidRequest, message));
    }
    joined.metadata.state().keyed_batches().map_err(|not_yet| errors::below_level(&not_yet))
}

/// Rejects batches unless a majority of the replicas has enough disk space. A new batch would precede, in the log, the
/// trim that has to free space.
fn check_followers(joined: &JoinedNode, id: PartitionId) -> Result<(), ApiError> {
    let low = joined.peer_statuses.low_on_disk();
    if low.is_empty() {
        return Ok(());
    }
    let state = joined.metadata.state();
    let Some(placed) = state.topic(id.topic).and_then(|topic| topic.partitions.get(id.index as usize)) else {
        return Ok(());
    };
    let low = placed.iter().filter(|placed| low.contains(&placed.node)).count();
    if low == 0 || placed.len() - low > placed.len() / 2 {
        return Ok(());
    }
    let message = format!(
        "the disks of {low} of {} replicas of partition {} are nearly full; free disk space on them, or trim topics",
        placed.len(),
        id.index
    );
    Err(ApiError::new(ErrorCode::DiskFull, message))
}

impl Checked {
    /// Returns the next sequence that the partition expects from the batch's producer, if it knows the producer.
    pub fn next_sequence(&self) -> Option<i32> {
        self.replica.next_sequence(self.header.producer_id, self.header.producer_epoch)
    }

    /// Returns true, once, if the batch could overtake one that its producer has sent to a previous leader.
    pub fn may_overtake(&self) -> bool {
        self.replica.may_overtake(&self.header)
    }

    /// Returns the current term of this node's replica.
    pub fn current_term(&self) -> u64 {
        self.replica.term()
    }

    /// Returns the first offset that the partition retains.
    pub fn log_start_offset(&self) -> u64 {
        self.replica.log_start_offset()
    }

    /// Restricts the append to `term`, if given. In any other term, the batch is rejected.
    pub fn within(self, term: Option<u64>) -> Self {
        Self { term, ..self }
    }

    /// Returns true if the batch has to wait for its turn, because the node has enough appends in progress.
    pub fn is_waiting(&self) -> bool {
        !self.place.is_admitted()
    }

    /// Shortens the wait for its turn, because the client gives up at this time.
    pub fn give_up_at(&mut self, deadline: Instant) {
        self.turn_deadline = self.turn_deadline.min(deadline);
    }

    /// Waits for the batch's turn, or for the timeout after which [`append`](Self::append) rejects it.
    pub async fn wait_for_turn(&mut self) {
        if self.is_waiting() {
            drop(timeout_at(self.turn_deadline, self.place.admitted()).await);
            self.waited_until = Some(Instant::now());
        }
    }

    /// Returns the time at which its turn began.
    fn began(&self) -> Instant {
        self.waited_until.unwrap_or(self.arrived)
    }

    /// Waits for the batch's turn, and repeats the check that this wait may have outdated.
    async fn take_turn(&mut self) -> Result<(), ApiError> {
        self.wait_for_turn().await;
        if self.is_waiting() {
            return Err(overloaded(self.partition));
        }
        self.waited_until.map_or(Ok(()), |_| check_leads(&self.replica, self.partition))
    }

    /// Validates the records and submits the batch to Raft, which may apply backpressure. When this returns, the batch
    /// is either ordered or rejected.
    pub async fn append(mut self) -> Result<Admitted, AppendRejection> {
        let mut audit = self.audit.begin();
        self.admit(&mut audit).await.inspect_err(|rejection| audit.reject(rejection))
    }

    async fn admit(mut self, audit: &mut WriteAudit) -> Result<Admitted, AppendRejection> {
        self.take_turn().await?;
        let mut until = self.began() + ADMISSION_MAX;
        let batch_bytes = self.request.batch.len() as u64;
        let validated = self.validate(&mut until).await;
        let mut kind = self.kind();
        if let Some(transaction) = &self.transaction {
            // Boxed, to keep the future of all other appends small.
            let enlisted = Box::pin(self.enlist(transaction)).await?;
            kind = AppendKind::Transactional { enlisted, is_from_kafka: matches!(self.author, Author::Kafka(_)) };
            until = Instant::now() + ADMISSION_MAX;
        }
        let key_lock = match validated {
            Ok(keys) => Ok(timeout_at(until, self.replica.lock_keys(keys.hashes))
                .await
                .map_err(|_| overloaded(self.partition))?),
            Err(rejection) => Err(rejection),
        };
        let time_ms = self.replica.now_ms();
        let append_time = self.rules.has_append_times.then(|| AppendTime {
            time_ms,
            replica: self.replica.clone(),
            memory: self.validation_memory.clone(),
        });
        let partition = self.partition;
        let arrived = self.arrived;
        let timeout = self.request.timeout.min(RESPONSE_WAIT_MAX);
        let background = self.background.clone();
        let ticket = match key_lock {
            Ok(key_lock) => self.submit(kind, key_lock, time_ms, until).await?,
            // Options, clocks and builds change, so an earlier attempt may have passed the same checks.
            Err(rejection) => AppendTicket::Known(Ok(self.earlier_attempt(kind).await?.ok_or(rejection)?)),
        };
        Ok(Admitted { partition, ticket, timeout, batch_bytes, arrived, background, append_time, audit: audit.begin() })
    }

    /// Finds the batch's transaction. Only its first batch in this partition has to ask the coordinator.
    async fn enlist(&self, transaction: &Transaction) -> Result<Enlisted, AppendRejection> {
        let Transaction { joined, service, writer } = transaction;
        let producer = ProducerEpoch { id: self.header.producer_id, epoch: self.header.producer_epoch };
        let ask = || async move {
            let enlistment = service.enlist(joined, writer, producer, self.partition).await?;
            enlistment.map(|enlistment| enlistment.number).map_err(AppendRejection::Transaction)
        };
        match self.replica.enlist(&writer.id, producer.id, producer.epoch, ask).await? {
            Some(enlisted) if self.term.is_none_or(|term| term == enlisted.term()) => Ok(enlisted),
            _ => Err(ApiError::new(
                ErrorCode::Overloaded,
                "the transaction or the leader has changed meanwhile; try again",
            )
            .into()),
        }
    }

    fn kind(&self) -> AppendKind {
        let expected_end_offset = self.request.expected_end_offset;
        match self.author {
            Author::Sdk(_) => AppendKind::Native { expected_end_offset },
            Author::Keyed(supported) => AppendKind::Keyed { expected_end_offset, supported },
            Author::Kafka(supported) => AppendKind::Kafka { term: self.term, supported },
        }
    }

    /// Checks the batch against the limits of readers and the options of the topic. Restarts the admission timeout
    /// after a wait for decompression.
    async fn validate(&self, admit_until: &mut Instant) -> Result<Keys, AppendRejection> {
        if let Some(read_only) = &self.read_only {
            Box::pin(read_only.check_promoted()).await?;
            *admit_until = Instant::now() + ADMISSION_MAX;
        }
        let batch = self.request.batch.clone();
        self.rules.check_size(batch.len())?;
        let placement = self.rules.indexed_partitions.map(|partitions| (self.partition.index, partitions));
        let records = Records { batch, header: self.header, requires_keys: self.rules.requires_keys, placement };
        let (timestamps, keys) = match records.check_at_once() {
            Some(checked) => checked?,
            None => {
                let until = self.began() + CLAIM_MAX;
                let checked = records.check_on_thread(&self.validation_memory, until).await;
                *admit_until = Instant::now() + ADMISSION_MAX;
                checked?
            }
        };
        timestamps.map_or(Ok(()), |timestamps| self.rules.check_timestamps(&timestamps, self.replica.now_ms()))?;
        Ok(keys)
    }

    async fn earlier_attempt(&self, kind: AppendKind) -> Result<Option<Appended>, ApiError> {
        let found = timeout(ADMISSION_MAX, self.replica.earlier_attempt(kind, &self.header)).await;
        found.map_err(|_| errors::timeout("the append"))?.map_err(|error| errors::of_proposal(self.partition, &error))
    }

    /// Proposes the batch, or gives up at `until`.
    async fn submit(
        self,
        kind: AppendKind,
        key_lock: KeyLock,
        time_ms: i64,
        until: Instant,
    ) -> Result<AppendTicket, ApiError> {
        let Self {
            partition, replica, request: ProduceRequest { mut batch, .. }, header, rules, memory, place, ..
        } = self;
        if rules.has_append_times {
            batch = with_log_append_time(&batch, time_ms);
        }
        let in_flight = Arc::new(InFlight { _memory: memory, _key_lock: key_lock, _place: place });
        let holders = Arc::downgrade(&in_flight);
        let is_held = || holders.strong_count() > 0;
        let proposed = {
            let append = pin!(replica.append_at(time_ms, kind, batch, &header, in_flight));
            timeout_at(until, append).await.map_err(|_| is_held())
        };
        // The append is canceled now. If that has released the claim, the batch never reached Raft. Otherwise Raft has
        // accepted it at the last moment: it still holds the claim, or has already released it.
        let ticket = proposed.map_err(|was_held| match was_held && !is_held() {
            true => overloaded(partition),
            false => errors::timeout("the append"),
        })?;
        // The caller must learn of a rejection before it submits the next batch.
        if let AppendTicket::Known(Err(error)) = &ticket {
            return Err(errors::of_append(partition, error));
        }
        Ok(ticket)
    }
}

fn overloaded(partition: PartitionId) -> ApiError {
    let message = format!("partition {} is overloaded; the batch was not appended, try again", partition.index);
    ApiError::new(ErrorCode::Overloaded, message)
}
