//! The checks of transactions after the faults: they resume, none hangs, and all replicas return the same records.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use quorate::{ConsumerBuilder, Name, PartitionId, TopicInfo};
use tokio::time::timeout;

use super::{Range, Transactions, group_of, readers::Source};
use crate::{
    chaos::{
        options::LEDGER_PARTITIONS,
        workload::{Process, STOP_MAX, join, kafka::LedgerReader},
    },
    harness::eventually,
    history::{ClientKind, LedgerCall, Outcome},
};

/// The time limit of a final read, which may have to wait for a repair.
const FINAL_READ_MAX: Duration = Duration::from_secs(30);
const FETCH_BYTES: usize = 1 << 20;

impl Transactions {
    /// Waits until each kind of worker has committed again, and stops the clients.
    pub(in crate::chaos) async fn stop(&mut self) {
        let Process { recorder, defects, .. } = &self.operators[0];
        let healed_ns = recorder.now_ns();
        let resumed = async || match self.teams.iter().find(|team| team.committed_ns.load(Relaxed) < healed_ns) {
            Some(team) => Err(format!("{team:?} has not")),
            None => Ok(()),
        };
        if let Err(why) = eventually("all workers commit transactions", defects.heal_timeout(), resumed).await {
            defects.add(format!("the cluster hangs after all faults were healed: {why}"));
        }
        self.stop.send_replace(true);
        join(&mut self.clients, 2 * STOP_MAX, "a client of the ledger", defects).await;
    }

    /// Waits until no coordinator and no partition has an unfinished transaction. The clients must have stopped.
    pub(in crate::chaos) async fn settle(&mut self) {
        let ledger = &self.ledger;
        let process = &self.operators[0];
        let finished = async || {
            let unfinished = ledger.client.unfinished_transactions().await.map_err(|error| error.to_string())?;
            if !unfinished.is_empty() {
                return Err(format!("{unfinished:?}"));
            }
            for index in 0..LEDGER_PARTITIONS {
                if let open @ [_, ..] = &ledger.look(process, index).await?.open[..] {
                    return Err(format!("partition {index} has {open:?}"));
                }
            }
            Ok(())
        };
        let invoked_ns = process.recorder.now_ns();
        let within = super::transaction_timeout() + process.defects.heal_timeout();
        let settled = eventually("all transactions have ended", within, finished).await;
        self.is_settled = settled.is_ok();
        let outcome = settled.map_or_else(Outcome::Fail, |_| Outcome::Ok(()));
        process.record_in_ledger(0, invoked_ns, LedgerCall::Settle { outcome });
    }

    /// Reads each partition from all of its replicas and with all kinds of clients, and the offsets of the groups.
    pub(in crate::chaos) async fn finish(self, info: &TopicInfo) -> Result<(), String> {
        let ledger = &self.ledger;
        let first = &self.operators[0];
        let within = first.defects.heal_timeout();
        for partition in info.partitions.iter().filter(|_| self.is_settled) {
            let look = async || ledger.look(first, partition.index).await;
            let end = eventually("the end offset is known", within, look).await?.0.end_offset;
            let read = async |process: &Process, source: Source<'_>, is_committed| {
                let mut range = Range::new(process, partition.index, is_committed, 0);
                drop(timeout(FINAL_READ_MAX, ledger.read(process, source, &mut range, FETCH_BYTES, Some(end))).await);
                range.record(process, Some(end));
            };
            for replica in &partition.replicas {
                read(first, Source::Sdk(&|builder: ConsumerBuilder| builder.only_from_node(replica.node)), true).await;
            }
            read(first, Source::Sdk(&|builder| builder), false).await;
            for process in self.operators.iter().filter(|process| ClientKind::of(process.number) == ClientKind::Kafka) {
                read(process, Source::Kafka(&mut LedgerReader::new(process)), true).await;
            }
        }
        for process in self.operators.iter().filter(|_| self.is_settled) {
            let name = Name::parse(group_of(ClientKind::of(process.number))).map_err(|error| error.to_string())?;
            let describe = async || ledger.client.group(&name).await.map_err(|error| error.to_string());
            let (group, _) = eventually("the offsets of a group are known", within, describe).await?;
            for index in 0..LEDGER_PARTITIONS {
                let committed = group.committed.iter().find(|(id, _)| *id == PartitionId { topic: info.id, index });
                let offset = committed.map_or(0, |(_, committed)| committed.offset);
                process.record_in_ledger(index, process.recorder.now_ns(), LedgerCall::Committed { offset });
            }
        }
        Ok(())
    }
}
