//! The Kafka protocol on the client port, tested with a client built on the codec. `docs/guides/kafka.md` lists the
//! real clients.

#![expect(clippy::unwrap_used, reason = "tests")]

mod acls;
mod administration;
mod audit;
mod backup;
mod client;
mod compaction;
mod connections;
mod consuming;
mod fetch_sessions;
mod group_input;
mod groups;
mod key_streams;
mod listeners;
mod logins;
mod lookups;
mod mirrors;
mod model;
mod modern_groups;
mod nodes;
mod permissions;
mod placement;
mod producing;
mod quotas;
mod racks;
mod scram_users;
mod server;
mod streams;
#[path = "../support/mod.rs"]
mod support;
mod tiering;
mod tools;
mod topic_configs;
mod topic_uuids;
mod transactions;
mod validation;
mod versions;
