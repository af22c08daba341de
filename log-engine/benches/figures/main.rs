//! The performance requirements of the engine, one per line: name, value, requirement and verdict.
//!
//! Disk-dependent figures are ratios to a plain loop of system calls. The engine and the loop alternate, and the median
//! of the rounds is reported, so a different disk or a busy machine affects both. `support` describes the environment
//! variables. Arguments select groups of figures by substring: `cargo bench --bench figures -- roll`.

#![allow(clippy::unwrap_used, reason = "benchmarks")]

mod append;
mod closed_loop;
mod group_commit;
mod many_logs;
mod memory;
mod open;
mod read;
mod roll;
mod rounds;
#[path = "../support/mod.rs"]
mod support;
mod table;
mod unsynced;

use std::{alloc::System, env};

use stats_alloc::{INSTRUMENTED_SYSTEM, StatsAlloc};

#[global_allocator]
static HEAP: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const GROUPS: [(&str, fn()); 8] = [
    ("append", append::run),
    ("group_commit", group_commit::run),
    ("many_logs", many_logs::run),
    ("roll", roll::run),
    ("unsynced", unsynced::run),
    ("read", read::run),
    ("memory", memory::run),
    ("open", open::run),
];

fn main() {
    let arguments: Vec<String> = env::args().skip(1).collect();
    // Test runners ask a benchmark for its tests. There are none.
    if arguments.iter().any(|argument| argument == "--list" || argument == "--test")
        || !arguments.iter().any(|argument| argument == "--bench")
    {
        return;
    }
    let wanted: Vec<&String> = arguments.iter().filter(|argument| !argument.starts_with('-')).collect();
    let is_wanted = |name: &str| wanted.is_empty() || wanted.iter().any(|part| name.contains(part.as_str()));
    for (name, run) in GROUPS.into_iter().filter(|(name, _)| is_wanted(name)) {
        table::title(name);
        run();
    }
}
