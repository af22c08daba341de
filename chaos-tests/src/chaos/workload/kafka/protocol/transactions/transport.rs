//! Sends the requests of a transactional producer: it finds their brokers, retries them, and delays some of them.

use std::time::Duration;

use kafka_protocol::{
    ResponseError::ConcurrentTransactions,
    messages::{FetchRequest, FindCoordinatorRequest, TransactionalId},
    protocol::Request,
};
use quorate_faulty_vfs::SplitMix64;
use tokio::time::{sleep, timeout};

use super::super::{
    BACKOFF,
    connection::{Connections, Delayed},
    error::{Error, check},
    router::Router,
};
use crate::{
    chaos::{
        options::LEDGER,
        workload::{
            Process,
            transactions::{group_of, key_of},
        },
    },
    history::ClientKind,
};

/// The time limit of a request with all of its retries.
const RETRIES_MAX: Duration = Duration::from_secs(6);
/// The maximum number of delayed requests, and the time for which the client waits when one arrives.
const DELAYED_MAX: usize = 4;
const ARRIVAL_MAX: Duration = Duration::from_millis(300);
/// The delayed requests arrive after one in this many steps.
const ARRIVAL_ONCE_IN: u64 = 3;

/// The broker of a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum To {
    Coordinator,
    GroupCoordinator,
    Leader(u32),
}

pub(super) struct Transport {
    pub(super) id: TransactionalId,
    pub(super) random: SplitMix64,
    /// True if a connection has failed since the id was set.
    pub(super) has_lost_request: bool,
    router: Router<FetchRequest>,
    /// The connections to the coordinator of the id and to that of the group, with their addresses if they are known.
    coordinators: [(Connections, Option<String>); 2],
    delayed: Vec<Delayed>,
    is_old: bool,
}

impl Transport {
    pub(super) fn new(process: &Process, is_old: bool) -> Self {
        let mut coordinators = [(); 2].map(|()| (Connections::new(process), None));
        coordinators[0].0.is_old = is_old;
        Self {
            id: TransactionalId::default(),
            random: SplitMix64::stream(!process.seed, u64::from(process.number)),
            has_lost_request: false,
            router: Router::of_topics(process, LEDGER..LEDGER + 1),
            coordinators,
            delayed: Vec::new(),
            is_old,
        }
    }

    pub(super) fn set_id(&mut self, id: String) {
        self.id = TransactionalId(id.into());
        self.coordinators[0].1 = None;
        self.has_lost_request = false;
    }

    /// Sends a request until `code` finds no retriable error in its response, or the time is up.
    pub(super) async fn call<R: Request + Clone>(
        &mut self,
        to: To,
        request: R,
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<R::Response, Error> {
        let retries = async {
            loop {
                let response = match self.locate(to).await {
                    Ok((connections, broker)) => connections.call(&broker, request.clone()).await,
                    Err(error) => Err(error),
                };
                match response.and_then(|response| check(code(&response)).map(|()| response)) {
                    Ok(response) => return Ok(response),
                    Err(Error::Response(ConcurrentTransactions)) => {}
                    Err(error) => self.forget(to, error)?,
                }
                sleep(BACKOFF).await;
            }
        };
        timeout(RETRIES_MAX, retries).await.map_err(std::io::Error::from)?
    }

    /// Delays the first attempt of one in this many requests, and gives up its connection. Returns true if it did.
    pub(super) async fn maybe_delay<R: Request + Send + 'static>(&mut self, once_in: u64, to: To, request: R) -> bool {
        if self.is_old || self.delayed.len() == DELAYED_MAX || !self.random.chance(1, once_in) {
            return false;
        }
        let Ok(Ok((connections, broker))) = timeout(BACKOFF, self.locate(to)).await else { return false };
        connections.delay(&broker, request).await.map(|delayed| self.delayed.push(delayed)).is_ok()
    }

    /// Lets the delayed requests arrive, or not yet.
    pub(super) async fn maybe_deliver(&mut self) {
        if self.random.chance(1, ARRIVAL_ONCE_IN) {
            for delayed in std::mem::take(&mut self.delayed) {
                let result = timeout(ARRIVAL_MAX, delayed).await;
                tracing::debug!(?result, id = ?self.id, "a delayed request has arrived");
            }
        }
    }

    async fn locate(&mut self, to: To) -> Result<(Connections, String), Error> {
        let (at, key_type, key) = match to {
            To::Leader(index) => {
                return Ok((self.router.connections.clone(), self.router.find_leader(key_of(index)).await?));
            }
            To::Coordinator => (0, 1, self.id.0.clone()),
            To::GroupCoordinator => (1, 0, group_of(ClientKind::Kafka).into()),
        };
        let (connections, address) = &mut self.coordinators[at];
        if address.is_none() {
            let request = FindCoordinatorRequest::default().with_key_type(key_type).with_key(key);
            let broker = self.router.any_broker();
            let found = self.router.connections.call(&broker, request).await?;
            check(found.error_code)?;
            *address = Some(format!("{}:{}", found.host, found.port));
        }
        Ok((connections.clone(), address.clone().unwrap_or_default()))
    }

    /// Looks up the broker again before the next request. Fails if the error is not retriable.
    fn forget(&mut self, to: To, error: Error) -> Result<(), Error> {
        self.has_lost_request |= matches!(error, Error::Network(_));
        match to {
            To::Leader(index) => return self.router.retry(key_of(index), error),
            To::Coordinator => self.coordinators[0].1 = None,
            To::GroupCoordinator => self.coordinators[1].1 = None,
        }
        error.retriable()
    }
}
