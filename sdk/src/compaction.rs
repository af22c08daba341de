//! Tombstones, requested compaction passes, and the state of compaction.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use quorate_cluster_config::{NodeId, PartitionIndex, TopicId, TopicName};
use quorate_protocol::{
    ApiError, COMPACTION_SINCE, CompactionInfo, CompactionRequest, CompactionTicket, ErasureInfo, ErasureRequest,
    ErrorCode, TopicInfo,
};
use quorate_record::Record;
use tarpc::client::RpcError;
use tokio::time::{sleep, timeout_at};

use crate::{
    backoff::Backoff,
    client::Client,
    connection::NodeApi,
    consumer::OFFSETS_IN_FLIGHT_MAX,
    error::Error,
    place::Place,
    time::{bounded, unix_time_ms},
};

/// Returns a record that deletes `key` from a compacted topic. It has no value, and the current time.
pub fn tombstone(key: impl Into<Bytes>) -> Record {
    Record { key: Some(key.into()), timestamp_ms: unix_time_ms(), ..Record::default() }
}

impl Client {
    /// Requests a compaction pass over all records in every partition of a compacted topic, except those younger than
    /// `min.compaction.lag.ms`. Returns once the requests are durable. The passes run later, also after a change of
    /// leader, and whether or not the job is kept.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownTopic`], or with [`ErrorCode::InvalidRequest`] if the topic is not
    /// compacted; [`Error::TimedOut`] if a partition has no leader before the timeout. Other partitions may have
    /// received the request, and it is safe to retry.
    pub async fn compact(&self, topic: &TopicName) -> Result<CompactionJob, Error> {
        let info = self.topic(topic).await?;
        let tickets = stream::iter(0..info.config.partitions).map(|partition| async move {
            let call = self.call(format!("compact partition {partition} of topic {topic}"));
            let request = CompactionRequest { topic: info.id, partition };
            let ask = |api: NodeApi, context| async move { if_supported(&api, api.compact(context, request)).await };
            Ok::<_, Error>((partition, self.router().change_at_leader(info.id, partition, call, ask).await?))
        });
        let tickets = tickets.buffered(OFFSETS_IN_FLIGHT_MAX).try_collect().await?;
        Ok(CompactionJob { client: self.clone(), topic: info.id, name: info.name, tickets, finished: Mutex::default() })
    }

    /// Returns the state of compaction in each partition of a topic, in order, or the reason why its leader does not
    /// report it.
    ///
    /// # Errors
    /// Same as [`topic`](Self::topic).
    pub async fn compaction(
        &self,
        topic: &TopicName,
    ) -> Result<Vec<(PartitionIndex, Result<CompactionInfo, Error>)>, Error> {
        let info = &self.topic(topic).await?;
        let states = stream::iter(0..info.config.partitions)
            .map(|partition| async move { (partition, self.partition_compaction(info, partition).await) });
        Ok(states.buffered(OFFSETS_IN_FLIGHT_MAX).collect().await)
    }

    /// Returns the state of compaction in one partition.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if the partition has no leader before the timeout; [`Error::Refused`] with
    /// [`ErrorCode::NotUpgraded`] if its leader does not support compaction.
    pub async fn partition_compaction(
        &self,
        topic: &TopicInfo,
        partition: PartitionIndex,
    ) -> Result<CompactionInfo, Error> {
        let call = self.call(format!("read the compaction state of partition {partition} of topic {}", topic.name));
        let request = CompactionRequest { topic: topic.id, partition };
        let ask =
            |api: NodeApi, context| async move { if_supported(&api, api.compaction_info(context, request)).await };
        self.router().call_leader(topic.id, partition, call, ask).await
    }
}

/// Sends `request` unless the node's build does not know it.
async fn if_supported<T>(
    api: &NodeApi,
    request: impl Future<Output = Result<Result<T, ApiError>, RpcError>>,
) -> Result<Result<T, ApiError>, RpcError> {
    if api.version < COMPACTION_SINCE {
        let message = "the leader runs an older build that does not support compaction; upgrade it";
        return Ok(Err(ApiError::new(ErrorCode::NotUpgraded, message)));
    }
    request.await
}

/// The passes that [`Client::compact`] has requested. A partition is finished when its pass is complete and the removed
/// records are in no file of any node.
#[derive(Debug)]
pub struct CompactionJob {
    client: Client,
    topic: TopicId,
    name: TopicName,
    tickets: Vec<(PartitionIndex, CompactionTicket)>,
    finished: Mutex<BTreeMap<PartitionIndex, ErasureInfo>>,
}

impl CompactionJob {
    /// Returns the receipt of each partition, in order.
    #[must_use]
    pub fn tickets(&self) -> &[(PartitionIndex, CompactionTicket)] {
        &self.tickets
    }

    /// Returns the progress of each partition, in order. Finished partitions are not asked again.
    ///
    /// # Errors
    /// [`Error::TimedOut`] if a partition has no leader before the timeout; [`Error::Refused`] if the topic was
    /// deleted.
    pub async fn status(&self) -> Result<Vec<(PartitionIndex, ErasureInfo)>, Error> {
        let states = stream::iter(self.tickets.clone()).map(|(partition, ticket)| async move {
            if let Some(info) = self.finished.lock().get(&partition) {
                return Ok((partition, info.clone()));
            }
            let call =
                self.client.call(format!("check the compaction of partition {partition} of topic {}", self.name));
            let request = ErasureRequest { topic: self.topic, partition, ticket };
            let ask = |api: NodeApi, context| async move { if_supported(&api, api.erasure(context, request)).await };
            let info = self.client.router().call_leader(self.topic, partition, call, ask).await?;
            if is_finished(&info) {
                self.finished.lock().insert(partition, info.clone());
            }
            Ok((partition, info))
        });
        states.buffered(OFFSETS_IN_FLIGHT_MAX).try_collect().await
    }

    /// Waits until all partitions are finished. If the topic has a `min.compaction.lag.ms`, check
    /// [`ErasureInfo::young_from`] in the [status](Self::status) afterward.
    ///
    /// # Errors
    /// [`Error::TimedOut`] with the reason for the delay, such as a node that is down; the passes continue.
    /// [`Error::Refused`] if the topic was deleted, or has a batch that compaction cannot rewrite.
    pub async fn wait(&self, timeout: Duration) -> Result<(), Error> {
        let mut backoff = Backoff::default();
        let deadline = Instant::now() + bounded(timeout);
        let mut reason = "the leaders have not responded yet".to_owned();
        let poll = async {
            loop {
                match self.status().await.map(|status| delay(&status)) {
                    Ok(None) => return Ok(()),
                    Ok(Some(delay)) => reason = delay,
                    Err(error) if error.is_retryable() => reason = error.to_string(),
                    Err(error) => return Err(error),
                }
                sleep(backoff.next()).await;
            }
        };
        let polled = timeout_at(deadline.into(), poll).await;
        polled.unwrap_or_else(|_| {
            let action = format!("finish compacting topic {}", self.name);
            let place = Place::of_topic(&self.name);
            Err(Error::TimedOut { action, place, waited: timeout, reason, code: None, outcome_unknown: false })
        })
    }
}

fn is_finished(info: &ErasureInfo) -> bool {
    info.is_compacted && info.pending.is_empty()
}

/// Describes what a job waits for, or returns `None` if it is finished.
fn delay(status: &[(PartitionIndex, ErasureInfo)]) -> Option<String> {
    let (partition, info) = status.iter().filter(|(_, info)| !is_finished(info)).min_by_key(|(_, info)| {
        // The causes that need an operator come first.
        (info.compaction.failure.is_none(), info.unreachable.is_empty())
    })?;
    let list = |nodes: &[NodeId]| nodes.iter().map(|node| format!("node {node}")).collect::<Vec<_>>().join(", ");
    Some(match &info.compaction.failure {
        Some(failure) => format!("the pass in partition {partition} failed and will be retried: {failure}"),
        None if !info.unreachable.is_empty() => format!(
            "removed records of partition {partition} may remain on nodes that do not respond: {}",
            list(&info.unreachable)
        ),
        None if !info.is_compacted => format!("the pass in partition {partition} is not complete"),
        None => format!("removed records of partition {partition} may remain on {}", list(&info.pending)),
    })
}
