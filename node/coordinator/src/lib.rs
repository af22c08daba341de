//! The state machines of the coordinators: for consumer groups (membership, partition assignment and committed
//! offsets), and in `transactions/` for transactions.
//!
//! Every decision is a pure function of the previously written rows and the current request. The node stores and
//! replicates the rows, and supplies the time.

mod assign;
mod client_name;
mod connection_order;
mod error;
mod group;
mod kafka;
mod mirrors;
mod owners;
mod pending;
mod persistence;
mod requests;
mod rows;
mod state;
#[cfg(test)]
mod tests;
mod topic_changes;
mod transactions;

pub use assign::{Subscriber, assign};
pub use client_name::client_name;
pub use connection_order::{Arrival, ConnectionOrder};
pub use error::Refusal;
pub use group::{Group, Held, Member, Topics};
pub use kafka::{
    Assignor, Caller, HEARTBEAT_INTERVAL, Holding, KafkaAnswer, KafkaGroup, KafkaGroupInfo, KafkaGroupSummary,
    KafkaJoin, KafkaMember, KafkaMemberInfo, KafkaOffset, KafkaRefusal, KafkaRequest, KafkaSync, ModernGroup,
    ModernGroupInfo, ModernHeartbeat, ModernMember, ModernMemberInfo, OffsetNote, Phase, SESSION_TIMEOUT, Subscription,
    Ticket, check_pattern, expand_quotes,
};
pub use owners::Requester;
pub use pending::{OffsetsOf, PendingCommit, PendingOffsets, PendingRefusal};
pub use rows::Row;
pub use state::CoordinatorState;
pub use topic_changes::Recovered;
pub use transactions::{
    Circumstances, Decided, Enlistment, Operation, Reply, TransactionCoordinator, TransactionRefusal, TransactionRow,
    coordinator_of_number,
};
