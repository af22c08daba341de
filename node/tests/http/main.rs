//! The HTTP port of real nodes: access control, and the capacity reserved for probes.

#![expect(clippy::unwrap_used, reason = "tests")]

mod exchange;
mod nodes;
mod places;
mod upgrades;
mod users;
