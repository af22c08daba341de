//! Aborts a run in which the running thread blocks in a call that the scheduler does not replace, because no other
//! thread could wake it.

use std::{
    fs::File,
    io::{Read, Write},
    sync::{Barrier, atomic::Ordering},
    thread,
    time::Duration,
};

use crate::linux::{
    fail,
    turn::{HOLDER, PASSED_COUNT},
};

const INTERVAL: Duration = Duration::from_millis(100);
/// The consecutive checks at which the holder must be found asleep in the same turn.
const CHECK_COUNT: u32 = 50;

static STARTED: Barrier = Barrier::new(2);

/// Starts the watchdog's thread, which runs in real time. Call this before scheduling starts.
pub(crate) fn start() {
    if let Err(error) = thread::Builder::new().name("watchdog".to_owned()).spawn(watch) {
        fail(&format!("cannot start the watchdog: {error}"));
    }
    STARTED.wait();
}

/// Does not allocate, because that would change the addresses of the program's allocations at random times.
fn watch() {
    STARTED.wait();
    let mut buffer = [0; 128];
    let mut last_turn = u64::MAX;
    let mut asleep_count = 0;
    loop {
        thread::sleep(INTERVAL);
        let turn = PASSED_COUNT.load(Ordering::Relaxed);
        let asleep = if turn == last_turn { sleeping_holder(&mut buffer) } else { None };
        last_turn = turn;
        asleep_count = if asleep.is_some() { asleep_count + 1 } else { 0 };
        if let Some(name) = asleep.filter(|_| asleep_count >= CHECK_COUNT) {
            fail(&format!(
                "thread {name:?} is blocked in a call that the scheduler does not support; run this test in real time"
            ));
        }
    }
}

/// Returns the name of the holder if it sleeps. One that computes, or waits for a CPU or the disk, is in another state.
fn sleeping_holder(buffer: &mut [u8]) -> Option<&str> {
    let size = buffer.len();
    let mut unused = &mut *buffer;
    write!(unused, "/proc/self/task/{}/stat", HOLDER.load(Ordering::Relaxed)).ok()?;
    let length = size - unused.len();
    let length = File::open(str::from_utf8(&buffer[..length]).ok()?).ok()?.read(buffer).ok()?;
    let (name, rest) = str::from_utf8(&buffer[..length]).ok()?.split_once('(')?.1.rsplit_once(") ")?;
    rest.starts_with('S').then_some(name)
}
