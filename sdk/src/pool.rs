//! The connection pool: one connection per node address, opened on demand, and a second one for delayed group requests.

use std::{collections::HashMap, sync::Arc, time::Instant};

use parking_lot::Mutex;
use quorate_cluster_config::Address;

use crate::{
    backoff::Backoff,
    connection::{CallFailure, Connection},
    connector::Connector,
};

/// Connections by address. After a failed attempt, an address is skipped for a short time: callers get its last error
/// immediately and can try another node.
#[derive(Debug)]
pub(crate) struct Pool {
    pub(crate) connector: Connector,
    slots: Slots,
    second_slots: Slots,
}

type Slots = Mutex<HashMap<Address, Arc<tokio::sync::Mutex<Slot>>>>;

#[derive(Debug, Default)]
struct Slot {
    connection: Option<Connection>,
    backoff: Backoff,
    refusal: Option<RecentFailure>,
}

#[derive(Debug)]
struct RecentFailure {
    failure: CallFailure,
    until: Instant,
}

impl Pool {
    pub(crate) fn new(connector: Connector) -> Self {
        Self { connector, slots: Mutex::default(), second_slots: Mutex::default() }
    }

    /// The connection to `address`. Callers that need the same new connection wait for one attempt to make it.
    pub(crate) async fn get(&self, address: &Address, deadline: Instant) -> Result<Connection, CallFailure> {
        self.get_from(&self.slots, address, deadline).await
    }

    /// A connection that carries no records. Falls back to the first one, because a quota may allow no other.
    pub(crate) async fn get_second(&self, address: &Address, deadline: Instant) -> Result<Connection, CallFailure> {
        let first = self.get(address, deadline).await?;
        let second = self.get_from(&self.second_slots, address, deadline).await;
        second.or_else(|failure| if Instant::now() < deadline { Ok(first) } else { Err(failure) })
    }

    async fn get_from(&self, slots: &Slots, address: &Address, deadline: Instant) -> Result<Connection, CallFailure> {
        let slot = Arc::clone(slots.lock().entry(address.clone()).or_default());
        let mut slot = slot.lock().await;
        if let Some(connection) = slot.connection.as_ref().filter(|connection| connection.is_usable()) {
            return Ok(connection.clone());
        }
        slot.connection = None;
        if let Some(refusal) = slot.refusal.as_ref().filter(|refusal| refusal.until > Instant::now()) {
            return Err(refusal.failure.clone());
        }
        match Connection::open(address, &self.connector, deadline).await {
            Ok(connection) => {
                slot.backoff.reset();
                slot.refusal = None;
                slot.connection = Some(connection.clone());
                Ok(connection)
            }
            Err(failure) => {
                let pause = slot.backoff.next();
                slot.refusal = Some(RecentFailure { failure: failure.clone(), until: Instant::now() + pause });
                Err(failure)
            }
        }
    }
}
