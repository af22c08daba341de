//! The views of transactions, and the lookups of the offsets at which they hold readers back.

use std::{
    collections::{BTreeMap, HashMap},
    future::ready,
    time::Duration,
};

use futures::{StreamExt, TryStreamExt, stream};
use quorate::{
    Client, Error, Isolation, OffsetQuery, OpenTransaction, OutlookInfo, PartitionId, PartitionIndex, PartitionInfo,
    TimeKind, TopicId, TopicInfo, TopicName, TransactionInfo,
};
use serde::Serialize;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::milliseconds;

/// The maximum number of partitions that are queried concurrently.
const PARTITIONS_ASKED_MAX: usize = 64;
const AT_RISK_TIMEOUT: Duration = Duration::from_secs(3);

/// A transactional id and its latest transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub struct TransactionView {
    /// The transactional id.
    pub id: String,
    /// `empty`, `open`, `committing`, `aborting`, `committed` or `aborted`.
    pub state: String,
    /// The producer id.
    pub producer_id: i64,
    /// The epoch of the producer.
    pub producer_epoch: i16,
    /// The time after which an open transaction is aborted.
    pub timeout_ms: u64,
    /// The time at which an unfinished transaction began, in milliseconds since the Unix epoch.
    pub started_at_ms: Option<i64>,
    /// The time since then, by the local clock.
    pub age_ms: Option<u64>,
    /// The number of partitions in an unfinished transaction. The offsets of a consumer group count as one.
    pub participant_count: u32,
}

/// A partition that takes part in a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ParticipantView {
    /// The topic name, or `null` if the topic was deleted or the user has no permission on it.
    pub topic: Option<String>,
    /// The topic ID.
    pub topic_id: u64,
    /// The partition.
    pub partition: u32,
    /// The offset of the transaction's first record, which readers of committed records do not pass. It is `null` if
    /// the transaction holds nothing back there, or if that is unknown.
    pub holds_back_from: Option<u64>,
}

/// A transaction that holds back the readers of a partition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, utoipa::ToSchema)]
pub struct OpenTransactionView {
    /// The partition.
    pub partition: u32,
    /// The offset at which readers of committed records stop: the lowest `first_offset` in the partition.
    pub last_stable_offset: u64,
    /// The offset of the transaction's first record.
    pub first_offset: u64,
    /// The transactional id, or `null` if its coordinator does not respond or the user has no permission on it.
    pub id: Option<String>,
    /// The producer id.
    pub producer_id: i64,
    /// The time at which that record arrived, in milliseconds since the Unix epoch.
    pub started_at_ms: i64,
}

impl std::fmt::Display for OpenTransactionView {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let id =
            self.id.as_ref().map(|id| format!(" ({})", quorate_cluster_config::visible(id, ""))).unwrap_or_default();
        write!(formatter, "the transaction of producer {}{id} from offset {}", self.producer_id, self.first_offset)
    }
}

impl TransactionView {
    /// Creates the view of a transactional id.
    #[must_use]
    pub fn new(info: &TransactionInfo, now_ms: i64) -> Self {
        Self {
            id: info.id.as_str().to_owned(),
            state: info.state.to_string(),
            producer_id: info.producer.id,
            producer_epoch: info.producer.epoch,
            timeout_ms: milliseconds(info.timeout),
            started_at_ms: info.started_at_ms,
            age_ms: info.started_at_ms.map(|ms| now_ms.saturating_sub(ms).max(0).unsigned_abs()),
            participant_count: info.participant_count,
        }
    }
}

/// Like [`Client::offset_by`], but for readers of committed records a partition ends at its last stable offset.
///
/// # Errors
/// Same as [`Client::offset_by`].
pub async fn readable_offset(
    client: &Client,
    topic: &TopicInfo,
    partition: PartitionIndex,
    (query, by): (OffsetQuery, TimeKind),
    isolation: Isolation,
) -> Result<u64, Error> {
    let found = || client.offset_by(&topic.name, partition, query, by);
    let end = || client.end_offset(PartitionId { topic: topic.id, index: partition }, isolation);
    match query {
        OffsetQuery::First => found().await,
        OffsetQuery::Last => end().await,
        OffsetQuery::AtTime { .. } => Ok(found().await?.min(end().await?)),
    }
}

/// Returns false if no producer has ever used transactions in the cluster.
pub(crate) async fn may_have_transactions(client: &Client) -> bool {
    client.topic(&TopicName::transactions()).await.map_or_else(|error| error.is_retryable(), |_| true)
}

/// Returns the open transactions in some partitions of a topic. Partitions that do not respond in time are left out.
pub async fn open_transactions(
    client: &Client,
    topic: &TopicInfo,
    partitions: &[PartitionInfo],
    timeout: Duration,
) -> Vec<OpenTransactionView> {
    let deadline = Instant::now() + timeout;
    if timeout_at(deadline, may_have_transactions(client)).await != Ok(true) {
        return Vec::new();
    }
    let led = partitions.iter().filter(|partition| partition.leader.is_some());
    let ids =
        led.map(|partition| (PartitionId { topic: topic.id, index: partition.index }, topic.name.clone())).collect();
    let open = open_in(client, ids, deadline).await.into_values().flatten().collect();
    with_ids(open, client.unfinished_transactions(), timeout).await
}

/// Returns the transactions that a recovery from the first survivors may abort, or `None` if one of those does not list
/// them in time.
pub async fn transactions_at_risk(
    client: &Client,
    topic: &TopicName,
    outlooks: &[OutlookInfo],
) -> Option<Vec<OpenTransactionView>> {
    let lost = outlooks.iter().filter(|outlook| !outlook.has_majority);
    let survivors: Vec<_> =
        lost.filter_map(|outlook| Some((outlook.partition, outlook.survivors.first()?.node))).collect();
    let list = async {
        if survivors.is_empty() || !may_have_transactions(client).await {
            return Ok(Vec::new());
        }
        let topic = client.topic(topic).await?.id;
        let asked = stream::iter(survivors).map(|(index, node)| async move {
            let open = client.replica_transactions(PartitionId { topic, index }, node).await?;
            Ok::<_, Error>(views(index, open.first().map_or(0, |oldest| oldest.first_offset), &open))
        });
        asked.buffered(PARTITIONS_ASKED_MAX).try_concat().await
    };
    let open = timeout_at(Instant::now() + AT_RISK_TIMEOUT, list).await.ok()?.ok()?;
    Some(with_ids(open, client.transactions(), AT_RISK_TIMEOUT).await)
}

fn views(partition: u32, last_stable_offset: u64, open: &[OpenTransaction]) -> Vec<OpenTransactionView> {
    let view = |&OpenTransaction { producer, first_offset, started_at_ms }| OpenTransactionView {
        partition,
        last_stable_offset,
        first_offset,
        id: None,
        producer_id: producer.id,
        started_at_ms,
    };
    open.iter().map(view).collect()
}

/// Adds the transactional ids, if the coordinators list them in time.
async fn with_ids(
    mut open: Vec<OpenTransactionView>,
    list: impl Future<Output = Result<Vec<TransactionInfo>, Error>>,
    timeout: Duration,
) -> Vec<OpenTransactionView> {
    if !open.is_empty()
        && let Ok(Ok(listed)) = timeout_at(Instant::now() + timeout, list).await
    {
        let ids: HashMap<_, _> = listed.iter().map(|info| (info.producer.id, info.id.as_str())).collect();
        open.iter_mut().for_each(|view| view.id = ids.get(&view.producer_id).map(|id| (*id).to_owned()));
    }
    open
}

/// Returns the participants of a transaction. Their leaders have until `deadline` to respond.
pub async fn participants(
    client: &Client,
    info: &TransactionInfo,
    names: &BTreeMap<TopicId, TopicName>,
    deadline: Instant,
) -> Vec<ParticipantView> {
    let with_records = |id: &PartitionId| Some((*id, names.get(&id.topic).filter(|name| !name.is_system())?.clone()));
    let open = open_in(client, info.participants.iter().filter_map(with_records).collect(), deadline).await;
    let view = |id: &PartitionId| {
        let own = open.get(id).into_iter().flatten().find(|open| open.producer_id == info.producer.id);
        ParticipantView {
            topic: names.get(&id.topic).map(ToString::to_string),
            topic_id: id.topic.0,
            partition: id.index,
            holds_back_from: own.map(|open| open.first_offset),
        }
    };
    let mut views: Vec<_> = info.participants.iter().map(view).collect();
    views.sort_by(|left, right| (&left.topic, left.partition).cmp(&(&right.topic, right.partition)));
    views
}

async fn open_in(
    client: &Client,
    partitions: Vec<(PartitionId, TopicName)>,
    deadline: Instant,
) -> BTreeMap<PartitionId, Vec<OpenTransactionView>> {
    let asked = stream::iter(partitions).map(|(id, name)| async move {
        let found = client.partition_transactions(&name, id.index).await.ok()?;
        Some((id, views(id.index, found.last_stable_offset, &found.open)))
    });
    asked.buffer_unordered(PARTITIONS_ASKED_MAX).take_until(sleep_until(deadline)).filter_map(ready).collect().await
}
