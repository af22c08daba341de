//! Kafka consumer groups: members, offsets, and the coordinators shared with native groups.

use std::time::{Duration, Instant};

use bytes::Bytes;
use quorate::{ErrorCode as ApiCode, GroupState, Name, TopicConfig, TopicName};
use quorate_kafka_protocol::{
    ApiKey, ErrorCode, RequestHeader, encode_request,
    messages::{
        DeleteGroupsRequest, DescribeGroupsRequest, FindCoordinatorRequest, HeartbeatRequest, JoinGroupRequest,
        JoinGroupRequestProtocol, JoinGroupResponse, LeaveGroupRequest, LeaveGroupRequestMember, ListGroupsRequest,
        OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetDeleteRequest,
        OffsetDeleteRequestPartition, OffsetDeleteRequestTopic, OffsetFetchRequest, OffsetFetchRequestGroup,
        OffsetFetchRequestTopic, SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse,
    },
};
use quorate_node::{Build, Levels};
use quorate_testing::Cluster;
use tokio::io::AsyncWriteExt;

use crate::{
    client::{Client, PATIENCE},
    server::Server,
    support::until,
};

pub(crate) const GROUP: &str = "billing";

/// A member of the group, as its client sees it.
struct Member {
    client: Client,
    id: String,
    instance: Option<String>,
    generation: i32,
    session_timeout_ms: i32,
    /// All members, if this member is the group leader.
    members: Vec<String>,
}

impl Member {
    async fn connect(bootstrap: &mut Client, instance: Option<&str>) -> Self {
        let client = connect_to_coordinator(bootstrap).await;
        Self {
            client,
            id: String::new(),
            instance: instance.map(str::to_owned),
            generation: -1,
            session_timeout_ms: 5_000,
            members: Vec::new(),
        }
    }

    fn joining(&self) -> JoinGroupRequest {
        let protocol = JoinGroupRequestProtocol { name: "range".to_owned(), metadata: b"wants".to_vec().into() };
        JoinGroupRequest {
            group_id: GROUP.to_owned(),
            session_timeout_ms: self.session_timeout_ms,
            rebalance_timeout_ms: 10_000,
            member_id: self.id.clone(),
            group_instance_id: self.instance.clone(),
            protocol_type: "consumer".to_owned(),
            protocols: vec![protocol],
            ..JoinGroupRequest::default()
        }
    }

    /// Joins, and rejoins with the assigned member ID if required.
    async fn join(&mut self) -> ErrorCode {
        loop {
            let request = self.joining();
            let response: JoinGroupResponse = self.client.call(9, &request).await;
            match response.error_code {
                ErrorCode::MEMBER_ID_REQUIRED => {
                    assert!(self.id.is_empty() && response.member_id.starts_with("test-"));
                    self.id = response.member_id;
                }
                ErrorCode::NONE => {
                    self.id = response.member_id;
                    self.generation = response.generation_id;
                    self.members = response.members.into_iter().map(|member| member.member_id).collect();
                    return ErrorCode::NONE;
                }
                code => return code,
            }
        }
    }

    /// Fetches the member's assignment. The leader gives each member its own ID as the assignment.
    async fn sync(&mut self) -> Result<Bytes, ErrorCode> {
        let own = |id: &String| SyncGroupRequestAssignment { member_id: id.clone(), assignment: id.clone().into() };
        let request = SyncGroupRequest {
            group_id: GROUP.to_owned(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance.clone(),
            protocol_type: Some("consumer".to_owned()),
            protocol_name: Some("range".to_owned()),
            assignments: self.members.iter().map(own).collect(),
        };
        let response: SyncGroupResponse = self.client.call(5, &request).await;
        if response.error_code == ErrorCode::NONE { Ok(response.assignment) } else { Err(response.error_code) }
    }

    async fn beat(&mut self) -> ErrorCode {
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: self.generation,
            member_id: self.id.clone(),
            group_instance_id: self.instance.clone(),
        };
        self.client.call(4, &request).await.error_code
    }

    /// Sends heartbeats until one gets this response.
    async fn beat_until(&mut self, expected: ErrorCode) {
        until(&format!("a heartbeat gets {expected}"), async || {
            let found = self.beat().await;
            if found == expected { Ok(()) } else { Err(found) }
        })
        .await;
    }

    async fn commit(&mut self, offset: i64, metadata: &str) -> ErrorCode {
        let generation = self.generation;
        let id = self.id.clone();
        let instance = self.instance.clone();
        commit(&mut self.client, generation, id, instance, offset, metadata).await
    }
}

/// Asks for the coordinator until there is one, and connects to it.
pub(crate) async fn connect_to_coordinator(bootstrap: &mut Client) -> Client {
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    let found = until("the group has a coordinator", async || {
        let found = bootstrap.call(6, &request).await.coordinators.remove(0);
        if found.error_code == ErrorCode::NONE {
            return Some(found);
        }
        assert_eq!(found.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE, "{:?}", found.error_message);
        None
    })
    .await;
    Client::connect(&quorate::Address::parse(&format!("{}:{}", found.host, found.port)).unwrap()).await
}

pub(crate) async fn commit(
    client: &mut Client,
    generation: i32,
    member_id: String,
    group_instance_id: Option<String>,
    committed_offset: i64,
    metadata: &str,
) -> ErrorCode {
    let partition = OffsetCommitRequestPartition {
        partition_index: 0,
        committed_offset,
        committed_leader_epoch: 3,
        committed_metadata: Some(metadata.to_owned()),
    };
    let topic = OffsetCommitRequestTopic { name: "orders".to_owned(), topic_id: 0, partitions: vec![partition] };
    let request = OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: generation,
        member_id,
        group_instance_id,
        topics: vec![topic],
        ..OffsetCommitRequest::default()
    };
    client.call(9, &request).await.topics[0].partitions[0].error_code
}

/// Returns the committed offset of partition 0 with its associated fields.
pub(crate) async fn committed(client: &mut Client) -> (i64, i32, String) {
    ask_committed(client).await.unwrap()
}

async fn ask_committed(client: &mut Client) -> Result<(i64, i32, String), ErrorCode> {
    let topic = OffsetFetchRequestTopic { name: "orders".to_owned(), partition_indexes: vec![0], topic_id: 0 };
    let group = OffsetFetchRequestGroup { group_id: GROUP.to_owned(), topics: Some(vec![topic]), ..Default::default() };
    let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
    let group = client.call(9, &request).await.groups.remove(0);
    if group.error_code != ErrorCode::NONE {
        return Err(group.error_code);
    }
    let found = group.topics[0].partitions[0].clone();
    Ok((found.committed_offset, found.committed_leader_epoch, found.metadata.unwrap()))
}

/// Joins two members and fetches their assignments.
async fn form(one: &mut Member, other: &mut Member) {
    let joined = tokio::join!(one.join(), other.join());
    assert_eq!(joined, (ErrorCode::NONE, ErrorCode::NONE));
    assert_eq!(one.generation, other.generation);
    let (first, second) = tokio::join!(one.sync(), other.sync());
    assert_eq!((first.unwrap(), second.unwrap()), (one.id.clone().into(), other.id.clone().into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn two_members_share_a_group_until_one_is_killed() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 2).await;
    let mut one = Member::connect(&mut bootstrap, None).await;
    let mut other = Member::connect(&mut bootstrap, None).await;
    form(&mut one, &mut other).await;
    let generation = one.generation;
    let (mut survivor, killed) = if one.members.is_empty() { (other, one) } else { (one, other) };
    drop(killed);
    survivor.beat_until(ErrorCode::REBALANCE_IN_PROGRESS).await;
    assert_eq!(survivor.join().await, ErrorCode::NONE);
    assert_eq!((survivor.generation, survivor.members.len()), (generation + 1, 1));
    assert!(survivor.sync().await.is_ok());

    let leaving = LeaveGroupRequestMember { member_id: survivor.id.clone(), ..LeaveGroupRequestMember::default() };
    let leave =
        LeaveGroupRequest { group_id: GROUP.to_owned(), members: vec![leaving], ..LeaveGroupRequest::default() };
    assert_eq!(survivor.client.call(5, &leave).await.members[0].error_code, ErrorCode::NONE);
    assert_eq!(survivor.beat().await, ErrorCode::UNKNOWN_MEMBER_ID);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_static_member_that_restarts_disturbs_nobody() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 2).await;
    let mut one = Member::connect(&mut bootstrap, None).await;
    let mut named = Member::connect(&mut bootstrap, Some("worker")).await;
    form(&mut one, &mut named).await;
    let before = named.id.clone();
    let generation = named.generation;
    let mut back = Member::connect(&mut bootstrap, Some("worker")).await;
    assert_eq!(back.join().await, ErrorCode::NONE);
    assert_eq!(back.generation, generation);
    back.members.clear();
    assert_eq!(back.sync().await.unwrap(), before, "it has what it had before");
    assert_eq!(one.beat().await, ErrorCode::NONE);
    assert_eq!(named.beat().await, ErrorCode::FENCED_INSTANCE_ID);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn both_kinds_of_clients_share_committed_offsets_but_no_group_at_the_same_time() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let sdk = server.sdk().await;
    let name = Name::parse(GROUP).unwrap();
    let topic = TopicName::parse("orders").unwrap();
    let mut member = Member::connect(&mut bootstrap, None).await;
    assert_eq!(committed(&mut member.client).await, (-1, -1, String::new()));
    assert_eq!(member.join().await, ErrorCode::NONE);
    assert!(member.sync().await.is_ok());
    assert_eq!(member.commit(7, "seven").await, ErrorCode::NONE);
    assert_eq!(committed(&mut member.client).await, (7, 3, "seven".to_owned()));
    assert_eq!(member.commit(5, &"x".repeat(5_000)).await, ErrorCode::OFFSET_METADATA_TOO_LARGE);
    assert_eq!(member.commit(5, "back").await, ErrorCode::NONE);

    // Quorate's tools see the group, and do not modify it while it has members.
    let info = sdk.group(&name).await.unwrap();
    assert_eq!((info.state, info.members.len(), info.committed[0].1.offset), (GroupState::Stable, 1, 5));
    assert_eq!(info.members[0].settings.client, "test (Kafka)");
    assert_eq!(sdk.groups().await.unwrap()[0].member_count, 1);
    assert_eq!(sdk.delete_group(&name).await.unwrap_err().code(), Some(ApiCode::GroupNotEmpty));
    let offsets = [(info.committed[0].0, Some(0))];
    assert_eq!(sdk.reset_group(&name, &offsets).await.unwrap_err().code(), Some(ApiCode::GroupNotEmpty));
    let refused = sdk.group_consumer(&name, [topic.clone()]).build().await;
    assert!(refused.unwrap_err().to_string().contains("Kafka"));
    let leave = LeaveGroupRequest { group_id: GROUP.to_owned(), member_id: member.id.clone(), members: Vec::new() };
    assert_eq!(member.client.call(2, &leave).await.error_code, ErrorCode::NONE);

    // An application that has migrated to the SDK resumes at the same offsets.
    let own = sdk.group_consumer(&name, [topic]).build().await.unwrap();
    assert_eq!(member.join().await, ErrorCode::INCONSISTENT_GROUP_PROTOCOL);
    assert_eq!(committed(&mut member.client).await, (5, 3, "back".to_owned()));
    let outside = commit(&mut member.client, -1, String::new(), None, 1, "").await;
    assert_eq!(outside, ErrorCode::UNKNOWN_MEMBER_ID);
    let groups = vec![GROUP.to_owned()];
    let described = member.client.call(6, &DescribeGroupsRequest { groups, ..Default::default() }).await;
    assert_eq!((described.groups[0].members.len(), &*described.groups[0].protocol_type), (1, "consumer"));
    own.close().await.unwrap();
    sdk.reset_group(&name, &offsets).await.unwrap();
    assert_eq!(committed(&mut member.client).await, (0, -1, String::new()));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn any_name_of_a_client_is_taken_and_can_only_be_read() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let mut member = Member::connect(&mut bootstrap, None).await;
    let request = member.joining();
    let client_id = Some("billing\x1b[2J\nforged".to_owned());
    let header = RequestHeader { api: ApiKey::JoinGroup, version: 9, correlation_id: 1, client_id };
    member.client.stream.write_all(&encode_request(&header, &request).unwrap().concat()).await.unwrap();
    let response: JoinGroupResponse = member.client.receive(&header).await;
    assert_eq!(response.error_code, ErrorCode::MEMBER_ID_REQUIRED);
    assert!(response.member_id.starts_with(r"billing\x1b[2J\nforged-"), "{}", response.member_id);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tools_change_and_delete_groups_without_members() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let mut client = connect_to_coordinator(&mut bootstrap).await;
    assert_eq!(commit(&mut client, -1, String::new(), None, 4, "").await, ErrorCode::NONE);
    let listed = client.call(5, &ListGroupsRequest::default()).await;
    assert_eq!((listed.groups.len(), &*listed.groups[0].group_state), (1, "Empty"));
    let filtered = ListGroupsRequest { states_filter: vec!["Stable".to_owned()], ..ListGroupsRequest::default() };
    assert!(client.call(5, &filtered).await.groups.is_empty());
    let partitions = vec![OffsetDeleteRequestPartition { partition_index: 0 }];
    let topics = vec![OffsetDeleteRequestTopic { name: "orders".to_owned(), partitions }];
    let deleted = client.call(0, &OffsetDeleteRequest { group_id: GROUP.to_owned(), topics }).await;
    assert_eq!((deleted.error_code, deleted.topics[0].partitions[0].error_code), (ErrorCode::NONE, ErrorCode::NONE));
    assert_eq!(committed(&mut client).await.0, -1);
    let delete = DeleteGroupsRequest { groups_names: vec![GROUP.to_owned(), String::new()] };
    for expected in [ErrorCode::NONE, ErrorCode::GROUP_ID_NOT_FOUND] {
        let codes: Vec<_> = client.call(2, &delete).await.results.iter().map(|result| result.error_code).collect();
        assert_eq!(codes, [expected, ErrorCode::INVALID_GROUP_ID]);
    }
    let share = FindCoordinatorRequest { key: "t".to_owned(), key_type: 2, ..FindCoordinatorRequest::default() };
    assert_eq!(client.call(2, &share).await.error_code, ErrorCode::INVALID_REQUEST);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_leaves_and_goes_at_once_has_left() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 1).await;
    let mut member = Member::connect(&mut bootstrap, None).await;
    // The session does not expire during the test.
    member.session_timeout_ms = 600_000;
    assert_eq!(member.join().await, ErrorCode::NONE);
    assert!(member.sync().await.is_ok());
    let leave = LeaveGroupRequest { group_id: GROUP.to_owned(), member_id: member.id.clone(), members: Vec::new() };
    member.client.send(2, &leave).await;
    drop(member);
    let sdk = server.sdk().await;
    // Nothing was committed, so the group is deleted when its last member leaves.
    until("the member has left", async || sdk.groups().await.unwrap().is_empty()).await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_wait_until_all_nodes_are_upgraded() {
    let build = Build { levels: Levels { min: 1, max: 1 }, ..Build::default() };
    let server = Server::built(build, |_| {}).await;
    let config = TopicConfig { partitions: 1, replication_factor: 1, ..TopicConfig::default() };
    server.sdk().await.create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    let mut client = Client::connect(&server.address).await;
    let request = FindCoordinatorRequest { coordinator_keys: vec![GROUP.to_owned()], ..Default::default() };
    let found = client.call(6, &request).await.coordinators.remove(0);
    assert_eq!(found.error_code, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    assert!(found.error_message.unwrap().contains("upgrade node 1"));
    // A client that has cached the coordinator.
    assert_eq!(commit(&mut client, -1, String::new(), None, 4, "").await, ErrorCode::COORDINATOR_NOT_AVAILABLE);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_go_on_when_their_coordinator_is_killed() {
    let mut cluster = Cluster::start(3).await.unwrap();
    let config = TopicConfig { partitions: 2, replication_factor: 3, ..TopicConfig::default() };
    cluster.client().await.unwrap().create_topic(&TopicName::parse("orders").unwrap(), config).await.unwrap();
    let servers: Vec<_> = cluster.servers().split(',').map(|server| quorate::Address::parse(server).unwrap()).collect();
    let mut bootstrap = Client::connect(&servers[0]).await;
    let (mut one, mut other) = form_anew(&mut bootstrap).await;
    persist(&mut bootstrap, None, &mut one, async |member| member.commit(7, "seven").await).await;
    let port = one.client.stream.peer_addr().unwrap().port();
    let coordinator = servers.iter().position(|server| server.port() == port).unwrap();
    cluster.kill(coordinator as u16 + 1).unwrap();

    let mut bootstrap = Client::connect(&servers[(coordinator + 1) % 3]).await;
    for member in [&mut one, &mut other] {
        persist(&mut bootstrap, Some(port), member, async |member| member.beat().await).await;
    }
    let has_its_part = async |member: &mut Member| match member.sync().await {
        Ok(part) => {
            assert_eq!(part, member.id.clone());
            ErrorCode::NONE
        }
        Err(code) => code,
    };
    persist(&mut bootstrap, Some(port), &mut other, has_its_part).await;
    let finds_the_offset = async |member: &mut Member| match ask_committed(&mut member.client).await {
        Ok(found) => {
            assert_eq!(found, (7, 3, "seven".to_owned()));
            ErrorCode::NONE
        }
        Err(code) => code,
    };
    persist(&mut bootstrap, Some(port), &mut one, finds_the_offset).await;
    persist(&mut bootstrap, Some(port), &mut other, async |member| member.commit(8, "").await).await;
}

/// Forms a group in a new cluster. If the coordinator moves meanwhile, the members start over, as real clients do.
async fn form_anew(bootstrap: &mut Client) -> (Member, Member) {
    let began = Instant::now();
    loop {
        let mut one = Member::connect(bootstrap, None).await;
        let mut other = Member::connect(bootstrap, None).await;
        let joined = tokio::join!(one.join(), other.join());
        if joined == (ErrorCode::NONE, ErrorCode::NONE)
            && let (Ok(_), Ok(_)) = tokio::join!(one.sync(), other.sync())
        {
            return (one, other);
        }
        assert!(began.elapsed() < PATIENCE, "{joined:?}");
        // Otherwise the next members would wait until the sessions of these expire.
        for member in [one, other] {
            let leave = LeaveGroupRequest { group_id: GROUP.to_owned(), member_id: member.id, members: Vec::new() };
            connect_to_coordinator(bootstrap).await.call(2, &leave).await;
        }
    }
}

/// Retries a request until a coordinator accepts it. The coordinator may have moved or died, but must still have the
/// member.
async fn persist(
    bootstrap: &mut Client,
    killed: Option<u16>,
    member: &mut Member,
    ask: impl AsyncFn(&mut Member) -> ErrorCode,
) {
    until("the coordinator accepts the request", async || {
        member.client = connect_to_living_coordinator(bootstrap, killed).await;
        match ask(member).await {
            ErrorCode::NONE => Ok(()),
            code @ (ErrorCode::NOT_COORDINATOR | ErrorCode::COORDINATOR_NOT_AVAILABLE) => Err(code),
            other => panic!("{other}: the member must neither join again nor be forgotten"),
        }
    })
    .await;
}

/// The killed node is still advertised until the others detect the failure, and may briefly accept connections.
pub(crate) async fn connect_to_living_coordinator(bootstrap: &mut Client, killed: Option<u16>) -> Client {
    let request = FindCoordinatorRequest { key: GROUP.to_owned(), ..FindCoordinatorRequest::default() };
    let found = until("a running node is the coordinator", async || {
        let found = bootstrap.call(3, &request).await;
        (found.error_code == ErrorCode::NONE && killed.map(i32::from) != Some(found.port)).then_some(found)
    })
    .await;
    Client::connect(&quorate::Address::parse(&format!("{}:{}", found.host, found.port)).unwrap()).await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_offset_with_leader_epoch_zero_has_no_epoch_and_other_partitions_count_as_lag() {
    let server = Server::start().await;
    let mut bootstrap = server.with_topic("orders", 3).await;
    let mut member = Member::connect(&mut bootstrap, None).await;
    let partitions = vec![OffsetCommitRequestPartition { committed_leader_epoch: 0, ..Default::default() }];
    let request = OffsetCommitRequest {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic { name: "orders".to_owned(), topic_id: 0, partitions }],
        ..OffsetCommitRequest::default()
    };
    assert_eq!(member.client.call(9, &request).await.topics[0].partitions[0].error_code, ErrorCode::NONE);
    assert_eq!(committed(&mut member.client).await.1, -1);

    let sdk = server.sdk().await;
    let producer = sdk.producer(&TopicName::parse("orders").unwrap()).build().await.unwrap();
    producer.send_batch_at(1, 0, &[quorate::Record::new("a", 0), quorate::Record::new("b", 0)]).await.unwrap();
    let lags = sdk.group_lag(&sdk.group(&Name::parse(GROUP).unwrap()).await.unwrap(), Duration::from_secs(60)).await;
    assert_eq!(Vec::from_iter(lags.iter().map(|(id, lag)| (id.index, lag.records))), [(0, 0), (1, 2)]);
    server.stop().await;
}
