//! The resources that all replicas of a node share: disk, store, network, clock and settings.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use quorate_archive::Archives;
use quorate_cluster_config::{ClusterId, GroupId, GroupKind, RaftConfig, ReplicaId, limits};
use quorate_key_index::KeyIndexes;
use quorate_log_engine::{LogEngine, Vfs};
use quorate_metadata::Levels;

use crate::{
    bandwidth_limit::BandwidthLimit, changes::Changes, clock::WallClock, cold_reads::ColdReads, disk_space::DiskSpace,
    store::KvStore, transport::PeerTransport,
};

/// Longest payload of a frame: a record batch with a margin for commands and memberships.
pub(crate) const PAYLOAD_BYTES_MAX: u64 = limits::BATCH_BYTES_MAX as u64 + limits::FRAME_OVERHEAD_BYTES_MAX as u64;
/// Maximum entries in one AppendEntries request. The log read bounds the bytes.
const ENTRIES_PER_REQUEST_MAX: u64 = 4096;
/// The pauses after a replication session has failed. They double until a response arrives, or the node calls
/// [`RaftReplica::retry`](crate::RaftReplica::retry). The first must be short: connections may fail repeatedly, and
/// entries have to get through between two failures.
const APPEND_BACKOFF: &str = "10ms ...1s";
/// The same for a group with timers, whose backoff nothing resets when a peer returns.
const TIMED_APPEND_BACKOFF: &str = "10ms ...100ms";
/// Maximum proposals queued for the core of one replica. Further proposers wait.
const PROPOSALS_QUEUED_MAX: u64 = 1024;

/// Disk, store, network and clock of a node, shared by its replicas.
#[derive(Clone, Debug)]
pub struct Environment {
    /// The cluster, which every log names as its owner. A log of another cluster is rejected.
    pub cluster: ClusterId,
    /// The directory with one subdirectory per replica.
    pub directory: PathBuf,
    /// The file system.
    pub vfs: Arc<dyn Vfs>,
    /// The key-value store.
    pub store: Arc<dyn KvStore>,
    /// The resources that all logs share: threads, caches, the scrubber.
    pub engine: Arc<LogEngine>,
    /// Bounds the reads of old records.
    pub cold_reads: ColdReads,
    /// The directory and the memory of the key indexes.
    pub key_indexes: Arc<KeyIndexes>,
    /// The stores of the archive.
    pub archives: Arc<Archives>,
    /// Bounds how fast lagging replicas catch up.
    pub catch_up: BandwidthLimit,
    /// The free disk space.
    pub space: DiskSpace,
    /// The replicas that have changed.
    pub changes: Changes,
    /// The network between replicas.
    pub transport: Arc<dyn PeerTransport>,
    /// The clock.
    pub clock: Arc<dyn WallClock>,
    /// Raft's intervals and timeouts.
    pub raft: RaftConfig,
    /// The component that starts partition elections. The metadata group always uses its own timers.
    pub elections: Elections,
    /// The metadata levels that this build understands.
    pub levels: Levels,
}

/// The component that detects that a partition has no leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Elections {
    /// The partition's replicas: the leader sends heartbeats, and a follower that receives none starts an election.
    Timers,
    /// The node, for all its partitions together: it calls [`RaftReplica::stand`](crate::RaftReplica::stand). In an
    /// idle partition only [`RaftReplica::heartbeat`](crate::RaftReplica::heartbeat) sends anything.
    Node,
}

/// The leader lease of partitions without timers: it never expires. Its expiry would stop a leader that reaches no
/// majority from accepting proposals; the node does that instead, with
/// [`RaftReplica::set_lacks_quorum`](crate::RaftReplica::set_lacks_quorum). Reads never rely on it.
const ENDLESS_LEASE_MS: u64 = 10 * 365 * 24 * 60 * 60 * 1000;

/// The directory of a log in the directory of all logs.
#[must_use]
pub fn log_directory(logs: &Path, log: ReplicaId) -> PathBuf {
    logs.join(format!("{LOG_PREFIX}{log}"))
}

/// Returns true for the names that [`log_directory`] generates.
#[must_use]
pub fn is_log_directory(name: &str) -> bool {
    name.strip_prefix(LOG_PREFIX).is_some_and(|number| number.parse::<u64>().is_ok())
}

const LOG_PREFIX: &str = "replica-";

impl Environment {
    /// The directory of a log, named after the replica that created it.
    #[must_use]
    pub fn replica_directory(&self, log: ReplicaId) -> PathBuf {
        log_directory(&self.directory, log)
    }

    /// Returns true if the replicas of this group start their own elections.
    pub(crate) fn has_timers(&self, group: GroupId) -> bool {
        group.kind() == GroupKind::Metadata || self.elections == Elections::Timers
    }

    /// The time that a linearizable read waits for a majority.
    pub(crate) fn read_timeout(&self) -> Duration {
        self.raft.election_timeout_max
    }

    /// The time that a leader waits for the response to a heartbeat. It sends no other heartbeat to that follower
    /// meanwhile.
    pub(crate) fn heartbeat_timeout(&self, group: GroupId) -> Duration {
        if self.has_timers(group) {
            // With more intervals, one lost heartbeat could outlast the follower's election timeout.
            2 * self.raft.heartbeat_interval
        } else {
            // A read sends only one heartbeat, so it would fail without this response.
            self.read_timeout()
        }
    }

    pub(crate) fn raft_config(&self, group: GroupId, may_stand: bool) -> Result<Arc<Config>, String> {
        let timers = self.has_timers(group);
        let ms = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: group.to_string(),
            // `heartbeats` or the node sends them.
            enable_heartbeat: false,
            heartbeat_interval: ms(self.raft.heartbeat_interval),
            election_timeout_min: ms(self.raft.election_timeout_min),
            election_timeout_max: if timers { ms(self.raft.election_timeout_max) } else { ENDLESS_LEASE_MS },
            max_payload_entries: ENTRIES_PER_REQUEST_MAX,
            api_channel_size: Some(PROPOSALS_QUEUED_MAX),
            enable_elect: timers && may_stand,
            // openraft does not decide when to purge the log: retention does for partitions, and the applied entries
            // for metadata.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: 0,
            // A leader that sends but receives nothing must step down: otherwise its heartbeats keep the others from
            // electing.
            quorum_loss_probe_interval: timers.then(|| 3 * ms(self.raft.election_timeout_max)),
            enable_pre_vote: Some(true),
            // A restarted leader does not campaign at once: its log may be damaged, and it may have a successor.
            enable_leader_restore: Some(false),
            // A follower's disk may lose acknowledged entries without a trace in its log. Without this the follower
            // would not get them again until another leader is elected. Entries on a majority stay committed. `network`
            // logs the loss.
            allow_log_reversion: Some(true),
            // The task that watches for this would take 3 kB of each replica. See `RaftReplica::step_down`.
            removed_leader_step_down: if timers {
                Config::default().removed_leader_step_down
            } else {
                StepDownPolicy::Never
            },
            backoff: Some(if timers { TIMED_APPEND_BACKOFF } else { APPEND_BACKOFF }.to_owned()),
            ..Config::default()
        };
        config.validate().map(Arc::new).map_err(|error| error.to_string())
    }
}
