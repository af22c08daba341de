//! The client port: connections, admission of appends in arrival order, and the answers.
//!
//! Kafka's clients come here as well, and [`kafka`](crate::kafka) answers them.

pub(crate) mod admin;
mod admission;
mod begun;
pub(crate) mod budget;
mod caller;
mod certificates;
pub(crate) mod errors;
pub(crate) mod fetch;
mod greeting;
mod guests;
mod introduced;
mod listener;
pub(crate) mod lookups;
pub(crate) mod memory;
mod origin;
mod own_topics;
mod parked;
mod partition_count;
pub(crate) mod places;
pub(crate) mod produce;
mod recovery;
mod release;
pub(crate) mod security;
mod server;
mod shares;
pub(crate) mod trim;
pub(crate) mod usage;
mod watched;

pub(crate) use admission::{NoPlace, Stay};
pub(crate) use begun::Begun;
pub(crate) use budget::{Budget, Claim, ClientBudget};
pub(crate) use caller::{Caller, Channel, Who};
pub(crate) use guests::{Busy, Guests};
pub(crate) use introduced::{Introduction, serve_introduced};
pub(crate) use listener::ClientListener;
pub(crate) use memory::{ClientMemory, Crowded, RequestMemory};
pub(crate) use origin::Origin;
pub(crate) use server::ClientServer;
