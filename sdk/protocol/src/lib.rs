//! The protocol between clients and nodes: the tarpc service, its wire types, the error codes, the version handshake,
//! authentication, TLS, the transport, the codec, and connecting to a host with several addresses.
//!
//! Retries and routing are in the SDK; request handling is in the node.

pub mod admission;
mod anonymous;
mod archive;
mod arrival;
mod authority;
mod codec;
mod compaction;
mod condition;
mod coordinator;
mod dial;
mod error;
mod fetch;
mod handshake;
mod healing;
mod health;
mod idempotency;
mod identity;
mod key_streams;
mod login;
mod membership;
#[doc(hidden)]
pub mod mirror;
mod moves;
mod names;
mod pace;
mod payload;
mod produce;
mod recovery;
mod restore;
pub mod scram;
mod security;
mod service;
#[cfg(unix)]
mod socket_path;
mod tiers;
pub mod tls;
mod topic_options;
mod topology;
mod transactions;
mod transport;
mod trim;

pub use anonymous::{AnonymousClient, AnonymousClients, ClientProtocol};
pub use archive::{
    ARCHIVE_SINCE, ArchivePoint, ArchiveRequest, ArchiveStatus, ArchiveVerification, RestoreTopicRequest,
    RestoredOffsets, RestoredTopic,
};
pub use arrival::{ARRIVAL_TIMES_MAX, ARRIVAL_TIMES_SINCE, ArrivalTimesRequest};
pub use authority::{AuthorityChange, AuthorityInfo, CertificateInfo};
pub use codec::{CodecError, decode, encode, encoded_size};
pub use compaction::{
    COMPACTION_SINCE, CompactedRange, CompactionInfo, CompactionRequest, CompactionTicket, ErasureInfo, ErasureRequest,
    PassProgress, SparseFetchResponse,
};
pub use condition::Condition;
pub use coordinator::{
    AssignedTopic, Assignment, CommittedOffset, Committer, CoordinatorRequest, GroupInfo, GroupRequest, GroupResponse,
    GroupState, GroupSummary, Heartbeat, MemberId, MemberInfo, MemberSettings, coordinator_of,
};
pub use dial::connect_tcp;
pub use error::{ApiError, ErrorCode};
pub use fetch::{
    ArrivalRequest, FetchAnyRequest, FetchAnyResponse, FetchRequest, FetchResponse, OffsetQuery, OffsetsRequest,
    OffsetsResponse, PARKED_FETCHES_MAX, ParkedAnswer, ParkedFetch, ServeFrom, TimestampRequest,
};
pub use handshake::{
    FREE_FORM_GROUPS_SINCE, HandshakeError, Hello, KEYS_SINCE, LOGINS_SINCE, QUOTAS_SINCE, TIME_LOOKUPS_SINCE,
    VERSION_MAX, VERSION_MIN, Verdict, accept_client, answer_hello, connect_client, hear_hello,
};
pub use healing::{HEALING_SINCE, HealingRequest, HealingStatus, NodeHealing};
pub use health::Problem;
pub use idempotency::{has_key, is_key, stamp_of_key, with_private_key};
pub use identity::{IDENTITY_SINCE, NodeIdentity};
pub use key_streams::{ConditionalProduce, KEY_STREAMS_SINCE, KeyIndexInfo, KeyRequest, KeyResponse};
pub use login::{LOGIN_HASH, connect_client_as, receive_login_message, send_login_message};
pub use membership::{AddNodeRequest, Departure, RemoveNodeRequest};
pub use moves::{LeavingInfo, MoveInfo, MoveState, TasksResponse};
pub use names::{ConnectAttempt, LOOKUP_TIMEOUT, await_addresses, resolve};
pub use pace::Pace;
pub use payload::{Carrier, Payload};
pub use produce::{APPEND_TIMES_SINCE, ProduceRequest, ProduceResponse, ReleaseRequest};
pub use recovery::{MetadataRecoveryInfo, MissingInfo, OutlookInfo, RecoverRequest, RecoveryInfo, SurvivorInfo};
pub use restore::{RESTORE_PLANS_SINCE, RestorePeriod, RestorePlan, RestoreRequest};
pub use security::{
    APPEND_GRANTS_SINCE, CredentialInfo, OwnRights, PeersInfo, PeersState, SecurityInfo, SecurityRequest,
    SecurityResponse, UserInfo,
};
pub use service::{QuorateApi, QuorateApiClient, QuorateApiRequest, QuorateApiResponse, ServeQuorateApi, Served};
#[cfg(unix)]
pub use socket_path::SocketPath;
pub use tiers::{TIERS_SINCE, Tiers};
pub use tls::{Fingerprint, FingerprintError, Tls};
pub use topic_options::{TOPIC_OPTIONS_SINCE, TopicOptionsRequest, WithOptions};
pub use topology::{
    AlterTopicRequest, ClusterInfo, CreateTopicRequest, DeleteTopicRequest, DrainRequest, NodeInfo, NodeState,
    PartitionCountRequest, PartitionInfo, ReplicaInfo, ReplicaRole, TopicInfo, TopicSelector, TopicsPage,
    TopicsPageRequest, TopicsRequest, TopicsResponse,
};
pub use transactions::{
    InTransaction, Isolation, OpenTransaction, PartitionTransactions, PendingOffsetsRequest, ProducerEpoch,
    RECORD_ENDS_SINCE, REPLICA_TRANSACTIONS_SINCE, TRANSACTIONS_SINCE, TransactionInfo, TransactionOffsets,
    TransactionOperation, TransactionRequest, TransactionResponse, TransactionState, transaction_coordinator_of,
};
pub use transport::{ArrivalMemory, MemoryClaim, MessageTransport, Timer};
pub use trim::{TrimRequest, TrimResponse};
