//! An application for release 0085273: it embeds a node, and keeps accounts in it.
//!
//! The lines marked "Upgrade step" are the edits that `docs/upgrading.md` requires.

use std::path::Path;

use quorate::{Client, Error, ErrorCode, Place, TopicConfig, TopicName};
use quorate_cluster_config::{
    Address, ClusterRight, Grant, GroupRight, HttpConfig, KafkaConfig, LimitsConfig, LogConfig, NamePattern,
    NodeConfig, RaftConfig, RetentionConfig, TlsConfig, TopicPattern, TopicRight,
};
use quorate_cookbook::event_sourcing::Refused;
use quorate_cookbook::partition_event_sourcing::Accounts; // Upgrade step.
use quorate_node::{Node, Seams};
use quorate_protocol::ApiError;

type Result<T> = std::result::Result<T, quorate_cookbook::Error>;

fn settings(directory: &Path) -> Result<NodeConfig> {
    let ports = quorate_testing::free_ports(2)?;
    let address = |port: u16| format!("127.0.0.1:{port}").parse::<Address>();
    let defaults = NodeConfig::new(directory);
    Ok(NodeConfig {
        data_dir: directory.to_owned(),
        listen: address(ports[0])?,
        advertise: None,
        peer_listen: address(ports[1])?,
        peer_advertise: None,
        http_listen: None,
        seeds: Vec::new(),
        join: Vec::new(),
        standby: defaults.standby,
        open: defaults.open,
        cluster_secret_file: None,
        invitation_file: None,
        rack: None,
        worker_threads: None,
        listeners: Vec::new(),
        raft: RaftConfig {
            heartbeat_interval: defaults.raft.heartbeat_interval,
            election_timeout_min: defaults.raft.election_timeout_min,
            election_timeout_max: defaults.raft.election_timeout_max,
            catch_up_bytes_per_second: defaults.raft.catch_up_bytes_per_second,
        },
        log: LogConfig {
            writer_threads: defaults.log.writer_threads,
            journal: defaults.log.journal,
            tail_cache_bytes: defaults.log.tail_cache_bytes,
            open_segments_max: defaults.log.open_segments_max,
            scrub_bytes_per_second: defaults.log.scrub_bytes_per_second,
            scrub_interval: defaults.log.scrub_interval,
            reserve_bytes: 16 << 20,
        },
        limits: LimitsConfig {
            append_bytes_in_flight: defaults.limits.append_bytes_in_flight,
            fetch_bytes_in_flight: defaults.limits.fetch_bytes_in_flight,
            replication_bytes_in_flight: defaults.limits.replication_bytes_in_flight,
            client_connections: defaults.limits.client_connections,
            http_bytes_in_flight: defaults.limits.http_bytes_in_flight,
            http_connections: defaults.limits.http_connections,
            ..Default::default() // Upgrade step.
        },
        retention: RetentionConfig {
            check_interval: defaults.retention.check_interval,
            producer_expiry: defaults.retention.producer_expiry,
        },
        kafka: KafkaConfig { create_topics: defaults.kafka.create_topics },
        tls: TlsConfig { cert: None, key: None, names: Vec::new(), client_ca: None },
        http: HttpConfig { hosts: Vec::new(), cors_origins: Vec::new() },
        ..NodeConfig::new(directory) // Upgrade step.
    })
}

fn is_transient(code: ErrorCode) -> bool {
    match code {
        ErrorCode::NotLeader
        | ErrorCode::Unavailable
        | ErrorCode::Overloaded
        | ErrorCode::DiskFull
        | ErrorCode::Timeout
        | ErrorCode::NotReady
        | ErrorCode::Storage => true,
        ErrorCode::UnknownTopic
        | ErrorCode::TopicDeleted
        | ErrorCode::TopicExists
        | ErrorCode::UnknownPartition
        | ErrorCode::InvalidRequest
        | ErrorCode::CorruptBatch
        | ErrorCode::TooLarge
        | ErrorCode::UnknownNode
        | ErrorCode::NodeRemoved
        | ErrorCode::NodeUnreachable
        | ErrorCode::NotEnoughNodes
        | ErrorCode::OutOfOrderSequence
        | ErrorCode::ProducerFenced
        | ErrorCode::UnknownProducer
        | ErrorCode::TooManyProducers
        | ErrorCode::EndOffsetMismatch
        | ErrorCode::OffsetOutOfRange
        | ErrorCode::UnknownGroup
        | ErrorCode::UnknownMember
        | ErrorCode::MemberFenced
        | ErrorCode::GroupNotEmpty
        | ErrorCode::LimitReached
        | ErrorCode::NotAuthenticated
        | ErrorCode::NotAuthorized
        | ErrorCode::KeyReused
        | ErrorCode::NotUpgraded => false,
    }
}

fn should_retry(error: Error) -> bool {
    match error {
        Error::Refused { action: _, place, code, message, outcome_unknown: _ } => {
            let Place { topic: _, partition: _, node } = *place;
            assert_eq!(ApiError { code, message, leader: node }.is_retryable(), is_transient(code));
            is_transient(code)
        }
        Error::Unreachable { .. } | Error::TimedOut { .. } | Error::Corrupt { .. } => true,
        Error::InvalidArgument(_) | Error::OffsetOutOfRange { .. } | Error::OffsetsNotDense { .. } => false,
    }
}

fn can_delete(grant: &Grant) -> bool {
    match grant {
        Grant::Cluster(ClusterRight::Admin)
        | Grant::Topics(TopicRight::Manage, _)
        | Grant::Groups(GroupRight::Manage, _) => true,
        Grant::Cluster(ClusterRight::Monitor)
        | Grant::Topics(TopicRight::Read | TopicRight::Write, _)
        | Grant::Groups(GroupRight::Read, _) => false,
    }
}

#[test]
fn permissions_keep_their_meaning() -> Result<()> {
    let write = Grant::Topics(TopicRight::Write, TopicPattern { stream: NamePattern::Any, topic: NamePattern::Any });
    assert_eq!(Grant::parse("write */*")?, write);
    assert!(write.holds(&Grant::parse("read shop/orders")?));
    assert!(!can_delete(&write) && can_delete(&Grant::parse("manage group:billing")?));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn an_embedded_node_keeps_accounts() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let config = settings(&directory.path().join("data"))?;
    config.validate()?;
    let server = config.listen.to_string();
    let node = Node::start(config, Seams::default()).await?;
    // Spawning requires the SDK's futures to be `Send`.
    let outcome = tokio::spawn(keep_accounts(server)).await;
    node.stop().await;
    outcome?
}

async fn keep_accounts(server: String) -> Result<()> {
    let client = Client::connect(&server).await?;
    let topic = TopicName::parse("ledger")?;
    let config = TopicConfig {
        partitions: 1,
        replication_factor: 1,
        segment_bytes: 1 << 20,
        retention_time: None,
        retention_bytes: None,
    };
    client.create_topic(&topic, config).await?;
    let missing = client.topic(&TopicName::parse("missing")?).await.unwrap_err();
    assert_eq!(missing.code(), Some(ErrorCode::UnknownTopic));
    assert!(!should_retry(missing));

    let mut accounts = Accounts::open(&client, &topic, 0).await?;
    accounts.deposit("alice", 100).await?;
    accounts.withdraw("alice", 60).await?;
    assert!(matches!(accounts.withdraw("alice", 60).await, Err(Refused::Overdrawn { cents: 40, .. })));
    assert_eq!(Accounts::open(&client, &topic, 0).await?.balance("alice"), 40);
    Ok(())
}
