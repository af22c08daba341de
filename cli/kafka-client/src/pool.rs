//! The shared connections for all requests other than Fetch.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::Address;
use tokio::{sync::Semaphore, time::timeout};

use crate::{
    Error,
    connection::{Connection, Connector, Endpoint},
    requests::ReadRequest,
};

const CONNECTIONS_PER_BROKER_MAX: usize = 16;
/// The time limit for waiting until a connection is free.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(60);
/// The number of addresses beyond which unused connections are closed. Brokers may change their addresses.
const ADDRESSES_MAX: usize = 256;

pub(crate) struct Pool {
    connector: Arc<Connector>,
    brokers: Mutex<BTreeMap<Address, Arc<Connections>>>,
}

struct Connections {
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    pub(crate) fn new(connector: Arc<Connector>) -> Self {
        Self { connector, brokers: Mutex::default() }
    }

    pub(crate) async fn send<R: ReadRequest>(&self, endpoint: &Endpoint, request: &R) -> Result<R::Response, Error> {
        Ok(self.send_identifying(endpoint, request).await?.1)
    }

    /// Sends a request. Also returns the broker's cluster id.
    pub(crate) async fn send_identifying<R: ReadRequest>(
        &self,
        endpoint: &Endpoint,
        request: &R,
    ) -> Result<(String, R::Response), Error> {
        let connections = self.connections(&endpoint.address);
        let permit = timeout(QUEUE_TIMEOUT, connections.permits.acquire()).await;
        let _permit = permit.map_err(|_| Error::timeout(&endpoint.address))?;
        let idle = connections.idle.lock().pop();
        if let Some(mut connection) = idle.filter(|connection| connection.check_cluster(endpoint).is_ok()) {
            connection.wait_for_quota().await;
            if !connection.is_expiring() {
                match connections.send(connection, request).await {
                    // Brokers close idle connections, so this says nothing about the broker.
                    Err(Error::Network { .. }) => connections.idle.lock().clear(),
                    result => return result,
                }
            }
        }
        let connection = self.connector.connect(endpoint).await?;
        connections.send(connection, request).await
    }

    fn connections(&self, address: &Address) -> Arc<Connections> {
        let mut brokers = self.brokers.lock();
        if brokers.len() > ADDRESSES_MAX {
            brokers.retain(|_, connections| Arc::strong_count(connections) > 1);
        }
        let new = || Connections { permits: Semaphore::new(CONNECTIONS_PER_BROKER_MAX), idle: Mutex::default() };
        brokers.entry(address.clone()).or_insert_with(|| Arc::new(new())).clone()
    }
}

impl Connections {
    async fn send<R: ReadRequest>(
        &self,
        mut connection: Connection,
        request: &R,
    ) -> Result<(String, R::Response), Error> {
        let result = connection.send(request).await.map(|response| (connection.cluster_id.clone(), response));
        // An unsupported request was not sent.
        if matches!(result, Ok(_) | Err(Error::Unsupported { .. })) {
            self.idle.lock().push(connection);
        }
        result
    }
}
