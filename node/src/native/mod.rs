//! The client listeners and the native protocol (tarpc). Handlers translate; `quorate-node-broker` decides.

mod fetch;
pub(crate) mod forwarded;
mod handshake;
pub(crate) mod listener;
mod log;
mod parked_fetches;
mod permissions;
mod server;
mod transport;
