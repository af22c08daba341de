//! Consumer groups whose clients use `group.protocol=consumer`.

use std::time::{Duration, Instant};

use quorate::{ErrorCode as ApiCode, GroupState, Name, TopicAlteration, TopicConfig, TopicName};
use quorate_coordinator::SESSION_TIMEOUT;
use quorate_kafka_protocol::{
    ErrorCode,
    messages::{
        ConsumerGroupDescribeGroup, ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest,
        ConsumerGroupHeartbeatResponse, ConsumerGroupHeartbeatTopic, DescribeGroupsRequest, JoinGroupRequest,
        JoinGroupRequestProtocol, ListGroupsRequest, OffsetFetchRequest, OffsetFetchRequestGroup,
    },
};
use quorate_node::{Build, Levels};
use quorate_testing::Cluster;
use tokio::time::{sleep, timeout};

use crate::{
    client::{Client, PATIENCE},
    groups::{GROUP, commit, connect_to_coordinator, connect_to_living_coordinator},
    server::Server,
};

type Partitions = Vec<ConsumerGroupHeartbeatTopic>;

/// A member of the group, as its client sees it. It accepts each assignment immediately.
struct Member {
    client: Client,
    id: String,
    instance: Option<String>,
    epoch: i32,
    owned: Partitions,
    /// The state that it last reported. `None` after an error, when it sends its full state again.
    reported: Option<Partitions>,
}

impl Member {
    async fn connect(bootstrap: &mut Client, id: &str) -> Self {
        let client = connect_to_coordinator(bootstrap).await;
        Self { client, id: id.to_owned(), instance: None, epoch: 0, owned: Vec::new(), reported: None }
    }

    fn heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        let says_all = self.reported.is_none();
        ConsumerGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            instance_id: self.instance.clone(),
            rebalance_timeout_ms: if says_all { 60_000 } else { -1 },
            subscribed_topic_names: says_all.then(|| vec!["orders".to_owned()]),
            // librdkafka sends an empty one.
            subscribed_topic_regex: says_all.then(String::new),
            topic_partitions: (self.reported.as_ref() != Some(&self.owned)).then(|| self.owned.clone()),
            ..ConsumerGroupHeartbeatRequest::default()
        }
    }

    async fn beat(&mut self) -> ErrorCode {
        let request = self.heartbeat();
        self.say(&request).await.error_code
    }

    async fn say(&mut self, request: &ConsumerGroupHeartbeatRequest) -> ConsumerGroupHeartbeatResponse {
        let response = self.client.call(1, request).await;
        if response.error_code == ErrorCode::NONE {
            assert_eq!(response.member_id.as_ref(), Some(&self.id));
            self.epoch = response.member_epoch;
            self.reported = Some(self.owned.clone());
            if let Some(assignment) = &response.assignment {
                self.owned.clone_from(&assignment.topic_partitions);
            }
        } else {
            self.reported = None;
        }
        response
    }

    fn count(&self) -> usize {
        self.owned.iter().map(|topic| topic.partitions.len()).sum()
    }

    /// Leaves the group with one of the special epochs.
    async fn leave(&mut self, epoch: i32) {
        let leaving = ConsumerGroupHeartbeatRequest { member_epoch: epoch, ..self.heartbeat() };
        assert_eq!(self.say(&leaving).await.error_code, ErrorCode::NONE);
        self.epoch = 0;
        self.owned = Vec::new();
        self.reported = None;
    }
}

/// Sends heartbeats until the members have the given numbers of partitions.
async fn share<const N: usize>(mut members: [&mut Member; N], counts: [usize; N]) {
    let began = Instant::now();
    loop {
        for member in &mut members {
            assert_eq!(member.beat().await, ErrorCode::NONE);
        }
        let found = members.each_ref().map(|member| member.count());
        if found == counts && members.iter().all(|member| member.reported.as_ref() == Some(&member.owned)) {
            return;
        }
        // A member that was killed keeps its partitions for 45 seconds.
        assert!(began.elapsed() < PATIENCE + SESSION_TIMEOUT, "{found:?}, not {counts:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

async fn describe(client: &mut Client) -> ConsumerGroupDescribeGroup {
    let request = ConsumerGroupDescribeRequest { group_ids: vec![GROUP.to_owned()], ..Default::default() };
    client.call(1, &request).await.groups.remove(0)
}

#[tokio::test(flavor = "multi_thread")]
async fn members_share_the_partitions_until_one_is_killed() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 4).await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    share([&mut one], [4]).await;
    let mut other = Member::connect(&mut bootstrap, "other").await;
    share([&mut one, &mut other], [2, 2]).await;
    assert!(one.owned[0].partitions.iter().all(|partition| !other.owned[0].partitions.contains(partition)));

    let described = describe(&mut bootstrap).await;
    assert_eq!((&*described.group_state, &*described.assignor_name), ("Stable", "uniform"));
    let member = &described.members[0];
    assert_eq!((&*member.member_id, member.member_type, &*member.client_id), ("one", 1, "test"));
    assert_eq!(
        (&*member.assignment.topic_partitions[0].topic_name, &member.assignment),
        ("orders", &member.target_assignment)
    );
    let consumers = ListGroupsRequest { types_filter: vec!["Consumer".to_owned()], ..ListGroupsRequest::default() };
    let listed = bootstrap.call(5, &consumers).await.groups.remove(0);
    assert_eq!((&*listed.group_type, &*listed.group_state, &*listed.protocol_type), ("consumer", "Stable", "consumer"));
    let groups = vec![GROUP.to_owned()];
    let older = bootstrap.call(6, &DescribeGroupsRequest { groups, ..Default::default() }).await.groups.remove(0);
    assert_eq!((&*older.group_state, older.members.len()), ("Stable", 2));

    drop(other);
    share([&mut one], [4]).await;
    let ahead = ConsumerGroupHeartbeatRequest { member_epoch: one.epoch + 1, ..one.heartbeat() };
    assert_eq!(one.say(&ahead).await.error_code, ErrorCode::FENCED_MEMBER_EPOCH);
    let unknown = ConsumerGroupHeartbeatRequest { server_assignor: Some("sticky".to_owned()), ..one.heartbeat() };
    let refused = one.say(&unknown).await;
    assert_eq!(refused.error_code, ErrorCode::UNSUPPORTED_ASSIGNOR);
    assert!(refused.error_message.unwrap().contains("uniform"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_commit_with_their_epoch() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    share([&mut one], [1]).await;
    for (id, epoch, expected) in [
        ("one", one.epoch, ErrorCode::NONE),
        ("one", one.epoch + 1, ErrorCode::STALE_MEMBER_EPOCH),
        ("nobody", one.epoch, ErrorCode::UNKNOWN_MEMBER_ID),
        ("", -1, ErrorCode::UNKNOWN_MEMBER_ID),
    ] {
        assert_eq!(commit(&mut one.client, epoch, id.to_owned(), None, 7, "").await, expected);
        let group = OffsetFetchRequestGroup {
            group_id: GROUP.to_owned(),
            member_id: Some(id.to_owned()).filter(|id| !id.is_empty()),
            member_epoch: epoch,
            ..OffsetFetchRequestGroup::default()
        };
        let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let fetched = one.client.call(9, &request).await.groups.remove(0);
        assert_eq!(fetched.error_code, if id.is_empty() { ErrorCode::NONE } else { expected });
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_comes_back_to_its_partitions() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 2).await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    one.instance = Some("worker".to_owned());
    let mut other = Member::connect(&mut bootstrap, "other").await;
    share([&mut one, &mut other], [1, 1]).await;
    let mut next = Member::connect(&mut bootstrap, "next").await;
    next.instance.clone_from(&one.instance);
    assert_eq!(next.beat().await, ErrorCode::UNRELEASED_INSTANCE_ID);
    let had = one.owned.clone();
    one.leave(-2).await;
    assert_eq!(next.beat().await, ErrorCode::NONE);
    assert_eq!(next.owned, had);
    one.epoch = next.epoch;
    assert_eq!(one.beat().await, ErrorCode::FENCED_INSTANCE_ID);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_leaves_and_goes_at_once_has_left() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    share([&mut one], [1]).await;
    let began = Instant::now();
    let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..one.heartbeat() };
    one.client.send(1, &leaving).await;
    drop(one);
    while !describe(&mut bootstrap).await.members.is_empty() {
        assert!(began.elapsed() < PATIENCE, "the member has not left");
        sleep(Duration::from_millis(20)).await;
    }
    assert!(2 * PATIENCE < SESSION_TIMEOUT, "its session may have expired instead");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn new_partitions_and_matching_topics_reach_the_members() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let sdk = server.sdk().await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    let invalid = ConsumerGroupHeartbeatRequest { subscribed_topic_regex: Some("(".to_owned()), ..one.heartbeat() };
    assert_eq!(one.say(&invalid).await.error_code, ErrorCode::INVALID_REGULAR_EXPRESSION);
    let pattern = Some("or[a-z]+".to_owned());
    let joining = ConsumerGroupHeartbeatRequest {
        subscribed_topic_regex: pattern,
        subscribed_topic_names: None,
        ..one.heartbeat()
    };
    assert_eq!(one.say(&joining).await.error_code, ErrorCode::NONE);
    share([&mut one], [1]).await;
    let alteration = TopicAlteration::default().partitions(3);
    sdk.alter_topic(&TopicName::parse("orders").unwrap(), &alteration).await.unwrap();
    share([&mut one], [3]).await;
    for name in ["oranges", "apples"] {
        let config = TopicConfig { partitions: 2, replication_factor: 1, ..TopicConfig::default() };
        sdk.create_topic(&TopicName::parse(name).unwrap(), config).await.unwrap();
    }
    share([&mut one], [5]).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_of_all_kinds_share_committed_offsets_but_no_group_at_the_same_time() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let sdk = server.sdk().await;
    let name = Name::parse(GROUP).unwrap();
    let topic = TopicName::parse("orders").unwrap();
    let mut one = Member::connect(&mut bootstrap, "one").await;
    share([&mut one], [1]).await;
    assert_eq!(commit(&mut one.client, one.epoch, "one".to_owned(), None, 7, "").await, ErrorCode::NONE);

    let info = sdk.group(&name).await.unwrap();
    assert_eq!((info.state, info.members.len(), info.committed[0].1.offset), (GroupState::Stable, 1, 7));
    assert_eq!((&*info.members[0].settings.client, info.members[0].assigned.len()), ("test (Kafka)", 1));
    let offsets = [(info.committed[0].0, Some(3))];
    assert_eq!(sdk.reset_group(&name, &offsets).await.unwrap_err().code(), Some(ApiCode::GroupNotEmpty));
    assert_eq!(sdk.delete_group(&name).await.unwrap_err().code(), Some(ApiCode::GroupNotEmpty));
    assert!(sdk.group_consumer(&name, [topic.clone()]).build().await.unwrap_err().to_string().contains("Kafka"));
    let classic = JoinGroupRequest {
        group_id: GROUP.to_owned(),
        session_timeout_ms: 5_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol { name: "range".to_owned(), metadata: b"wants".to_vec().into() }],
        ..JoinGroupRequest::default()
    };
    assert_eq!(one.client.call(3, &classic).await.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    one.leave(-1).await;

    sdk.reset_group(&name, &offsets).await.unwrap();
    let own = sdk.group_consumer(&name, [topic]).build().await.unwrap();
    let request = one.heartbeat();
    let refused = one.say(&request).await;
    assert_eq!(refused.error_code, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert!(refused.error_message.unwrap().contains("stop them first"));
    assert_eq!(describe(&mut one.client).await.error_code, ErrorCode::GROUP_ID_NOT_FOUND);
    own.close().await.unwrap();
    share([&mut one], [1]).await;
    assert_eq!(sdk.group(&name).await.unwrap().committed[0].1.offset, 3);
    one.leave(-1).await;
    sdk.delete_group(&name).await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn these_groups_wait_until_all_nodes_are_upgraded() {
    let build = Build { levels: Levels { min: 1, max: 2 }, ..Build::default() };
    let server = Server::built(build, |_| {}).await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    let request = one.heartbeat();
    let refused = one.say(&request).await;
    assert_eq!(refused.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert!(refused.error_message.unwrap().contains("upgrade node 1"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_go_on_when_their_coordinator_is_killed() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let config = TopicConfig { partitions: 4, replication_factor: 3, ..TopicConfig::default() };
    cluster.client().await.unwrap().create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    let servers: Vec<_> = cluster.servers().split(',').map(|server| quorate::Address::parse(server).unwrap()).collect();
    let mut bootstrap = Client::connect(&servers[0]).await;
    let mut one = Member::connect(&mut bootstrap, "one").await;
    let mut other = Member::connect(&mut bootstrap, "other").await;
    go_on(&mut bootstrap, None, [&mut one, &mut other]).await;
    let before = [one.owned.clone(), other.owned.clone()];
    let epochs = [one.epoch, other.epoch];
    let port = one.client.stream.peer_addr().unwrap().port();
    let coordinator = servers.iter().position(|server| server.port() == port).unwrap();
    cluster.kill(coordinator as u16 + 1).unwrap();

    let mut bootstrap = Client::connect(&servers[(coordinator + 1) % 3]).await;
    go_on(&mut bootstrap, Some(port), [&mut one, &mut other]).await;
    assert_eq!(([one.owned, other.owned], [one.epoch, other.epoch]), (before, epochs), "nobody joins again");
}

/// Sends heartbeats until two members share four partitions. Their coordinator may move or die, but must not lose them.
async fn go_on(bootstrap: &mut Client, killed: Option<u16>, mut members: [&mut Member; 2]) {
    let began = Instant::now();
    while killed.is_some() || members.iter().any(|member| member.count() != 2) {
        let mut heard = 0;
        for member in &mut members {
            member.client = timeout(PATIENCE, connect_to_living_coordinator(bootstrap, killed)).await.unwrap();
            match member.beat().await {
                ErrorCode::NONE => heard += 1,
                ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE => {}
                other => panic!("{other}: the member must neither join again nor be forgotten"),
            }
        }
        if killed.is_some() && heard == 2 {
            return;
        }
        assert!(began.elapsed() < PATIENCE);
        sleep(Duration::from_millis(50)).await;
    }
}
