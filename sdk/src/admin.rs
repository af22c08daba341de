//! Admin operations on the cluster and its topics.

mod addresses;

use std::time::{Duration, Instant};

use quorate_cluster_config::{Address, NodeId, PartitionId, PartitionIndex, ProducerId, TopicName};
use quorate_protocol::{
    AddNodeRequest, ApiError, ClusterInfo, Condition, DeleteTopicRequest, Departure, DrainRequest, ErrorCode,
    OffsetQuery, OffsetsRequest, OutlookInfo, RecoverRequest, RemoveNodeRequest, SurvivorInfo, TasksResponse as Tasks,
    TopicInfo, TopicSelector, TopicsPage, TopicsPageRequest, TopicsRequest, TopicsResponse, TrimRequest,
};
use tarpc::{client::RpcError, context::Context};

use crate::{client::Client, connection::NodeApi, error::Error, place::Place, routing::Call};

/// The first version of the client protocol with the `conditions` call.
const CONDITIONS_SINCE: u16 = 8;
/// The first version of the client protocol that lists topics in pages.
const PAGES_SINCE: u16 = 8;

impl Client {
    /// Returns the cluster's nodes and health, as seen by the responding node.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn cluster_info(&self) -> Result<ClusterInfo, Error> {
        let call = self.call("describe the cluster");
        let info = self.router().call_any(call, |api, context| async move { api.cluster_info(context).await }).await?;
        self.router().topology_mut().merge_cluster(&info);
        Ok(info)
    }

    /// Returns the problems and notices that live nodes report about themselves, as far as the responding node has
    /// received them. Nodes that run older builds report none.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn conditions(&self) -> Result<Vec<Condition>, Error> {
        let call = self.call("list the node conditions");
        let ask = |api: NodeApi, context| async move {
            if api.version < CONDITIONS_SINCE { Ok(Ok(Vec::new())) } else { api.conditions(context).await }
        };
        self.router().call_any(call, ask).await
    }

    /// Lists all topics, sorted by name, with their partitions and leaders. A large cluster returns them in several
    /// pages, so the list may not be a consistent snapshot.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time; [`Error::Refused`] with
    /// [`ErrorCode::TooLarge`] if a node that runs an older build cannot fit all topics into one response.
    pub async fn topics(&self) -> Result<Vec<TopicInfo>, Error> {
        let mut topics = Vec::new();
        let mut after = None;
        let deadline = Instant::now() + self.timeout();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let (page, next) = self.topics_page(after, left).await?;
            topics.extend(page);
            match next {
                Some(next) => after = Some(next),
                None => return Ok(topics),
            }
        }
    }

    /// Returns one page of topics, sorted by name, starting with the first name after `after`. If there may be more
    /// topics, also returns the name to pass as `after` for the next page.
    ///
    /// # Errors
    /// Same as [`topics`](Self::topics).
    pub async fn topics_after(&self, after: Option<TopicName>) -> Result<(Vec<TopicInfo>, Option<TopicName>), Error> {
        self.topics_page(after, self.timeout()).await
    }

    async fn topics_page(
        &self,
        after: Option<TopicName>,
        timeout: Duration,
    ) -> Result<(Vec<TopicInfo>, Option<TopicName>), Error> {
        let mut call = self.call("list the topics");
        call.timeout = timeout;
        let min_metadata_index = self.router().topology().metadata_index();
        let page = self.router().call_any(call, |api, context| {
            let request = TopicsPageRequest { after: after.clone(), min_metadata_index };
            async move { page(&api, context, request).await }
        });
        let TopicsPage { found, next } = page.await?;
        self.router().topology_mut().merge_topics(&found);
        Ok((found.topics, next))
    }

    /// Returns a topic with its partitions and leaders.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownTopic`] if the topic does not exist.
    pub async fn topic(&self, name: &TopicName) -> Result<TopicInfo, Error> {
        let call = self.call(format!("look up topic {name}")).about(Place::of_topic(name));
        self.one_topic(call, TopicSelector::Name(name.clone())).await
    }

    /// Drains a node for maintenance so that it leads no partitions, or undrains it. Returns once the change is
    /// committed. Within seconds, the node transfers its leaderships to replicas that are caught up; its own replicas
    /// stay in place. The setting persists across restarts.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownNode`]; [`Error::Unreachable`] or [`Error::TimedOut`] if no node
    /// responds in time. In that case the change may still have been committed, and it is safe to retry.
    pub async fn drain_node(&self, node: NodeId, drained: bool) -> Result<(), Error> {
        let action = if drained { "drain" } else { "undrain" };
        let call = self.call(format!("{action} node {node}"));
        let request = DrainRequest { node, drained };
        self.change(call, |api, context| async move { api.drain(context, request).await }).await
    }

    /// Adds the standby node (`quorate-node --standby`) at this peer address to the cluster and returns its id. Its
    /// share of replicas and leaderships is reassigned to it in the background; see [`tasks`](Self::tasks). If the node
    /// is already in the cluster, only returns its id.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::NodeUnreachable`] if the new node does not respond, or with
    /// [`ErrorCode::InvalidRequest`] if it belongs to another cluster, is not in standby, or uses a different protocol
    /// version; [`Error::Unreachable`] or [`Error::TimedOut`] if no node of the cluster responds in time. In that case
    /// the node may still have been added, and it is safe to retry.
    pub async fn add_node(&self, peer_address: &Address) -> Result<NodeId, Error> {
        let call = self.call(format!("add the node at {peer_address}"));
        let request = AddNodeRequest { peer_address: peer_address.clone() };
        let added = self.router().call_any_tracked(call, |api, context| {
            let request = request.clone();
            async move { api.add_node(context, request).await }
        });
        added.await.map_err(|(error, _)| error)
    }

    /// Removes a node from the cluster. The node transfers its leaderships, its replicas are reassigned to other nodes,
    /// and it is then unregistered; see [`tasks`](Self::tasks). Returns once the change is committed. The node id is
    /// never reused. `None` cancels a removal in progress.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownNode`], [`ErrorCode::NodeRemoved`], [`ErrorCode::NotEnoughNodes`] if
    /// the remaining nodes could not hold all replicas, or [`ErrorCode::InvalidRequest`] if a node that is to keep
    /// serving until it leaves does not respond, or a node declared dead does respond; [`Error::Unreachable`] or
    /// [`Error::TimedOut`] if no node responds in time. In that case the change may still have been committed, and it
    /// is safe to retry.
    pub async fn remove_node(&self, node: NodeId, departure: Option<Departure>) -> Result<(), Error> {
        let action = if departure.is_some() { "remove" } else { "keep" };
        let call = self.call(format!("{action} node {node}"));
        let request = RemoveNodeRequest { node, departure };
        self.change(call, |api, context| async move { api.remove_node(context, request).await }).await
    }

    /// Reassigns replicas until the load is even across nodes and each partition spans as many racks as possible.
    /// Returns once the change is committed; see [`tasks`](Self::tasks). Rebalancing pauses while any node is
    /// unresponsive.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time. In that case the change may still
    /// have been committed.
    pub async fn rebalance(&self) -> Result<(), Error> {
        let call = self.call("rebalance the cluster");
        self.change(call, |api, context| async move { api.rebalance(context).await }).await
    }

    /// Stops rebalancing and rolls back its reassignments, except those whose new replica is already a voter. Returns
    /// the number of reassignments that will be rolled back. Reassignments away from nodes that are being removed
    /// continue.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time. In that case some reassignments may
    /// still be rolled back.
    pub async fn cancel_moves(&self) -> Result<u32, Error> {
        let call = self.call("cancel the reassignments");
        let asked = self.router().call_any_tracked(call, |api, context| async move { api.cancel_moves(context).await });
        asked.await.map_err(|(error, _)| error)
    }

    /// Returns the cluster's background tasks, as seen by the responding node: replica reassignments and node removals.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in time.
    pub async fn tasks(&self) -> Result<Tasks, Error> {
        let call = self.call("list the background tasks");
        let index = self.router().topology().metadata_index();
        self.router().call_any(call, |api, context| async move { api.tasks(context, index).await }).await
    }

    /// Previews an unsafe recovery: returns what would remain of each partition of a topic without its missing
    /// replicas. Use this when a majority of a partition's replicas is permanently lost.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownTopic`], or with [`ErrorCode::Unavailable`] if a live node does not
    /// report its replicas.
    pub async fn outlook(&self, name: &TopicName) -> Result<Vec<OutlookInfo>, Error> {
        let topic = self.topic(name).await?.id;
        let call = self.call(format!("inspect the replicas of topic {name}")).about(Place::of_topic(name));
        self.router().call_any(call, |api, context| async move { api.outlook(context, topic).await }).await
    }

    /// Performs an unsafe recovery of a partition from a single replica: the one that [`outlook`](Self::outlook) lists
    /// first. *This loses data*: records that only the missing replicas had are lost, even if they were acknowledged.
    /// Returns once the change is committed.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::InvalidRequest`] if a majority of the replicas is available, or if another
    /// replica has become the better candidate; [`Error::Unreachable`] or [`Error::TimedOut`] if no node responds in
    /// time. In that case the change may still have been committed.
    pub async fn recover_partition(
        &self,
        name: &TopicName,
        partition: PartitionIndex,
        survivor: &SurvivorInfo,
    ) -> Result<(), Error> {
        let topic = self.topic(name).await?.id;
        let SurvivorInfo { replica, log_end_offset, .. } = *survivor;
        let request = RecoverRequest { topic, partition, survivor: replica, log_end_offset };
        let place = Place::of_partition(Some(name), partition);
        let call = self.call(format!("recover {place}")).about(place);
        self.change(call, |api, context| async move { api.recover_partition(context, request).await }).await
    }

    /// Applies an idempotent change. Later requests carry its metadata index, so their responses reflect it.
    pub(crate) async fn change<F>(&self, call: Call, change: impl Fn(NodeApi, Context) -> F) -> Result<(), Error>
    where
        F: Future<Output = Result<Result<u64, ApiError>, RpcError>>,
    {
        let changed = self.router().call_any_tracked(call, change);
        let metadata_index = changed.await.map_err(|(error, _)| error)?;
        self.router().topology_mut().note_metadata_index(metadata_index);
        Ok(())
    }

    /// Deletes a topic and all of its records. A topic created later with the same name is a different topic.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownTopic`] if the topic does not exist.
    pub async fn delete_topic(&self, name: &TopicName) -> Result<(), Error> {
        let request = DeleteTopicRequest { id: self.topic(name).await?.id, name: name.clone() };
        let call = self.call(format!("delete topic {name}")).about(Place::of_topic(name));
        let deleted = self.router().call_any_tracked(call, |api, context| {
            let request = request.clone();
            async move { api.delete_topic(context, request).await }
        });
        match deleted.await {
            Ok(metadata_index) => {
                self.router().topology_mut().note_metadata_index(metadata_index);
                Ok(())
            }
            // An earlier attempt may have deleted the topic: that is a success.
            Err((error, true)) if matches!(error.code(), Some(ErrorCode::UnknownTopic | ErrorCode::TopicDeleted)) => {
                Ok(())
            }
            Err((error, _)) => Err(error),
        }
    }

    /// Deletes the records of a partition before an offset, and returns the new log start offset. An offset at or below
    /// the current log start offset has no effect. Returns once the deletion is durable on a majority of replicas;
    /// whole segments are removed from disk later, in the background.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::OffsetOutOfRange`] for an offset past the end, [`ErrorCode::UnknownTopic`]
    /// or [`ErrorCode::UnknownPartition`]; [`Error::TimedOut`] if the partition has no leader before the timeout. After
    /// a timeout, the records may or may not have been deleted, and it is safe to retry.
    pub async fn trim(&self, topic: &TopicName, partition: PartitionIndex, before: u64) -> Result<u64, Error> {
        let info = self.topic(topic).await?;
        require_partition(&info, partition)?;
        let call = self.call(format!("trim partition {partition} of topic {topic} before offset {before}"));
        let request = TrimRequest { topic: info.id, partition, before };
        let trimmed = self
            .router()
            .change_at_leader(info.id, partition, call, |api, context| async move { api.trim(context, request).await });
        Ok(trimmed.await?.log_start_offset)
    }

    /// Returns the first offset of the first batch that the leader received at or after a time, given in milliseconds
    /// since the Unix epoch by the leader's clock. Returns the end offset if there is no such batch. Linearizable, like
    /// [`offset`](Self::offset). To look up a record by its own timestamp, use [`offset_by`](Self::offset_by).
    ///
    /// # Errors
    /// Same as [`offset`](Self::offset).
    pub async fn offset_at_time(&self, topic: &TopicName, partition: PartitionIndex, ms: i64) -> Result<u64, Error> {
        self.offset(topic, partition, OffsetQuery::AtTime { ms }).await
    }

    /// Returns the first offset of a partition, its end offset, or the offset at a given time. The end offset is
    /// linearizable: it is greater than the offset of every record acknowledged before the call.
    ///
    /// # Errors
    /// [`Error::Refused`] with [`ErrorCode::UnknownTopic`] or [`ErrorCode::UnknownPartition`]; [`Error::TimedOut`] if
    /// the partition has no leader before the timeout.
    pub async fn offset(&self, topic: &TopicName, partition: PartitionIndex, query: OffsetQuery) -> Result<u64, Error> {
        let topic = self.topic(topic).await?;
        require_partition(&topic, partition)?;
        self.partition_offset(PartitionId { topic: topic.id, index: partition }, query).await
    }

    pub(crate) async fn partition_offset(&self, partition: PartitionId, query: OffsetQuery) -> Result<u64, Error> {
        let described = self.router().topology().place(partition);
        let PartitionId { topic, index: partition } = partition;
        let which = match query {
            OffsetQuery::First => "read the first offset",
            OffsetQuery::Last => "read the last offset",
            OffsetQuery::AtTime { .. } => "find the offset at a time",
        };
        let call = self.call(format!("{which} of {described}"));
        let request = OffsetsRequest { topic, partition, query };
        let asked = self.router().call_leader(topic, partition, call, |api, context| {
            let request = request.clone();
            async move { api.offsets(context, request).await }
        });
        Ok(asked.await?.offset)
    }

    pub(crate) async fn allocate_producer_id(&self, timeout: Duration) -> Result<ProducerId, Error> {
        let call = Call::new("get a producer id", timeout);
        self.router().call_any(call, |api, context| async move { api.allocate_producer_id(context).await }).await
    }

    pub(crate) async fn one_topic(&self, call: Call, selector: TopicSelector) -> Result<TopicInfo, Error> {
        let action = call.action.clone();
        let place = call.place.clone().unwrap_or_default();
        let response = self.ask_topics(call, selector).await?;
        response.topics.into_iter().next().ok_or_else(|| Error::Refused {
            action,
            place,
            code: ErrorCode::UnknownTopic,
            message: "the topic does not exist; create it, or list the existing topics".into(),
            outcome_unknown: false,
        })
    }

    async fn ask_topics(&self, call: Call, selector: TopicSelector) -> Result<TopicsResponse, Error> {
        let min_metadata_index = self.router().topology().metadata_index();
        let request = TopicsRequest { selector, min_metadata_index };
        let asked = self.router().call_any(call, |api, context| {
            let request = request.clone();
            async move { api.topics(context, request).await }
        });
        let response = asked.await?;
        self.router().topology_mut().merge_topics(&response);
        Ok(response)
    }
}

/// Returns the next page of topics. An older node sends all topics in one response; those of earlier pages are dropped
/// here.
async fn page(
    api: &NodeApi,
    context: Context,
    request: TopicsPageRequest,
) -> Result<Result<TopicsPage, ApiError>, RpcError> {
    if api.version >= PAGES_SINCE {
        return api.topics_page(context, request).await;
    }
    let TopicsPageRequest { after, min_metadata_index } = request;
    let all = api.topics(context, TopicsRequest { selector: TopicSelector::All, min_metadata_index }).await?;
    Ok(all.map(|mut found| {
        found.topics.retain(|topic| after.as_ref().is_none_or(|after| topic.name > *after));
        TopicsPage { found, next: None }
    }))
}

pub(crate) fn require_partition(topic: &TopicInfo, partition: PartitionIndex) -> Result<(), Error> {
    if partition < topic.config.partitions {
        return Ok(());
    }
    Err(Error::Refused {
        action: format!("use partition {partition} of topic {}", topic.name),
        place: Place::of_partition(Some(&topic.name), partition),
        code: ErrorCode::UnknownPartition,
        message: format!("valid partitions are 0 to {}", topic.config.partitions.saturating_sub(1)),
        outcome_unknown: false,
    })
}

#[cfg(test)]
mod tests;
mod topic_settings;
