//! Port allocation for tests that run in parallel, in one process or several.
//!
//! A port that is merely free could be taken by another test while its node is down. A process therefore reserves whole
//! blocks of ports by binding the UDP port with the block's first number. The CLI tests include this file, so it uses
//! only std.

use std::{
    collections::VecDeque,
    net::{Ipv4Addr, TcpListener, UdpSocket},
    sync::{Mutex, PoisonError},
};

/// Below the ephemeral ports. Otherwise a client that keeps calling a dead node could one day get that node's port as
/// its own, and connect to itself.
const FIRST: u16 = 12_000;
const COUNT: u16 = 14_000;
const BLOCK_SIZE: u16 = 100;
/// A process that needs more blocks releases its oldest ones.
const BLOCKS_MAX: usize = 60;

static PORTS: Mutex<Ports> = Mutex::new(Ports { next: None, blocks: VecDeque::new() });

struct Ports {
    /// The port at which the search continues.
    next: Option<u16>,
    /// The first port of each reserved block, oldest first.
    blocks: VecDeque<(u16, UdpSocket)>,
}

impl Ports {
    /// Returns whether the block of this port is, or could be, reserved for this process.
    fn reserve(&mut self, port: u16) -> bool {
        let block = port - port % BLOCK_SIZE;
        if self.blocks.iter().any(|(own, _)| *own == block) {
            return true;
        }
        let Ok(socket) = UdpSocket::bind((Ipv4Addr::LOCALHOST, block)) else { return false };
        if self.blocks.len() == BLOCKS_MAX {
            self.blocks.pop_front();
        }
        self.blocks.push_back((block, socket));
        true
    }
}

/// Finds `count` consecutive free ports of the loopback interface, and returns the first.
pub(crate) fn reserve_ports(count: u16) -> Option<u16> {
    let mut ports = PORTS.lock().unwrap_or_else(PoisonError::into_inner);
    let own_block = (std::process::id() % u32::from(COUNT / BLOCK_SIZE)) as u16;
    let start = ports.next.unwrap_or(FIRST + own_block * BLOCK_SIZE);
    let mut found_count = 0;
    for port in (start..FIRST + COUNT).chain(FIRST..FIRST + COUNT) {
        let is_free = ports.reserve(port) && TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
        found_count = if port == FIRST { 0 } else { found_count };
        found_count = if is_free { found_count + 1 } else { 0 };
        if found_count >= count {
            ports.next = Some(port + 1);
            return Some(port + 1 - count);
        }
    }
    None
}
