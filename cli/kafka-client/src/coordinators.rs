//! Sends requests about groups to their coordinators, with many groups in each request.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use quorate_kafka_protocol::{ErrorCode, messages::FindCoordinatorRequest};
use tokio::time::sleep;

use crate::{Error, brokers::Brokers, connection::Endpoint, error::check};

/// The pauses between attempts while a coordinator is moving or loading.
const BACKOFF_MS: [u64; 5] = [10, 100, 200, 400, 800];
/// The size at which the cache of coordinators is emptied. Some applications create a group for each run.
const COORDINATORS_MAX: usize = 100_000;
/// A broker may process the groups of a request one after another, and the timeout applies to all of them.
const GROUPS_PER_REQUEST_MAX: usize = 32;
const REQUESTS_IN_FLIGHT_MAX: usize = 32;

/// A result for each group, by name.
pub type ByGroup<T> = BTreeMap<String, Result<T, Error>>;

pub(crate) struct Coordinators {
    brokers: Arc<Brokers>,
    known: Mutex<BTreeMap<String, Endpoint>>,
}

impl Coordinators {
    pub(crate) fn new(brokers: Arc<Brokers>) -> Self {
        Self { brokers, known: Mutex::default() }
    }

    pub(crate) fn remember(&self, group: &str, coordinator: &Endpoint) {
        let mut known = self.known.lock();
        if known.len() >= COORDINATORS_MAX {
            known.clear();
        }
        known.insert(group.to_owned(), coordinator.clone());
    }

    /// Returns a result for each of the groups. `request` gets some groups that have the same coordinator.
    pub(crate) async fn ask<T, F>(
        &self,
        mut groups: Vec<String>,
        request: impl Fn(Endpoint, Vec<String>) -> F,
    ) -> ByGroup<T>
    where
        F: Future<Output = Result<ByGroup<T>, Error>>,
    {
        let mut results = ByGroup::new();
        for pause_ms in BACKOFF_MS.into_iter().map(Some).chain([None]) {
            let attempt = self.attempt(std::mem::take(&mut groups), &request).await;
            for (group, result) in attempt {
                if result.is_err() {
                    self.known.lock().remove(&group);
                }
                let has_moved = result.as_ref().is_err_and(|error| match error.code() {
                    Some(ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE) => true,
                    Some(code) => code == ErrorCode::COORDINATOR_LOAD_IN_PROGRESS,
                    // The coordinator may have stopped. Only one more attempt, because each can take a whole timeout.
                    None => error.is_retryable() && !results.contains_key(&group),
                });
                groups.extend(has_moved.then(|| group.clone()));
                results.insert(group, result);
            }
            let Some(pause_ms) = pause_ms.filter(|_| !groups.is_empty()) else { break };
            sleep(Duration::from_millis(pause_ms)).await;
        }
        results
    }

    async fn attempt<T, F>(&self, groups: Vec<String>, request: &impl Fn(Endpoint, Vec<String>) -> F) -> ByGroup<T>
    where
        F: Future<Output = Result<ByGroup<T>, Error>>,
    {
        let mut results = ByGroup::new();
        let mut coordinated: BTreeMap<Endpoint, Vec<String>> = BTreeMap::new();
        let find = |group: String| async move { (self.find(&group).await, group) };
        let mut found = stream::iter(groups).map(find).buffered(REQUESTS_IN_FLIGHT_MAX);
        while let Some((coordinator, group)) = found.next().await {
            match coordinator {
                Ok(coordinator) => coordinated.entry(coordinator).or_default().push(group),
                Err(error) => drop(results.insert(group, Err(error))),
            }
        }
        let mut requests = Vec::new();
        for (coordinator, groups) in &coordinated {
            requests.extend(groups.chunks(GROUPS_PER_REQUEST_MAX).map(|some| async move {
                let mut response = request(coordinator.clone(), some.to_vec()).await;
                let mut result_of = |group: &String| match &mut response {
                    Ok(found) => found.remove(group).unwrap_or_else(|| Err(omitted(coordinator, group))),
                    Err(error) => Err(error.clone()),
                };
                some.iter().map(|group| (group.clone(), result_of(group))).collect::<Vec<_>>()
            }));
        }
        results.extend(stream::iter(requests).buffer_unordered(REQUESTS_IN_FLIGHT_MAX).concat().await);
        results
    }

    async fn find(&self, group: &str) -> Result<Endpoint, Error> {
        if let Some(coordinator) = self.known.lock().get(group) {
            return Ok(coordinator.clone());
        }
        let request = FindCoordinatorRequest { key: group.into(), key_type: 0, coordinator_keys: vec![group.into()] };
        let (from, response) = self.brokers.send_to_any(&request).await?;
        let (code, host, port) = match response.coordinators.first() {
            Some(found) => (found.error_code, &found.host, found.port),
            None => (response.error_code, &response.host, response.port),
        };
        check(code, format_args!("group {group}"))?;
        from.advertised(host, port).inspect(|coordinator| self.remember(group, coordinator))
    }
}

fn omitted(coordinator: &Endpoint, group: &str) -> Error {
    Error::malformed(&coordinator.address, format_args!("it omits group {group}"))
}
