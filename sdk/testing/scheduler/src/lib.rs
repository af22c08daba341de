//! A deterministic thread scheduler with virtual time for unmodified test programs.
//!
//! One thread runs at a time. When it blocks, a seeded generator chooses the next one, and when all threads are blocked
//! the clock jumps to the earliest timeout. The library replaces the libc functions through which std, tokio and
//! `parking_lot` block, read clocks, get random bytes and open sockets. It is either loaded with `LD_PRELOAD` or linked
//! in through `quorate-testing`; if both, the preloaded copy schedules. No shipped binary contains it.
//!
//! | variable | meaning |
//! |---|---|
//! | `SCHEDULER_SEED` | the seed; without it each function calls the original |
//! | `SCHEDULER_LATE` | if set, one wake-up in a hundred is delayed by up to half a second |
//!
//! At exit it prints a hash of all scheduling decisions, the *trace*. Two runs with the same trace had the same
//! schedule.
//!
//! Not supported: pthread mutexes and condition variables (so no RocksDB), blocking socket reads, signals and child
//! processes.

mod control;
#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(target_feature = "crt-static")))]
mod linux;

pub use control::{Process, add_to_trace, is_active, without_clock_cost};

/// True if the scheduler supports this system: 64-bit Linux with a dynamically linked glibc.
pub const IS_SUPPORTED: bool =
    cfg!(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64", not(target_feature = "crt-static")));
