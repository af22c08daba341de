//! A real Quorate cluster inside of a test: the nodes of the shipped program, with disks in memory.
//!
//! ```
//! # tokio::runtime::Runtime::new().unwrap().block_on(async {
//! use quorate::{Record, TopicConfig, TopicName};
//! use quorate_testing::Cluster;
//!
//! let mut cluster = Cluster::start(3).await?;
//! let client = cluster.client().await?;
//! let orders = TopicName::parse("orders")?;
//! client.create_topic(&orders, TopicConfig::default()).await?;
//! let producer = client.producer(&orders).build().await?;
//! producer.send(Record::new("one cup", 0).into()).await?.await?;
//!
//! cluster.kill(1)?; // a power cut: what was not synced is lost
//! producer.send(Record::new("another one", 0).into()).await?.await?;
//! cluster.restart(1).await?;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! Programs that log in are tested with a cluster that wants that:
//!
//! ```
//! # tokio::runtime::Runtime::new().unwrap().block_on(async {
//! use quorate::{Client, ErrorCode, TopicConfig, TopicName};
//! use quorate_testing::Cluster;
//!
//! let cluster = Cluster::secure(3).await?;
//! let administrator = cluster.client().await?;
//! let orders = TopicName::parse("orders")?;
//! administrator.create_topic(&orders, TopicConfig::default()).await?;
//!
//! let servers = cluster.add_user(&"bob".parse()?, &["read orders".parse()?]).await?;
//! let bob = Client::connect(&servers).await?; // or give the text to a program
//! let refused = bob.delete_topic(&orders).await.unwrap_err();
//! assert_eq!(refused.code(), Some(ErrorCode::NotAuthorized));
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! Each node runs on threads of its own, so that killing it is abrupt, and listens on free ports of the loopback
//! interface. Acknowledged records survive as they do on real disks. All of them are in memory, so a test should write
//! megabytes rather than gigabytes. Dropping the cluster ends it.
//!
//! Not here: disk faults and the checking of histories. The project's own chaos tests have both.

mod clock;
mod cluster;
mod error;
mod net;
mod node;
mod ports;
mod secure;

pub use cluster::{Cluster, ClusterBuilder};
pub use error::TestingError;
pub use secure::{Credentials, require_login};

/// Finds this many consecutive free ports of the loopback interface, for other servers of a test. The operating system does not assign
/// them, and the last 6,000 ports that a process has got are not given to another process that calls this function.
///
/// # Errors
/// [`TestingError::NoPorts`].
pub fn free_ports(count: u16) -> Result<Vec<u16>, TestingError> {
    let first = ports::reserve_ports(count).ok_or(TestingError::NoPorts(count))?;
    Ok((first..first + count).collect())
}
