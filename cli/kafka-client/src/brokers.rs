//! The known brokers, and requests that any of them can serve.

use std::{collections::BTreeMap, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::Address;
use quorate_kafka_protocol::messages::{MetadataResponse, MetadataResponseBroker};
use tokio::time::Instant;

use crate::{
    Error,
    connection::Endpoint,
    error::check,
    pool::Pool,
    requests::{ReadRequest, metadata_request},
};

/// The time for which a broker that failed is tried last.
const AVOID_TIME: Duration = Duration::from_secs(30);
/// The maximum number of advertised brokers that one request tries, in addition to the bootstrap addresses.
const ATTEMPTS_MAX: usize = 5;

pub(crate) struct Brokers {
    pub(crate) pool: Pool,
    bootstrap: Vec<Address>,
    known: Mutex<Known>,
}

#[derive(Default)]
struct Known {
    /// The brokers in the last metadata.
    advertised: Vec<Endpoint>,
    /// Brokers take turns, because one that is cut off from its controller serves stale metadata indefinitely.
    turn: usize,
    failed_at: BTreeMap<Address, Instant>,
}

/// A Metadata response, and the broker that sent it.
pub(crate) struct Metadata {
    pub(crate) from: Endpoint,
    pub(crate) response: MetadataResponse,
}

impl Metadata {
    pub(crate) fn cluster_id(&self) -> String {
        self.from.cluster_id.clone().unwrap_or_default()
    }

    /// Returns the brokers by id. The address of each may be invalid.
    pub(crate) fn brokers(&self) -> BTreeMap<i32, Result<Endpoint, Error>> {
        let entry = |broker: &MetadataResponseBroker| (broker.node_id, self.from.advertised(&broker.host, broker.port));
        self.response.brokers.iter().map(entry).collect()
    }
}

impl Brokers {
    pub(crate) fn new(bootstrap: Vec<Address>, pool: Pool) -> Self {
        Self { pool, bootstrap, known: Mutex::default() }
    }

    /// Requests the metadata of these topics, or of all.
    pub(crate) async fn metadata(&self, topics: Option<Vec<&str>>) -> Result<Metadata, Error> {
        let (from, response) = self.send_to_any(&metadata_request(topics)).await?;
        let metadata = Metadata { from, response };
        self.known.lock().advertised = metadata.brokers().into_values().flatten().collect();
        check(metadata.response.error_code, "metadata")?;
        Ok(metadata)
    }

    /// Sends a request to one broker after another until one responds. Also returns that broker.
    pub(crate) async fn send_to_any<R: ReadRequest>(&self, request: &R) -> Result<(Endpoint, R::Response), Error> {
        let mut failure = None;
        for endpoint in self.candidates() {
            let error = match self.pool.send_identifying(&endpoint, request).await {
                Ok((cluster_id, response)) => {
                    return Ok((Endpoint { cluster_id: Some(cluster_id), ..endpoint }, response));
                }
                Err(error) => error,
            };
            let is_bootstrap = endpoint.cluster_id.is_none();
            self.known.lock().failed_at.insert(endpoint.address, Instant::now());
            // More attempts with a wrong password could lock the account.
            if is_bootstrap && matches!(error, Error::Login { .. }) {
                return Err(error);
            }
            // An advertised address may have passed to another server, whose errors say nothing about the source.
            if is_bootstrap && failure.as_ref().is_none_or(Error::is_retryable) {
                failure = Some(error);
            }
        }
        Err(failure.unwrap_or(Error::NoAddress))
    }

    /// Returns the brokers in the order in which to try them.
    fn candidates(&self) -> Vec<Endpoint> {
        let mut known = self.known.lock();
        known.failed_at.retain(|_, at| at.elapsed() < AVOID_TIME);
        known.turn = known.turn.wrapping_add(1);
        let count = known.advertised.len();
        let rotated = known.advertised.iter().cycle().skip(known.turn % count.max(1)).take(count.min(ATTEMPTS_MAX));
        let mut candidates: Vec<Endpoint> = rotated.cloned().collect();
        for address in &self.bootstrap {
            match candidates.iter_mut().find(|candidate| candidate.address == *address) {
                Some(candidate) => candidate.cluster_id = None,
                None => candidates.push(Endpoint { address: address.clone(), cluster_id: None }),
            }
        }
        candidates.sort_by_key(|candidate| known.failed_at.get(&candidate.address).copied());
        candidates
    }
}
