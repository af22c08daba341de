//! Lets the old entries of tiered topics leave the disks, and copies the chunks that restored ones have inherited. The
//! task also reports the conditions of the store.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use quorate_archive::{ArchiveError, Change, ChunkRef, Operation, Owner};
use quorate_cluster_config::{GroupId, PartitionId};
use quorate_node_cluster::{JoinedNode, every};
use quorate_raft::{PartitionReplica, Retention};
use tokio::time::Instant;

use super::{
    ArchiveService, archives, own_archive, text,
    upload::{change_chain, restart_chain},
};

const INTERVAL: Duration = Duration::from_secs(1);
/// The number of partitions that are handled concurrently. Each holds one chunk in memory.
const TIERED_AT_ONCE: usize = 4;
/// The time after which a partition yields to the others.
const TURN: Duration = Duration::from_secs(5);
/// The pause of a partition after an error.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The result of a partition's last turn.
enum Last {
    /// There is nothing to release for this serial number of the chain and this first offset on disk.
    Done(u64, u64),
    Failed(String, Instant),
}

impl ArchiveService {
    pub(super) async fn tier(self: Arc<Self>, joined: Arc<JoinedNode>) {
        let mut ticks = every(INTERVAL);
        let mut results = BTreeMap::new();
        loop {
            ticks.tick().await;
            let state = joined.metadata.state();
            let is_enabled = state.archive().schedule.is_some();
            let mut denials =
                Operation::ALL.into_iter().filter_map(|(operation, _)| archives(&joined).traffic(operation).denial);
            let advice = "check archive.credentials and the permissions of the location";
            joined.set_notice(
                "archive_refused",
                denials.next().filter(|_| is_enabled).map(|denial| format!("{denial}; {advice}")),
            );

            let damage = self.damage(&joined).or_else(|| archives(&joined).recent_damage().map(text));
            let advice = "put the object back, or run `quorate archive repair` if the disks still have its records";
            joined.set_notice("archive_damaged", damage.map(|damage| format!("in the archive, {damage}; {advice}")));

            let mut turns = Vec::new();
            for replica in joined.replicas.running_in(state.tiered_topics().filter(|_| is_enabled)) {
                let GroupId::Partition(partition) = replica.raft().group_id() else { continue };
                let options = state.topic_options(partition.topic);
                let local = Retention { time: options.local_time(), bytes: options.local_bytes() };
                turns.push(self.turn(&joined, partition, replica, local, results.remove(&partition)));
            }
            let turns: Vec<_> = stream::iter(turns).buffer_unordered(TIERED_AT_ONCE).collect().await;
            results = turns.into_iter().flatten().collect();
            let stalled = results.iter().find_map(|(partition, last)| {
                let (Last::Failed(why, _), topic) = (last, state.topic(partition.topic)?) else { return None };
                Some(format!(
                    "partition {} of topic {} cannot move its records to the archive: {why}",
                    partition.index, topic.name
                ))
            });
            joined.set_notice("tiering_stalled", stalled);
        }
    }

    async fn turn(
        &self,
        joined: &JoinedNode,
        partition: PartitionId,
        replica: Arc<PartitionReplica>,
        local: Retention,
        last: Option<Last>,
    ) -> Option<(PartitionId, Last)> {
        let keep_from = replica.retain_locally(&local, joined.config.retention.check_interval).await?;
        let chain = replica.chain().0;
        let owner = Owner { cluster: joined.identity.cluster, partition };
        let last = match last {
            Some(Last::Failed(why, at)) if at.elapsed() < RETRY_PAUSE => Last::Failed(why, at),
            Some(Last::Done(serial, offset)) if (serial, offset) == (chain.serial, keep_from) => {
                Last::Done(serial, offset)
            }
            _ => match [release(joined, &replica, owner, keep_from).await, self.adopt(joined, &replica, owner).await] {
                [Ok(true), Ok(true)] => Last::Done(chain.serial, keep_from),
                [Err(why), _] | [_, Err(why)] if replica.check_leader().is_ok() => Last::Failed(why, Instant::now()),
                _ => return None,
            },
        };
        Some((partition, last))
    }

    /// Copies the chunks that are still at their origins. Returns true if none is left.
    async fn adopt(&self, joined: &JoinedNode, replica: &PartitionReplica, owner: Owner) -> Result<bool, String> {
        let (chain, log_start_offset) = replica.chain();
        if chain.origins.is_empty() {
            return Ok(true);
        }
        let archive = own_archive(joined)?;
        let began = Instant::now();
        let (chunks, copied) =
            archives(joined).inherited(&archive, owner.partition, &chain, log_start_offset).await.map_err(text)?;
        let listed = Instant::now();
        let turn = TURN.max(began.elapsed() * 10);
        // The last copy may not have been read back.
        for (at, chunk) in chunks.iter().enumerate().skip(copied.saturating_sub(1)) {
            if at > copied && listed.elapsed() >= turn {
                return Ok(false);
            }
            self.wait_for_bandwidth(joined, chunk.name.bytes).await;
            chunk.copy_to(&archive, owner.partition).await.map_err(text)?;
        }
        change_chain(replica, Change::Adopt).await.map(|_| true)
    }
}

/// Reads the chunks before `keep_from` back, and releases them. Returns true if none is left.
async fn release(
    joined: &JoinedNode,
    replica: &PartitionReplica,
    owner: Owner,
    keep_from: u64,
) -> Result<bool, String> {
    let (chain, log_start_offset) = replica.chain();
    if keep_from.min(chain.end.offset) <= chain.released_end().offset.max(log_start_offset) {
        return Ok(true);
    }
    if replica.has_runs() {
        return Err("it has records from a time when it was compacted; they must expire or be trimmed first".to_owned());
    }
    let branch = chain.branch;
    let unreleased = archives(joined).unreleased(owner, &chain, log_start_offset).await;
    let repair = |error: ArchiveError| async move {
        if !error.is_damage() {
            return Err(text(error));
        }
        restart_chain(replica, branch).await?;
        Err(format!("{error}; its records are being uploaded again"))
    };
    let chunks = match unreleased {
        Ok(chunks) => chunks,
        Err(error) => return repair(error).await,
    };
    let ends = chunks.iter().skip(1).map(|next| next.name.offset).chain([chain.end.offset]);
    let began = Instant::now();
    let mut checked = None::<(ChunkRef, _)>;
    let mut result = Ok(true);
    for (chunk, _) in chunks.iter().zip(ends).take_while(|(_, end)| *end <= keep_from) {
        if began.elapsed() >= TURN {
            result = Ok(false);
            break;
        }
        match chunk.read(None, checked.map(|(previous, _)| previous.hash)).await {
            Ok((read, hash)) => checked = Some((ChunkRef { name: chunk.name, hash }, read.start.after(&read.entries))),
            Err(error) => {
                result = Err(error);
                break;
            }
        }
    }
    if let Some((chunk, end)) = checked {
        change_chain(replica, Change::Release { branch: chain.branch, chunk, end }).await?;
    }
    match result {
        Ok(is_done) => Ok(is_done),
        Err(error) => repair(error).await,
    }
}
