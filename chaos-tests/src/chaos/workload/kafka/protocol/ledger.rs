//! Reads the ledger, with either isolation level.

use std::{collections::BTreeMap, time::Duration};

use kafka_protocol::{messages::FetchRequest, records::RecordBatchDecoder};

use super::{
    error::{Error, check},
    reader::request,
    report,
    router::Router,
};
use crate::{
    chaos::{
        options::LEDGER,
        workload::{
            Process,
            transactions::{Range, key_of},
        },
    },
    history::Value,
};

pub(in crate::chaos::workload) struct LedgerReader {
    process: Process,
    pub(super) router: Router<FetchRequest>,
}

impl LedgerReader {
    pub(in crate::chaos::workload) fn new(process: &Process) -> Self {
        Self { process: process.clone(), router: Router::of_topics(process, LEDGER..LEDGER + 1) }
    }

    /// Extends a range by one fetch, which may wait for records. The caller sets the time limit.
    pub(in crate::chaos::workload) async fn fetch(&mut self, range: &mut Range, bytes: usize, wait: Duration) {
        let fetched = self.try_fetch(range, bytes, wait).await;
        report(&self.process, "consumer", fetched.or_else(|error| self.router.retry(key_of(range.index), error)));
    }

    async fn try_fetch(&mut self, range: &mut Range, bytes: usize, wait: Duration) -> Result<(), Error> {
        let partition = key_of(range.index);
        let from = range.position;
        let leader = self.router.find_leader(partition).await?;
        let request = request(&BTreeMap::from([(partition, from)]), &[partition]).with_max_bytes(bytes as i32);
        let request = request.with_max_wait_ms(wait.as_millis() as i32).with_isolation_level(range.is_committed.into());
        let response = self.router.connections.call_waiting(&leader, request, wait).await?;
        check(response.error_code)?;
        for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
            check(data.error_code)?;
            if data.aborted_transactions.is_some_and(|aborted| !aborted.is_empty()) {
                return Err(Error::protocol("a response leaves it to the client to filter aborted records"));
            }
            let batches =
                RecordBatchDecoder::decode_all(&mut data.records.unwrap_or_default()).map_err(Error::protocol)?;
            // The first batch may begin before the position.
            let records = batches.into_iter().flat_map(|batch| batch.records);
            for record in records.skip_while(|record| record.offset.cast_unsigned() < from) {
                let read = (record.offset.cast_unsigned(), record.value.as_deref().and_then(Value::decode_short));
                range.position = read.0 + 1;
                range.reads.extend((!record.control).then_some(read));
            }
        }
        Ok(())
    }
}
