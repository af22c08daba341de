//! Two users in the same consumer group.

use std::time::Duration;

use quorate::{Client, PartitionId, Secret, TopicConfig, TopicName};
use quorate_protocol::{
    ApiError, Committer, CoordinatorRequest, ErrorCode, GroupRequest, GroupResponse, Heartbeat, QuorateApiRequest,
    QuorateApiResponse, coordinator_of,
};
use tokio::time::timeout;

use crate::{
    authorization::connect,
    secured_cluster::{Closed, PATIENCE, name},
};

const RIGHTS: &[&str] = &["read shop/orders", "read group:shared"];

/// Requests that name the group's only member: a heartbeat, an offset commit and a leave request.
async fn requests(client: &Client, partition: PartitionId) -> [GroupRequest; 3] {
    let group = || name("shared");
    let described = client.group(&group()).await.unwrap();
    let [member] = &described.members[..] else { panic!("{described:?}") };
    let epoch = member.epoch;
    let member = member.id;
    let owned = vec![partition];
    let heartbeat = Heartbeat { group: group(), member, epoch, join: None, was: None, owned, max_wait: Duration::ZERO };
    [
        GroupRequest::Heartbeat(heartbeat),
        GroupRequest::Commit {
            group: group(),
            committer: Committer::Member { member, epoch },
            offsets: vec![(partition, Some(0))],
        },
        GroupRequest::Leave { group: group(), member },
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_belongs_to_its_user_whichever_token_he_shows() {
    let closed = Closed::start(1).await;
    let config = TopicConfig { replication_factor: 1, ..TopicConfig::default() };
    let orders = TopicName::parse("shop/orders").unwrap();
    let topic = closed.admin.create_topic(&orders, config).await.unwrap().id;
    let bob = closed.client("bob", RIGHTS).await;
    let (token, secret) = closed.token("bob/ci", None).await;
    let eve = closed.user("eve", RIGHTS).await;
    let mut consumer = bob.group_consumer(&name("shared"), [orders]).build().await.unwrap();
    let joined = async {
        while bob.group(&name("shared")).await.map_or(0, |group| group.members.len()) == 0 {
            consumer.poll(Duration::from_millis(20)).await.unwrap();
        }
    };
    timeout(PATIENCE, joined).await.unwrap();
    let groups = closed.admin.topic(&TopicName::consumer_groups()).await.unwrap().id;
    let coordinator = PartitionId { topic: groups, index: coordinator_of(&name("shared")) };

    let ask = async |user: &str, secret: &Secret, request| -> Result<GroupResponse, ApiError> {
        let api = connect(&closed.addresses[0], user, secret).await;
        let mut context = tarpc::context::current();
        context.deadline = std::time::Instant::now() + PATIENCE;
        let call = QuorateApiRequest::Coordinate { request: CoordinatorRequest { coordinator, request } };
        let QuorateApiResponse::Coordinate(answer) = api.call(context, call).await.unwrap() else { panic!("{user}") };
        answer
    };
    let partition = PartitionId { topic, index: 0 };
    for request in requests(&bob, partition).await {
        let refused = ask("eve", &eve, request).await.unwrap_err();
        assert_eq!(refused.code, ErrorCode::UnknownMember, "{refused}");
    }
    assert_eq!(bob.group(&name("shared")).await.unwrap().members.len(), 1, "the member has noticed nothing");
    for request in requests(&bob, partition).await {
        ask(&token.to_string(), &secret, request).await.unwrap();
    }
}
