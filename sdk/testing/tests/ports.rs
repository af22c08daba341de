//! Tests of port allocation.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::net::{Ipv4Addr, UdpSocket};

use quorate_testing::free_ports;

#[test]
fn ports_are_consecutive_and_avoid_the_blocks_that_another_process_has_reserved() {
    let first = free_ports(3).unwrap();
    assert_eq!(first, [first[0], first[0] + 1, first[0] + 2]);
    let block = first[0] / 100 * 100;
    assert!(UdpSocket::bind((Ipv4Addr::LOCALHOST, block)).is_err(), "this process holds its own block");

    // If this fails, another process does hold the block.
    let _other = UdpSocket::bind((Ipv4Addr::LOCALHOST, block + 100));
    let second = free_ports(150).unwrap();
    assert!(second.iter().all(|port| !first.contains(port) && port / 100 * 100 != block + 100), "{second:?}");
}
