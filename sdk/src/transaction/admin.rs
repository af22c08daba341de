//! Requests to transaction coordinators, and the state of transactions in a partition.

use futures::future::try_join_all;
use quorate_cluster_config::{
    NodeId, PartitionId, PartitionIndex, TopicId, TopicName, TransactionalId, limits::COORDINATOR_GROUPS,
};
use quorate_protocol::{
    ApiError, ErrorCode, Isolation, OffsetQuery, OffsetsRequest, OpenTransaction, PartitionTransactions,
    REPLICA_TRANSACTIONS_SINCE, TRANSACTIONS_SINCE, TransactionInfo, TransactionOperation, TransactionRequest,
    TransactionResponse, transaction_coordinator_of,
};

use crate::{admin::require_partition, client::Client, connection::NodeApi, error::Error, group::unexpected};

impl Client {
    /// Lists the transactional ids that the client may see, sorted by id, without their participants.
    ///
    /// # Errors
    /// [`Error::Unreachable`] or [`Error::TimedOut`] if one of the coordinators does not respond in time.
    pub async fn transactions(&self) -> Result<Vec<TransactionInfo>, Error> {
        self.list_transactions(false).await
    }

    /// Like [`transactions`](Self::transactions), but lists only ids whose transaction is open, committing or aborting.
    ///
    /// # Errors
    /// Same as [`transactions`](Self::transactions).
    pub async fn unfinished_transactions(&self) -> Result<Vec<TransactionInfo>, Error> {
        self.list_transactions(true).await
    }

    async fn list_transactions(&self, unfinished_only: bool) -> Result<Vec<TransactionInfo>, Error> {
        const ACTION: &str = "list the transactions";
        let Some(topic) = self.transactions_topic(ACTION, false).await? else { return Ok(Vec::new()) };
        let list = |index| async move {
            let mut all = Vec::new();
            let mut after = None;
            loop {
                let operation = TransactionOperation::List { after, unfinished_only };
                match self.coordinate_transaction(PartitionId { topic, index }, ACTION, operation).await? {
                    TransactionResponse::Listed { transactions, next } => {
                        all.extend(transactions);
                        after = next;
                    }
                    other => return Err(unexpected(ACTION, &other)),
                }
                if after.is_none() {
                    return Ok(all);
                }
            }
        };
        let mut all = try_join_all((0..COORDINATOR_GROUPS).map(list)).await.map_err(Error::without_effects)?.concat();
        all.sort_by(|left, right| left.id.cmp(&right.id));
        Ok(all)
    }

    /// Describes the latest transaction of a transactional id. Returns `None` if the id is unknown.
    ///
    /// # Errors
    /// [`Error::InvalidArgument`] if the id is empty or too long; otherwise the same as
    /// [`transactions`](Self::transactions).
    pub async fn describe_transaction(&self, id: &str) -> Result<Option<TransactionInfo>, Error> {
        let id = parse_id(id)?;
        let action = format!("describe transaction {id}");
        let Some(coordinator) = self.transaction_coordinator(&id, &action, false).await? else { return Ok(None) };
        let described = self.coordinate_transaction(coordinator, &action, TransactionOperation::Describe { id }).await;
        match described.map_err(Error::without_effects)? {
            TransactionResponse::Described(info) => Ok(info),
            other => Err(unexpected(&action, &other)),
        }
    }

    /// Aborts the open transaction of a transactional id, as its timeout would. Returns false if none was open. A
    /// transaction whose commit has been decided is not affected.
    ///
    /// # Errors
    /// Same as [`describe_transaction`](Self::describe_transaction).
    pub async fn abort_transaction(&self, id: &str) -> Result<bool, Error> {
        let id = parse_id(id)?;
        let action = format!("abort transaction {id}");
        let Some(coordinator) = self.transaction_coordinator(&id, &action, false).await? else { return Ok(false) };
        match self.coordinate_transaction(coordinator, &action, TransactionOperation::Abort { id }).await? {
            TransactionResponse::Aborted(was_open) => Ok(was_open),
            other => Err(unexpected(&action, &other)),
        }
    }

    /// Returns the last stable offset of a partition, its end offset and its open transactions. Linearizable.
    ///
    /// # Errors
    /// Same as [`offset`](Self::offset).
    pub async fn partition_transactions(
        &self,
        topic: &TopicName,
        partition: PartitionIndex,
    ) -> Result<PartitionTransactions, Error> {
        let topic = self.topic(topic).await?;
        require_partition(&topic, partition)?;
        self.transactions_of(PartitionId { topic: topic.id, index: partition }).await
    }

    /// Lists the transactions that have no outcome in the replica on a node. A [recovery](Self::recover_partition) from
    /// that replica may abort them in this partition only.
    ///
    /// # Errors
    /// If the node does not respond in time, has no such replica, or runs an older build.
    pub async fn replica_transactions(
        &self,
        partition: PartitionId,
        node: NodeId,
    ) -> Result<Vec<OpenTransaction>, Error> {
        let call = self.call(format!("list the transactions of {}", self.router().topology().place(partition)));
        let ask = |api: NodeApi, context| async move {
            match api.version {
                REPLICA_TRANSACTIONS_SINCE.. => api.replica_transactions(context, partition).await,
                _ => Ok(Err(ApiError::new(ErrorCode::NotUpgraded, "the node runs an older build; upgrade it"))),
            }
        };
        self.router().call_node(node, call, ask).await
    }

    /// Returns the offset at which a reader with this isolation currently stops: the last stable offset for
    /// [`Isolation::Committed`], otherwise the end offset. They differ only while a transaction is open. Linearizable.
    ///
    /// # Errors
    /// Same as [`offset`](Self::offset).
    pub async fn end_offset(&self, partition: PartitionId, isolation: Isolation) -> Result<u64, Error> {
        match isolation {
            Isolation::Committed => Ok(self.transactions_of(partition).await?.last_stable_offset),
            Isolation::Uncommitted => self.partition_offset(partition, OffsetQuery::Last).await,
        }
    }

    pub(crate) async fn transactions_of(&self, id: PartitionId) -> Result<PartitionTransactions, Error> {
        let call = self.call(format!("read the last offset of {}", self.router().topology().place(id)));
        let ask = |api: NodeApi, context| async move {
            if api.version >= TRANSACTIONS_SINCE {
                return api.partition_transactions(context, id).await;
            }
            let request = OffsetsRequest { topic: id.topic, partition: id.index, query: OffsetQuery::Last };
            Ok(api.offsets(context, request).await?.map(|end| PartitionTransactions {
                last_stable_offset: end.offset,
                end_offset: end.offset,
                open: Vec::new(),
            }))
        };
        self.router().call_leader(id.topic, id.index, call, ask).await
    }

    /// Returns the topic whose partitions are the coordinators. It exists once a producer has asked to `create` it.
    async fn transactions_topic(&self, action: &str, create: bool) -> Result<Option<TopicId>, Error> {
        let ask = |api: NodeApi, context| async move {
            match api.version {
                TRANSACTIONS_SINCE.. => api.transactions_topic(context, create).await,
                _ if create => Ok(Err(not_upgraded())),
                _ => Ok(Ok(None)),
            }
        };
        let topic = self.router().call_any(self.call(action), ask).await?;
        Ok(topic.inspect(|topic| self.router().topology_mut().note_topic_id(*topic)))
    }

    pub(super) async fn transaction_coordinator(
        &self,
        id: &TransactionalId,
        action: &str,
        create: bool,
    ) -> Result<Option<PartitionId>, Error> {
        let topic = self.transactions_topic(action, create).await?;
        Ok(topic.map(|topic| PartitionId { topic, index: transaction_coordinator_of(id) }))
    }

    /// Sends a request to a coordinator, even if it moves meanwhile.
    pub(super) async fn coordinate_transaction(
        &self,
        coordinator: PartitionId,
        action: &str,
        operation: TransactionOperation,
    ) -> Result<TransactionResponse, Error> {
        let request = &TransactionRequest { coordinator, operation };
        let ask = |api: NodeApi, context| async move {
            match api.version {
                TRANSACTIONS_SINCE.. => api.coordinate_transaction(context, request.clone()).await,
                _ => Ok(Err(not_upgraded())),
            }
        };
        // Users do not know the coordinator's partition, so errors do not name it.
        let call = self.call(action).about(Box::default());
        self.router().change_at_leader(coordinator.topic, coordinator.index, call, ask).await
    }
}

pub(super) fn parse_id(id: &str) -> Result<TransactionalId, Error> {
    TransactionalId::parse(id).map_err(|error| Error::InvalidArgument(error.to_string()))
}

/// Returns the error for a node that would not understand a request about transactions.
pub(crate) fn not_upgraded() -> ApiError {
    ApiError::new(ErrorCode::NotUpgraded, "the node runs an older build without transactions; upgrade all nodes")
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use std::time::Duration;

    use quorate_protocol::{QuorateApiRequest, QuorateApiResponse, VERSION_MAX};

    use super::*;
    use crate::{connector::Connector, test_node};

    #[tokio::test]
    async fn the_topic_of_the_coordinators_is_not_gone_while_nodes_lag_behind_its_creation() {
        let address = test_node::start(VERSION_MAX, 8, |request| match request {
            QuorateApiRequest::TransactionsTopic { .. } => QuorateApiResponse::TransactionsTopic(Ok(Some(TopicId(2)))),
            _ => test_node::unknown_topic(),
        });
        let client = Client::new(vec![address], Duration::from_secs(60), Connector::default());
        client.transactions_topic("begin", true).await.unwrap();
        assert!(!test_node::is_gone(&client, TopicId(2)).await);
    }
}
