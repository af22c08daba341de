//! The event in which a topic grows while a node is down, and the machines that could take its replica are too small
//! for it.

use quorate::{Client, Compression, Record, TopicConfig, TopicName};

use super::{
    Lifetime, failed,
    machines::{Machine, REBUILD_AFTER_SECONDS, RESERVE_BYTES},
};
use crate::harness::create_topic;

const MIB: u64 = 1 << 20;
const RECORD_BYTES: u64 = MIB / 2;
/// The size of the topic when the node fails.
const INITIAL_BYTES: u64 = 2 * MIB;
const RETENTION_BYTES: u64 = 24 * MIB;
/// A small disk has room for a rebuild of the topic at its initial size, but not for its growth.
const SMALL_DISK_FREE_BYTES: u64 = 2 * RESERVE_BYTES + 2 * INITIAL_BYTES;
/// The time in which a rebuild that is due would copy the topic.
const REBUILD_SECONDS: u64 = 8;
/// The time in which a follower receives the last records.
const REPLICATION_SECONDS: u64 = 2;

impl Lifetime {
    /// Fails if healing has filled a disk, which doing nothing would not have.
    pub(super) async fn grow_during_outage(&mut self, machine: usize) -> Result<(), String> {
        let client = self.machines.client().await?;
        let topic = TopicName::parse("growing").map_err(|error| error.to_string())?;
        let config = TopicConfig {
            partitions: 1,
            replication_factor: 3,
            retention_bytes: Some(RETENTION_BYTES),
            segment_bytes: MIB,
            ..TopicConfig::default()
        };
        create_topic(&client, &topic, config).await?;
        append(&client, &topic, INITIAL_BYTES).await?;

        let holders = self.machines.with_replicas_of(&client, &topic).await?;
        let others = (0..self.machines.all.len()).filter(|index| !holders.contains(index));
        let capacities = Vec::from_iter(others.map(|index| (index, shrink_disk(&self.machines.all[index]))));
        let failing = holders[machine % holders.len()];
        self.machines.all[failing].node.kill_9();
        self.check_degraded().await?;
        self.pass_seconds(REBUILD_AFTER_SECONDS + REBUILD_SECONDS).await?;
        append(&client, &topic, RETENTION_BYTES - INITIAL_BYTES).await?;
        self.pass_seconds(REPLICATION_SECONDS).await?;

        for (index, capacity) in capacities {
            let Machine { name, node, .. } = &self.machines.all[index];
            let Some(disk) = node.disk() else { continue };
            if disk.bytes_used() + RESERVE_BYTES > capacity {
                return Err(format!("a rebuild has filled the disk of {name}"));
            }
            disk.set_capacity(None);
        }
        self.wait_for_progress(true).await?;
        client.delete_topic(&topic).await.map_err(failed)?;
        self.machines.start_node(failing);
        Ok(())
    }
}

/// Returns the new capacity, in bytes.
fn shrink_disk(machine: &Machine) -> u64 {
    let Some(disk) = machine.node.disk() else { return u64::MAX };
    let capacity = disk.bytes_used() + SMALL_DISK_FREE_BYTES;
    disk.set_capacity(Some(capacity));
    capacity
}

async fn append(client: &Client, topic: &TopicName, bytes: u64) -> Result<(), String> {
    let producer = client.producer(topic).compression(Compression::None).build().await.map_err(failed)?;
    let record = Record::new(vec![7; RECORD_BYTES as usize], 1_700_000_000_000);
    for _ in 0..bytes / RECORD_BYTES {
        producer.send(record.clone().into()).await.map_err(failed)?.await.map_err(failed)?;
    }
    Ok(())
}
