//! A network in memory, with a [`Rule`] for each direction of each link.
//!
//! Connections are ordered byte streams with bounded buffers. A connection that has lost bytes never continues: it is
//! reset once its link passes bytes again. All clients count as one node, [`CLIENTS`].

mod connection;
mod interface;
mod links;
mod rule;

pub use connection::MemoryStream;
pub(crate) use interface::Interface;
pub use links::{CLIENTS, Link, Links};
pub use rule::Rule;
