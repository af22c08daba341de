//! Authentication and authorization, tested against real nodes.

#![expect(clippy::unwrap_used, reason = "tests")]

mod audit;
mod calls;
mod certificates;
mod closed;
mod members;
mod metrics;
mod own_password;
mod quotas;
mod refused;
mod revoked;
mod tenants;
mod threats;
