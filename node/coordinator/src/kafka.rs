//! Kafka consumer groups. This module implements the classic protocol: the members join, the group leader assigns the
//! partitions, and each member fetches its assignment. [`modern`] implements `group.protocol=consumer`.
//!
//! The current time is an argument. A request may have to wait for other members, so it carries a [`Ticket`], and its
//! response is returned by [`CoordinatorState::take_answers`](crate::CoordinatorState::take_answers).
//!
//! The wire messages are in `quorate-kafka-protocol`. The node does the waiting for responses.

mod committing;
mod consumers;
mod describing;
mod group;
mod groups;
mod joining;
mod members;
mod memory_limit;
mod modern;
mod requests;

pub use committing::OffsetNote;
pub(crate) use committing::check_room;
#[cfg(test)]
pub(crate) use consumers::{write_partitions, write_topics};
pub use group::{KafkaGroup, KafkaMember, Phase};
pub(crate) use memory_limit::MemoryUsage;
pub(crate) use modern::Patterns;
pub use modern::{
    Assignor, HEARTBEAT_INTERVAL, Holding, ModernGroup, ModernGroupInfo, ModernHeartbeat, ModernMember,
    ModernMemberInfo, SESSION_TIMEOUT, Subscription, check_pattern, expand_quotes,
};
pub use requests::{
    Caller, KafkaAnswer, KafkaGroupInfo, KafkaGroupSummary, KafkaJoin, KafkaMemberInfo, KafkaOffset, KafkaRefusal,
    KafkaRequest, KafkaSync, Ticket,
};
