//! The state machine of a consumer group coordinator: membership, partition assignment and committed offsets.
//!
//! Every decision is a pure function of the previously written rows and the current request. The node stores and
//! replicates the rows, and supplies the time.

mod assign;
mod client_name;
mod error;
mod group;
mod kafka;
mod owners;
mod persistence;
mod requests;
mod rows;
mod state;
#[cfg(test)]
mod tests;
mod topic_changes;

pub use assign::{Subscriber, assign};
pub use client_name::client_name;
pub use error::Refusal;
pub use group::{Group, Held, Member, Topics};
pub use kafka::{
    Assignor, Caller, HEARTBEAT_INTERVAL, Holding, KafkaAnswer, KafkaGroup, KafkaGroupInfo, KafkaGroupSummary,
    KafkaJoin, KafkaMember, KafkaMemberInfo, KafkaOffset, KafkaRefusal, KafkaRequest, KafkaSync, ModernGroup,
    ModernGroupInfo, ModernHeartbeat, ModernMember, ModernMemberInfo, OffsetNote, Phase, SESSION_TIMEOUT, Subscription,
    Ticket, check_pattern, expand_quotes,
};
pub use owners::Requester;
pub use rows::Row;
pub use state::CoordinatorState;
pub use topic_changes::Recovered;
