//! Ids, names, limits and configuration shared by every crate of the workspace.
//!
//! * [`NodeId`] and the other ids of the cluster.
//! * [`NodeKey`], [`ClientKey`]: the key fingerprints that identify nodes and client certificates.
//! * [`Name`], [`TopicName`], [`Address`]: validated user input.
//! * [`limits`]: the limits shared across crates, and the relations between them.
//! * [`TopicConfig`]: the settings of one topic.
//! * [`topic_options`]: its further settings, under the names of Kafka's topic configs.
//! * [`NodeConfig`]: the settings of one node process, loaded from defaults, TOML, environment and flags.
//! * [`Encoding`]: the encoding of a text file.
//! * [`moment`]: parsing of timestamps that users enter.
//! * [`visible()`]: escaping of untrusted text for terminals and logs.
//! * [`Grant`], [`LoginName`]: permissions and login names, and their text syntax.
//! * [`Quota`]: the limits of a user on each node.
//!
//! This crate opens no sockets, and no files other than the configuration file.

#![cfg_attr(not(feature = "load"), expect(dead_code, reason = "only the loader formats settings"))]

mod access;
mod address;
mod bounds;
mod client_key;
mod commit;
mod encoding;
mod host_name;
mod ids;
pub mod limits;
#[cfg(feature = "load")]
mod load;
pub mod moment;
mod name;
mod node;
mod node_key;
mod rate_limiter;
mod resources;
mod text;
mod timeline;
mod topic;
mod topic_name;
pub mod topic_options;
mod transactional_id;
mod verifier;
mod visible;
mod web_origin;

pub use access::{
    ANONYMOUS, ClusterRight, Grant, GrantError, GroupRight, LoginName, LoginNameError, NamePattern, PASSWORD,
    PatternError, Quota, QuotaKind, QuotaOf, TopicPattern, TopicRight,
};
pub use address::{Address, AddressError, AddressProblem};
pub use bounds::OutOfBounds;
pub use client_key::ClientKey;
pub use commit::{UNOPTIMIZED_NOTICE, built_from, version_output, version_text};
pub use encoding::{Encoding, EncodingError, Foreign, Utf16Decoder, decode_text};
pub use host_name::{HostName, HostNameError};
pub use ids::{ClusterId, GroupId, GroupKind, NodeId, PartitionId, PartitionIndex, ProducerId, ReplicaId, TopicId};
#[cfg(feature = "load")]
pub use load::{
    ConfigError, FOREIGN_VARIABLES, Loaded, Origin, Setting, Sources, flag_name, is_service_link, is_variable_of_node,
    variable_name,
};
pub use name::{GROUP_NAME_BYTES_MAX, Name, NameError};
pub use node::{
    ArchiveConfig, CLIENT_PORT_DEFAULT, CompactionConfig, ExtendedConfig, HTTP_PORT_DEFAULT, HealingConfig, HttpConfig,
    KafkaConfig, LimitsConfig, ListenerConfig, ListenersError, LogConfig, NodeConfig, NodeConfigError,
    PEER_PORT_DEFAULT, RaftConfig, RetentionConfig, TlsConfig,
};
pub use node_key::NodeKey;
#[doc(hidden)]
pub use rate_limiter::RateLimiter;
pub use resources::Resources;
pub use text::{duration::format_period, size::parse_size};
pub use timeline::{Timeline, Version};
pub use topic::TopicConfig;
pub use topic_name::{DEFAULT_STREAM, SYSTEM_STREAM, TopicName, TopicNameError};
pub use topic_options::{CompactionPolicy, TopicOptionChanges, TopicOptions};
pub use transactional_id::{TransactionalId, TransactionalIdError};
pub use verifier::{InvitationVerifier, ScramHash, Verifier};
pub use visible::{LogLines, is_control, shell_quoted, visible, visible_bytes};
pub use web_origin::{WebOrigin, WebOriginError};
