//! Limits that protect a node from its clients: connections, and memory for requests and responses.

mod connections;
pub mod memory;

pub use connections::ActiveRequest;
pub use connections::ConnectionActivity;
pub use connections::ConnectionTable;
pub use memory::ClientMemory;
pub use memory::MemoryTimeout;
pub use memory::RequestMemory;
