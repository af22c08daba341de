//! Transactional producer configuration.

use std::{sync::Arc, time::Duration};

use quorate_cluster_config::limits::{DELIVERY_TIMEOUT_MAX, TRANSACTION_TIMEOUT_MAX_BOUNDS};
use quorate_protocol::TransactionOperation;
use quorate_record::Compression;

use super::{TransactionalProducer, admin::parse_id, ending::Session};
use crate::{client::Client, error::Error, group::unexpected, producer::Settings, time::bounded};

/// A builder for a [`TransactionalProducer`].
#[derive(Clone, Debug)]
#[must_use = "a builder does nothing until `build` is called"]
pub struct TransactionalProducerBuilder {
    client: Client,
    id: String,
    timeout: Duration,
    settings: Settings,
}

impl TransactionalProducerBuilder {
    pub(crate) fn new(client: Client, id: String) -> Self {
        Self { client, id, timeout: Duration::from_secs(60), settings: Settings::of_transactions() }
    }

    /// Sets the time after which the cluster aborts a transaction that is still open. If the application crashes,
    /// readers of the transaction's partitions wait this long, unless a new producer with the same id starts earlier.
    /// Default: 60 s; maximum: the nodes' `limits.transaction_timeout`.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sets the compression codec for batches. Default: none.
    pub fn compression(mut self, compression: Compression) -> Self {
        self.settings.batching.compression = compression;
        self
    }

    /// Same as [`ProducerBuilder::linger`](crate::ProducerBuilder::linger). A commit does not wait for it.
    pub fn linger(mut self, linger: Duration) -> Self {
        self.settings.batching.linger = bounded(linger);
        self
    }

    /// Same as [`ProducerBuilder::batch_bytes`](crate::ProducerBuilder::batch_bytes).
    pub fn batch_bytes(mut self, bytes: usize) -> Self {
        self.settings.batching.batch_bytes = bytes;
        self
    }

    /// Sets the maximum time from buffering a record to its acknowledgment, after which the transaction is aborted.
    /// Default: 30 s. A value above 30 min counts as 30 min.
    pub fn delivery_timeout(mut self, timeout: Duration) -> Self {
        self.settings.delivery_timeout = timeout.min(DELIVERY_TIMEOUT_MAX);
        self
    }

    /// Fences earlier producers with this id, and waits until their last transaction has ended.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the id or a setting is out of range; [`Error::Refused`] with
    /// [`ErrorCode::NotUpgraded`](crate::ErrorCode::NotUpgraded) until all nodes support transactions, or with
    /// [`ErrorCode::NotAuthorized`](crate::ErrorCode::NotAuthorized); [`Error::Unreachable`] or [`Error::TimedOut`] if
    /// the coordinator does not respond in time.
    pub async fn build(self) -> Result<TransactionalProducer, Error> {
        let Self { client, id, timeout, settings } = self;
        settings.check()?;
        let id = parse_id(&id)?;
        let min = Duration::from_millis(1);
        let max = *TRANSACTION_TIMEOUT_MAX_BOUNDS.end();
        if !(min..=max).contains(&timeout) {
            let message = format!("the transaction timeout is {timeout:?}, but must be between {min:?} and {max:?}");
            return Err(Error::InvalidArgument(message));
        }
        let action = format!("initialize transactional id {id}");
        let coordinator = client.transaction_coordinator(&id, &action, true).await?;
        let coordinator = coordinator.ok_or_else(|| unexpected(&action, &coordinator))?;
        let session = Session { client, id: id.clone(), coordinator };
        let producer = session.next_producer(&action, TransactionOperation::Init { id, timeout }).await?;
        Ok(TransactionalProducer::new(Arc::new(session), producer, settings))
    }
}
