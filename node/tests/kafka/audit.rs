//! Kafka clients can read the audit log and are recorded in it. Group members are bound to their users.

use std::time::Duration;

use quorate::{Grant, Name, Secret};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{ConsumerGroupHeartbeatRequest, LeaveGroupRequest, LeaveGroupRequestMember},
};
use tokio::time::timeout;

use crate::{
    client::{NO_BATCH, PATIENCE, fetch, records},
    permissions::{log_in, topics},
    server::Server,
};

const AUDIT: &str = "_quorate/audit";

pub(crate) async fn create_user(server: &Server, user: &str, rights: &[&str]) -> Secret {
    let grants: Vec<_> = rights.iter().map(|right| Grant::parse(right).unwrap()).collect();
    server.sdk().await.create_user(&Name::parse(user).unwrap(), &grants, None).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kafka_client_reads_the_audit_if_it_has_the_right_and_cannot_write_there() {
    let server = Server::start().await;
    server.with_topic("shop/orders", 1).await;
    let auditor = create_user(&server, "auditor", &["read _quorate/audit"]).await;
    let bob = create_user(&server, "bob", &["read shop/*"]).await;
    let mut bob = log_in(&server, "bob", &bob).await;
    let mut auditor = log_in(&server, "auditor", &auditor).await;
    auditor.wait_for_leaders(AUDIT).await;
    assert_eq!(
        (topics(&mut auditor).await, topics(&mut bob).await),
        (vec![AUDIT.to_owned()], vec!["shop/orders".to_owned()])
    );
    let request = fetch(AUDIT, [(0, 0)], Duration::from_millis(500));
    assert_eq!(bob.fetch(&request).await[0].error_code, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
    let read = async {
        loop {
            let text = records(&auditor.fetch(&request).await[0]).into_iter().map(|(_, value)| value + "\n");
            let text: String = text.collect();
            // The request that was just denied to bob appears as a separate record for that user.
            let mut lines = text.lines().filter(|line| line.contains(r#""user":"bob""#));
            if lines.any(|line| line.contains(r#""action":"read""#) && line.contains(r#""outcome":"refused""#)) {
                return;
            }
        }
    };
    timeout(PATIENCE, read).await.unwrap();
    assert_eq!(auditor.produce(AUDIT, 0, NO_BATCH).await.error_code, ErrorCode::TOPIC_AUTHORIZATION_FAILED);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_a_group_is_its_users_own() {
    let server = Server::start().await;
    server.with_topic("orders", 1).await;
    server.coordinates("billing").await;
    let rights = ["read orders", "read group:billing"];
    let anna = create_user(&server, "anna", &rights).await;
    let bob = create_user(&server, "bob", &rights).await;
    let mut anna = log_in(&server, "anna", &anna).await;
    let mut bob = log_in(&server, "bob", &bob).await;
    let beat = |member_epoch| ConsumerGroupHeartbeatRequest {
        group_id: "billing".to_owned(),
        member_id: "member".to_owned(),
        member_epoch,
        rebalance_timeout_ms: 10_000,
        subscribed_topic_names: Some(vec!["orders".to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let joined = anna.call(1, &beat(0)).await;
    assert_eq!(joined.error_code, ErrorCode::NONE, "{joined:?}");
    for epoch in [0, joined.member_epoch, -1] {
        assert_eq!(bob.call(1, &beat(epoch)).await.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    }
    let member = LeaveGroupRequestMember { member_id: "member".to_owned(), ..LeaveGroupRequestMember::default() };
    let leave =
        LeaveGroupRequest { group_id: "billing".to_owned(), members: vec![member], ..LeaveGroupRequest::default() };
    assert_eq!(bob.call(4, &leave).await.error_code, ErrorCode::UNKNOWN_MEMBER_ID);
    assert_eq!(anna.call(1, &beat(joined.member_epoch)).await.error_code, ErrorCode::NONE);
    server.stop().await;
}
