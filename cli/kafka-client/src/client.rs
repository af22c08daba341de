//! The public operations of the client.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::Arc,
};

use quorate_cluster_config::Address;

use crate::{
    Bounds, ByGroup, ClientConfig, Cluster, Config, Dial, Error, GroupType, Leader, Members, StableOffsets,
    Subscription, Topic,
    brokers::Brokers,
    coalescer::{Coalescer, Partition},
    connection::{Connector, Endpoint},
    dial::Tcp,
    fetch::Fetchers,
    groups::Groups,
    offsets::{self, Epochs},
    pool::Pool,
    topics,
};

/// A read-only client of one cluster. Clones share their connections and their memory budget.
///
/// Every request has a deadline, and fails with an [`Error`].
#[derive(Clone)]
pub struct KafkaClient(Arc<Shared>);

struct Shared {
    brokers: Arc<Brokers>,
    leaders: Arc<Coalescer<(), (), Leader>>,
    bounds: Arc<Coalescer<Endpoint, i32, Bounds>>,
    epoch_ends: Arc<Coalescer<Endpoint, Epochs, Option<u64>>>,
    fetchers: Fetchers,
    groups: Groups,
}

impl fmt::Debug for KafkaClient {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("KafkaClient").finish_non_exhaustive()
    }
}

impl KafkaClient {
    /// Creates a client that connects over TCP, when it first needs to.
    #[must_use]
    pub fn new(bootstrap: Vec<Address>, config: ClientConfig) -> Self {
        Self::with_dialer(bootstrap, config, Arc::new(Tcp))
    }

    /// Creates a client that opens its connections with `dial`.
    #[must_use]
    pub fn with_dialer(bootstrap: Vec<Address>, config: ClientConfig, dial: Arc<dyn Dial>) -> Self {
        let connector = Arc::new(Connector { config, dial });
        let brokers = Arc::new(Brokers::new(bootstrap, Pool::new(connector.clone())));
        let shared = brokers.clone();
        let leaders = Coalescer::new(move |(), partitions| topics::leaders(shared.clone(), partitions));
        let shared = brokers.clone();
        let bounds = Coalescer::new(move |leader, partitions| offsets::bounds(shared.clone(), leader, partitions));
        let shared = brokers.clone();
        let epoch_ends = Coalescer::new(move |leader, epochs| offsets::epoch_ends(shared.clone(), leader, epochs));
        let groups = Groups::new(brokers.clone());
        Self(Arc::new(Shared { brokers, leaders, bounds, epoch_ends, fetchers: Fetchers::new(connector), groups }))
    }

    /// Returns fresh metadata of all visible topics, ordered by name.
    pub async fn cluster(&self) -> Result<Cluster, Error> {
        topics::cluster(&self.0.brokers).await
    }

    /// Returns one topic. See [`Error::is_unknown_topic`] and [`Error::is_unauthorized`].
    pub async fn topic(&self, name: &str) -> Result<Topic, Error> {
        topics::topic(&self.0.brokers, name).await
    }

    /// Returns the effective configs of each topic, except for those whose value is null or secret.
    pub async fn configs(&self, topics: &[String]) -> Result<BTreeMap<String, Result<Vec<Config>, Error>>, Error> {
        topics::configs(&self.0.brokers, topics).await
    }

    /// Looks up a leader in metadata that is requested after this call began. Concurrent calls share requests.
    pub async fn leader(&self, topic: &str, partition: u32) -> Result<Leader, Error> {
        let partition = Partition { topic: topic.into(), index: i32::try_from(partition).unwrap_or(i32::MAX) };
        self.0.leaders.query((), &partition, ()).await
    }

    /// Returns the partition's offsets, from exactly this leader. Concurrent calls share requests.
    ///
    /// The request has no topic id, so it does not detect a recreated topic with the same leader and epoch.
    pub async fn bounds(&self, leader: &Leader) -> Result<Bounds, Error> {
        self.0.bounds.query(leader.endpoint.clone(), &leader.partition, leader.epoch).await
    }

    /// Returns the first offset after `epoch` in this leader's log, or `None` if that is undefined. As with
    /// [`bounds`](Self::bounds), calls share requests, which have no topic id.
    pub async fn epoch_end(&self, leader: &Leader, epoch: i32) -> Result<Option<u64>, Error> {
        let epochs = Epochs { current: leader.epoch, requested: epoch };
        self.0.epoch_ends.query(leader.endpoint.clone(), &leader.partition, epochs).await
    }

    /// Follows a partition from `offset`, at exactly this leader, up to the last stable offset. Must be called within
    /// a tokio runtime.
    #[must_use]
    pub fn subscribe(&self, leader: &Leader, offset: u64) -> Subscription {
        self.0.fetchers.subscribe(leader, offset, crate::fetch::PARTITION_BYTES_MAX)
    }

    /// Like [`subscribe`](Self::subscribe), with small fetches: for a caller that needs only the first batch.
    #[must_use]
    pub fn probe(&self, leader: &Leader, offset: u64) -> Subscription {
        self.0.fetchers.subscribe(leader, offset, crate::fetch::PROBE_BYTES_MAX)
    }

    /// Returns the visible groups. Fails if a broker does not respond.
    pub async fn groups(&self) -> Result<BTreeMap<String, GroupType>, Error> {
        self.0.groups.list().await
    }

    /// Returns the offsets that groups have in these topics.
    pub async fn group_offsets(&self, groups: Vec<String>, topics: &BTreeSet<String>) -> ByGroup<StableOffsets> {
        self.0.groups.offsets(groups, topics).await
    }

    /// Returns the members of groups. A group that does not exist has none.
    pub async fn group_members(&self, groups: Vec<String>) -> ByGroup<Members> {
        self.0.groups.members(groups).await
    }
}
