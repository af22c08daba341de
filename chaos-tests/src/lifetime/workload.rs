//! Topics with different replication factors, each with a producer that runs through all events.

use std::time::{Duration, Instant};

use quorate::{Client, NodeId, ProducerRecord, Record, TopicConfig, TopicName};
use tokio::{sync::watch, task::JoinHandle};

use super::failed;
use crate::harness::{Acknowledged, check, create_topic, read_all, value};

const PARTITIONS: u32 = 2;
/// The pause after each record. CPU time is better spent on more events.
const PACE: Duration = Duration::from_secs(1);
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);
/// The least replication factor that survives the loss of a node.
const TOLERANT_FROM: u32 = 3;

/// The acknowledged records, each with the time at which it was sent.
type Acknowledgments = watch::Sender<Vec<(Instant, Acknowledged)>>;

struct Topic {
    name: TopicName,
    replication_factor: u32,
    acknowledged: Acknowledgments,
    producer: JoinHandle<()>,
}

impl Drop for Topic {
    fn drop(&mut self) {
        self.producer.abort();
    }
}

#[derive(Default)]
pub(super) struct Workload {
    topics: Vec<Topic>,
    created_count: u32,
}

impl Workload {
    pub(super) async fn add_topic(&mut self, client: &Client, replication_factor: u32) -> Result<(), String> {
        self.created_count += 1;
        let name = format!("topic{}-replicas{replication_factor}", self.created_count);
        let name = TopicName::parse(&name).map_err(|error| error.to_string())?;
        // Without a size limit, healing sets no space aside for their growth.
        let config =
            TopicConfig { partitions: PARTITIONS, replication_factor, retention_bytes: None, ..TopicConfig::default() };
        create_topic(client, &name, config).await?;
        let acknowledged = Acknowledgments::default();
        let producer = tokio::spawn(produce(client.clone(), name.clone(), acknowledged.clone()));
        self.topics.push(Topic { name, replication_factor, acknowledged, producer });
        Ok(())
    }

    /// Returns a topic that needs each of its nodes.
    pub(super) fn intolerant_topic(&self) -> Result<&TopicName, String> {
        let topic = self.topics.iter().find(|topic| topic.replication_factor < TOLERANT_FROM);
        topic.map(|topic| &topic.name).ok_or_else(|| "all topics tolerate a failure".to_owned())
    }

    /// Deletes the topics that have no majority without a lost node, and returns their replication factors. Healing
    /// leaves that decision to the operator.
    pub(super) async fn delete_topics_of(&mut self, client: &Client, lost: NodeId) -> Result<Vec<u32>, String> {
        let mut deleted = Vec::new();
        for topic in std::mem::take(&mut self.topics) {
            let partitions = client.topic(&topic.name).await.map_err(failed)?.partitions;
            let has_replica = partitions.iter().flat_map(|of| &of.replicas).any(|replica| replica.node == lost);
            if has_replica && topic.replication_factor < TOLERANT_FROM {
                client.delete_topic(&topic.name).await.map_err(failed)?;
                deleted.push(topic.replication_factor);
            } else {
                self.topics.push(topic);
            }
        }
        Ok(deleted)
    }

    /// Checks that each partition has acknowledged a record that was sent after `since`. With `is_degraded`, only those
    /// that tolerate a failure must have.
    pub(super) fn has_progress(&self, since: Instant, is_degraded: bool) -> Result<(), String> {
        for topic in self.topics.iter().filter(|topic| !is_degraded || topic.replication_factor >= TOLERANT_FROM) {
            let acknowledged = topic.acknowledged.borrow();
            let recent = || acknowledged.iter().rev().take_while(|(sent, _)| *sent > since);
            if let Some(idle) = (0..PARTITIONS).find(|index| recent().all(|(_, record)| record.partition != *index)) {
                return Err(format!("partition {idle} of {} has acknowledged no record", topic.name));
            }
        }
        Ok(())
    }

    /// Checks that each topic has its acknowledged records, once and in order.
    pub(super) async fn check_records(&self, client: &Client) -> Result<(), String> {
        for topic in &self.topics {
            let acknowledged = Vec::from_iter(topic.acknowledged.borrow().iter().map(|(_, record)| *record));
            let consumed = read_all(client, &topic.name).await?;
            check(&acknowledged, &consumed).map_err(|violation| format!("{}: {violation}", topic.name))?;
        }
        Ok(())
    }
}

/// Sends to the partitions in turn. After a failure, a new producer continues, because the failed record may still be
/// appended.
async fn produce(client: Client, topic: TopicName, acknowledged: Acknowledgments) {
    for writer in 0..=u32::MAX {
        tokio::time::sleep(PACE).await;
        let Ok(producer) = client.producer(&topic).delivery_timeout(DELIVERY_TIMEOUT).build().await else { continue };
        for (number, partition) in (0..).zip((0..PARTITIONS).cycle()) {
            let sent = Instant::now();
            let record = Record::new(value(writer, number), 1_700_000_000_000);
            let Ok(delivery) = producer.send(ProducerRecord { partition: Some(partition), record }).await else {
                break;
            };
            let Ok(appended) = delivery.await else { break };
            let record = Acknowledged { writer, number, partition, offset: appended.offset };
            acknowledged.send_modify(|all| all.push((sent, record)));
            tokio::time::sleep(PACE).await;
        }
    }
}
