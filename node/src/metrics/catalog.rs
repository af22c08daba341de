//! The definitions of all metrics. `docs/reference/metrics.md` is generated from them.
//!
//! Names and labels are a compatibility promise. The alerts and the dashboard in `packaging/monitoring/` use them.

use prometheus_client::metrics::MetricType;

/// The definition of a metric family.
#[derive(Debug)]
pub(crate) struct Metric {
    /// The name without the prefix `quorate_`, and without the suffix: `_total` for a counter, `_seconds` for a
    /// histogram.
    pub(crate) name: &'static str,
    pub(crate) kind: MetricType,
    pub(crate) labels: &'static [&'static str],
    pub(crate) help: &'static str,
}

macro_rules! catalog {
    ($($section:literal { $($constant:ident: $kind:ident $name:literal [$($label:ident),*] $help:literal;)* })*) => {
        $($(pub(super) static $constant: Metric =
            Metric { name: $name, kind: MetricType::$kind, labels: &[$(stringify!($label)),*], help: $help };)*)*

        /// All metrics, by the section of the reference that lists them.
        #[cfg(test)]
        pub(crate) static SECTIONS: &[(&str, &[&Metric])] = &[$(($section, &[$(&$constant),*])),*];
    };
}

catalog! {
    "Cluster" {
        NODES: Gauge "nodes" []
            "Registered nodes";
        NODES_DOWN: Gauge "nodes_down" []
            "Registered nodes that do not respond to this node";
        SUSPECTED_NODES: Gauge "suspected_nodes" []
            "Nodes that the failure detector of this node suspects to be down";
        PARTITIONS: Gauge "partitions" []
            "Partitions in the cluster";
        UNDER_REPLICATED_PARTITIONS: Gauge "under_replicated_partitions" []
            "Partitions with a replica that is down, failed or lagging, as seen by this node";
        LEADERLESS_PARTITIONS: Gauge "leaderless_partitions" []
            "Partitions without a leader that reaches a majority, as seen by this node";
        MOVES: Gauge "moves" []
            "Replica reassignments in progress";
        METADATA_LEADER: Gauge "metadata_leader" []
            "1 if this node is the metadata leader";
        METADATA_INDEX: Gauge "metadata_index" []
            "The index of the last metadata entry that this node has applied";
    }
    "Node" {
        BUILD_INFO: Gauge "build_info" [version, commit]
            "Always 1. The commit is empty if it is unknown";
        CONDITION: Gauge "condition" [kind, unhealthy]
            "1 for each current condition of this node that needs the attention of an operator";
        UNHEALTHY_CONDITIONS: Gauge "unhealthy_conditions" []
            "Conditions that prevent writes or reads on this node; see quorate_condition";
        FITNESS: Gauge "fitness" [fitness]
            "1 for the fitness of this node: fit, recovering, no_archive, slow, partitioned, full, stalled or failed";
        HEALING_ACTIONS: Counter "healing_actions" [action]
            "Self-healing actions of this node: demote (it became unfit), reopen (one of its replicas), rebuild (a \
             replica of another node) and rejoin (it admitted a damaged node)";
        LEADER_COUNT: Gauge "leader_count" []
            "Partitions that this node leads";
        REPLICA_COUNT: Gauge "replica_count" []
            "Partition replicas assigned to this node";
        FAILED_REPLICA_COUNT: Gauge "failed_replica_count" []
            "Replicas on this node that could not start, have stopped or are corrupt";
        ELECTIONS: Counter "elections" []
            "Elections that replicas on this node have started because their leader was gone";
        CLOCK_SHARED: Gauge "clock_shared" []
            "1 if a majority of the nodes agree on the time; otherwise retention by age is paused";
        CLOCK_OFFSET_SECONDS: Gauge "clock_offset_seconds" []
            "How far this node's clock is ahead of the agreed time; negative if it is behind, absent without an agreed \
             time";
        CERTIFICATE_DAYS_LEFT: Gauge "certificate_days_left" []
            "Days until this node's TLS certificate for clients expires; absent without a certificate";
        OPEN_TO_EVERYONE: Gauge "open_to_everyone" []
            "1 if anyone who can reach this node from another machine has full access";
    }
    "Storage" {
        LOG_BYTES: Gauge "log_bytes" []
            "Size of the logs of the partition replicas on this node";
        DISK_AVAILABLE_BYTES: Gauge "disk_available_bytes" []
            "Free space on the disk of the logs, at the last check";
        DISK_SIZE_BYTES: Gauge "disk_size_bytes" []
            "Size of the disk of the logs";
        DISK_RESERVE_BYTES: Gauge "disk_reserve_bytes" []
            "Free space below which this node rejects writes";
        OPEN_SEGMENTS: Gauge "open_segments" []
            "Sealed segments that are open for reading";
        LOG_WRITTEN_BYTES: Counter "log_written_bytes" []
            "Bytes written to logs, including frame and segment headers";
        FSYNC_DURATION: Histogram "fsync_duration" []
            "Duration of the fdatasync calls of the logs";
        JOURNAL_MISSES: Counter "journal_misses" []
            "Small writes that the journal did not accept, so that a log synced its own file";
        SCRUBBED_BYTES: Counter "scrubbed_bytes" []
            "Bytes that the scrubber has verified";
        SCRUB_DAMAGES: Counter "scrub_damages" []
            "Corruptions that the scrubber has found; one that is not repaired counts on every pass";
    }
    "Clients" {
        PRODUCED_BYTES: Counter "produced_bytes" []
            "Bytes of record batches that this node has acknowledged";
        PRODUCED_BATCHES: Counter "produced_batches" []
            "Record batches that this node has acknowledged";
        APPEND_DURATION: Histogram "append_duration" []
            "Time from the arrival of a batch until a majority has it on stable storage";
        QUEUED_REQUESTS: Counter "queued_requests" []
            "Batches and other requests that had to wait for their turn";
        QUEUE_WAIT_SECONDS: Counter "queue_wait_seconds" []
            "The total time for which they waited";
        APPEND_WINDOW: Gauge "append_window" []
            "The limit on appends in progress, in units of cost: 4 for a batch, and 1 for each 4 KiB";
        OVERLOADED: Gauge "overloaded" [resource]
            "1 while clients send more than this resource can handle: cpu, disk or peers. `quorate cluster health` \
             names the busiest client";
        FETCHED_BYTES: Counter "fetched_bytes" []
            "Bytes of record batches sent to clients";
        REFUSALS: Counter "refusals" [code]
            "Client requests that this node has rejected, by error code";
        HTTP_REQUESTS: Counter "http_requests" [status]
            "HTTP responses, by status code";
    }
    "Topics and consumer groups" {
        TOPIC_RECORDS: Gauge "topic_records" [topic]
            "Records in the partitions that this node leads, including the gaps of compaction and transactions; sum \
             over all nodes for the whole topic";
        TOPIC_BYTES: Gauge "topic_bytes" [topic]
            "Size of the partitions that this node leads, counting one replica each";
        CONSUMER_GROUP_LAG: Gauge "consumer_group_lag" [group, topic, partition]
            "Retained records from the committed offset, or without one from the first, to the last readable one; \
             reported by the group's coordinator";
        CONSUMER_GROUP_MISSED_RECORDS: Gauge "consumer_group_missed_records" []
            "Records that were deleted after the committed offset of a group, summed over the groups that this node \
             coordinates";
        CONSUMER_GROUP_OFFSETS_BEYOND_END: Gauge "consumer_group_offsets_beyond_end" []
            "Committed offsets beyond the end of their partition, where the group would skip new records; they have no \
             lag series";
        SERIES_LEFT_OUT: Gauge "series_left_out" []
            "Topic and group series that are omitted because of the limit on their number";
        CONSUMER_GROUPS: Gauge "consumer_groups" []
            "Consumer groups that this node coordinates and has loaded";
        CONSUMER_GROUP_MEMBERS: Gauge "consumer_group_members" []
            "Members of the consumer groups that this node coordinates";
        CONSUMER_GROUP_COMMITS: Counter "consumer_group_commits" []
            "Offset commits that this node has stored as a coordinator";
        CONSUMER_GROUP_MEMBERS_LOST: Counter "consumer_group_members_lost" []
            "Group members removed because they timed out, disconnected or did not release partitions";
    }
    "Compaction" {
        COMPACTION_CLEAN_BYTES: Gauge "compaction_clean_bytes" [topic]
            "Size of the compacted records in the partitions that this node leads";
        COMPACTION_DIRTY_BYTES: Gauge "compaction_dirty_bytes" [topic]
            "Size of the records that are not compacted yet in the partitions that this node leads";
        COMPACTION_DIRTY_RATIO: Gauge "compaction_dirty_ratio" [topic]
            "The highest share of dirty bytes among the partitions that this node leads, from 0 to 1";
        COMPACTION_PROGRESS_RATIO: Gauge "compaction_progress_ratio" [topic, partition]
            "The estimated progress of each running pass, from 0 to 1";
        COMPACTION_DUE_PARTITIONS: Gauge "compaction_due_partitions" []
            "Partitions that this node leads in which a pass is waiting or running";
        COMPACTION_OVERDUE_PARTITIONS: Gauge "compaction_overdue_partitions" []
            "Partitions that this node leads in which a pass has been due for longer than compaction.overdue_after";
        COMPACTION_FAILED_PARTITIONS: Gauge "compaction_failed_partitions" []
            "Partitions that this node leads whose last pass has failed";
        COMPACTION_PASSES: Counter "compaction_passes" []
            "Passes that this node has completed";
        COMPACTION_FAILURES: Counter "compaction_failures" []
            "Passes that have failed on this node; a pass that a change of the leader interrupts does not count";
        COMPACTION_READ_BYTES: Counter "compaction_read_bytes" []
            "Bytes of record batches that completed passes have replaced";
        COMPACTION_WRITTEN_BYTES: Counter "compaction_written_bytes" []
            "Bytes of record batches that completed passes have written, counting one replica";
        COMPACTION_REMOVED_RECORDS: Counter "compaction_removed_records" []
            "Records that completed passes have removed";
    }
    "Mirrors" {
        MIRROR_PARTITIONS: Gauge "mirror_partitions" [topic, state]
            "Partitions of a mirror by state: following, copying (more than a minute behind), stale (no progress for a \
             minute) or stopped; reported by the mirror's coordinator";
        MIRROR_LAG_OFFSETS: Gauge "mirror_lag_offsets" [topic]
            "Offsets by which all partitions of a mirror were behind the source at the last report of a copier";
        MIRROR_DELAY_SECONDS: Gauge "mirror_delay_seconds" [topic]
            "The longest time for which the source may have accepted records that a partition lacks; absent until all \
             partitions have caught up once";
    }
    "Transactions" {
        TRANSACTIONS_COMMITTED: Counter "transactions_committed" []
            "Transactions that this node has committed as a coordinator; one may count twice if its coordinator \
             changes";
        TRANSACTIONS_ABORTED: Counter "transactions_aborted" []
            "Transactions that this node has aborted as a coordinator, for any reason";
        TRANSACTIONS_TIMED_OUT: Counter "transactions_timed_out" []
            "Transactions that this node has aborted after their timeout, or after the recovery of a partition";
        OLDEST_TRANSACTION_AGE_SECONDS: Gauge "oldest_transaction_age_seconds" []
            "Age of the oldest open transaction in the partitions that this node leads; 0 if there is none";
        PARTITION_OPEN_TRANSACTIONS: Gauge "partition_open_transactions" [topic, partition]
            "Open transactions in a partition that this node leads; absent if there is none";
        PARTITION_TRANSACTION_AGE_SECONDS: Gauge "partition_transaction_age_seconds" [topic, partition]
            "Time since the oldest of these transactions wrote its first record to the partition";
        PARTITION_HELD_BACK_RECORDS: Gauge "partition_held_back_records" [topic, partition]
            "Offsets from the last stable offset to the end of that partition, which readers of committed records \
             cannot read yet";
    }
    "Archive" {
        ARCHIVE_LAG_SECONDS: Gauge "archive_lag_seconds" []
            "Time since the newest whole point had all acknowledged records; only on the metadata leader, while the \
             archive is enabled";
        ARCHIVE_BACKLOG_ENTRIES: Gauge "archive_backlog_entries" []
            "Committed log entries that the last round did not upload; only on the metadata leader";
        ARCHIVE_REQUESTS: Counter "archive_requests" [operation]
            "Requests of this node to the store: put, get, list or delete";
        ARCHIVE_ERRORS: Counter "archive_errors" [operation]
            "Requests to the store that have failed";
        ARCHIVE_BYTES: Counter "archive_bytes" [operation]
            "Bytes that this node has uploaded (put) and downloaded (get)";
    }
    "Quotas" {
        QUOTA_IN_BYTES: Counter "quota_in_bytes" [user]
            "Bytes of records that a user with a quota has produced on this node";
        QUOTA_OUT_BYTES: Counter "quota_out_bytes" [user]
            "Bytes of records that a user with a quota has fetched from this node";
        QUOTA_REQUESTS: Counter "quota_requests" [user]
            "Requests of a user with a quota";
        QUOTA_DELAY_SECONDS: Counter "quota_delay_seconds" [user]
            "Time for which a user's connections were throttled, summed over the connections";
        QUOTA_CONNECTIONS: Gauge "quota_connections" [user]
            "Open connections of a user with a quota";
    }
}
