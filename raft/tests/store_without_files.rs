//! The key-value store in a process that temporarily runs out of file descriptors. This is a separate test binary,
//! because the limit is per process.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::{
    fs::File,
    os::fd::AsRawFd,
    time::{Duration, Instant},
};

use quorate_log_engine::Shortage;
use quorate_raft::{KvBatch, KvStore, RocksStore};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

fn limit_files(current: u64) {
    setrlimit(Resource::Nofile, Rlimit { current: Some(current), ..getrlimit(Resource::Nofile) }).unwrap();
}

#[test]
fn the_keyed_store_goes_on_without_files_and_is_whole_when_there_are_some() {
    let before = getrlimit(Resource::Nofile).current.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let store = RocksStore::open(directory.path()).unwrap();
    let key = |number: u32| format!("key {number:04}").into_bytes();
    let value = |number: u32| vec![number as u8; 100_000];
    let write = |number| store.write(KvBatch::default().put(key(number), value(number)));
    write(0).unwrap();
    store.flush().unwrap();
    // The lowest free descriptor: with this limit no further file can be opened.
    let free = File::open(directory.path()).unwrap().as_raw_fd();
    limit_files(free as u64);
    // Write more than RocksDB can store in its present files.
    let begun = Instant::now();
    let mut number = 0;
    let refused = loop {
        number += 1;
        write(number).unwrap();
        if number.is_multiple_of(20)
            && let Err(error) = store.flush()
        {
            break error;
        }
        assert!(begun.elapsed() < WAIT_TIMEOUT, "it needs no files");
    };
    assert_eq!(refused.shortage(), Some(Shortage::Files), "{refused}");
    store.write(KvBatch::default().delete(key(0))).unwrap();
    let holds_all = |store: &RocksStore| {
        assert_eq!(store.get(&key(0)).unwrap(), None);
        let rows: Vec<_> = (1..=number).map(|number| (key(number), value(number))).collect();
        assert!(store.scan(b"key").unwrap() == rows);
        assert!(store.get(&key(number)).unwrap() == Some(value(number)));
    };
    holds_all(&store);
    assert!(store.flush().is_err(), "nothing is called durable that is not");
    limit_files(before);
    while let Err(error) = store.flush() {
        assert!(begun.elapsed() < WAIT_TIMEOUT, "{error}");
        std::thread::sleep(Duration::from_millis(10));
    }
    holds_all(&store);
    write(0).unwrap();
    store.write(KvBatch::default().delete(key(0))).unwrap();
    store.flush().unwrap();
    drop(store);
    holds_all(&RocksStore::open(directory.path()).unwrap());
}
