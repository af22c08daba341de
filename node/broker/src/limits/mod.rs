//! Limits that protect a node from its clients: connections, and memory for requests and responses.

mod connections;
pub mod memory;

pub use connections::{ActiveRequest, ConnectionActivity, ConnectionTable};
pub use memory::{ClientMemory, MemoryTimeout, RequestMemory};
