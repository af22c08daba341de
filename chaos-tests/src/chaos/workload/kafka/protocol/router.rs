//! Sends requests to partition leaders, and refreshes the metadata while a leader is unknown.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    time::Duration,
};

use kafka_protocol::{
    messages::{MetadataRequest, MetadataResponse, metadata_request::MetadataRequestTopic},
    protocol::Request,
};
use tokio::{
    task::{JoinError, JoinSet},
    time::sleep,
};

use super::{
    BACKOFF,
    connection::Connections,
    error::{Error, check},
    topics,
};
use crate::{
    chaos::{options::TOPICS, workload::Process},
    history::PartitionKey,
};

/// The responses to the requests that were sent to a broker together, in order. Those after an error are missing.
pub(super) type Responses<R> = Vec<<R as Request>::Response>;

enum Event<R: Request> {
    Metadata(Result<MetadataResponse, Error>),
    Responses { broker: String, responses: Responses<R>, result: Result<(), Error> },
}

/// The requests of one type that a client has in flight. A slow broker does not delay the others.
pub(super) struct Router<R: Request> {
    /// The connections for requests of type `R`, and for all others.
    to_leaders: Connections,
    pub(super) connections: Connections,
    /// The addresses of the bootstrap servers and of all brokers that any metadata has listed.
    brokers: BTreeSet<String>,
    turn: usize,
    /// The numbers of the topics whose metadata it requests.
    topics: Range<u32>,
    leaders: BTreeMap<PartitionKey, String>,
    leader_epochs: BTreeMap<PartitionKey, i32>,
    /// The partitions of the requests in flight, by broker.
    in_flight: BTreeMap<String, Vec<PartitionKey>>,
    is_refreshing: bool,
    /// The delay before the next refresh. Every retry waits for a refresh.
    backoff: Duration,
    tasks: JoinSet<Event<R>>,
}

impl<R: Request<Response: Send> + Send + 'static> Router<R> {
    pub(super) fn new(process: &Process) -> Self {
        Self::of_topics(process, 0..TOPICS.len() as u32)
    }

    pub(super) fn of_topics(process: &Process, topics: Range<u32>) -> Self {
        Self {
            topics,
            to_leaders: Connections::new(process),
            connections: Connections::new(process),
            brokers: process.kafka.addresses.split(',').map(str::to_owned).collect(),
            turn: process.number as usize,
            leaders: BTreeMap::new(),
            leader_epochs: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            is_refreshing: false,
            backoff: Duration::ZERO,
            tasks: JoinSet::new(),
        }
    }

    /// Returns the address of each broker in turn.
    pub(super) fn any_broker(&mut self) -> String {
        self.turn += 1;
        self.brokers.iter().nth(self.turn % self.brokers.len()).cloned().unwrap_or_default()
    }

    pub(super) fn leader(&self, partition: PartitionKey) -> Option<&str> {
        self.leaders.get(&partition).map(String::as_str)
    }

    /// Refreshes the metadata until the leader is known. The caller sets the time limit, and has no requests in flight.
    pub(super) async fn find_leader(&mut self, partition: PartitionKey) -> Result<String, Error> {
        loop {
            if let Some(leader) = self.leader(partition) {
                return Ok(leader.to_owned());
            }
            self.refresh();
            self.receive().await?;
        }
    }

    pub(super) fn is_in_flight(&self, partition: PartitionKey) -> bool {
        self.in_flight.values().any(|partitions| partitions.contains(&partition))
    }

    /// Sends requests to each idle broker that leads some of these partitions. `requests` builds them for the
    /// partitions of a broker, which may hold back a response for `wait`.
    pub(super) fn send(
        &mut self,
        partitions: Vec<PartitionKey>,
        wait: Duration,
        mut requests: impl FnMut(&[PartitionKey]) -> Result<Vec<R>, Error>,
    ) -> Result<(), Error> {
        let mut ready: BTreeMap<String, Vec<PartitionKey>> = BTreeMap::new();
        for partition in partitions {
            match self.leaders.get(&partition) {
                Some(leader) if self.in_flight.contains_key(leader) || self.is_in_flight(partition) => {}
                Some(leader) => ready.entry(leader.clone()).or_default().push(partition),
                None => self.refresh(),
            }
        }
        for (broker, partitions) in ready {
            let requests = requests(&partitions)?;
            let connections = self.to_leaders.clone();
            self.in_flight.insert(broker.clone(), partitions);
            self.tasks.spawn(async move {
                let mut responses = Vec::new();
                let result = connections.pipeline(&broker, requests, wait, &mut responses).await;
                Event::Responses { broker, responses, result }
            });
        }
        Ok(())
    }

    /// Waits until responses or metadata have arrived. It is cancel safe.
    pub(super) async fn receive(&mut self) -> Result<Responses<R>, Error> {
        match self.tasks.join_next().await {
            Some(event) => self.handle(event),
            None => std::future::pending().await,
        }
    }

    /// Returns the responses that have already arrived.
    pub(super) fn received(&mut self) -> Result<Responses<R>, Error> {
        let mut responses = Vec::new();
        while let Some(event) = self.tasks.try_join_next() {
            responses.extend(self.handle(event)?);
        }
        Ok(responses)
    }

    /// Looks up the leader again before the next request for a partition. Fails if the error is not retriable.
    pub(super) fn retry(&mut self, partition: PartitionKey, error: Error) -> Result<(), Error> {
        self.leaders.remove(&partition);
        error.retriable()
    }

    /// Abandons all requests in flight.
    pub(super) fn cancel(&mut self) {
        self.tasks = JoinSet::new();
        self.in_flight = BTreeMap::new();
        self.is_refreshing = false;
    }

    fn handle(&mut self, event: Result<Event<R>, JoinError>) -> Result<Responses<R>, Error> {
        match event.map_err(Error::protocol)? {
            Event::Metadata(response) => {
                self.is_refreshing = false;
                response.and_then(|response| self.update(&response)).or_else(Error::retriable)?;
                Ok(Vec::new())
            }
            Event::Responses { broker, responses, result } => {
                self.in_flight.remove(&broker);
                if let Err(error) = result {
                    self.leaders.retain(|_, leader| *leader != broker);
                    error.retriable()?;
                }
                Ok(responses)
            }
        }
    }

    fn refresh(&mut self) {
        if std::mem::replace(&mut self.is_refreshing, true) {
            return;
        }
        let topic = |topic| MetadataRequestTopic::default().with_name(Some(topics::name(topic)));
        let topics = self.topics.clone().map(topic).collect();
        let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false);
        let broker = self.any_broker();
        let connections = self.connections.clone();
        let backoff = std::mem::replace(&mut self.backoff, BACKOFF);
        self.tasks.spawn(async move {
            sleep(backoff).await;
            Event::Metadata(connections.call(&broker, request).await)
        });
    }

    fn update(&mut self, metadata: &MetadataResponse) -> Result<(), Error> {
        let brokers =
            metadata.brokers.iter().map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)));
        let brokers: BTreeMap<_, _> = brokers.collect();
        self.brokers.extend(brokers.values().cloned());
        for topic in &metadata.topics {
            check(topic.error_code).or_else(Error::retriable)?;
            for found in &topic.partitions {
                check(found.error_code).or_else(Error::retriable)?;
                let partition = topics::key(&topic.name.clone().unwrap_or_default(), found.partition_index)?;
                let epoch = self.leader_epochs.entry(partition).or_insert(-1);
                // Like the Java client, ignore a broker that reports an earlier leader than another one did.
                if let Some(leader) = brokers.get(&found.leader_id).filter(|_| found.leader_epoch >= *epoch) {
                    *epoch = found.leader_epoch;
                    self.leaders.insert(partition, leader.clone());
                }
            }
        }
        Ok(())
    }
}
