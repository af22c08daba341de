//! Tests with real processes on loopback: killed, partitioned, out of disk space, wiped, and given invalid input.
//!
//! Only behavior that needs processes is tested here. Other scenarios with whole clusters belong in `../simulated/`.

#![expect(clippy::unwrap_used, reason = "tests")]

mod any_node;
mod bad_input;
mod chaos;
mod conditions;
mod dead_peer;
mod documentation;
mod entry;
mod full_disk;
mod groups;
mod hung_disk;
mod local;
mod membership;
#[cfg(target_os = "linux")]
mod open_files;
mod output;
mod peers;
#[path = "../simulated/power_cycle.rs"]
mod power_cycle;
mod ready;
mod recovery;
mod refused_start;
mod released;
mod secure;
#[cfg(target_os = "linux")]
mod store_faults;
mod timestamps;
mod unauthenticated;
mod unresponsive;
mod users;
mod verify_lines;
mod wrong_disk;

use quorate_chaos_tests::harness::NodeKind;

/// The nodes of `power_cycle`, which here tests RocksDB and real files after `kill -9`.
const NODE_KIND: NodeKind = NodeKind::Shipped;

#[cfg(not(target_os = "linux"))]
#[test]
#[ignore = "needs Linux: prlimit and LD_PRELOAD"]
fn open_files_and_store_faults() {}
