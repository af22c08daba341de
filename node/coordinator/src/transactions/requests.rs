//! The requests that change a transactional id, and their responses and errors.

use std::time::Duration;

use quorate_cluster_config::PartitionId;
use quorate_protocol::{ApiError, ErrorCode, ProducerEpoch};
use serde::{Deserialize, Serialize};

use crate::{Arrival, Topics};

/// A request about one transactional id. Each can be repeated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Aborts the open transaction, and raises the epoch.
    Init {
        /// The time after which an open transaction is aborted.
        timeout: Duration,
        /// The producer that wants to continue (KIP-360). Without it, all earlier producers are fenced.
        current: Option<ProducerEpoch>,
        /// True if the rule of one current connection applies to the producer.
        is_ordered: bool,
    },
    /// Adds participants, and begins a transaction if none is open. Only producers that keep their epoch send it.
    Add {
        /// The producer.
        producer: ProducerEpoch,
        /// Partitions of topics, or of the coordinators of consumer groups.
        participants: Vec<PartitionId>,
    },
    /// A participant asks for the number of the open transaction, before it accepts a batch or offsets.
    Enlist {
        /// The producer.
        producer: ProducerEpoch,
        /// The participant.
        participant: PartitionId,
        /// True to add it if necessary (KIP-890). Otherwise it must have been added.
        adds: bool,
    },
    /// Decides the open transaction.
    End {
        /// The producer.
        producer: ProducerEpoch,
        /// False to abort.
        commit: bool,
        /// True if the next transaction has a new epoch (KIP-890).
        raises_epoch: bool,
    },
    /// An operator aborts the open transaction.
    Abort,
}

/// The inputs of a decision other than the request and the rows.
#[derive(Debug)]
pub struct Circumstances<'a, T: Topics> {
    /// The partition of the coordinator.
    pub coordinator: PartitionId,
    /// The metadata and the time.
    pub topics: &'a T,
    /// The position of a request on a Kafka connection.
    pub arrival: Option<Arrival>,
    /// A producer id that was never used, after [`Reply::NeedsProducerId`].
    pub unused_producer_id: Option<i64>,
}

/// The response to an [`Operation`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The producer of the next transaction, after `Init` and `End`.
    Producer(ProducerEpoch),
    /// The open transaction, after `Add` and `Enlist`.
    Enlisted(Enlistment),
    /// False if `Abort` has found no open transaction.
    Aborted(bool),
    /// Nothing was changed. The request must be repeated with an unused producer id.
    NeedsProducerId,
}

/// A participant's view of an open transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Enlistment {
    /// The number of the transaction. It is greater than those of all earlier transactions of its producer.
    pub number: u64,
    /// True if the rule of one current connection applies: a request may belong to an earlier transaction.
    pub is_ordered: bool,
}

/// The reason a request was rejected.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum TransactionRefusal {
    /// A newer producer has the id.
    #[error("a newer producer has taken over the transactional id; this one must stop")]
    Fenced,
    /// The coordinator has aborted the transaction. The producer may continue with a new epoch.
    #[error("its timeout, an operator or a recovery has ended the transaction; begin a new one")]
    Aborted,
    /// The producer id does not belong to the transactional id, or the id has expired.
    #[error("the producer does not belong to this transactional id, or the id has expired; create a new producer")]
    UnknownProducer,
    /// The request does not fit the state of the transaction.
    #[error("{0}")]
    InvalidState(String),
    /// The request can be retried.
    #[error("the previous transaction has not reached all its participants yet; try again")]
    Busy,
    /// The request is on a connection that its client may have given up. The node must close it without a response.
    #[error("the connection is older than the producer's last request; reconnect")]
    StaleConnection,
    /// The timeout is out of bounds.
    #[error("{0}")]
    InvalidTimeout(String),
    /// A limit is reached.
    #[error("{0}")]
    LimitReached(String),
}

impl From<TransactionRefusal> for ApiError {
    fn from(refusal: TransactionRefusal) -> Self {
        use TransactionRefusal::*;
        let code = match refusal {
            Fenced | Aborted | UnknownProducer => ErrorCode::ProducerFenced,
            InvalidState(_) | InvalidTimeout(_) => ErrorCode::InvalidRequest,
            Busy | StaleConnection => ErrorCode::Overloaded,
            LimitReached(_) => ErrorCode::LimitReached,
        };
        Self::new(code, refusal.to_string())
    }
}
