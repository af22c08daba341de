//! The distribution of node keys, and the migration of a running cluster to mutual TLS.

pub(crate) mod discovery;
pub mod tls_migration;
