//! A compaction pass on the leader: its plan, the order of its steps, and its proposals.
//!
//! A pass belongs to one term, and only its last entry moves `clean_to`. After an interruption, the runs that it has
//! written stay valid, and the next pass begins again.

use std::{ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_cluster_config::CompactionPolicy;
use quorate_log_engine::FrameKind;
use quorate_partition_state::{
    Outcome,
    compaction::{Complete, Run, Served, Step},
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    mark::{Findings, Rules},
    plan::{Facts, PassReason, Plan},
    sizes::Sizes,
};
use crate::{
    bandwidth_limit::BandwidthLimit,
    cold_reads::FetchError,
    partition::{PartitionReplica, machine::Committed, retention::ms},
    replica::{ProposalResult, ProposeError},
    types::{Applied, Proposal},
};

#[cfg(feature = "planted-bugs")]
use quorate_planted_bugs::PlantedBug;

/// The size of the batches that become one run, unless the partition is very large.
const RUN_BYTES: u64 = 64 << 20;
/// The number of runs from which on they get larger.
const RUNS_USUAL_MAX: u64 = 1024;
/// The timeout for committing one entry.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// The longest wait for followers before a step, and the time after which one counts as unreachable.
const FOLLOWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest time for which a follower postpones a pass. One whose disk is full catches up only after the pass.
const POSTPONED_MAX: Duration = Duration::from_secs(600);
const FOLLOWER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The resources of one pass.
#[derive(Clone, Debug)]
pub struct CleanerLimits {
    /// The memory for its keys and its marked records, in bytes.
    pub memory_bytes: usize,
    /// The rate limit for its reads. All passes of a node share it.
    pub pace: BandwidthLimit,
}

impl CleanerLimits {
    pub(super) fn map_bytes(&self) -> usize {
        self.memory_bytes - self.memory_bytes / 4
    }

    /// The number of records in runs that are marked at once. As many original records are: together, their bits take
    /// a quarter of the memory.
    pub(super) fn run_records(&self) -> u64 {
        self.memory_bytes.max(1) as u64
    }
}

/// The result of a complete pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PassSummary {
    /// The reason for it.
    pub reason: PassReason,
    /// The offset below which each key now occurs at most once.
    pub clean_to: u64,
    /// The size of the batches that it has replaced.
    pub read_bytes: u64,
    /// The size of their copies.
    pub written_bytes: u64,
    /// The number of records that it has removed.
    pub removed_records: u64,
    /// The number of further times that it read the records, because their keys did not fit into its memory.
    pub extra_rounds: u32,
}

/// The reason why a pass did not complete.
#[derive(Debug, thiserror::Error)]
pub enum PassError {
    /// The replica does not lead any more, or no majority responds. This is not a failure of compaction.
    #[error(transparent)]
    Interrupted(#[from] ProposeError),
    /// A follower or an upload is catching up, and would have to start again after the pass; or a transaction is open.
    /// This is not a failure either.
    #[error("a replica or the archive is catching up, or a transaction is open")]
    Postponed,
    /// The log cannot be read.
    #[error("the log cannot be read: {0}")]
    Read(#[from] FetchError),
    /// The copy would use the space that the node needs for other entries.
    #[error("the disk has only {available} bytes left for the copy; free disk space, or trim topics")]
    NoSpace {
        /// The free bytes.
        available: u64,
    },
    /// The partition's state has rejected an entry of the pass.
    #[error("the partition has changed during the pass, or has too many runs; raise compaction.memory if this repeats")]
    Rejected,
}

/// Changes `state` on a blocking thread.
pub(super) async fn off_thread<S: Send + 'static>(
    mut state: S,
    work: impl FnOnce(&mut S) + Send + 'static,
) -> Result<S, PassError> {
    let done = tokio::task::spawn_blocking(move || {
        work(&mut state);
        state
    });
    Ok(done.await.map_err(|error| FetchError::BrokenOff(error.to_string()))?)
}

/// A running pass.
pub(super) struct Pass<'a> {
    pub(super) replica: &'a Arc<PartitionReplica>,
    pub(super) limits: &'a CleanerLimits,
    pub(super) term: u64,
    /// The generation after its last accepted step.
    pub(super) generation: u64,
    /// The size of the batches that become one run.
    pub(super) run_bytes: usize,
    pub(super) rules: Rules,
    pub(super) findings: Findings,
    pub(super) summary: PassSummary,
    /// The log index that followers should have reached before the next step ends.
    awaited_index: u64,
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.replica.cleaner.lock().progress = None;
    }
}

impl PartitionReplica {
    /// Returns the reason why a pass is due, if one is and this replica leads. Call this regularly for all replicas,
    /// with `None` if the topic is not compacted: it also updates [`compaction_status`](Self::compaction_status).
    pub async fn compaction_due(&self, policy: Option<&CompactionPolicy>) -> Option<PassReason> {
        let planned = match policy.filter(|_| self.raft.is_leader()) {
            Some(policy) => self.plan(policy).await.map(|(plan, ..)| plan),
            None => Ok(None),
        };
        let mut cleaner = self.cleaner.lock();
        match planned {
            Ok(Some(plan)) => {
                cleaner.due_since.get_or_insert_with(|| self.clock.instant());
                return Some(plan.reason);
            }
            Ok(None) => {
                cleaner.due_since = None;
                cleaner.failure = None;
            }
            // A new leader has not applied its log yet.
            Err(FetchError::Missing(_)) => {}
            // The pass plans again. If the error persists, it fails, and is reported and retried like any other.
            Err(_) => return Some(PassReason::DirtyRatio),
        }
        None
    }

    /// Runs the pass that is due, if one is. `segment_bytes` is the topic's segment size. Only one pass of a replica
    /// may run at a time. It can be cancelled at any point.
    ///
    /// # Errors
    /// See [`PassError`]. No record is lost, and the pass can be tried again.
    pub async fn compact(
        self: &Arc<Self>,
        policy: &CompactionPolicy,
        segment_bytes: u64,
        limits: &CleanerLimits,
    ) -> Result<Option<PassSummary>, PassError> {
        let result = self.run_pass(policy, segment_bytes, limits).await;
        let mut cleaner = self.cleaner.lock();
        match &result {
            Ok(_) => {
                cleaner.due_since = None;
                cleaner.failure = None;
            }
            Err(PassError::Interrupted(_) | PassError::Postponed) => {}
            Err(error) => cleaner.failure = Some(error.to_string()),
        }
        result
    }

    async fn plan(&self, policy: &CompactionPolicy) -> Result<(Option<Plan>, Committed, Sizes), FetchError> {
        let segments = self.original_segments().await;
        let committed = self.machine.now();
        let compaction = &*committed.compaction;
        let high_watermark = committed.stable_end();
        let sizes = Sizes::new(&committed, &segments);
        let dirty_from = compaction.clean_to().max(committed.log_start_offset);
        let active_from = segments.last().map_or(0, |active| active.base_offset);
        let mut facts = Facts {
            compaction,
            sizes: &sizes,
            dirty_from,
            active_from,
            high_watermark,
            young_from: high_watermark,
            now_ms: self.clock.agreed().map(|time| time.now_ms),
            first_dirty_ms: self.leader_time_from(dirty_from).await?,
            first_active_ms: self.leader_time_from(active_from.max(dirty_from)).await?,
        };
        let has_lag = !policy.min_lag.is_zero();
        #[cfg(feature = "planted-bugs")]
        let has_lag = has_lag && !PlantedBug::LagIgnored.is_planted();
        // The lookup is needed only if a pass would be due without the lag.
        if has_lag && facts.plan(policy).is_some() {
            facts.young_from = match facts.now_ms.filter(|_| facts.is_older(facts.first_dirty_ms, policy.min_lag)) {
                Some(now_ms) => {
                    let first_young_ms = now_ms.saturating_sub(ms(policy.min_lag)).saturating_add(1);
                    self.first_offset_at(&committed, first_young_ms)
                        .await?
                        .unwrap_or(high_watermark)
                        .min(high_watermark)
                }
                None => dirty_from,
            };
        }
        let is_waiting = self.postponed_seal().is_some_and(|seal| high_watermark < seal.end_offset);
        Ok((facts.plan(policy).filter(|_| !is_waiting), committed.clone(), sizes))
    }

    async fn run_pass(
        self: &Arc<Self>,
        policy: &CompactionPolicy,
        segment_bytes: u64,
        limits: &CleanerLimits,
    ) -> Result<Option<PassSummary>, PassError> {
        let term = self.term();
        self.raft.linearize().await?;
        let (Some(plan), committed, sizes) = self.plan(policy).await? else { return Ok(None) };
        let compaction = &committed.compaction;
        let start = committed.log_start_offset;
        let first_original = committed.first_original();
        // Each original record needs a bit. Those beyond the limit are only copied, and the next pass compacts them.
        let clean_to = plan.clean_to.min(first_original + limits.run_records());
        let dirty_from = compaction.clean_to().max(start);
        #[cfg(feature = "planted-bugs")]
        let dirty_from = if PlantedBug::CleanAfterPartialPass.is_planted() { first_original } else { dirty_from };
        let expired_to = |now_ms| compaction.expired_to(ms(policy.delete_retention), now_ms);
        // This counts even if that batch has been trimmed: only this pass finds out whether another one follows.
        let undecodable_at = compaction.last_pass.and_then(|pass| pass.undecodable_at);
        // Kafka never removes the last record of a partition. Kafka Connect and Faust rely on that: they wait for a
        // record at the offset before the end. It is removed only if the user has asked for removal.
        let keeps_last = plan.reason != PassReason::Requested && policy.max_lag.is_none();
        let last = keeps_last.then(|| committed.stable_end().saturating_sub(1));
        let rules = Rules {
            dirty: dirty_from..clean_to,
            expired_to: self.clock.agreed().map_or(0, |time| expired_to(time.now_ms)),
            keeps_tombstones_from: undecodable_at.into_iter().chain(last).min().unwrap_or(u64::MAX),
        };
        let copied_bytes = sizes.bytes(0..if plan.seals { u64::MAX } else { first_original.max(plan.clean_to) });
        let run_bytes =
            RUN_BYTES.min(segment_bytes / 4).min(limits.memory_bytes as u64).max(copied_bytes / RUNS_USUAL_MAX);
        let mut pass = Pass {
            replica: self,
            limits,
            term,
            generation: compaction.generation,
            run_bytes: usize::try_from(run_bytes).unwrap_or(usize::MAX),
            rules,
            findings: Findings {
                has_tombstones: false,
                undecodable_at: undecodable_at.filter(|offset| *offset >= start),
            },
            summary: PassSummary {
                reason: plan.reason,
                clean_to,
                read_bytes: 0,
                written_bytes: 0,
                removed_records: 0,
                extra_rounds: 0,
            },
            awaited_index: committed.end_index,
        };
        let due_since = self.cleaner.lock().due_since;
        let has_waited =
            due_since.is_some_and(|since| self.clock.instant().saturating_duration_since(since) > POSTPONED_MAX);
        if plan.reason >= PassReason::MaxLag && !has_waited && self.holds.are_passes_postponed() {
            return Err(PassError::Postponed);
        }
        if plan.reason > PassReason::MaxLag && !has_waited && !pass.wait_for_followers().await? {
            return Err(PassError::Postponed);
        }
        self.cleaner.lock().progress = Some((0, sizes.bytes(0..clean_to) + copied_bytes));
        let sealed_at = pass.copy_all(first_original..plan.clean_to, plan.seals, compaction.runs_from(start)).await?;
        let served = compaction.pending.zip(sealed_at).filter(|_| clean_to == plan.clean_to);
        let agreed = self.clock.agreed();
        let Findings { has_tombstones, undecodable_at } = pass.findings;
        let complete = Complete {
            generation: pass.generation,
            clean_to,
            time_ms: agreed.map_or(self.now_ms(), |time| time.now_ms),
            is_time_agreed: agreed.is_some(),
            expired_to: pass.rules.expired_to,
            began_at: committed.high_watermark,
            has_tombstones,
            undecodable_at,
            served: served.map(|(request, purge_index)| Served { index: request.index, purge_index }),
        };
        pass.commit(&Step::Complete(complete)).await?;
        Ok(Some(pass.summary))
    }
}

/// The size of one or more runs.
#[derive(Clone, Copy, Debug, Default)]
struct Weight {
    bytes: u64,
    record_count: u64,
}

/// Splits `items` into the longest slices whose weights add up to at most `max`, or that have one item.
fn split<T>(mut items: &[T], weight: impl Fn(&T) -> Weight, max: Weight) -> Vec<&[T]> {
    let mut slices = Vec::new();
    while !items.is_empty() {
        let sums = items.iter().map(&weight).scan(Weight::default(), |sum, item| {
            sum.bytes += item.bytes;
            sum.record_count += item.record_count;
            Some(*sum)
        });
        let count =
            sums.take_while(|sum| sum.bytes <= max.bytes && sum.record_count <= max.record_count).count().max(1);
        let (slice, rest) = items.split_at(count);
        slices.push(slice);
        items = rest;
    }
    slices
}

fn first_index(runs: &[Run]) -> u64 {
    runs.iter().map(|run| run.first_index).min().unwrap_or(u64::MAX)
}

impl Pass<'_> {
    /// Copies the original batches and all runs, the oldest entries first. The log can then be purged after each step,
    /// so a pass needs little disk space. Returns the log index of the `Seal`, if `seals` asks for one and all batches
    /// before it were copied.
    async fn copy_all(
        &mut self,
        mut originals: Range<u64>,
        seals: bool,
        runs: &[Run],
    ) -> Result<Option<u64>, PassError> {
        let mut sealed_at = None;
        let mut must_seal = seals;
        let records_max = self.limits.run_records();
        let weight = |run: &Run| Weight { bytes: run.bytes, record_count: run.record_count };
        let mut merged = split(runs, weight, Weight { bytes: self.run_bytes as u64, record_count: records_max });
        merged.sort_by_key(|runs| first_index(runs));
        // Nearly always, the bits of all runs fit into memory at once.
        let record_count =
            |runs: &&[Run]| Weight { bytes: 0, record_count: runs.iter().map(|run| run.record_count).sum() };
        let mut groups = split(&merged, record_count, Weight { bytes: 0, record_count: records_max }).into_iter();
        let mut next_group = Some(groups.next().unwrap_or_default());
        while let Some(group) = next_group {
            let runs: Vec<&Run> = group.iter().copied().flatten().collect();
            let marked = originals.start..originals.end.min(self.rules.dirty.end);
            let (of_originals, of_runs) = self.mark(marked, &runs).await?;
            // As late as possible: a pass that keeps failing must not leave a segment behind each time.
            if std::mem::take(&mut must_seal) {
                (sealed_at, originals.end) = self.seal().await?;
            }
            let of_originals = Arc::new(of_originals);
            let mut of_runs = of_runs.into_iter();
            for runs in group.iter().map(Some).chain([None]) {
                let before = runs.map_or(u64::MAX, |runs| first_index(runs));
                while self.begins_before(&mut originals, before).await? {
                    originals.start = self.copy_originals(originals.clone(), &of_originals).await?;
                }
                if let Some(runs) = runs {
                    self.copy_runs(runs.iter().zip(&mut of_runs).collect()).await?;
                }
            }
            next_group = groups.next();
        }
        Ok(sealed_at)
    }

    /// Skips trimmed offsets, and returns true if the first remaining one is in an entry before `index`.
    async fn begins_before(&self, originals: &mut Range<u64>, index: u64) -> Result<bool, PassError> {
        let mut attempts = self.replica.attempts();
        loop {
            originals.start = originals.start.max(attempts.committed.log_start_offset);
            if originals.is_empty() {
                return Ok(false);
            }
            let read = self.replica.read_originals(&attempts.committed, originals.start, 1).await;
            if !attempts.should_retry(&read) {
                return Ok(read?.first().is_some_and(|first| first.index < index));
            }
        }
    }

    /// Commits a `Replace`, and lets the replica purge the entries that it makes obsolete.
    pub(super) async fn take_step(&mut self, step: &Step) -> Result<(), PassError> {
        let (index, _) = self.commit(step).await?;
        self.generation += 1;
        let replica = self.replica.clone();
        off_thread((), move |()| replica.purge_obsolete()).await?;
        self.wait_for_followers().await?;
        self.awaited_index = index;
        Ok(())
    }

    /// Returns the log index of the step, and the end offset there.
    pub(super) async fn commit(&self, step: &Step) -> Result<(u64, u64), PassError> {
        self.outcome(self.propose(FrameKind::Compaction, step.encode()).await?).await
    }

    /// Waits until every reachable follower has the awaited entry, and returns false on timeout. One that falls behind
    /// a purge would have to start again from a snapshot.
    async fn wait_for_followers(&self) -> Result<bool, PassError> {
        let deadline = Instant::now() + FOLLOWER_TIMEOUT;
        loop {
            self.check_term()?;
            let members = self.replica.raft.progress().map(|progress| progress.members).unwrap_or_default();
            let mut reachable =
                members.iter().filter(|member| member.responded_ago.is_some_and(|ago| ago < FOLLOWER_TIMEOUT));
            if reachable.all(|member| member.end.is_some_and(|end| end >= self.awaited_index)) {
                return Ok(true);
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            sleep(FOLLOWER_POLL_INTERVAL).await;
        }
    }

    pub(super) fn check_term(&self) -> Result<(), PassError> {
        self.replica.check_leader()?;
        if self.replica.term() == self.term { Ok(()) } else { Err(ProposeError::NotLeader { leader: None }.into()) }
    }

    /// Counts bytes against the free disk space. A pass may use a quarter of the reserve, because it frees space.
    pub(super) fn reserve_space(&self, bytes: u64) -> Result<(), PassError> {
        let space = self.replica.raft.space();
        let available = space.available();
        if available.saturating_sub(bytes) < space.reserve() - space.reserve() / 4 {
            return Err(PassError::NoSpace { available });
        }
        space.take(bytes);
        Ok(())
    }

    pub(super) async fn propose(&self, kind: FrameKind, payload: Bytes) -> Result<ProposalResult, PassError> {
        // Without a leader time, so that the entry does not make its segment look newer to retention.
        let proposal =
            Proposal { kind, leader_time_ms: 0, expected_end_offset: None, payload, queued: None, claim: None };
        let proposed = timeout(COMMIT_TIMEOUT, self.replica.raft.propose_in(Some(self.term), proposal, ())).await;
        Ok(proposed.map_err(|_| timed_out())??)
    }

    /// Returns the log index of a proposal, once it is committed and accepted.
    pub(super) async fn committed(&self, result: ProposalResult) -> Result<u64, PassError> {
        Ok(self.outcome(result).await?.0)
    }

    async fn outcome(&self, result: ProposalResult) -> Result<(u64, u64), PassError> {
        let result = timeout(COMMIT_TIMEOUT, result).await.map_err(|_| timed_out())?;
        match result.map_err(|_| ProposeError::Unknown("the replica stopped".to_owned()))??.applied {
            Applied::Partition(Outcome::Compacted { index, end_offset }) => Ok((index, end_offset)),
            _ => Err(PassError::Rejected),
        }
    }
}

fn timed_out() -> ProposeError {
    ProposeError::Unknown("no majority has responded in time".to_owned())
}
