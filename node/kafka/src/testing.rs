//! Helpers for the unit tests of this crate.

use std::net::IpAddr;

use quorate_node_cluster::budget::Origin;

/// Returns the origin of an unauthenticated client. Each number is a different address.
pub(crate) fn origin(number: u8) -> Origin {
    IpAddr::from([10, 0, 0, number]).into()
}
