//! Thread creation, exit and join.

use std::{
    ffi::{c_int, c_void},
    ptr,
    time::Duration,
};

use libc::{pthread_attr_t, pthread_t};

use crate::linux::{
    fail,
    schedule::{Event, Schedule, Thread},
    turn,
};

type Routine = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

/// `PTHREAD_DESTRUCTOR_ITERATIONS`: how often glibc runs the destructors of a thread's keys at most.
const DESTRUCTOR_ROUNDS: usize = 4;

/// The key whose destructor gives up the turn. Only the holder of the turn accesses it.
static mut EXIT_KEY: Option<libc::pthread_key_t> = None;

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    handle: *mut pthread_t,
    attributes: *const pthread_attr_t,
    routine: Routine,
    argument: *mut c_void,
) -> c_int {
    // SAFETY: the caller's arguments are passed on, and `run` takes over the box.
    unsafe {
        let create = original!(pthread_create(*mut pthread_t, *const pthread_attr_t, Routine, *mut c_void) -> c_int);
        let Some(thread) = turn::with(Schedule::new_thread) else {
            return create(handle, attributes, routine, argument);
        };
        let error = create(handle, attributes, run, Box::into_raw(Box::new((thread, routine, argument))).cast());
        if error == 0 {
            turn::with(|schedule| schedule.add(thread, *handle));
        }
        error
    }
}

unsafe extern "C" fn run(start: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` made the box for this thread alone.
    unsafe {
        let start = start.cast::<(&'static Thread, Routine, *mut c_void)>();
        turn::enter((*start).0);
        let (_, routine, argument) = *Box::from_raw(start);
        exit_in(DESTRUCTOR_ROUNDS);
        routine(argument)
    }
}

/// Arranges that the thread keeps the turn for this many rounds of destructors, since those of its thread-local values
/// may block.
unsafe fn exit_in(rounds: usize) {
    unsafe extern "C" fn destructor(rounds: *mut c_void) {
        match rounds.addr() {
            1 => turn::leave(),
            // SAFETY: the thread still holds the turn.
            rounds => unsafe { exit_in(rounds - 1) },
        }
    }
    // SAFETY: the caller holds the turn.
    unsafe {
        let key = { EXIT_KEY }.unwrap_or_else(|| {
            let mut key = 0;
            if libc::pthread_key_create(&raw mut key, Some(destructor)) != 0 {
                fail("cannot create a thread-specific key");
            }
            key
        });
        EXIT_KEY = Some(key);
        libc::pthread_setspecific(key, ptr::without_provenance(rounds));
    }
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(handle: pthread_t, result: *mut *mut c_void) -> c_int {
    if let Some(number) = turn::with(|schedule| schedule.number_of(handle)).flatten() {
        turn::wait(Event::Exit(number), Duration::MAX);
    }
    // SAFETY: the caller's arguments are passed on. The thread has given up the turn, so it exits without one.
    unsafe { original!(pthread_join(pthread_t, *mut *mut c_void) -> c_int)(handle, result) }
}
