//! The messages, as tables of their fields.
//!
//! Structs within a message begin with its name. A UUID, such as the id of a topic, is a `u128`.

mod acls;
mod client_quotas;
mod cluster;
mod configs;
mod connection;
mod consumer_groups;
mod fetch;
mod group_admin;
mod groups;
mod list_offsets;
mod log_dirs;
mod offsets;
mod placement;
mod produce;
mod quorum;
mod scram_users;
mod shared;
mod topics;
mod transaction_admin;
mod transactions;

pub use acls::*;
pub use client_quotas::*;
pub use cluster::*;
pub use configs::*;
pub use connection::*;
pub use consumer_groups::*;
pub use fetch::*;
pub use group_admin::*;
pub use groups::*;
pub use list_offsets::*;
pub use log_dirs::*;
pub use offsets::*;
pub use placement::*;
pub use produce::*;
pub use quorum::*;
pub use scram_users::*;
pub use shared::*;
pub use topics::*;
pub use transaction_admin::*;
pub use transactions::*;
