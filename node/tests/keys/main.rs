//! Mutual TLS between nodes: authentication by node keys, and protection against eavesdropping.

#![expect(clippy::unwrap_used, reason = "tests")]

mod eavesdropper;
mod key_discovery;
mod nodes;
mod tls_migration;
mod unknown_peers;
