#![expect(clippy::unwrap_used, reason = "tests")]
use super::*;

#[test]
fn batches_are_read_back_in_key_order_and_survive_a_reopen() {
    let directory = tempfile::tempdir().unwrap();
    let store = RocksStore::open(directory.path()).unwrap();
    let batch = KvBatch::default().put(b"a2".into(), b"two".into()).put(b"a1".into(), b"one".into());
    store.write(batch.put(b"b".into(), b"other".into())).unwrap();
    store.write(KvBatch::default().delete(b"a2".into())).unwrap();
    store.flush().unwrap();
    drop(store);
    let store = RocksStore::open(directory.path()).unwrap();
    assert_eq!(store.scan(b"a").unwrap(), [(b"a1".to_vec(), b"one".to_vec())]);
    assert_eq!(store.get(b"b").unwrap(), Some(b"other".to_vec()));
}

#[test]
fn a_flush_that_a_power_cut_tore_costs_nothing_that_was_flushed_before() {
    let directory = tempfile::tempdir().unwrap();
    let store = RocksStore::open(directory.path()).unwrap();
    let bound = directory.path().join(flushed::FILE);
    let mut bound_before = Vec::new();
    for key in [b"a", b"b"] {
        bound_before = fs::read(&bound).unwrap_or_default();
        store.write(KvBatch::default().put(key.into(), vec![7; 100])).unwrap();
        store.flush().unwrap();
    }
    drop(store);
    let names = std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let log = names.filter(|path| path.extension().is_some_and(|name| name == "log")).max().unwrap();
    let mut bytes = std::fs::read(&log).unwrap();
    // A file may have its new size before it has its new bytes.
    let end = bytes.len();
    bytes[end - 50..].fill(0);
    std::fs::write(&log, bytes).unwrap();
    for _ in 0..2 {
        assert!(RocksStore::open(directory.path()).unwrap_err().is_corruption(), "the flush had completed");
    }
    fs::write(&bound, bound_before).unwrap();
    let store = RocksStore::open(directory.path()).unwrap();
    assert_eq!((store.get(b"a").unwrap(), store.get(b"b").unwrap()), (Some(vec![7; 100]), None));
}

#[test]
fn a_store_whose_volume_has_disappeared_is_not_recreated() {
    let parent = tempfile::tempdir().unwrap();
    let directory = parent.path().join("store");
    let store = RocksStore::open(&directory).unwrap();
    store.recent.lock().refuse(&KvError("IO error".to_owned()));
    fs::rename(&directory, parent.path().join("unmounted")).unwrap();
    fs::create_dir(&directory).unwrap();
    assert!(!store.flush().unwrap_err().is_corruption());
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);
}

#[test]
fn a_store_in_use_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    let _store = RocksStore::open(directory.path()).unwrap();
    assert!(RocksStore::open(directory.path()).is_err());
}

#[test]
fn what_rocksdb_says_of_itself_takes_a_bounded_room() {
    const BYTES_MAX: usize = 4 << 10;
    let directory = tempfile::tempdir().unwrap();
    for _ in 0..5 {
        let db = open(directory.path(), BYTES_MAX).unwrap();
        // RocksDB logs a few lines for each.
        for number in 0..20_u32 {
            db.put(number.to_be_bytes(), b"value").unwrap();
            db.flush().unwrap();
        }
    }
    let files = std::fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap());
    let logs: Vec<_> = files.filter(|file| file.file_name().to_string_lossy().starts_with("LOG")).collect();
    let sizes: Vec<u64> = logs.iter().map(|file| file.metadata().unwrap().len()).collect();
    // The current file comes on top, and one line may be longer than the limit.
    assert!(sizes.len() <= INFO_LOGS_MAX + 1 && sizes.iter().all(|size| *size < 64 << 10), "{sizes:?}");
}
