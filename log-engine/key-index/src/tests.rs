use std::{collections::BTreeSet, fs, ops::Range, path::Path, sync::Arc};

use proptest::prelude::*;
use quorate_cluster_config::ReplicaId;
use quorate_faulty_vfs::{Disk, PowerCut};
use quorate_log_engine::RealVfs;

use crate::{Addition, Deleted, IndexFile, KeyIndex, KeyIndexes, Row, Search, index_file::BLOCK_BYTES, plan};

fn open(directory: &Path, replica: u64, partitions: u32) -> KeyIndex {
    KeyIndex::open(KeyIndexes::new(Arc::new(RealVfs), directory.join("keys"), 0), ReplicaId(replica), partitions, false)
        .unwrap()
}

/// Adds one record for each key, and writes a file if one is due.
fn add(index: &KeyIndex, keys: impl IntoIterator<Item = u16>) -> Vec<Row> {
    let row = |(offset, key): (u64, u16)| Row::at(index.owner.hash(&key.to_le_bytes()), offset);
    let rows: Vec<Row> = (index.end()..).zip(keys).map(row).collect();
    let offsets = index.end()..index.end() + rows.len() as u64;
    index.add(Addition { offsets, rows: rows.clone(), ..Addition::default() });
    index.flush().unwrap();
    rows
}

fn merge_all(index: &KeyIndex, deleted: Deleted<'_>) {
    let next = || plan(&index.index_files(), deleted.log_start_offset).map(<[IndexFile]>::to_vec);
    while let Some(index_files) = next() {
        index.merge(&index_files, deleted, || true).unwrap();
    }
}

/// Returns all offsets of a key, in the order of the search.
fn offsets_of(index: &KeyIndex, key: u16, offsets: Range<u64>, is_backward: bool) -> std::io::Result<Vec<u64>> {
    let mut search = Search { hash: index.owner.hash(&key.to_le_bytes()), offsets, is_backward, rows_max: 100 };
    let mut found = Vec::new();
    loop {
        let rows = index.search_recent(&search).map_or_else(|| index.search(&search), Ok)?;
        let Some(last) = rows.last() else { return Ok(found) };
        found.extend(rows.iter().map(|row| row.offset));
        if is_backward { search.offsets.end = last.offset } else { search.offsets.start = last.offset + 1 }
    }
}

fn files(directory: &Path) -> BTreeSet<String> {
    fs::read_dir(directory.join("keys")).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn searches_find_exactly_the_rows_of_a_key(
        // Key 0 has about half of the records.
        steps in prop::collection::vec((prop::collection::vec(prop_oneof![Just(0_u16), 0..300_u16], 1..900), any::<bool>()), 1..8),
        from in 0..2_000_u64,
        count in 0..6_000_u64,
    ) {
        let directory = tempfile::tempdir().unwrap();
        let index = open(directory.path(), 1, 1);
        let mut log = Vec::new();
        for (keys, is_merged) in steps {
            add(&index, keys.clone());
            log.extend(keys);
            if is_merged {
                merge_all(&index, Deleted::default());
            }
        }
        for key in (0..310).step_by(7) {
            let mut expected: Vec<u64> = (from..from + count).filter(|at| log.get(*at as usize) == Some(&key)).collect();
            prop_assert_eq!(&offsets_of(&index, key, from..from + count, false).unwrap(), &expected);
            expected.reverse();
            prop_assert_eq!(&offsets_of(&index, key, from..from + count, true).unwrap(), &expected);
        }
    }
}

#[test]
fn merges_keep_few_files_of_about_twenty_bytes_a_record() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path(), 1, 1);
    for _ in 0..40 {
        add(&index, 0..1_000);
        merge_all(&index, Deleted::default());
    }
    let index_files = index.index_files();
    assert!(index_files.len() <= 4 && index_files.len() == files(directory.path()).len(), "{index_files:?}");
    assert!(
        (20 * 40_000..21 * 40_000).contains(&index_files.iter().map(IndexFile::file_bytes).sum::<u64>()),
        "{index_files:?}"
    );
}

#[test]
fn merges_remove_the_rows_of_trimmed_and_superseded_records() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path(), 1, 1);
    (0..5).for_each(|_| drop(add(&index, 0..100)));
    merge_all(&index, Deleted { log_start_offset: 150, clean_to: 400, survivors: None });
    assert_eq!(offsets_of(&index, 7, 0..500, false).unwrap(), [307, 407]);
    assert_eq!(files(directory.path()), ["1-0-100.keys", "1-100-500.keys"].map(String::from).into());
    merge_all(&index, Deleted { log_start_offset: 500, clean_to: 0, survivors: None });
    assert_eq!(open(directory.path(), 1, 1).index_files(), [IndexFile { offsets: 0..500, rows: 0, misplaced: None }]);
}

#[test]
fn a_flushed_file_survives_a_power_cut() {
    let disk = Disk::default();
    let open = || KeyIndex::open(KeyIndexes::new(disk.vfs(), "/keys".into(), 0), ReplicaId(1), 1, false).unwrap();
    add(&open(), 0..100);
    disk.power_cut(PowerCut::LoseAll);
    assert_eq!(offsets_of(&open(), 7, 0..100, false).unwrap(), [7]);
}

#[test]
fn an_index_reopens_up_to_its_first_lost_file() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path(), 1, 1);
    (0..3).for_each(|_| drop(add(&index, 0..100)));
    assert_eq!(offsets_of(&open(directory.path(), 1, 1), 7, 0..300, false).unwrap(), [7, 107, 207]);
    fs::write(directory.path().join("keys/1-abc.tmp"), "left by a crash").unwrap();
    fs::write(directory.path().join("keys/1-100-200.keys"), [0; 2 * BLOCK_BYTES]).unwrap();
    assert_eq!(open(directory.path(), 1, 1).end(), 100);
    assert_eq!(files(directory.path()), ["1-0-100.keys".to_owned()].into());
    fs::copy(directory.path().join("keys/1-0-100.keys"), directory.path().join("keys/2-0-100.keys")).unwrap();
    assert_eq!(open(directory.path(), 2, 1).end(), 0, "the file of another replica");
    assert_eq!(open(directory.path(), 1, 2).end(), 0, "another partition count");
}

#[test]
fn a_damaged_block_is_an_error_and_never_a_missing_row() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path(), 1, 1);
    add(&index, 0..100);
    let path = directory.path().join("keys/1-0-100.keys");
    let mut bytes = fs::read(&path).unwrap();
    bytes[BLOCK_BYTES + 5] ^= 1;
    fs::write(&path, bytes).unwrap();
    assert!((0..100).all(|key| offsets_of(&index, key, 0..100, false).is_err()));
}

/// The file comes from `chaos-tests/tests/fixtures/features-cf08a5b0.tar.gz`.
#[test]
fn a_released_file_is_used_without_a_rebuild() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("keys")).unwrap();
    fs::write(directory.path().join("keys/22-0-20.keys"), include_bytes!("../fixtures/cf08a5b0.keys")).unwrap();
    let index = open(directory.path(), 22, 1);
    assert_eq!(index.index_files(), [IndexFile { offsets: 0..20, rows: 20, misplaced: None }]);
    let hash = index.owner.hash(b"key3");
    let rows = index.search(&Search { hash, offsets: 0..20, is_backward: false, rows_max: 100 }).unwrap();
    assert_eq!(rows, [2, 9, 16].map(|offset| Row::at(hash, offset)));
}

#[test]
fn a_newer_file_is_an_error_and_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let index = open(directory.path(), 1, 1);
    let path = directory.path().join("keys/1-0-100.keys");
    add(&index, 0..100);
    let mut bytes = fs::read(&path).unwrap();
    let (header, checksum) = bytes[..BLOCK_BYTES].split_last_chunk_mut().unwrap();
    header[4] = 2;
    *checksum = index.owner.checksum(&(0..100), 0, header);
    fs::write(&path, &bytes).unwrap();
    for is_rebuilt in [false, true] {
        let error = KeyIndex::open(index.shared.clone(), ReplicaId(1), 1, is_rebuilt).unwrap_err().to_string();
        assert!(error.contains("1-0-100.keys: format 2 is not supported"), "{error}");
    }
    assert_eq!(fs::read(&path).unwrap(), bytes);
}
