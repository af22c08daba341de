//! The client library for Quorate, a replicated, clustered, append-only log.
//!
#![cfg_attr(not(doctest), doc = include_str!("tour.md"))]

mod active_clock;
mod admin;
mod alteration;
mod archive;
mod authority;
mod backoff;
mod builder;
mod client;
mod compaction;
mod connection;
mod connection_string;
mod connector;
mod consumer;
mod error;
mod group;
mod healing;
mod key_stream;
mod login;
#[doc(hidden)]
pub mod mirror;
mod partition_count;
mod place;
mod pool;
mod producer;
mod quotas;
mod routing;
mod security;
mod table;
#[cfg(test)]
mod test_node;
mod time;
mod topology;
mod transaction;

pub use alteration::TopicAlteration;
pub use builder::ClientBuilder;
pub use client::Client;
pub use compaction::{CompactionJob, tombstone};
pub use consumer::{
    ConsumedRecord, Consumer, ConsumerBuilder, OnTruncated, Position, RawBatches, ReadBatches, ReadRecords, TimeKind,
    Unreadable,
};
pub use error::Error;
pub use group::{CommitMode, GroupConsumer, GroupConsumerBuilder, Lag, RebalanceEvent, SkipCause, SkippedRecords};
pub use key_stream::{KeyBatches, KeyFollower, KeyHistory, KeyStream};
pub use login::Login;
pub use place::Place;
pub use producer::{
    Append, Appended, Delivery, ProduceError, Producer, ProducerBuilder, ProducerRecord, RecordMetadata, Written,
    partition_of_key, record_bytes_max,
};
pub use table::{Table, TableBuilder, TableChange, TableChanges};
pub use transaction::{
    AbortCause, Transaction, TransactionError, TransactionalProducer, TransactionalProducerBuilder, UnknownCommit,
};

#[doc(hidden)]
pub use connector::{ByteStream, Dialer};
#[doc(hidden)]
pub use producer::large_record_advice;
pub use quorate_cluster_config::{
    ANONYMOUS, Address, AddressError, ClientKey, ClusterId, ClusterRight, Grant, GrantError, GroupRight, LoginName,
    LoginNameError, Name, NameError, NamePattern, NodeId, PASSWORD, PartitionId, PartitionIndex, PatternError,
    ProducerId, Quota, QuotaKind, QuotaOf, ReplicaId, Timeline, TopicConfig, TopicId, TopicName, TopicNameError,
    TopicOptionChanges, TopicOptions, TopicPattern, TopicRight, TransactionalId, TransactionalIdError, Version, limits,
    topic_options,
};
#[cfg(unix)]
#[doc(hidden)]
pub use quorate_protocol::SocketPath;
pub use quorate_protocol::scram::{Secret, SecretError};
pub use quorate_protocol::tls::{CertificateProblem, client_key};
pub use quorate_protocol::{
    AnonymousClient, AnonymousClients, ArchivePoint, ArchiveRequest, ArchiveStatus, ArchiveVerification,
    AuthorityChange, AuthorityInfo, CertificateInfo, ClientProtocol, ClusterInfo, CommittedOffset, CompactionInfo,
    CompactionTicket, Condition, CredentialInfo, Departure, ErasureInfo, ErrorCode, Fingerprint, FingerprintError,
    GroupInfo, GroupState, GroupSummary, HealingRequest, HealingStatus, Isolation, KeyIndexInfo, LeavingInfo, MemberId,
    MemberInfo, MemberSettings, MetadataRecoveryInfo, MissingInfo, MoveInfo, MoveState, NodeHealing, NodeInfo,
    NodeState, OffsetQuery, OpenTransaction, OutlookInfo, OwnRights, PartitionInfo, PartitionTransactions,
    PassProgress, PeersInfo, PeersState, Problem, ProducerEpoch, RecoveryInfo, ReplicaInfo, ReplicaRole, RestorePeriod,
    RestorePlan, RestoreRequest, RestoreTopicRequest, RestoredOffsets, RestoredTopic, SecurityInfo, ServeFrom,
    SurvivorInfo, TasksResponse as Tasks, Tiers, Tls, TopicInfo, TransactionInfo, TransactionState, UserInfo,
    coordinator_of, transaction_coordinator_of,
};
#[doc(hidden)]
pub use quorate_protocol::{
    connect_tcp, decode as decode_message,
    tls::{check_certificate, shown_authority},
};
pub use quorate_record::{
    BatchError, Batches, Compression, DecodeLimits, DecodedRecord, Header, KnownBatchHeader as BatchHeader,
    ParseCompressionError, ReadStep, Record, RecordReader, RecordsIter, Undecodable, decode_batch, split_batches,
};
