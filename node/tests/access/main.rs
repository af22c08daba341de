//! Authentication and authorization, tested against real nodes.

#![expect(clippy::unwrap_used, reason = "tests")]

mod audit;
mod authorization;
mod calls;
mod certificates;
mod members;
mod metrics;
mod own_password;
mod quotas;
mod restore;
mod revoked;
mod secured_cluster;
#[path = "../support/mod.rs"]
mod support;
mod tenants;
mod threats;
mod transactions;
