//! The time to open a log whose files are in the page cache.
//!
//! `QUORATE_BENCH_LOG_GIB` sets the size of the log; the default is 1.

use std::{
    env,
    fs::{self, File},
    time::{Duration, Instant},
};

use quorate_log_engine::{Log, LogOptions};

use super::{
    rounds::round_count,
    support::{Anything, KIB, MIB, NoSync, Producer, batch_of, directory, engine, is_quick, open, options},
    table::{Required, line, quantile},
};

const SEGMENT: usize = 256 * MIB;

pub(crate) fn run() {
    let gib: usize = env::var("QUORATE_BENCH_LOG_GIB").map_or(1, |gib| gib.parse().unwrap());
    let bytes = if is_quick() { SEGMENT } else { gib * 1024 * MIB };
    for (what, batch) in [("64 KiB", batch_of(64 * KIB, 64)), ("1 KiB", batch_of(KIB, 1))] {
        let directory = directory();
        let engine = engine(1);
        let path = directory.path().join("log");
        let mut producer = Producer::new(open(&engine, NoSync::vfs(), &path, SEGMENT), batch);
        // Stop before the end: an open reads the newest segment, which is nearly full then.
        producer.fill(bytes - 4 * MIB);
        assert!(engine.wait_for_maintenance(Duration::from_secs(60)));
        let end = producer.log.next_index();
        drop(producer);
        // Sync the files, so that the opens do not wait for the system's writeback.
        fs::read_dir(&path).unwrap().for_each(|entry| File::open(entry.unwrap().path()).unwrap().sync_all().unwrap());
        let seconds = |settled_through| -> Vec<f64> {
            let options = LogOptions { settled_through, ..options(SEGMENT) };
            let open = |_| {
                let start = Instant::now();
                let opened = Log::open(&engine, NoSync::vfs(), &path, &options, &mut Anything).unwrap();
                let elapsed = start.elapsed().as_secs_f64();
                assert_eq!(opened.log.next_index(), end);
                elapsed
            };
            (0..round_count()).map(open).collect()
        };
        let name = format!("{} MiB of {what} batches, warm", bytes / MIB);
        let mut known = seconds(Some(end - 1));
        let note = format!("slowest {:.3}", quantile(&mut known, 1.0));
        line(&name, quantile(&mut known, 0.5), "s", Required::AtMost(2.0), &note);
        // Without a settled log index, no checkpoint is trusted, and the whole log is scanned.
        let mut unknown = seconds(None);
        let note = format!("slowest {:.3}", quantile(&mut unknown, 1.0));
        line(&format!("{name}, nothing settled"), quantile(&mut unknown, 0.5), "s", Required::Nothing, &note);
    }
}
