//! A sample of each native protocol request, with the permissions that it requires.
//!
//! Two tests use this table: a unit test of the authorization rules (`node/src/native/permissions/tests.rs`) and a test
//! against a running node (`authorization.rs`).

use std::time::Duration;

use quorate_cluster_config::{
    Address, ClientKey, Grant, InvitationVerifier, LoginName, Name, NodeId, PartitionId, ProducerId, QuotaOf,
    ReplicaId, TopicConfig, TopicId, TopicName, TransactionalId,
};
use quorate_protocol::{
    AddNodeRequest, AlterTopicRequest, ArrivalRequest, ArrivalTimesRequest, AuthorityChange, Committer,
    CompactionRequest, CompactionTicket, ConditionalProduce, CoordinatorRequest, CreateTopicRequest,
    DeleteTopicRequest, DrainRequest, ErasureRequest, FetchAnyRequest, FetchRequest, GroupRequest, Heartbeat,
    InTransaction, KeyRequest, MemberId, MemberSettings, OffsetQuery, OffsetsRequest, PartitionCountRequest,
    ProduceRequest, ProducerEpoch, QuorateApiRequest as Call, RecoverRequest, ReleaseRequest, RemoveNodeRequest,
    SecurityRequest, ServeFrom, TimestampRequest, TopicOptionsRequest, TopicSelector, TopicsPageRequest, TopicsRequest,
    TransactionOffsets, TransactionOperation, TransactionRequest, TrimRequest, coordinator_of,
    mirror::{
        CopyOffsetsRequest, MirrorProgress, MirrorPromotion, MirroredAppend, OffsetCopy, ProgressRequest,
        coordinator_of_mirror,
    },
    transaction_coordinator_of,
};

/// The wait time for requests that can wait.
const WAIT: Duration = Duration::from_millis(1);

/// A request, the permissions that it requires, and the strongest permissions that are still insufficient. A request
/// that requires none is allowed for every user.
pub(crate) struct Sample {
    pub(crate) call: Call,
    pub(crate) needed: &'static [&'static str],
    pub(crate) too_few: &'static [&'static str],
}

impl Sample {
    /// Returns the name of the request, which is also the name of its response variant.
    pub(crate) fn kind(&self) -> String {
        format!("{:?}", self.call).split([' ', '{']).next().unwrap_or_default().to_owned()
    }
}

/// The resources that the requests refer to.
#[derive(Clone, Debug)]
pub(crate) struct Targets {
    /// The topic `shop/orders`.
    pub(crate) topic: TopicId,
    /// The topic of the consumer groups.
    pub(crate) groups: TopicId,
    /// The topic of the transactions.
    pub(crate) transactions: TopicId,
    /// The peer address of a node of the cluster.
    pub(crate) peer: Address,
}

fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

fn orders() -> TopicName {
    TopicName::parse("shop/orders").unwrap()
}

fn sample(call: Call, needed: &'static [&'static str], too_few: &'static [&'static str]) -> Sample {
    Sample { call, needed, too_few }
}

const READ: &[&str] = &["read shop/orders"];
const WRITE: &[&str] = &["write shop/orders"];
const MANAGE: &[&str] = &["manage shop/orders"];
const MONITOR: &[&str] = &["monitor"];
const ADMIN: &[&str] = &["admin"];
/// Every permission except those on the cluster.
const MOST: &[&str] = &["monitor", "manage */*", "manage group:*"];
const MEMBER: &[&str] = &["read group:billing", "read shop/orders"];

/// Returns all samples. Requests that change state that other requests depend on come last.
pub(crate) fn samples(place: &Targets) -> Vec<Sample> {
    [
        open_to_users(),
        on_topics(place.topic),
        on_groups(place),
        on_mirrors(place),
        on_transactions(place),
        on_the_cluster(place),
    ]
    .into_iter()
    .flatten()
    .collect()
}

fn open_to_users() -> Vec<Sample> {
    let calls = [
        Call::ClusterInfo {},
        Call::Identity {},
        Call::Topics { request: TopicsRequest { selector: TopicSelector::All, min_metadata_index: 0 } },
        Call::TopicsPage { request: TopicsPageRequest { after: None, min_metadata_index: 0 } },
        Call::Tasks { min_metadata_index: 0 },
        Call::AllocateProducerId {},
        Call::ConsumerGroupsTopic {},
        Call::TransactionsTopic { create: false },
        Call::FetchAny { request: FetchAnyRequest { restart: true, fetches: Vec::new(), max_wait: WAIT } },
        Call::Security { request: SecurityRequest::Status },
        Call::Security { request: SecurityRequest::SetOwnPassword { verifiers: Vec::new() } },
        Call::Security { request: SecurityRequest::Peers },
        Call::Security { request: SecurityRequest::OwnRights },
        Call::Authority {},
        Call::Certificate {},
    ];
    calls.into_iter().map(|call| sample(call, &[], &[])).collect()
}

fn on_topics(topic: TopicId) -> Vec<Sample> {
    let partition = 0;
    let id = topic;
    let name = orders;
    let produce =
        ProduceRequest { topic, partition, batch: Vec::new().into(), expected_end_offset: None, timeout: WAIT };
    let fetch = FetchRequest {
        topic,
        partition,
        offset: 0,
        max_bytes: 1,
        min_bytes: 1,
        max_wait: WAIT,
        serve_from: ServeFrom::Leader,
    };
    let alter = AlterTopicRequest {
        id,
        name: name(),
        partitions: None,
        replication_factor: None,
        retention_time: None,
        retention_bytes: None,
    };
    let create = CreateTopicRequest { name: name(), config: TopicConfig::default() };
    let release = ReleaseRequest { topic, partition, producer: ProducerId(1), producer_epoch: 0, next_sequence: 0 };
    let compaction = CompactionRequest { topic, partition };
    let key = KeyRequest {
        partition: PartitionId { topic, index: partition },
        key: "a".into(),
        from: 0,
        only_last: false,
        max_bytes: 1,
        max_wait: WAIT,
    };
    let erasure = ErasureRequest { topic, partition, ticket: CompactionTicket { index: 1, end_offset: 0 } };
    vec![
        sample(Call::Offsets { request: OffsetsRequest { topic, partition, query: OffsetQuery::Last } }, MONITOR, &[]),
        sample(Call::OffsetAtTimestamp { request: TimestampRequest { topic, partition, ms: 0 } }, MONITOR, &[]),
        sample(Call::ArrivalTime { request: ArrivalRequest { topic, partition, offset: 0 } }, MONITOR, &[]),
        sample(
            Call::ArrivalTimes { request: ArrivalTimesRequest::new(PartitionId { topic, index: partition }, vec![0]) },
            READ,
            MONITOR,
        ),
        sample(Call::PartitionCount { request: PartitionCountRequest { topic, known: 9, max_wait: WAIT } }, READ, &[]),
        sample(Call::Outlook { topic }, READ, &["manage group:*"]),
        sample(Call::Fetch { request: fetch.clone() }, READ, MONITOR),
        sample(Call::FetchUncommitted { request: fetch.clone() }, READ, MONITOR),
        sample(Call::PartitionTransactions { partition: PartitionId { topic, index: partition } }, MONITOR, &[]),
        sample(Call::Tiers { partition: PartitionId { topic, index: partition } }, MONITOR, &[]),
        sample(
            Call::ProduceIfFirstAttempt { request: ConditionalProduce { request: produce.clone(), last_offset: None } },
            WRITE,
            READ,
        ),
        sample(Call::Produce { request: produce.clone() }, &["append */*"], READ),
        sample(Call::Fetch { request: fetch.clone() }, READ, &["append */*"]),
        sample(Call::FetchSparse { request: fetch }, READ, MONITOR),
        sample(Call::CompactionInfo { request: compaction }, MONITOR, &[]),
        sample(Call::Compact { request: compaction }, MANAGE, WRITE),
        sample(Call::Erasure { request: erasure }, MANAGE, WRITE),
        sample(Call::ReadKey { request: key }, READ, MONITOR),
        sample(Call::KeyIndex { partition: PartitionId { topic, index: partition } }, MONITOR, &[]),
        sample(
            Call::ProduceIf { request: ConditionalProduce { request: produce.clone(), last_offset: None } },
            WRITE,
            READ,
        ),
        sample(Call::Produce { request: produce }, WRITE, READ),
        sample(Call::ReleaseProducer { request: release }, WRITE, READ),
        sample(Call::Trim { request: TrimRequest { topic, partition, before: 0 } }, MANAGE, WRITE),
        sample(Call::RecordEnds { partitions: vec![PartitionId { topic, index: partition }] }, READ, &[]),
        sample(Call::ReplicaTransactions { partition: PartitionId { topic, index: partition } }, MONITOR, &[]),
        sample(Call::BackUpTopic { topic }, MANAGE, WRITE),
        sample(Call::Timeline { request: TopicOptionsRequest { topic, min_metadata_index: 0 } }, READ, &[]),
        sample(Call::TopicOptions { request: TopicOptionsRequest { topic, min_metadata_index: 0 } }, READ, &[]),
        sample(Call::AlterTopicWithOptions { request: alter.clone().into() }, MANAGE, WRITE),
        sample(Call::CreateTopicWithOptions { request: create.clone().into() }, MANAGE, WRITE),
        sample(Call::AlterTopic { request: alter }, MANAGE, WRITE),
        sample(Call::CreateTopic { request: create }, MANAGE, WRITE),
    ]
}

fn on_groups(place: &Targets) -> Vec<Sample> {
    let group = || name("billing");
    let member = MemberId(1);
    let coordinator = PartitionId { topic: place.groups, index: coordinator_of(&group()) };
    let ask = |request, needed, too_few| {
        sample(Call::Coordinate { request: CoordinatorRequest { coordinator, request } }, needed, too_few)
    };
    let join = || {
        let settings = MemberSettings {
            instance: None,
            client: String::new(),
            topics: vec![orders()],
            session_timeout: Duration::from_secs(10),
            rebalance_timeout: Duration::from_secs(10),
        };
        GroupRequest::Heartbeat(Heartbeat {
            group: group(),
            member,
            epoch: 0,
            join: Some(settings),
            was: None,
            owned: Vec::new(),
            max_wait: WAIT,
        })
    };
    let offsets = || vec![(PartitionId { topic: place.topic, index: 0 }, Some(0))];
    let commit = |committer| GroupRequest::Commit { group: group(), committer, offsets: offsets() };
    vec![
        ask(GroupRequest::List, &[], &[]),
        ask(join(), MEMBER, &["read shop/orders", "manage group:billin"]),
        ask(join(), MEMBER, &["manage group:billing", "monitor"]),
        ask(commit(Committer::Member { member, epoch: 1 }), MEMBER, MONITOR),
        ask(GroupRequest::Leave { group: group(), member }, MEMBER, MONITOR),
        ask(commit(Committer::Outside), &["manage group:billing", "read shop/orders"], MEMBER),
        ask(GroupRequest::Committed { group: group(), partitions: None }, MONITOR, &["manage */*"]),
        ask(GroupRequest::Describe { group: group() }, MONITOR, &["manage */*"]),
        ask(GroupRequest::Delete { group: group() }, &["manage group:billing"], MEMBER),
    ]
}

fn on_mirrors(place: &Targets) -> Vec<Sample> {
    const COPIER: &[&str] = &["manage shop/orders", "manage group:billing"];
    let topic = place.topic;
    let partition = PartitionId { topic, index: 0 };
    let batches = Vec::new().into();
    let append =
        MirroredAppend { partition, offsets: 0..0, batches, source_epoch: 0, log_start_offset: 0, timeout: WAIT };
    let progress = |reports| {
        let coordinator = PartitionId { topic: place.groups, index: coordinator_of_mirror(topic) };
        Call::MirrorProgress { request: ProgressRequest { coordinator, topic, reports } }
    };
    let copy = || {
        let group = name("billing");
        let coordinator = PartitionId { topic: place.groups, index: coordinator_of(&group) };
        let offsets = vec![OffsetCopy { partition, expected: None, offset: 0, metadata: String::new() }];
        Call::CopyOffsets { request: CopyOffsetsRequest { coordinator, group, offsets } }
    };
    let promotion = MirrorPromotion { topic, name: orders(), forked_at: None };
    vec![
        sample(Call::Mirrors {}, &[], &[]),
        sample(Call::MirrorPosition { partition }, READ, MONITOR),
        sample(Call::AppendMirrored { request: append }, MANAGE, WRITE),
        sample(progress(Vec::new()), MONITOR, &["manage group:*"]),
        sample(progress(vec![(0, MirrorProgress::default())]), MANAGE, WRITE),
        sample(copy(), COPIER, &["manage shop/orders", "read group:billing"]),
        sample(copy(), COPIER, &["write shop/orders", "read shop/orders", "manage group:billing"]),
        sample(Call::PromoteMirrors { topics: vec![promotion] }, MANAGE, WRITE),
    ]
}

fn on_transactions(place: &Targets) -> Vec<Sample> {
    const OWNER: &[&str] = &["write transaction:billing-1"];
    const WRITER: &[&str] = &["write transaction:billing-1", "write shop/orders"];
    const READER: &[&str] = &["write transaction:billing-1", "read group:billing", "read shop/orders"];
    let id = || TransactionalId::parse("billing-1").unwrap();
    let producer = ProducerEpoch { id: 1, epoch: 0 };
    let coordinator = PartitionId { topic: place.transactions, index: transaction_coordinator_of(&id()) };
    let ask = |operation, needed, too_few| {
        sample(Call::CoordinateTransaction { request: TransactionRequest { coordinator, operation } }, needed, too_few)
    };
    let produce = |too_few| {
        let topic = place.topic;
        let batch = Vec::new().into();
        let request = ProduceRequest { topic, partition: 0, batch, expected_end_offset: None, timeout: WAIT };
        sample(Call::ProduceInTransaction { request: InTransaction { id: id(), request } }, WRITER, too_few)
    };
    let commit = |too_few| {
        let request = TransactionOffsets {
            producer,
            coordinator: PartitionId { topic: place.groups, index: coordinator_of(&name("billing")) },
            group: name("billing"),
            member: MemberId(1),
            member_epoch: 1,
            offsets: vec![(PartitionId { topic: place.topic, index: 0 }, 0)],
        };
        sample(Call::CommitInTransaction { request: InTransaction { id: id(), request } }, READER, too_few)
    };
    let init = || TransactionOperation::Init { id: id(), timeout: Duration::from_secs(10) };
    vec![
        ask(TransactionOperation::List { after: None, unfinished_only: false }, &[], &[]),
        sample(
            Call::PendingOffsets {
                request: quorate_protocol::PendingOffsetsRequest { group: "billing".parse().unwrap() },
            },
            MONITOR,
            &[],
        ),
        ask(init(), OWNER, MOST),
        ask(init(), OWNER, &["write transaction:billing", "write transaction:billing-10"]),
        ask(TransactionOperation::End { id: id(), producer, commit: true }, OWNER, MOST),
        ask(TransactionOperation::Abort { id: id() }, OWNER, MOST),
        produce(MOST),
        produce(&["write transaction:*"]),
        produce(&["write transaction:*", "read shop/orders"]),
        commit(MOST),
        commit(&["write transaction:*", "read shop/orders"]),
        commit(&["write transaction:*", "read group:billing", "monitor"]),
    ]
}

fn on_the_cluster(place: &Targets) -> Vec<Sample> {
    let topic = place.topic;
    let node = NodeId(1);
    let recover = RecoverRequest { topic, partition: 0, survivor: ReplicaId(1), log_end_offset: 0 };
    let verifier = InvitationVerifier { stored_key: [1; 32], cluster_key: [2; 32] };
    let another = format!("sha256:{}", "0f".repeat(32)).parse().unwrap();
    let login = LoginName::parse("nobody/laptop").unwrap();
    let certificate = SecurityRequest::SetCertificate { login, key: ClientKey([7; 32]), lifetime: None, only: None };
    let nobody = || name("nobody");
    let token = || LoginName::parse("nobody/ci").unwrap();
    let monitor = || Grant::parse("monitor").unwrap();
    let create = SecurityRequest::CreateUser { user: name("newcomer"), grants: Vec::new(), password: None };
    let credential = SecurityRequest::SetCredential {
        login: token(),
        verifiers: Vec::new(),
        lifetime: None,
        only: None,
        replace: false,
    };
    let admin = [
        Call::Drain { request: DrainRequest { node, drained: false } },
        Call::AddNode { request: AddNodeRequest { peer_address: place.peer.clone() } },
        Call::RemoveNode { request: RemoveNodeRequest { node, departure: None } },
        Call::Rebalance {},
        Call::Archive { request: quorate_protocol::ArchiveRequest::Now },
        Call::Healing { request: quorate_protocol::HealingRequest::Resume },
        Call::RestoreTopic {
            request: quorate_protocol::RestoreTopicRequest::new(TopicName::parse("shop/orders").unwrap()),
        },
        Call::Restore { request: quorate_protocol::RestoreTopicRequest::new(orders()).into() },
        Call::RestorePeriods { topic: None },
        Call::CancelMoves {},
        Call::RecoverPartition { request: recover },
        Call::ChangeAuthority { change: AuthorityChange::Forget { present: another } },
        Call::Security { request: SecurityRequest::Users },
        Call::Security { request: SecurityRequest::RequireLogin },
        Call::Security { request: SecurityRequest::Quotas },
        Call::Security { request: SecurityRequest::SetQuota { of: QuotaOf::Default, numbers: Vec::new() } },
        Call::Security { request: SecurityRequest::AnonymousClients },
        Call::Security { request: SecurityRequest::SecurePeers },
        Call::Security { request: SecurityRequest::OpenPeers },
        Call::Security { request: create },
        Call::Security { request: SecurityRequest::DeleteUser { user: nobody() } },
        Call::Security { request: credential },
        Call::Security { request: SecurityRequest::RevokeCredential { login: token() } },
        Call::Security { request: SecurityRequest::Grant { user: nobody(), grants: vec![monitor()] } },
        Call::Security { request: SecurityRequest::Revoke { user: nobody(), grants: vec![monitor()] } },
        Call::Security { request: SecurityRequest::Check { user: nobody(), token: None, wanted: monitor() } },
        Call::Security { request: SecurityRequest::InviteNode { verifier } },
        Call::Security { request: SecurityRequest::ClientKeys },
        Call::Security { request: certificate },
    ];
    let mut samples = vec![sample(Call::Conditions {}, MONITOR, &["manage */*", "manage group:*"])];
    samples.push(sample(Call::RestoreProgress { topic: None }, MONITOR, &["manage */*"]));
    samples.extend(admin.into_iter().map(|call| sample(call, ADMIN, MOST)));
    let delete = DeleteTopicRequest { id: topic, name: orders() };
    samples.push(sample(Call::DeleteTopic { request: delete }, MANAGE, WRITE));
    samples.push(sample(Call::Security { request: SecurityRequest::Open }, ADMIN, MOST));
    samples
}
