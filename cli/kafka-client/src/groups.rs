//! Consumer groups: their list, their coordinators and their offsets.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::try_join_all;
use parking_lot::Mutex;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{FindCoordinatorRequest, ListGroupsRequest, OffsetFetchRequest, OffsetFetchRequestGroup},
};
use tokio::time::sleep;

use crate::{Error, Members, brokers::Brokers, connection::Endpoint, error::check, members};

/// The pauses between attempts while a coordinator is moving or loading.
const BACKOFF_MS: [u64; 5] = [10, 100, 200, 400, 800];
/// The size at which the cache of coordinators is emptied. Some applications create a group for each run.
const COORDINATORS_MAX: usize = 100_000;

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
    coordinators: Mutex<BTreeMap<String, Endpoint>>,
}

impl Groups {
    pub(crate) fn new(brokers: Arc<Brokers>) -> Self {
        Self { brokers, coordinators: Mutex::default() }
    }

    pub(crate) async fn list(&self) -> Result<Vec<String>, Error> {
        let brokers = self.brokers.metadata(Some(Vec::new())).await?.brokers();
        if brokers.is_empty() {
            return Err(Error::rejected("the groups", ErrorCode::BROKER_NOT_AVAILABLE));
        }
        let lists = try_join_all(brokers.into_values().map(|broker| self.list_at(broker))).await?;
        Ok(Vec::from_iter(BTreeSet::from_iter(lists.into_iter().flatten())))
    }

    async fn list_at(&self, broker: Result<Endpoint, Error>) -> Result<Vec<String>, Error> {
        let response = self.brokers.pool.send(&broker?, &ListGroupsRequest::default()).await?;
        check(response.error_code, "the groups")?;
        Ok(response.groups.into_iter().map(|group| group.group_id).collect())
    }

    pub(crate) async fn offsets(&self, group: &str, topics: Option<&BTreeSet<String>>) -> Result<StableOffsets, Error> {
        self.at_coordinator(group, |coordinator| self.offsets_at(coordinator, group, topics)).await
    }

    pub(crate) async fn members(&self, group: &str) -> Result<Members, Error> {
        self.at_coordinator(group, |coordinator| members::describe(&self.brokers.pool, coordinator, group)).await
    }

    async fn at_coordinator<T, F>(&self, group: &str, request: impl Fn(Endpoint) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut pauses = BACKOFF_MS.into_iter();
        loop {
            let cached = self.coordinators.lock().get(group).cloned();
            let was_cached = cached.is_some();
            let attempt = async {
                let coordinator = match cached {
                    Some(coordinator) => coordinator,
                    None => self.find_coordinator(group).await?,
                };
                request(coordinator).await
            };
            let error = match attempt.await {
                Err(error) if !error.is_unstable() => error,
                result => return result,
            };
            self.coordinators.lock().remove(group);
            let has_moved = match error.code() {
                Some(ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE) => true,
                Some(code) => code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                None => was_cached && error.is_retryable(),
            };
            match pauses.next() {
                Some(ms) if has_moved => sleep(Duration::from_millis(ms)).await,
                _ => return Err(error),
            }
        }
    }

    async fn find_coordinator(&self, group: &str) -> Result<Endpoint, Error> {
        let request = FindCoordinatorRequest { key: group.into(), key_type: 0, coordinator_keys: vec![group.into()] };
        let (from, response) = self.brokers.send_to_any(&request).await?;
        let (code, host, port) = match response.coordinators.first() {
            Some(found) => (found.error_code, &found.host, found.port),
            None => (response.error_code, &response.host, response.port),
        };
        check(code, format_args!("group {group}"))?;
        let coordinator = from.advertised(host, port)?;
        let mut coordinators = self.coordinators.lock();
        if coordinators.len() >= COORDINATORS_MAX {
            coordinators.clear();
        }
        coordinators.insert(group.to_owned(), coordinator.clone());
        Ok(coordinator)
    }

    async fn offsets_at(
        &self,
        coordinator: Endpoint,
        group: &str,
        wanted: Option<&BTreeSet<String>>,
    ) -> Result<StableOffsets, Error> {
        let groups = vec![OffsetFetchRequestGroup { group_id: group.into(), ..Default::default() }];
        let request = OffsetFetchRequest { group_id: group.into(), topics: None, groups, require_stable: true };
        let mut response = self.brokers.pool.send(&coordinator, &request).await?;
        let (code, topics) = match response.groups.pop() {
            Some(found) => (found.error_code, found.topics),
            None => (response.error_code, response.topics),
        };
        // Share groups are listed, but have no such offsets.
        if code == ErrorCode::GROUP_ID_NOT_FOUND {
            return Ok(StableOffsets::default());
        }
        let subject = format!("the offsets of group {group}");
        check(code, &subject)?;
        let mut offsets = Vec::new();
        let mut unstable = None;
        for topic in topics.into_iter().filter(|topic| wanted.is_none_or(|wanted| wanted.contains(&topic.name))) {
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
}
