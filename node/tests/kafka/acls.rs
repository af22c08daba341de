//! Granting, listing and revoking permissions with Kafka's ACL tools.

use quorate::{Grant, Name};
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        AlterUserScramCredentialsRequest, AlterUserScramCredentialsRequestDeletion, CreateAclsRequest,
        CreateAclsRequestAcl, DeleteAclsRequest, DeleteAclsRequestFilter, DescribeAclsRequest,
        DescribeUserScramCredentialsRequest,
    },
};

use crate::{
    client::Client,
    logins::{SHA_256, closed, log_in},
    server::Server,
};

/// Any resource, pattern, operation or permission.
const ANY: i8 = 1;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const DESCRIBE: i8 = 8;
const DENY: i8 = 2;
const ALLOW: i8 = 3;

fn acl(resource_type: i8, name: &str, operation: i8) -> CreateAclsRequestAcl {
    CreateAclsRequestAcl {
        resource_type,
        resource_name: name.to_owned(),
        resource_pattern_type: LITERAL,
        principal: "User:bob".to_owned(),
        host: "*".to_owned(),
        operation,
        permission_type: ALLOW,
    }
}

/// Builds the filter that `kafka-acls --remove` sends for an ACL.
fn filter(acl: &CreateAclsRequestAcl) -> DeleteAclsRequestFilter {
    DeleteAclsRequestFilter {
        resource_type_filter: acl.resource_type,
        resource_name_filter: Some(acl.resource_name.clone()),
        pattern_type_filter: acl.resource_pattern_type,
        principal_filter: Some(acl.principal.clone()),
        host_filter: Some(acl.host.clone()),
        operation: acl.operation,
        permission_type: acl.permission_type,
    }
}

fn everything() -> DescribeAclsRequest {
    DescribeAclsRequest {
        resource_type_filter: ANY,
        pattern_type_filter: ANY,
        operation: ANY,
        permission_type: ANY,
        ..DescribeAclsRequest::default()
    }
}

/// Creates ACLs, and returns the code and the reason of each.
async fn create(client: &mut Client, creations: &[CreateAclsRequestAcl]) -> Vec<(ErrorCode, String)> {
    let created = client.call(3, &CreateAclsRequest { creations: creations.to_vec() }).await.results;
    created.into_iter().map(|result| (result.error_code, result.error_message.unwrap_or_default())).collect()
}

/// All ACLs that are listed: name, user and operation.
async fn listed(client: &mut Client, version: i16) -> Vec<(String, String, i8)> {
    let resources = client.call(version, &everything()).await.resources;
    let acls = resources.into_iter().flat_map(|resource| {
        let name = resource.resource_name;
        resource.acls.into_iter().map(move |acl| (name.clone(), acl.principal, acl.operation))
    });
    acls.collect()
}

/// A cluster with the administrator anna and the user bob, and a Kafka client of anna.
async fn administered() -> (Server, Client) {
    let (server, password) = closed().await;
    let bob = Name::parse("bob").unwrap();
    server.owner().await.create_user(&bob, &[], None).await.unwrap();
    let mut client = Client::connect(&server.address).await;
    log_in(&mut client, SHA_256, "anna", &password).await;
    (server, client)
}

/// Returns bob's permissions.
async fn rights(server: &Server) -> Vec<String> {
    rights_of(server, "bob").await
}

async fn rights_of(server: &Server, name: &str) -> Vec<String> {
    let users = server.owner().await.users().await.unwrap();
    let user = users.iter().find(|user| user.name.as_str() == name).unwrap();
    user.grants.iter().map(Grant::to_string).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rights_are_given_listed_and_taken_back_in_the_same_words() {
    let (server, mut client) = administered().await;
    // As `kafka-acls --producer` and `--consumer` do.
    let asked = [
        acl(TOPIC, "orders", WRITE),
        acl(TOPIC, "orders", DESCRIBE),
        acl(TOPIC, "orders", CREATE),
        CreateAclsRequestAcl { resource_pattern_type: PREFIXED, ..acl(TOPIC, "shop/or", READ) },
        acl(GROUP, "billing", READ),
    ];
    for _ in 0..2 {
        let created = create(&mut client, &asked).await;
        assert!(created.iter().all(|(code, _)| *code == ErrorCode::NONE), "{created:?}");
        let expected = ["read shop/or*", "append orders", "manage orders", "read group:billing"];
        assert_eq!(rights(&server).await, expected);
    }
    for version in 1..=3 {
        let bobs = [("orders", WRITE), ("orders", ALL), ("shop/or", READ), ("billing", READ)];
        let mut expected = bobs.map(|(name, operation)| (name.to_owned(), "User:bob".to_owned(), operation)).to_vec();
        expected.push(("kafka-cluster".to_owned(), "User:anna".to_owned(), ALL));
        assert_eq!(listed(&mut client, version).await, expected, "version {version}");
    }
    for matches in [[1, 0, 1, 1, 1], [0; 5]] {
        let filters = asked.iter().map(filter).collect();
        let deleted = client.call(3, &DeleteAclsRequest { filters }).await.filter_results;
        assert_eq!(deleted.iter().map(|result| result.matching_acls.len()).collect::<Vec<_>>(), matches);
        let codes = deleted.iter().flat_map(|result| result.matching_acls.iter().map(|acl| acl.error_code));
        assert!(codes.chain(deleted.iter().map(|result| result.error_code)).all(|code| code == ErrorCode::NONE));
        assert!(rights(&server).await.is_empty());
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_on_transactional_ids_map_to_the_permission_to_write_transactions() {
    let (server, mut client) = administered().await;
    let prefixed =
        |operation| CreateAclsRequestAcl { resource_pattern_type: PREFIXED, ..acl(TRANSACTIONAL_ID, "pay", operation) };
    // As `kafka-acls --producer --transactional-id` does.
    let asked = [prefixed(WRITE), prefixed(DESCRIBE)];
    assert_eq!(create(&mut client, &asked).await, vec![(ErrorCode::NONE, String::new()); 2]);
    assert_eq!(rights(&server).await, ["write transaction:pay*"]);
    let found = client.call(3, &everything()).await.resources.pop().unwrap();
    assert_eq!((found.resource_type, found.pattern_type, &*found.resource_name), (TRANSACTIONAL_ID, PREFIXED, "pay"));
    client.call(3, &DeleteAclsRequest { filters: asked.iter().map(filter).collect() }).await;
    assert!(rights(&server).await.is_empty());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_no_right_stands_for_is_refused_with_the_reason_and_the_rest_is_done() {
    let (server, mut client) = administered().await;
    let read = || acl(TOPIC, "orders", READ);
    let cluster = "kafka-cluster";
    let refused = [
        (CreateAclsRequestAcl { permission_type: DENY, ..read() }, "DENY ACLs are not supported"),
        (CreateAclsRequestAcl { host: "10.0.0.1".to_owned(), ..read() }, "10.0.0.1"),
        (CreateAclsRequestAcl { principal: "Group:staff".to_owned(), ..read() }, "User:NAME"),
        (acl(CLUSTER, cluster, 9), "ClusterAction"),
        (acl(TRANSACTIONAL_ID, "payments", READ), "transactional ids"),
        (acl(TRANSACTIONAL_ID, "payments", DESCRIBE), "allow bob to Write"),
        (acl(TOPIC, "returns", DESCRIBE), "allow bob to Read"),
    ];
    let asked: Vec<_> = refused.iter().map(|(acl, _)| acl.clone()).chain([read()]).collect();
    let mut created = create(&mut client, &asked).await;
    assert_eq!(created.pop(), Some((ErrorCode::NONE, String::new())));
    for ((code, reason), (_, part)) in created.iter().zip(&refused) {
        assert!(*code == ErrorCode::INVALID_REQUEST && reason.contains(part), "{code}: {reason}");
    }
    assert_eq!(rights(&server).await, ["read orders"]);
    // Permissions can be granted before the password is set, and can be granted to everyone.
    for (principal, name) in [("User:carl", "carl"), ("User:*", "anonymous")] {
        let created = create(&mut client, &[CreateAclsRequestAcl { principal: principal.to_owned(), ..read() }]).await;
        assert_eq!(created, [(ErrorCode::NONE, String::new())]);
        assert_eq!(rights_of(&server, name).await, ["read orders"]);
    }

    let last = CreateAclsRequestAcl { principal: "User:anna".to_owned(), ..acl(CLUSTER, cluster, ALL) };
    let deleted = client.call(3, &DeleteAclsRequest { filters: vec![filter(&last)] }).await.filter_results;
    let kept = &deleted[0].matching_acls[0];
    assert_eq!(kept.error_code, ErrorCode::INVALID_REQUEST);
    assert!(kept.error_message.as_ref().unwrap().contains("would no longer be an administrator"), "{kept:?}");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_administrators_look_at_users_and_change_them() {
    let (server, _) = administered().await;
    let owner = server.owner().await;
    let bob = Name::parse("bob").unwrap();
    owner.grant(&bob, &[Grant::parse("monitor").unwrap()]).await.unwrap();
    let secret = owner.set_password(&bob, None).await.unwrap();
    let mut client = Client::connect(&server.address).await;
    log_in(&mut client, SHA_256, "bob", secret.expose()).await;
    let creation = acl(CLUSTER, "kafka-cluster", ALL);
    let deletion = AlterUserScramCredentialsRequestDeletion { name: "anna".to_owned(), mechanism: 1 };
    let alter = AlterUserScramCredentialsRequest { deletions: vec![deletion], upsertions: Vec::new() };
    let codes = [
        client.call(3, &everything()).await.error_code,
        create(&mut client, std::slice::from_ref(&creation)).await[0].0,
        client.call(3, &DeleteAclsRequest { filters: vec![filter(&creation)] }).await.filter_results[0].error_code,
        client.call(0, &DescribeUserScramCredentialsRequest::default()).await.error_code,
        client.call(0, &alter).await.results[0].error_code,
    ];
    assert_eq!(codes, [ErrorCode::CLUSTER_AUTHORIZATION_FAILED; 5]);
    assert_eq!(rights(&server).await, ["monitor"]);
    server.stop().await;
}
