//! Reads the mirror, with the SDK and with the Kafka protocol.

use std::io::Write;

use bytes::{Buf, Bytes};
use quorate::{
    Address, Client, DecodeLimits, PartitionId, TopicInfo, decode_batch,
    mirror::{MirrorPosition, Mirrors},
};
use quorate_kafka_client::{ClientConfig, KafkaClient};
use tokio::time::timeout;

use super::{
    Scene, TIMEOUT, TOPIC,
    checks::{Found, Read},
    text,
};
use crate::{
    chaos::cluster::{KafkaServers, connect},
    history::ClientKind,
};

const READ_BYTES: usize = 16 << 10;
/// The positions of fields in the header of a batch, and two of its attributes.
const LENGTH_AT: usize = 8;
const ATTRIBUTES_AT: usize = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;
const LOG_APPEND_TIME: u16 = 0x08;
const CONTROL: u16 = 0x20;

/// The clients of the cluster.
#[derive(Clone, Debug)]
pub(super) struct Target {
    pub(super) client: Client,
    pub(super) kafka: KafkaClient,
}

impl Target {
    pub(super) async fn connect(scene: &Scene) -> Result<Self, String> {
        let servers = scene.state().servers.clone();
        let kafka = kafka_client(&scene.state().kafka_servers)?;
        Ok(Self { client: connect(&servers, TIMEOUT).await?, kafka })
    }

    pub(super) async fn position(&self, topic: &TopicInfo, index: u32) -> Result<MirrorPosition, String> {
        Mirrors::of(&self.client).position(PartitionId { topic: topic.id, index }).await.map_err(text)
    }

    /// Reads about the `last` offsets of a partition.
    pub(super) async fn read(&self, topic: &TopicInfo, index: u32, last: u64, by: ClientKind) -> Result<Read, String> {
        let MirrorPosition { log_start_offset, end_offset, .. } = self.position(topic, index).await?;
        let start = end_offset.saturating_sub(last).max(log_start_offset);
        let mut read = Read { offsets: start..start, is_from_start: start == log_start_offset, ..Read::default() };
        if by == ClientKind::Kafka {
            let leader = self.kafka.leader(TOPIC, index).await.map_err(text)?;
            let mut subscription = self.kafka.subscribe(&leader, start);
            let fetch = async {
                while read.offsets.end < end_offset {
                    decode(subscription.next().await.map_err(text)?.batches.clone(), &mut read)?;
                }
                Ok::<_, String>(())
            };
            let fetched = timeout(4 * TIMEOUT, fetch).await;
            fetched.map_err(|_| format!("a Kafka client has read only {:?} of {end_offset}", read.offsets))??;
        }
        while read.offsets.end < end_offset {
            let page = self.client.read(topic, index, read.offsets.end, READ_BYTES).await.map_err(text)?;
            let records = page.records.into_iter();
            read.records.extend(records.map(|read| Found {
                offset: read.offset,
                record: read.record,
                is_log_append_time: None,
            }));
            read.offsets.end = page.next_offset;
        }
        Ok(read)
    }
}

fn kafka_client(servers: &KafkaServers) -> Result<KafkaClient, String> {
    let addresses = servers.addresses.split(',').map(Address::parse).collect::<Result<_, _>>().map_err(text)?;
    let Some(credentials) = &servers.login else { return Ok(KafkaClient::new(addresses, ClientConfig::default())) };
    let mut file = tempfile::NamedTempFile::new().map_err(text)?;
    let login = format!("sasl.username={}\nsasl.password={}", credentials.login, credentials.secret.expose());
    writeln!(file, "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n{login}").map_err(text)?;
    Ok(KafkaClient::new(addresses, ClientConfig::read(file.path()).map_err(text)?.0))
}

/// Like standard clients, moves the position past control batches without delivering them.
fn decode(mut batches: Bytes, read: &mut Read) -> Result<(), String> {
    // The client returns only whole batches.
    while !batches.is_empty() {
        let batch = batches.split_to(LENGTH_AT + size_of::<u32>() + (&batches[LENGTH_AT..]).get_u32() as usize);
        let attributes = (&batch[ATTRIBUTES_AT..]).get_u16();
        let end = (&batch[..]).get_u64() + u64::from((&batch[LAST_OFFSET_DELTA_AT..]).get_u32()) + 1;
        if attributes & CONTROL == 0 {
            for decoded in decode_batch(batch, &DecodeLimits::default()).map_err(text)? {
                let decoded = decoded.map_err(text)?;
                let offset = decoded.offset.cast_unsigned();
                let is_log_append_time = Some(attributes & LOG_APPEND_TIME != 0);
                // The first batch may begin before the position.
                if offset >= read.offsets.end {
                    read.records.push(Found { offset, record: decoded.record, is_log_append_time });
                }
            }
        }
        read.offsets.end = read.offsets.end.max(end);
    }
    Ok(())
}
