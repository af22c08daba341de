//! The native protocol (tarpc). Its handlers translate, and `quorate-node-broker` decides.

mod fetch;
mod handlers;
pub(crate) mod handshake;
pub(crate) mod log;
mod parked_fetches;
mod permissions;
pub(crate) mod server;
mod transactions;
mod transport;
