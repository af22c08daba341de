//! A table of the compacted topic that is synced and read regularly, and in some runs paused in between.

use std::{sync::Arc, time::Duration};

use quorate::{Error, Table};
use quorate_faulty_vfs::SplitMix64;

use super::{Choices, key_of, scans::read};
use crate::{
    chaos::workload::Process,
    harness::eventually,
    history::{Call, KeyedCall, Outcome},
};

/// The longest time between two syncs.
const SYNC_MS_MAX: u64 = 5_000;
/// The longest pause of a slow table. It exceeds the time in which a tombstone is written, compacted and removed.
const PAUSED_MS_MAX: u64 = 30_000;

/// Checks the table until the process is stopped.
pub(super) async fn run(mut process: Process, table: Arc<Table>, choices: Choices) {
    let mut random = SplitMix64::stream(process.seed, u64::from(process.number) + 1);
    while !process.is_stopped() {
        if let Err(error) = record(&process, &table, choices.partitions).await {
            tracing::debug!(%error, "the table cannot be synced");
        }
        let is_paused = choices.has_slow_table && random.chance(1, 2);
        if is_paused {
            table.pause();
        }
        let ms = random.below(if is_paused { PAUSED_MS_MAX } else { SYNC_MS_MAX });
        process.pause(Duration::from_millis(ms)).await;
        table.resume();
    }
}

/// Checks the table after all faults, when it must be able to sync.
pub(super) async fn finish(process: &Process, table: &Table, partitions: u32) {
    let synced = async || record(process, table, partitions).await.map_err(|error| error.to_string());
    if let Err(why) = eventually("the table is synced", process.defects.heal_timeout(), synced).await {
        let call = Call::Keyed(KeyedCall::Table { reloads: table.reloads(), outcome: Outcome::Fail(why) });
        process.recorder.record(process.number, key_of(0), process.recorder.now_ns(), call);
    }
}

/// Syncs the table, and adds its entries to the history.
async fn record(process: &Process, table: &Table, partitions: u32) -> Result<(), Error> {
    let invoked_ns = process.recorder.now_ns();
    table.sync().await?;
    let entries: Vec<_> = table.iter().collect();
    for index in 0..partitions {
        let entries = entries.iter().filter(|entry| entry.partition == index).map(read).collect();
        let call = KeyedCall::Table { reloads: table.reloads(), outcome: Outcome::Ok(entries) };
        process.recorder.record(process.number, key_of(index), invoked_ns, Call::Keyed(call));
    }
    Ok(())
}
