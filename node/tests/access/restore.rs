//! The users of a restored cluster.

use std::time::Duration;

use quorate::{ArchiveRequest, Client, ErrorCode, Name, QuotaKind, QuotaOf};
use quorate_cluster_config::NodeConfig;
use quorate_testing::{Credentials, require_login};

use crate::support::{NodeBuilder, TestNode, until};

const SECOND: Duration = Duration::from_secs(1);

/// Returns the node, its address, and a client on its admin socket.
async fn start(configure: impl FnOnce(&mut NodeConfig)) -> (TestNode, String, Client) {
    let node = NodeBuilder::new().configure(configure).start().await;
    let address = node.config.listen.to_string();
    let owner = node.owner().await;
    (node, address, owner)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_cluster_has_the_users_of_its_source_and_is_never_open() {
    let directory = tempfile::tempdir().unwrap();
    let url = Some(directory.path().join("archive").display().to_string());
    let (mut source, address, owner) = start(|config| config.archive.url = url.clone()).await;
    until("the archive is enabled", async || {
        owner.archive(ArchiveRequest::Enable { interval: SECOND, keep: 600 * SECOND }).await
    })
    .await;
    let credentials = require_login(&address).await.unwrap();
    let reader = Name::parse("reader").unwrap();
    owner.create_user(&reader, &["read orders".parse().unwrap()], None).await.unwrap();
    owner.set_quota(&QuotaOf::User(reader), &[(QuotaKind::ALL[0], Some(1 << 20))]).await.unwrap();
    let round = owner.archive(ArchiveRequest::Now).await.unwrap().next_round;
    until("the round is archived", async || {
        owner.archive(ArchiveRequest::Status).await.unwrap().point.filter(|point| point.round >= round)
    })
    .await;
    let expected = (owner.users().await.unwrap(), owner.quotas().await.unwrap());
    source.stop().await;

    let (mut restored, address, owner) = start(|config| config.archive.restore_from = url).await;
    // The first attempt comes before the restore has begun.
    let anonymous = async { Client::connect(&address).await?.topics().await };
    assert_eq!(anonymous.await.unwrap_err().code(), Some(ErrorCode::NotAuthenticated));
    assert_eq!((owner.users().await.unwrap(), owner.quotas().await.unwrap()), expected);
    let authority =
        until("the restored cluster has a CA", async || owner.certificate_authority().await).await.fingerprint;
    assert_ne!(authority, credentials.authority);
    let servers = Credentials { authority, ..credentials }.servers(&address);
    assert_eq!(
        until("the administrator can log in", async || Client::connect(&servers).await).await.users().await.unwrap(),
        expected.0
    );
    restored.stop().await;
}
