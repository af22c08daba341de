//! A producer of the topic with a key index. It is not idempotent, and never retries.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::{
    messages::{
        ProduceRequest,
        produce_request::{PartitionProduceData, TopicProduceData},
    },
    records::{Compression, Record, RecordBatchEncoder, RecordEncodeOptions, TimestampType},
};

use super::{
    error::{Error, check},
    report,
    router::Router,
    topics,
};
use crate::{
    chaos::workload::{
        Process, relaxed,
        streams::{HOT_KEYS, PARTITION, key_bytes, plain_append},
    },
    history::{Outcome, Value},
};

const PACE: Duration = Duration::from_millis(300);

pub(in crate::chaos::workload) async fn write_streams(mut process: Process) {
    let written = write(&mut process).await;
    report(&process, "producer", written);
}

async fn write(process: &mut Process) -> Result<(), Error> {
    let mut router = Router::of_topics(process, PARTITION.topic..PARTITION.topic + 1);
    let mut number = 0;
    while process.pause(relaxed(PACE)).await {
        number += 1;
        let key = number % HOT_KEYS;
        let mut begun = None;
        let mut outcome = Outcome::unseen();
        router.send(vec![PARTITION], Duration::ZERO, |_| {
            begun =
                Some(process.recorder.begin(process.number, PARTITION, plain_append(key, number, Outcome::unseen())));
            let batch = batch(key, Value { process: process.number, number })?;
            let data = vec![PartitionProduceData::default().with_records(Some(batch))];
            let topic = TopicProduceData::default().with_name(topics::name(PARTITION.topic)).with_partition_data(data);
            Ok(vec![ProduceRequest::default().with_acks(-1).with_timeout_ms(2_000).with_topic_data(vec![topic])])
        })?;
        loop {
            let topics = router.receive().await?.into_iter().flat_map(|response| response.responses);
            for response in topics.flat_map(|topic| topic.partition_responses) {
                match check(response.error_code) {
                    Ok(()) => outcome = Outcome::Ok(response.base_offset.cast_unsigned()),
                    Err(error) => router.retry(PARTITION, error)?,
                }
            }
            if !router.is_in_flight(PARTITION) {
                break;
            }
        }
        if let Some(begun) = begun {
            process.recorder.end(begun, plain_append(key, number, outcome));
        }
    }
    Ok(())
}

fn batch(key: u64, value: Value) -> Result<Bytes, Error> {
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: -1,
        producer_id: -1,
        producer_epoch: -1,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp: 0,
        key: Some(key_bytes(key)),
        value: Some(value.encode_short()),
        headers: Default::default(),
    };
    let mut bytes = BytesMut::new();
    let options = RecordEncodeOptions { version: 2, compression: Compression::Lz4 };
    RecordBatchEncoder::encode(&mut bytes, [&record], &options).map_err(Error::protocol)?;
    Ok(bytes.freeze())
}
