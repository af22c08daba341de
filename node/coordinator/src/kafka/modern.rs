//! Groups with `group.protocol=consumer` (KIP-848), which Kafka's source code calls modern: the members send
//! heartbeats, and the coordinator assigns the partitions.
//!
//! Members send only what has changed, and heartbeats get an immediate response.

mod assignors;
mod describing;
mod group;
mod heartbeats;
mod membership;
mod patterns;
mod re2;
mod requests;
mod sessions;
mod topics;

pub use assignors::Assignor;
pub use group::{Holding, ModernGroup, ModernMember, Subscription};
pub(crate) use patterns::Patterns;
pub use patterns::check as check_pattern;
pub use re2::expand_quotes;
pub use requests::{ModernGroupInfo, ModernHeartbeat, ModernMemberInfo};
pub use sessions::{HEARTBEAT_INTERVAL, SESSION_TIMEOUT};
