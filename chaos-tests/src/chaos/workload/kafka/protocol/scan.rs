//! Reads a partition of the compacted topic from its first record to its end.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::{ResponseError, records::RecordBatchDecoder};
use quorate::{Header, Record};

use super::{
    error::{Error, check},
    reader::{FETCH_WAIT, first_offset, request},
    report,
    router::Router,
};
use crate::{
    chaos::workload::{Process, compacted::Scan},
    history::{Keyed, PartitionKey},
};

/// Continues a scan until it reaches its end. The caller sets the time limit.
pub(in crate::chaos::workload) async fn scan(process: &Process, partition: PartitionKey, scan: &mut Scan) {
    report(process, "consumer", fetch_all(process, partition, scan).await);
}

async fn fetch_all(process: &Process, partition: PartitionKey, scan: &mut Scan) -> Result<(), Error> {
    let mut router = Router::of_topics(process, partition.topic..partition.topic + 1);
    while scan.position < scan.end {
        let positions = BTreeMap::from([(partition, scan.position)]);
        router.send(vec![partition], FETCH_WAIT, |partitions| Ok(vec![request(&positions, partitions)]))?;
        for response in router.receive().await? {
            check(response.error_code).or_else(|error| router.retry(partition, error))?;
            for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
                let fetched = match check(data.error_code) {
                    Ok(()) => decode(data.records.unwrap_or_default(), scan),
                    Err(Error::Response(ResponseError::OffsetOutOfRange)) => {
                        let first = first_offset(&router, partition).await;
                        first.map(|first| scan.position = scan.position.max(first.unwrap_or(0)))
                    }
                    Err(error) => Err(error),
                };
                fetched.or_else(|error| router.retry(partition, error))?;
            }
        }
    }
    Ok(())
}

/// Like standard clients, moves the position past control records without delivering them.
fn decode(mut batches: Bytes, scan: &mut Scan) -> Result<(), Error> {
    let batches = RecordBatchDecoder::decode_all(&mut batches).map_err(Error::protocol)?;
    let from = scan.position;
    // The first batch may begin before the position.
    let records = batches.into_iter().flat_map(|batch| batch.records);
    for record in records.skip_while(|record| record.offset.cast_unsigned() < from) {
        let offset = record.offset.cast_unsigned();
        scan.position = offset + 1;
        if !record.control {
            let headers = record.headers.into_iter().map(|(key, value)| Header { key: key.to_string(), value });
            let key = record.key;
            let value = record.value;
            let timestamp_ms = record.timestamp;
            scan.reads.push((offset, Keyed::decode(&Record { key, value, headers: headers.collect(), timestamp_ms })));
        }
    }
    Ok(())
}
