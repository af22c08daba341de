//! How nodes recognize each other: by their keys under mutual TLS, at new addresses, when busy, and beside copies of
//! themselves.

#![expect(clippy::unwrap_used, reason = "tests")]

mod busy_nodes;
mod copies;
mod eavesdropper;
mod key_discovery;
mod moved_nodes;
mod nodes;
#[path = "../support/mod.rs"]
mod support;
mod tls_migration;
mod unknown_peers;
