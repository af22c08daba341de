//! The cluster layer of a node: membership, peers, leadership and replicas. It knows nothing about client sessions or protocols.
//!
//! [`Cluster`] is the state of a node from startup on. [`Member`] is added once the node has formed or joined a cluster.
//!
//! * `bootstrap/`: forms or joins a cluster, before the node serves clients.
//! * `peers/` and `peer_server/`: the protocol between nodes with its outgoing connections, and the server of the peer port.
//! * `monitor/`: tracks the health of this node and of the others. It changes nothing.
//! * `replicas/`: the replicas on this node.
//! * `leadership/`: elections and leadership transfers for partitions.
//! * `planner/`: replica placement and reassignments. It runs only on the metadata leader.
//! * `certificates/`: the TLS certificates of the node, and the cluster's certificate authority.
//! * `tasks.rs`: the list of background tasks.
//!
//! `net/`, `budget/` and `log_limit/` are shared by all listeners of a node.

mod bootstrap;
pub mod budget;
mod build;
mod certificate_renewal;
pub mod certificates;
mod cluster;
pub mod data_dir;
mod health;
pub mod identity;
mod leadership;
pub mod log_limit;
mod member;
pub mod metadata;
pub mod monitor;
pub mod net;
pub mod node_key;
pub mod open_files;
pub mod peer_keys;
pub mod peer_server;
pub mod peers;
mod planner;
pub mod recovery;
mod registration;
mod registry;
pub(crate) mod replicas;
mod secrets;
mod tasks;
mod timer;

pub use bootstrap::forming::FormError;
pub use bootstrap::forming::check_seeds;
pub use bootstrap::forming::form;
pub use bootstrap::forming::read_secrets;
pub use bootstrap::joining::InviteError;
pub use bootstrap::joining::invite;
pub use build::Build;
pub use cluster::Cluster;
pub use leadership::transfer::transfer_all_leadership;
pub use member::Member;
pub use metadata::execute::ExecuteError;
pub use metadata::leader_ticks::LeaderTicks;
pub use peer_server::ClientServices;
pub use peer_server::PeerServer;
pub use planner::system_topics::replication_factor;
pub use planner::system_topics::set_leaving;
pub use registry::AnyReplica;
pub use registry::Slot;
pub use secrets::secret_file::SecretFileError;
pub use tasks::start_all;
pub use timer::every;
