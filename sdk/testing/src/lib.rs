//! A real Quorate cluster inside a test process. The nodes run the production code, with in-memory disks.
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
//! cluster.kill(1)?; // a power failure: unsynced data is lost
//! producer.send(Record::new("another one", 0).into()).await?.await?;
//! cluster.restart(1).await?;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! To test an application that logs in, start a cluster that requires authentication:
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
//! let bob = Client::connect(&servers).await?; // or pass the string to an application
//! let refused = bob.delete_topic(&orders).await.unwrap_err();
//! assert_eq!(refused.code(), Some(ErrorCode::NotAuthorized));
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```
//!
//! Each node runs on its own threads, so that it can be killed abruptly, and listens on free loopback ports.
//! Acknowledged records survive as they would on real disks. All data is held in memory, so a test should write
//! megabytes rather than gigabytes. Dropping the cluster shuts it down.
//!
//! To test your own code under random faults, and to replay a failure from its seed, see [`simulation`].

mod clock;
mod cluster;
mod error;
mod member;
#[doc(hidden)]
pub mod network;
#[doc(hidden)]
pub mod node;
mod ports;
mod secure;
pub mod simulation;

pub use cluster::{Cluster, ClusterBuilder};
pub use error::TestingError;
pub use secure::{Credentials, require_login};

/// Finds `count` consecutive free loopback ports for other servers in a test. They are outside the ephemeral port
/// range, and the last 6,000 ports returned to a process are not returned to any other process that calls this
/// function.
///
/// # Errors
/// [`TestingError::NoPorts`].
pub fn free_ports(count: u16) -> Result<Vec<u16>, TestingError> {
    let first = ports::reserve_ports(count).ok_or(TestingError::NoPorts(count))?;
    Ok((first..first + count).collect())
}
