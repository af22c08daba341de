//! Data of a newer format gets an error that says so, is not reported as damaged, and stays unchanged.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use quorate::ArchiveRequest;
use quorate_chaos_tests::harness::{Cli, alone, until};
use quorate_raft::{KvBatch, KvStore, RocksStore};
use ring::digest::{SHA256, digest};

use super::{
    CONNECT_MAX,
    features::{files_of, restoring, start},
    fixtures, unpacked,
};
use crate::refused_start::refusal;

const RELEASE: &str = "cf08a5b0";

/// Returns the checksum of each file below a path.
fn checksums(path: &Path) -> BTreeMap<PathBuf, u32> {
    match fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| checksums(&entry.unwrap().path())).collect(),
        Err(_) => [(path.to_owned(), crc32c::crc32c(&fs::read(path).unwrap()))].into(),
    }
}

/// Changes the last file whose path contains `part`, and returns that path.
fn change(directory: &Path, part: &str, edit: impl FnOnce(&mut [u8])) -> PathBuf {
    let path = checksums(directory).into_keys().rfind(|path| path.to_str().unwrap().contains(part)).unwrap();
    let mut bytes = fs::read(&path).unwrap();
    edit(&mut bytes);
    fs::write(&path, bytes).unwrap();
    path
}

/// Sets a version in a structure that ends with its CRC-32C.
fn set_version(bytes: &mut [u8], position: usize) {
    let (content, checksum) = bytes.split_last_chunk_mut().unwrap();
    content[position] = 99;
    *checksum = crc32c::crc32c(content).to_le_bytes();
}

/// Sets the version of the sealed part at the start of an archive object. Returns its new hash.
fn set_archive_version(bytes: &mut [u8]) -> String {
    let end = (8..).find(|end| bytes[*end..].starts_with(digest(&SHA256, &bytes[..*end]).as_ref())).unwrap();
    bytes[7] = 99;
    let hash = digest(&SHA256, &bytes[..end]);
    bytes[end..][..32].copy_from_slice(hash.as_ref());
    quorate_layout::hex(hash.as_ref())
}

fn store(data: &Path) -> RocksStore {
    RocksStore::open(&data.join("store")).unwrap()
}

fn put(data: &Path, key: &[u8], value: &[u8]) {
    let store = store(data);
    store.write(KvBatch::default().put(key.to_vec(), value.to_vec())).unwrap();
    store.flush().unwrap();
}

async fn assert_does_not_start(expected: &str, edit: impl FnOnce(&Path)) {
    let _alone = alone().await;
    let (_files, mut node) = files_of(RELEASE).await;
    let data = node.data_dir.clone();
    edit(&data);
    // RocksDB reorganizes its files whenever it is opened, so its rows are compared.
    let files = || ["replicas", "journal", "key-index"].map(|name| checksums(&data.join(name)));
    let before = (files(), store(&data).scan(b"").unwrap());
    let reason = refusal(&mut node).await;
    assert!(reason.contains(expected), "{reason}");
    assert!(!before.1.is_empty() && before == (files(), store(&data).scan(b"").unwrap()), "modified: {reason}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_store_is_rejected() {
    assert_does_not_start("has format 99", |data| put(data, b"nv", &[0, 0, 0, 99])).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_metadata_level_with_unknown_rows_is_rejected() {
    assert_does_not_start("is at level 99", |data| {
        put(data, b"mrl\0\0\0\0\0\0\0\0", &[14, 0, 0, 0, 99, 0, 0, 0]);
        put(data, b"mu?", &[255, 0, 0, 0]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_journal_is_rejected() {
    for file in ["journal/current", ".journal"] {
        let edit = |data: &Path| drop(change(data, file, |bytes| set_version(&mut bytes[..24], 4)));
        assert_does_not_start("format 99 is not supported", edit).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_a_newer_state_in_its_checkpoint_is_not_started() {
    let _alone = alone().await;
    // The state is at the end of the file, and begins with its version and its kind.
    for (position, field) in ["version", "kind"].into_iter().enumerate() {
        let directory = tempfile::tempdir().unwrap();
        let mut node = unpacked(&fixtures().join(format!("node-{RELEASE}.tar.gz")), directory.path()).await;
        let path = change(&node.data_dir, ".checkpoint", |bytes| {
            let state_bytes = u32::from_le_bytes(bytes[28..32].try_into().unwrap()) as usize;
            set_version(bytes, bytes.len() - 4 - state_bytes + position);
        });
        let before = checksums(path.parent().unwrap());
        node.start();
        let expected = format!("{}: checkpoint {field} 99 is not supported", path.parent().unwrap().display());
        until(&expected, CONNECT_MAX, async || node.log().contains(&expected).then_some(()).ok_or(node.log_tail()))
            .await;
        node.stop().await;
        assert_eq!(checksums(path.parent().unwrap()), before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_checkpoint_at_the_start_of_a_trimmed_log_is_not_damage() {
    let _alone = alone().await;
    for (is_state, expected) in [(false, "disk format 99 is not"), (true, "checkpoint version 99 is not")] {
        let (_files, mut node) = files_of(RELEASE).await;
        change(&node.data_dir, "replica-23/00000000000000000003.checkpoint", |bytes| {
            let state_bytes = u32::from_le_bytes(bytes[28..32].try_into().unwrap()) as usize;
            set_version(bytes, if is_state { bytes.len() - 4 - state_bytes } else { 4 });
        });
        node.start();
        until(expected, CONNECT_MAX, async || node.log().contains(expected).then_some(()).ok_or(node.log_tail())).await;
        node.stop().await;
    }
}

#[track_caller]
fn assert_says_newer(message: &str) {
    assert!(message.contains("written by a newer build") && !message.contains("damaged"), "{message}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_archive_is_not_restored() {
    let _alone = alone().await;
    let (files, _) = files_of(RELEASE).await;
    let mut hash = String::new();
    change(files.path(), "/points/", |bytes| hash = set_archive_version(bytes));
    let mut node = restoring(files.path());
    assert_says_newer(&refusal(&mut node).await);
    node.settings.push(("QUORATE_ARCHIVE__RESTORE_POINT".to_owned(), hash));
    assert_says_newer(&refusal(&mut node).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_archive_is_not_continued_repaired_or_reported_as_damaged() {
    let _alone = alone().await;
    let (files, mut node) = files_of(RELEASE).await;
    let archive = files.path().join("archive");
    change(&archive, "/points/", |bytes| drop(set_archive_version(bytes)));
    let before = checksums(&archive);
    let (client, _) = start(&mut node).await;
    for request in [ArchiveRequest::Verify { expected: None }, ArchiveRequest::Now, ArchiveRequest::Repair] {
        let round = client.archive(request).await.unwrap().next_round;
        // A round has ended once the next one has begun.
        let status = until("a round and the verification have ended", CONNECT_MAX, async || {
            let status = client.archive(ArchiveRequest::Now).await.unwrap();
            let is_verified = status.verification.as_ref().is_some_and(|found| found.is_done);
            if is_verified && status.next_round > round + 1 { Ok(status) } else { Err(format!("{status:?}")) }
        })
        .await;
        assert!(checksums(&archive) == before, "the archive was modified");
        assert_says_newer(&status.error.unwrap());
        assert_says_newer(&status.verification.unwrap().problems.concat());
        assert_eq!(status.damage, None);
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_newer_chunk_of_a_tiered_topic_is_not_reported_as_damaged() {
    let _alone = alone().await;
    let (files, mut node) = files_of(RELEASE).await;
    // The first chunk of topic `history`.
    change(files.path(), "8-0000000000000000/0000000000000000-", |bytes| drop(set_archive_version(bytes)));
    let (_, cli) = start(&mut node).await;
    assert_says_newer(&cli.run(&["--timeout", "3s", "consume", "history"], b"").await.stderr);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn contexts_with_an_unknown_field_are_not_overwritten() {
    let (files, node) = files_of(RELEASE).await;
    let path = files.path().join(".config/quorate/contexts.toml");
    let text = fs::read_to_string(&path).unwrap() + "later = true\n";
    fs::write(&path, &text).unwrap();
    let cli = Cli::new(&node.client_address()).with_home(files.path(), "bob");
    let error = cli.run(&["context", "remove", "saved"], b"").await.stderr;
    assert!(error.contains("unknown field `later`"), "{error}");
    assert_eq!(fs::read_to_string(path).unwrap(), text);
}
