//! The users of a restored cluster.

use std::{path::Path, sync::Arc, time::Duration};

use quorate::{Address, ArchiveRequest, Client, ErrorCode, Name, QuotaKind, QuotaOf};
use quorate_cluster_config::NodeConfig;
use quorate_faulty_vfs::Disk;
use quorate_node::{MemoryStore, Node, OpenStore, Seams};
use quorate_testing::{Credentials, require_login};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the node, its address, and a client on its admin socket.
async fn start(directory: &Path, configure: impl FnOnce(&mut NodeConfig)) -> (Node, String, Client) {
    let ports = quorate_testing::free_ports(2).unwrap();
    let address = |port: u16| Address::parse(&format!("127.0.0.1:{port}")).unwrap();
    let mut config = NodeConfig::new(directory);
    config.listen = address(ports[0]);
    config.peer_listen = address(ports[1]);
    config.http_listen = None;
    configure(&mut config);
    let store = Arc::new(MemoryStore::default());
    let seams =
        Seams { vfs: Disk::default().vfs(), store: OpenStore::new(move |_| Ok(store.mount())), ..Seams::default() };
    let node = Node::start(config, seams).await.unwrap();
    let owner = Client::builder().admin_socket(directory.join("admin.sock")).connect().await.unwrap();
    (node, address(ports[0]).to_string(), owner)
}

async fn poll<T>(mut attempt: impl AsyncFnMut() -> Option<T>) -> T {
    let found = async {
        loop {
            match attempt().await {
                Some(found) => return found,
                None => sleep(SECOND / 20).await,
            }
        }
    };
    timeout(30 * SECOND, found).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_has_the_users_of_its_source_and_is_never_open() {
    let directory = tempfile::tempdir().unwrap();
    let url = Some(directory.path().join("archive").display().to_string());
    let (source, address, owner) =
        start(&directory.path().join("source"), |config| config.archive.url = url.clone()).await;
    poll(async || owner.archive(ArchiveRequest::Enable { interval: SECOND, keep: 600 * SECOND }).await.ok()).await;
    let credentials = require_login(&address).await.unwrap();
    let reader = Name::parse("reader").unwrap();
    owner.create_user(&reader, &["read orders".parse().unwrap()], None).await.unwrap();
    owner.set_quota(&QuotaOf::User(reader), &[(QuotaKind::ALL[0], Some(1 << 20))]).await.unwrap();
    let round = owner.archive(ArchiveRequest::Now).await.unwrap().next_round;
    poll(async || owner.archive(ArchiveRequest::Status).await.unwrap().point.filter(|point| point.round >= round))
        .await;
    let expected = (owner.users().await.unwrap(), owner.quotas().await.unwrap());
    source.stop().await;

    let (restored, address, owner) =
        start(&directory.path().join("new"), |config| config.archive.restore_from = url).await;
    // The first attempt comes before the restore has begun.
    let anonymous = async { Client::connect(&address).await?.topics().await };
    assert_eq!(anonymous.await.unwrap_err().code(), Some(ErrorCode::NotAuthenticated));
    assert_eq!((owner.users().await.unwrap(), owner.quotas().await.unwrap()), expected);
    let authority = poll(async || owner.certificate_authority().await.ok()).await.fingerprint;
    assert_ne!(authority, credentials.authority);
    let servers = Credentials { authority, ..credentials }.servers(&address);
    assert_eq!(poll(async || Client::connect(&servers).await.ok()).await.users().await.unwrap(), expected.0);
    restored.stop().await;
}
