//! The handle to the cluster: its brokers, its topics and its behavior.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_cluster_config::Address;
use quorate_kafka_client::{ClientConfig, KafkaClient};
use quorate_kafka_protocol::ApiKey;
use tokio::sync::Notify;

use crate::{
    FakePartition,
    cluster::{Broker, Cluster, Login, PORT, Topic, host},
    log::Log,
};

/// A handle to an in-memory cluster. It is also the [`Dial`](quorate_kafka_client::Dial) of its clients.
#[derive(Clone)]
pub struct FakeKafka(pub(crate) Arc<Shared>);

pub(crate) struct Shared {
    pub(crate) cluster: Mutex<Cluster>,
    pub(crate) changed: Notify,
}

impl std::fmt::Debug for FakeKafka {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("FakeKafka").finish_non_exhaustive()
    }
}

impl FakeKafka {
    /// Creates a cluster with the id `fake-kafka`, whose brokers are numbered from 0.
    #[must_use]
    pub fn new(broker_count: usize) -> Self {
        let brokers = vec![Broker::default(); broker_count];
        let cluster = Mutex::new(Cluster { id: "fake-kafka".to_owned(), brokers, ..Cluster::default() });
        Self(Arc::new(Shared { cluster, changed: Notify::new() }))
    }

    /// Returns the addresses of all brokers.
    #[must_use]
    pub fn addresses(&self) -> Vec<Address> {
        let address = |broker| Address::parse(&format!("{}:{PORT}", host(broker))).expect("the address is valid");
        (0..self.read(|cluster| cluster.brokers.len())).map(address).collect()
    }

    /// Creates a client without a login.
    #[must_use]
    pub fn client(&self) -> KafkaClient {
        KafkaClient::with_dialer(self.addresses(), ClientConfig::default(), Arc::new(self.clone()))
    }

    /// Creates a topic whose leaders are spread over the brokers. Returns its id.
    pub fn create_topic(&self, name: &str, partition_count: u32) -> u128 {
        self.change(|cluster| create(cluster, name, partition_count))
    }

    /// Deletes a topic and the groups' offsets in it.
    pub fn delete_topic(&self, name: &str) {
        self.change(|cluster| delete(cluster, name));
    }

    /// Replaces a topic with an empty one in a single step. Returns the new id.
    pub fn recreate_topic(&self, name: &str) -> u128 {
        self.change(|cluster| {
            let partition_count = cluster.topics[&cluster.id_of(name)].logs.len() as u32;
            delete(cluster, name);
            create(cluster, name, partition_count)
        })
    }

    /// Adds `count` partitions to a topic.
    pub fn add_partitions(&self, topic: &str, count: u32) {
        self.change(|cluster| grow(cluster, cluster.id_of(topic), count));
    }

    /// Returns the number of partitions of each topic.
    #[must_use]
    pub fn topics(&self) -> BTreeMap<String, u32> {
        self.read(|cluster| {
            cluster.names.iter().map(|(name, id)| (name.clone(), cluster.topics[id].logs.len() as u32)).collect()
        })
    }

    /// Sets a config of a topic. It is reported, and has no other effect.
    pub fn set_config(&self, topic: &str, name: &str, value: &str) {
        self.change(|cluster| cluster.topic_mut(cluster.id_of(topic)).configs.insert(name.into(), value.into()));
    }

    /// Revokes or restores all permissions on a topic.
    pub fn deny_topic(&self, topic: &str, is_denied: bool) {
        self.change(
            |cluster| if is_denied { cluster.denied.insert(topic.into()) } else { cluster.denied.remove(topic) },
        );
    }

    /// Returns a handle to a partition. It stays with this topic, even if that is deleted or recreated.
    #[must_use]
    pub fn partition(&self, topic: &str, index: u32) -> FakePartition {
        FakePartition { kafka: self.clone(), topic_id: self.read(|cluster| cluster.id_of(topic)), index }
    }

    /// Replaces the cluster id, and breaks all connections.
    pub fn set_cluster_id(&self, id: &str) {
        self.reconfigure(|cluster| cluster.id = id.to_owned());
    }

    /// Offers only the versions of Kafka 2.3, which has no topic ids, or all again. Breaks all connections.
    pub fn limit_to_kafka_2_3(&self, is_limited: bool) {
        self.reconfigure(|cluster| cluster.is_kafka_2_3 = is_limited);
    }

    /// Requires a PLAIN login, which expires after `lifetime`. Breaks all connections.
    pub fn require_login(&self, user: &str, password: &str, lifetime: Option<Duration>) {
        self.reconfigure(|cluster| cluster.login = Some(Login { message: format!("\0{user}\0{password}"), lifetime }));
    }

    /// Grants or declines new fetch sessions. They are granted by default.
    pub fn set_fetch_sessions(&self, are_granted: bool) {
        self.change(|cluster| cluster.declines_sessions = !are_granted);
    }

    /// Evicts all fetch sessions.
    pub fn evict_fetch_sessions(&self) {
        self.change(|cluster| cluster.eviction_count += 1);
    }

    /// Limits the records of a fetch response, which then ends in the middle of a batch. Its first batch is whole.
    pub fn set_response_bytes_max(&self, size: Option<usize>) {
        self.change(|cluster| cluster.response_bytes_max = size);
    }

    /// Gives every fetch an empty response with this throttle time, until it is set to zero.
    pub fn set_throttle(&self, time: Duration) {
        self.change(|cluster| cluster.throttle = time);
    }

    /// Stops a broker. Its partitions and groups move to running brokers, if there are any.
    pub fn stop_broker(&self, broker: usize) {
        self.change(|cluster| {
            cluster.brokers[broker].is_stopped = true;
            cluster.brokers[broker].generation += 1;
            cluster.elect();
        });
    }

    /// Starts a broker. It takes over the partitions without a leader.
    pub fn start_broker(&self, broker: usize) {
        self.change(|cluster| {
            cluster.brokers[broker].is_stopped = false;
            cluster.elect();
        });
    }

    /// Closes all connections.
    pub fn break_connections(&self) {
        self.reconfigure(|_| ());
    }

    /// Returns the number of requests of one API that the brokers have received.
    #[must_use]
    pub fn request_count(&self, api: ApiKey) -> u64 {
        self.read(|cluster| cluster.request_counts.get(&api).copied().unwrap_or(0))
    }

    /// Returns the number of requests that could have changed a real Kafka. Every API that is not served counts.
    #[must_use]
    pub fn write_request_count(&self) -> u64 {
        self.read(|cluster| cluster.write_request_count)
    }

    pub(crate) fn read<T>(&self, read: impl FnOnce(&Cluster) -> T) -> T {
        read(&self.0.cluster.lock())
    }

    /// Changes the cluster, and wakes the connections.
    pub(crate) fn change<T>(&self, change: impl FnOnce(&mut Cluster) -> T) -> T {
        let result = change(&mut self.0.cluster.lock());
        self.0.changed.notify_waiters();
        result
    }

    fn reconfigure(&self, change: impl FnOnce(&mut Cluster)) {
        self.change(|cluster| {
            change(cluster);
            cluster.brokers.iter_mut().for_each(|broker| broker.generation += 1);
        });
    }
}

fn create(cluster: &mut Cluster, name: &str, partition_count: u32) -> u128 {
    let id = 0xfa4e << 112 | cluster.topics.len() as u128;
    assert!(cluster.names.insert(name.to_owned(), id).is_none(), "topic {name} already exists");
    cluster.topics.insert(id, Topic { name: name.to_owned(), configs: BTreeMap::new(), logs: Vec::new() });
    grow(cluster, id, partition_count);
    id
}

fn delete(cluster: &mut Cluster, name: &str) {
    cluster.names.remove(name).expect("the topic exists");
    cluster.groups.values_mut().for_each(|group| group.forget_topic(name));
}

fn grow(cluster: &mut Cluster, id: u128, count: u32) {
    let broker_count = cluster.brokers.len();
    let logs = &mut cluster.topic_mut(id).logs;
    logs.extend((logs.len()..).take(count as usize).map(|index| Log::new(index % broker_count)));
    cluster.elect();
}
