//! The group member whose records a transactional producer processes. It sends heartbeats only when it polls.

use std::{collections::BTreeMap, time::Duration};

use kafka_protocol::ResponseError::{IllegalGeneration, MemberIdRequired, RebalanceInProgress, UnknownMemberId};
use tokio::time::timeout;

use super::super::{BACKOFF, LedgerReader, error::Error, membership::Membership, report};
use crate::{
    chaos::{
        options::LEDGER_PARTITIONS,
        workload::{
            Process,
            transactions::{Range, Script, group_of, key_of},
        },
    },
    history::{ClientKind, PartitionKey},
};

const FETCH_BYTES: usize = 1 << 20;
const FETCH_MAX: Duration = Duration::from_secs(1);

pub(super) struct Consumer {
    process: Process,
    pub(super) membership: Membership,
    reader: LedgerReader,
    /// `None` while the member has to join.
    assigned: Option<Vec<PartitionKey>>,
    /// `None` while the committed offsets have to be fetched.
    positions: Option<BTreeMap<PartitionKey, u64>>,
}

impl Consumer {
    pub(super) fn new(process: &Process) -> Self {
        let partitions = (0..LEDGER_PARTITIONS).map(key_of).collect();
        let membership = Membership::of_group(process, group_of(ClientKind::Kafka), partitions);
        Self {
            process: process.clone(),
            membership,
            reader: LedgerReader::new(process),
            assigned: None,
            positions: None,
        }
    }

    /// Gives the script the next records, if it can. Returns the positions that have advanced, by partition index.
    pub(super) async fn poll(&mut self, script: &mut Script) -> BTreeMap<u32, u64> {
        let mut advanced = BTreeMap::new();
        if !self.prepare().await {
            return advanced;
        }
        for (partition, position) in self.positions.iter_mut().flatten() {
            let mut range = Range::new(&self.process, partition.index, true, *position);
            drop(timeout(FETCH_MAX, self.reader.fetch(&mut range, FETCH_BYTES, Duration::ZERO)).await);
            advanced.extend((range.position > *position).then_some((partition.index, range.position)));
            *position = range.position;
            script.process(range);
        }
        advanced
    }

    /// Returns true if the member knows its partitions and positions. A join takes up to three attempts.
    async fn prepare(&mut self) -> bool {
        for _ in 0..3 {
            match self.try_prepare().await {
                Ok(()) => return true,
                Err(Error::Response(RebalanceInProgress | IllegalGeneration | MemberIdRequired)) => {}
                Err(Error::Response(UnknownMemberId)) => self.membership.member_id = Default::default(),
                Err(error) => {
                    self.membership.coordinator.clear();
                    report(&self.process, "group member", error.retriable());
                    return false;
                }
            }
            self.assigned = None;
            self.positions = None;
        }
        false
    }

    async fn try_prepare(&mut self) -> Result<(), Error> {
        if self.membership.coordinator.is_empty() {
            self.membership.find_coordinator(&self.reader.router.any_broker()).await?;
        }
        match self.assigned {
            Some(_) => self.membership.heartbeat().await?,
            None => self.assigned = Some(self.membership.join().await?),
        }
        if let (Some(assigned), None) = (&self.assigned, &self.positions) {
            self.positions = Some(self.membership.committed(assigned).await?);
        }
        Ok(())
    }

    /// Returns to the committed offsets.
    pub(super) fn rewind(&mut self) {
        self.positions = None;
    }

    /// Leaves the group without the application's knowledge, as a client does when `max.poll.interval.ms` has passed.
    pub(super) async fn leave(&mut self) {
        if !self.membership.coordinator.is_empty() {
            drop(timeout(BACKOFF, self.membership.leave()).await);
        }
    }
}
