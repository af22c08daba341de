//! The files that `tests/fixtures/make-features.sh` has saved from each release: a killed node, its archive, and the
//! files of the CLI.

use std::{fs, path::Path};

use quorate::{ArchiveRequest, Client, Record};
use quorate_chaos_tests::harness::{Cli, Node, alone, connect, until, wait_until_healthy};
use serde_json::Value;
use tempfile::TempDir;

use super::{CONNECT_MAX, fixtures, node_in, unpack};

/// The releases that have such a fixture. All but the first have an archive.
const RELEASES: [&str; 3] = ["0085273", "cf08a5b0", "63e2d61f"];

/// Returns the files of a release, and a node with its data and its archive that is not running yet.
pub(super) async fn files_of(release: &str) -> (TempDir, Node) {
    let directory = tempfile::tempdir().unwrap();
    unpack(&fixtures().join(format!("features-{release}.tar.gz")), directory.path()).await;
    let mut node = node_in(directory.path());
    let archive = directory.path().join("archive");
    if archive.exists() {
        node.settings.push(("QUORATE_ARCHIVE__URL".to_owned(), archive.display().to_string()));
    }
    (directory, node)
}

/// Returns a node without data that restores the archive in `files`.
pub(super) fn restoring(files: &Path) -> Node {
    let mut node = node_in(&files.join("restored"));
    node.settings.push(("QUORATE_ARCHIVE__RESTORE_FROM".to_owned(), files.join("archive").display().to_string()));
    node
}

pub(super) async fn start(node: &mut Node) -> (Client, Cli) {
    node.start();
    let client = connect(&node.client_address(), CONNECT_MAX).await;
    wait_until_healthy(&client).await;
    (client, Cli::new(&node.client_address()))
}

async fn output(cli: &Cli, command: &str) -> String {
    String::from_utf8(cli.ok(&Vec::from_iter(command.split(' ')), b"").await).unwrap()
}

async fn assert_has_everything(files: &Path, client: &Client, cli: &Cli) {
    for file in fs::read_dir(files.join("records")).unwrap().map(Result::unwrap) {
        let topic = file.file_name().into_string().unwrap();
        let read = cli.ok(&["consume", &topic, "--format", "%p %o %d %k|%v|%h\\n"], b"").await;
        let mut read: Vec<_> = read.split_inclusive(|byte| *byte == b'\n').collect();
        read.sort_unstable();
        assert!(read.concat() == fs::read(file.path()).unwrap(), "the {} records of {topic} differ", read.len());
    }
    for (group, committed) in [("kafka", 13), ("billing", 23)] {
        let found = output(cli, &format!("--output json group describe {group}")).await;
        assert_eq!(serde_json::from_str::<Value>(&found).unwrap()["partitions"][0]["committed"], committed, "{found}");
    }
    let orders = "orders".parse().unwrap();
    let repeated = client.append(&orders).records([Record::new("paid", 0)]).idempotency_key("invoice-42");
    assert_eq!(repeated.await.unwrap().first_offset, 40);

    let quotas = output(cli, "quota list").await.replace(' ', "");
    assert!(quotas.contains("bob10.0MiB/s20.0MiB/s"), "{quotas}");
    output(&cli.with_login("bob:only-for-this-fixture"), "consume orders --count 1").await;
    let grants = output(cli, "grant list").await.replace(' ', "");
    assert!(grants.contains("bobreadorders"), "{grants}");
    if files.join("records/events").exists() {
        assert_eq!(output(cli, "consume events --key key3 --format %v,").await, "event 3,event 10,event 17,");
        assert!(cli.run(&["topic", "delete", "events", "--yes"], b"").await.stderr.contains("protected"));
    }
    if files.join("records/restored").exists() {
        assert!(grants.contains("shipperappendorders"), "{grants}");
        assert_eq!(output(cli, "consume accounts --key key3 --format %v,").await, "account 3,account 10,account 17,");
        let version = fs::read_to_string(files.join("key-version")).unwrap();
        assert_eq!(output(cli, "get restored key1 --key-version").await, version);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_node_of_each_release_replays_its_journal_and_continues_its_archive() {
    let _alone = alone().await;
    for release in RELEASES {
        let (files, mut node) = files_of(release).await;
        let (client, cli) = start(&mut node).await;
        assert_has_everything(files.path(), &client, &cli).await;
        if files.path().join("archive").exists() {
            cli.ok(&["produce", "orders"], b"new\n").await;
            output(&cli, "--timeout 30s archive now").await;
            output(&cli, "--timeout 30s archive verify").await;
        }
        node.stop().await;
        // A node silently recovers from an unreadable index or checkpoint, which would hide a change of its format.
        let log = node.log();
        assert!(log.contains("replayed the journal") && !log.contains("logs=0"), "{log}");
        assert!(!log.contains("damaged") && !log.contains("unusable"), "{log}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_of_each_release_is_restored() {
    let _alone = alone().await;
    for release in &RELEASES[1..] {
        let (files, _) = files_of(release).await;
        let mut node = restoring(files.path());
        let (client, cli) = start(&mut node).await;
        until("all topics are restored", CONNECT_MAX, async || {
            let restores = client.archive(ArchiveRequest::Status).await.map_err(|error| error.to_string())?.restores;
            if restores.is_empty() { Ok(()) } else { Err(format!("{restores:?}")) }
        })
        .await;
        assert_has_everything(files.path(), &client, &cli).await;
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_warns_only_if_the_continued_archive_gets_no_point() {
    let _alone = alone().await;
    let (files, mut node) = files_of(RELEASES[1]).await;
    let (_, cli) = start(&mut node).await;
    let delete = async |timeout| {
        output(&cli, "topic create scratch --replication-factor 1").await;
        let ran = cli.run(&["--timeout", timeout, "topic", "delete", "scratch", "--yes"], b"").await;
        (ran.code, ran.stderr.contains("the backup may lack records of topic scratch"))
    };
    assert_eq!(delete("30s").await, (Some(0), false));
    fs::rename(files.path().join("archive"), files.path().join("unmounted")).unwrap();
    assert_eq!(delete("4s").await, (Some(0), true));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_contexts_and_the_local_cluster_of_each_release_are_read() {
    for release in RELEASES {
        let (files, node) = files_of(release).await;
        let cli = Cli::new(&node.client_address()).with_home(files.path(), "bob");
        let contexts = output(&cli, "context list").await;
        assert!(contexts.contains("saved") && contexts.contains("bob"), "{contexts}");
        let status = cli.run(&["local", "status", "--dir", files.path().join("cluster").to_str().unwrap()], b"").await;
        assert!(String::from_utf8_lossy(&status.stdout).contains("127.0.0.1:"), "{}", status.stderr);
    }
}
