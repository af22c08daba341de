//! Consumer groups: their list and their offsets.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use futures::{StreamExt, TryStreamExt, future::try_join_all, stream};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{ListGroupsRequest, OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchResponseGroup},
};

use crate::{
    ByGroup, Error, Members, brokers::Brokers, connection::Endpoint, coordinators::Coordinators, error::check, members,
};

/// The number of requests that replace one with several groups, and are in flight at once.
const SINGLE_REQUESTS_IN_FLIGHT_MAX: usize = 4;

/// The kinds of groups, as far as they matter to a reader of their offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GroupType {
    /// A group that acknowledges single records, and has no committed offsets.
    Share,
    /// Any other group.
    Other,
}

/// A committed offset of a group.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct GroupOffset {
    /// The name of the topic.
    pub topic: String,
    /// The partition index.
    pub partition: u32,
    /// The next offset to read.
    pub offset: u64,
    /// The text that was committed with the offset.
    pub metadata: String,
}

/// The offsets of a group that no open transaction may change.
#[derive(Clone, Debug, Default)]
pub struct StableOffsets {
    /// The offsets, ordered by partition.
    pub offsets: Vec<GroupOffset>,
    /// The error for the other partitions, if there are any. See [`Error::is_unstable`].
    pub unstable: Option<Error>,
}

pub(crate) struct Groups {
    brokers: Arc<Brokers>,
    coordinators: Coordinators,
}

impl Groups {
    pub(crate) fn new(brokers: Arc<Brokers>) -> Self {
        Self { coordinators: Coordinators::new(brokers.clone()), brokers }
    }

    pub(crate) async fn list(&self) -> Result<BTreeMap<String, GroupType>, Error> {
        let brokers = self.brokers.metadata(Some(Vec::new())).await?.brokers();
        if brokers.is_empty() {
            return Err(Error::rejected("the groups", ErrorCode::BROKER_NOT_AVAILABLE));
        }
        let lists = try_join_all(brokers.into_values().map(|broker| self.list_at(broker))).await?;
        Ok(lists.into_iter().flatten().collect())
    }

    async fn list_at(&self, broker: Result<Endpoint, Error>) -> Result<Vec<(String, GroupType)>, Error> {
        let broker = broker?;
        let response = self.brokers.pool.send(&broker, &ListGroupsRequest::default()).await?;
        check(response.error_code, "the groups")?;
        let mut groups = Vec::new();
        for group in response.groups {
            // A broker lists the groups that it coordinates.
            self.coordinators.remember(&group.group_id, &broker);
            let is_share = group.protocol_type.eq_ignore_ascii_case("share");
            groups.push((group.group_id, if is_share { GroupType::Share } else { GroupType::Other }));
        }
        Ok(groups)
    }

    pub(crate) async fn offsets(&self, groups: Vec<String>, topics: &BTreeSet<String>) -> ByGroup<StableOffsets> {
        self.coordinators.ask(groups, |coordinator, groups| self.offsets_at(coordinator, groups, topics)).await
    }

    pub(crate) async fn members(&self, groups: Vec<String>) -> ByGroup<Members> {
        let describe = |coordinator, groups| members::describe(&self.brokers.pool, coordinator, groups);
        self.coordinators.ask(groups, describe).await
    }

    async fn offsets_at(
        &self,
        coordinator: Endpoint,
        groups: Vec<String>,
        topics: &BTreeSet<String>,
    ) -> Result<ByGroup<StableOffsets>, Error> {
        let mut found = self.fetch_offsets(&coordinator, &groups).await?;
        let missing = groups.chunks(1).filter(|group| found.iter().all(|found| found.group_id != group[0]));
        let singles: Vec<_> = missing.map(|group| self.fetch_offsets(&coordinator, group)).collect();
        found.extend(stream::iter(singles).buffered(SINGLE_REQUESTS_IN_FLIGHT_MAX).try_concat().await?);
        Ok(found.into_iter().map(|group| (group.group_id.clone(), stable_offsets(group, topics))).collect())
    }

    /// Requests the offsets of groups. Before Kafka 3.0, a broker returns only those of the first one.
    async fn fetch_offsets(
        &self,
        coordinator: &Endpoint,
        groups: &[String],
    ) -> Result<Vec<OffsetFetchResponseGroup>, Error> {
        let group_id = groups.first().cloned().unwrap_or_default();
        let groups =
            groups.iter().map(|group| OffsetFetchRequestGroup { group_id: group.clone(), ..Default::default() });
        let request = OffsetFetchRequest { group_id, topics: None, groups: groups.collect(), require_stable: true };
        let response = self.brokers.pool.send(coordinator, &request).await?;
        if !response.groups.is_empty() {
            return Ok(response.groups);
        }
        let group_id = request.group_id;
        Ok(vec![OffsetFetchResponseGroup { group_id, topics: response.topics, error_code: response.error_code }])
    }
}

fn stable_offsets(group: OffsetFetchResponseGroup, wanted: &BTreeSet<String>) -> Result<StableOffsets, Error> {
    // Share groups are listed, but have no such offsets.
    if group.error_code == ErrorCode::GROUP_ID_NOT_FOUND {
        return Ok(StableOffsets::default());
    }
    let subject = format!("the offsets of group {}", group.group_id);
    check(group.error_code, &subject)?;
    let mut offsets = Vec::new();
    let mut unstable = None;
    for topic in group.topics.into_iter().filter(|topic| wanted.contains(&topic.name)) {
        for found in topic.partitions {
            match check(found.error_code, &subject) {
                Err(error) if error.is_unknown_topic() => continue,
                Err(error) if error.is_unstable() => {
                    unstable = Some(error);
                    continue;
                }
                checked => checked?,
            }
            let Ok(partition) = u32::try_from(found.partition_index) else { continue };
            let Ok(offset) = u64::try_from(found.committed_offset) else { continue };
            let metadata = found.metadata.unwrap_or_default();
            offsets.push(GroupOffset { topic: topic.name.clone(), partition, offset, metadata });
        }
    }
    offsets.sort();
    Ok(StableOffsets { offsets, unstable })
}
