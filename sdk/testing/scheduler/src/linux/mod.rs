//! The scheduler on Linux: its start before `main`, and its summary at exit.

mod calls;
mod random;
mod schedule;
mod turn;
mod watchdog;

pub(crate) use calls::control::send;

use std::{
    env,
    ffi::{c_char, c_int},
};

#[used]
#[unsafe(link_section = ".init_array")]
static START: extern "C" fn(c_int, *const *const c_char) = start;

#[used]
#[unsafe(link_section = ".fini_array")]
static FINISH: extern "C" fn() = finish;

extern "C" fn start(_count: c_int, arguments: *const *const c_char) {
    let Some(seed) = env::var_os("SCHEDULER_SEED") else { return };
    let Some(seed) = seed.to_str().and_then(|seed| seed.parse().ok()) else {
        fail("SCHEDULER_SEED must be a non-negative integer");
    };
    // SAFETY: the process has one thread, and glibc passes the null-terminated arguments of `main`.
    unsafe {
        // parking_lot and some hashers use addresses, so the program restarts once without address space randomization.
        let persona = libc::personality(0xffff_ffff);
        let wanted = persona | libc::ADDR_NO_RANDOMIZE;
        if persona == -1 || persona != wanted {
            if persona != -1 && libc::personality(wanted as libc::c_ulong) != -1 {
                libc::execv(libc::getauxval(libc::AT_EXECFN) as *const c_char, arguments);
            }
            eprintln!("scheduler: cannot disable address space randomization, so this run may not replay exactly");
        }
        // The number of arenas would depend on the machine. Threads never allocate concurrently, so one is enough.
        libc::mallopt(libc::M_ARENA_MAX, 1);
        // Child processes run in real time.
        env::remove_var("SCHEDULER_SEED");
        env::remove_var("LD_PRELOAD");
    }
    watchdog::start();
    turn::start(schedule::Schedule::new(seed, env::var_os("SCHEDULER_LATE").is_some()));
}

extern "C" fn finish() {
    if let Some(summary) = turn::with(|schedule| schedule.summary()) {
        eprintln!("scheduler: {summary}");
    }
}

/// Ends the process with a message.
fn fail(why: &str) -> ! {
    eprintln!("scheduler: {why}");
    // SAFETY: `_exit` has no preconditions. Exit handlers are skipped because they might block.
    unsafe { libc::_exit(99) }
}
