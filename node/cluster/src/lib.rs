//! The cluster layer of a node: membership, peers, leadership and replicas. It does not depend on client sessions or
//! protocols.
//!
//! [`Cluster`] is the state of a node from startup on. [`JoinedNode`] is added once the node has formed or joined a
//! cluster.
//!
//! Startup and membership:
//!
//! * `cluster.rs` and `joined_node.rs`: the two types above.
//! * `data_dir.rs`, `identity.rs` and `node_key.rs`: the data directory, and the identity and key stored in it.
//! * `build.rs`: the versions that this build supports.
//! * `secrets/`: the secrets for entering a cluster that requires authentication.
//! * `bootstrap/`: forms or joins a cluster, before the node serves clients.
//! * `rejoin/`: gives a node with corrupt data a new identity.
//! * `registration.rs`: registers the node's addresses and key in the metadata, and tracks those of the other nodes.
//! * `tasks.rs`: the list of background tasks.
//!
//! Communication:
//!
//! * `peers/`: the protocol between nodes, and outgoing connections.
//! * `peer_search.rs`: the search for nodes whose addresses have changed.
//! * `peer_server/`: the server of the peer port.
//! * `peer_keys/`: the distribution of node keys, and the migration to mutual TLS.
//! * `certificates/`: the TLS certificates of the node, and the cluster's certificate authority (CA).
//! * `certificate_renewal.rs`: the tasks that create the CA, and renew or reload certificates.
//! * `metadata/`: commands and linearizable reads on the metadata group, from any node.
//!
//! State, and the tasks that change it:
//!
//! * `health/`: state only. The failure detector, peer statuses, the cluster time and conditions.
//! * `monitor/`: the tasks that update `health/`, and the conditions and cluster views derived from it.
//! * `producer_ids.rs`: state only. The producer IDs that this node may give out.
//! * `registry/`: state only. The partition replicas on this node, with the operations to start, stop and delete one.
//! * `replicas/`: the tasks that reconcile `registry/` with the metadata and maintain the replicas.
//! * `leadership/`: elections and leadership transfers for partitions.
//! * `planner/`: replica placement, reassignments and metadata group membership. Its tasks run on the metadata leader.
//! * `healing/`: the fitness of this node, and the rebuilding of other nodes' replicas. `disk_watch/` observes the
//!   storage for it.
//! * `recovery.rs`: unsafe recovery of partitions that have lost a majority of their replicas.
//! * `erasure.rs`: the check that no node has the records that compaction has removed.
//! * `open_files.rs`: the open file limit of the process.
//!
//! `net/` and `log_limit/` are shared by all listeners of a node.

pub mod advice;
mod bootstrap;
mod build;
mod certificate_renewal;
pub mod certificates;
mod cluster;
pub mod data_dir;
pub mod disk_watch;
mod erasure;
mod healing;
mod health;
pub mod identity;
mod joined_node;
mod leadership;
pub mod log_limit;
pub mod metadata;
pub mod monitor;
pub mod net;
pub mod node_key;
pub mod open_files;
pub mod peer_keys;
mod peer_search;
pub mod peer_server;
pub mod peers;
mod planner;
pub mod private_only;
mod producer_ids;
pub mod recovery;
mod registration;
mod registry;
mod rejoin;
pub(crate) mod replicas;
mod secrets;
mod tasks;

pub use bootstrap::{
    forming::{FormError, check_seeds, form, read_secrets},
    joining::{InviteError, invite},
};
pub use build::Build;
pub use cluster::{Cluster, ClusterParts};
pub use erasure::Unerased;
pub use health::fitness::{Healing, HealingCounters};
pub use health::{cluster_view::ClusterView, node_status::ReplicaStatuses, startup::Startup};
pub use joined_node::JoinedNode;
pub use leadership::{on_request::Election, transfer::transfer_all_leadership};
pub use metadata::{execute::ExecuteError, leader_ticks::LeaderTicks};
pub use monitor::view::descriptions::Descriptions;
pub use peer_server::{ClientServices, PeerServer};
pub use planner::system_topics::{replication_factor, set_leaving};
pub use quorate_budget as budget;
pub use quorate_raft::every;
pub use registry::{AnyReplica, Cleaner, CleanerTotals, LedSize, Slot};
pub use rejoin::Rejoiner;
pub use replicas::open_transactions::HeldPartition;
pub use secrets::secret_file::SecretFileError;
pub use tasks::start_all;
