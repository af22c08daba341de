//! The limits shared across crates. The relations between them are checked at compile time.
//!
//! Units are in the names or the types: `_BYTES` are bytes, [`Duration`]s are times, everything else is a count. A pair
//! `_DEFAULT` and `_BOUNDS` belongs to a setting. Everything else is fixed; where two processes must agree on a value,
//! it is part of the protocol. Bounds are inclusive.

mod http;
mod transactions;

use std::ops::RangeInclusive;
use std::time::Duration;

pub use http::*;
pub use transactions::*;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
const GIB: usize = 1024 * MIB;
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

// Names.

/// The longest name of a stream or topic, in bytes.
pub const NAME_BYTES_MAX: usize = 249;

// Records, batches and frames, from the smallest to the largest.

/// The largest record, in bytes: key, value and headers as encoded, before compression.
pub const RECORD_BYTES_MAX: usize = MIB;

/// The largest record batch, in bytes as encoded, with its header, after compression.
pub const BATCH_BYTES_MAX: usize = 8 * MIB;

/// The maximum bytes in a frame other than batches: log frame headers, the enclosing message, and names.
pub const FRAME_OVERHEAD_BYTES_MAX: usize = 64 * KIB;

/// The largest frame between a client and a node, in bytes, in both directions.
pub const CLIENT_FRAME_BYTES_MAX: usize = 16 * MIB;

/// The maximum number of records in a batch, in addition to the limit on its size.
pub const RECORDS_PER_BATCH_MAX: i32 = 1 << 20;

/// The largest frame between two nodes, in bytes.
pub const PEER_FRAME_BYTES_MAX: usize = 32 * MIB;

const _: () = {
    assert!(RECORD_BYTES_MAX < BATCH_BYTES_MAX, "a batch must have space for its header and its largest record");
    assert!(
        BATCH_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX <= CLIENT_FRAME_BYTES_MAX,
        "a client must be able to send a batch"
    );
    assert!(CLIENT_FRAME_BYTES_MAX <= PEER_FRAME_BYTES_MAX, "what a client sent must fit between nodes");
    assert!(
        2 * BATCH_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX <= PEER_FRAME_BYTES_MAX,
        "replication must be able to join batches"
    );
    assert!(PEER_FRAME_BYTES_MAX <= i32::MAX as usize, "lengths are 32 bits on the wire, signed in the batch");
};

// Fetching.

/// The maximum bytes that a fetch may request. A fetch returns whole batches, and at least one if there is one.
pub const FETCH_BYTES_MAX: usize = 8 * MIB;

/// The default for the bytes of batches that a fetch asks for.
pub const FETCH_BYTES_DEFAULT: usize = MIB;

/// The longest time a fetch may wait for records.
pub const FETCH_WAIT_MAX: Duration = Duration::from_secs(30);

const _: () = {
    assert!(FETCH_BYTES_DEFAULT <= FETCH_BYTES_MAX, "the default must be allowed");
    assert!(FETCH_BYTES_MAX >= BATCH_BYTES_MAX, "a fetch must be able to return every batch");
    assert!(
        FETCH_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX <= CLIENT_FRAME_BYTES_MAX,
        "a node must be able to respond to a fetch"
    );
};

// Producers.

/// The maximum number of producers that a partition tracks. At the limit, a new producer evicts the one that has been
/// idle longest, if that one has been idle for [`DELIVERY_TIMEOUT_MAX`]; otherwise the new producer is rejected. The
/// state of a producer that closed with all its batches acknowledged is removed soon afterward.
pub const PRODUCERS_PER_PARTITION_MAX: usize = 10_000;

/// The maximum number of unacknowledged batches per producer and partition, and the number of (sequence, offset) pairs
/// that a partition keeps per producer. Fixed by the protocol: with fewer, it could not recognize every retry.
pub const BATCHES_IN_FLIGHT_MAX: usize = 5;

/// The maximum number of idempotency keys that a partition keeps. A new key evicts the oldest one.
pub const KEYS_PER_PARTITION_MAX: usize = 10_000;

/// The maximum time for which a producer retries a batch without a response. A partition keeps a producer's state for
/// at least this long; otherwise a retry could be appended twice.
pub const DELIVERY_TIMEOUT_MAX: Duration = Duration::from_secs(30 * 60);

/// The default idle time after which the leader proposes to expire a producer. Idle time is measured by the clock that
/// a majority of nodes agree on.
pub const PRODUCER_EXPIRY_DEFAULT: Duration = DAY.saturating_mul(7);

/// The bounds of the producer expiry time. Values below [`DELIVERY_TIMEOUT_MAX`] are raised to it.
pub const PRODUCER_EXPIRY_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(60)..=DAY.saturating_mul(365);

const _: () = {
    assert!(
        BATCHES_IN_FLIGHT_MAX <= REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX,
        "a producer must be able to fill its window over one connection"
    );
    assert_default_time(PRODUCER_EXPIRY_DEFAULT, &PRODUCER_EXPIRY_BOUNDS);
    assert!(
        PRODUCER_EXPIRY_DEFAULT.as_secs() >= DELIVERY_TIMEOUT_MAX.as_secs(),
        "the default must take effect unchanged"
    );
};

// Topics.

/// The maximum number of topics in a cluster.
pub const TOPICS_MAX: usize = 10_000;

/// The maximum number of replica reassignments that one command starts. The rest are planned again later.
pub const MOVES_PER_COMMAND_MAX: usize = 1_000;

/// The maximum number of partitions in a cluster, so that their metadata fits in one message between nodes.
pub const PARTITIONS_MAX: usize = 100_000;

/// The maximum number of tombstones of replicas that one command removes.
pub const TOMBSTONES_PER_COMMAND_MAX: usize = 1_000;

/// The number of terms that a recovery from one replica skips. Elections that this replica missed, or recoveries from
/// another replica, may have used some of the next terms. Consumers detect a recovery by this gap.
pub const RECOVERY_TERMS_SKIPPED: u64 = 1_000_000;

/// The number of partition recoveries that are kept. Each additional one evicts the oldest finished one.
pub const RECOVERIES_KEPT: usize = 1_000;

/// The maximum number of partitions of one topic.
pub const PARTITIONS_PER_TOPIC_MAX: u32 = 1_000;

/// The default number of partitions of a topic.
pub const PARTITIONS_PER_TOPIC_DEFAULT: u32 = 1;

/// The maximum number of replicas of one partition.
pub const REPLICATION_FACTOR_MAX: u32 = 7;

/// The partition count of a topic that is auto-created for a Kafka client. The client does not specify a count, and
/// Kafka applications expect several consumers to share a topic.
pub const PARTITIONS_ON_FIRST_USE: u32 = 4;

/// The default number of replicas of each partition. Three survive the loss of one.
pub const REPLICATION_FACTOR_DEFAULT: u32 = 3;

/// The default size at which a segment is sealed and the next one begins, in bytes.
pub const SEGMENT_BYTES_DEFAULT: u64 = 256 * MIB as u64;

/// The bounds of the size at which a segment is sealed, in bytes. A batch is never split, so a segment's file may be
/// larger by one frame.
pub const SEGMENT_BYTES_BOUNDS: RangeInclusive<u64> = MIB as u64..=4 * GIB as u64;

/// The default retention time of a topic.
pub const RETENTION_TIME_DEFAULT: Duration = DAY.saturating_mul(7);

/// The bounds of a topic's retention time, if it is limited: 1 s to 100 years, of 365.25 days each.
pub const RETENTION_TIME_BOUNDS: RangeInclusive<Duration> =
    Duration::from_secs(1)..=Duration::from_secs(100 * 31_557_600);

/// The default retention size of each partition, in bytes.
pub const RETENTION_BYTES_DEFAULT: u64 = 10 * GIB as u64;

/// The bounds of the retention size of each partition, if it is limited: 1 MiB to 1 EiB.
pub const RETENTION_BYTES_BOUNDS: RangeInclusive<u64> = MIB as u64..=1 << 60;

/// The default time between two checks for records past their retention and producers past their expiry.
pub const RETENTION_CHECK_INTERVAL_DEFAULT: Duration = Duration::from_secs(30);

/// The bounds of the time between two such checks.
pub const RETENTION_CHECK_INTERVAL_BOUNDS: RangeInclusive<Duration> = Duration::from_millis(100)..=DAY;

const _: () = {
    assert!(PARTITIONS_PER_TOPIC_DEFAULT >= 1 && PARTITIONS_PER_TOPIC_DEFAULT <= PARTITIONS_PER_TOPIC_MAX);
    assert!(REPLICATION_FACTOR_DEFAULT >= 1 && REPLICATION_FACTOR_DEFAULT <= REPLICATION_FACTOR_MAX);
    assert!(PARTITIONS_ON_FIRST_USE >= PARTITIONS_PER_TOPIC_DEFAULT);
    assert!(REPLICATION_FACTOR_MAX <= NODES_MAX, "a node holds at most one replica of a partition");
    assert_default(SEGMENT_BYTES_DEFAULT, &SEGMENT_BYTES_BOUNDS);
    assert_default(RETENTION_BYTES_DEFAULT, &RETENTION_BYTES_BOUNDS);
    assert_default_time(RETENTION_TIME_DEFAULT, &RETENTION_TIME_BOUNDS);
    assert_default_time(RETENTION_CHECK_INTERVAL_DEFAULT, &RETENTION_CHECK_INTERVAL_BOUNDS);
};

// The cluster.

/// The maximum number of nodes in a cluster.
pub const NODES_MAX: u32 = 64;

/// The maximum number of additional client listeners of a node.
pub const LISTENERS_MAX: usize = 16;

/// The maximum number of voters of the metadata group. All other nodes are its learners.
pub const METADATA_VOTERS_MAX: u32 = 5;

/// The number of coordinators in a cluster. The hash of a consumer group's name selects its coordinator.
pub const COORDINATOR_GROUPS: u32 = 8;

/// The time a node waits for metadata that a client has already seen, before it responds *unknown topic*.
pub const METADATA_WAIT_MAX: Duration = Duration::from_secs(2);

/// The time a connection between nodes may be silent, with requests outstanding, before it is closed.
pub const PEER_IDLE_MAX: Duration = Duration::from_secs(5);

const _: () = {
    assert!(METADATA_VOTERS_MAX <= NODES_MAX);
    assert!(METADATA_VOTERS_MAX % 2 == 1, "an even number of voters survives no more losses than one less");
};

/// The maximum number of invitations that a cluster stores: one for each node that it can have.
pub const INVITATIONS_MAX: usize = NODES_MAX as usize;

/// The time for which an invitation is valid.
pub const INVITATION_LIFETIME: Duration = Duration::from_secs(60 * 60);

// Users.

/// The maximum number of users in a cluster.
pub const USERS_MAX: usize = 10_000;

/// The maximum number of passwords and tokens of all users.
pub const CREDENTIALS_MAX: usize = 10_000;

/// The maximum number of passwords and tokens of one user, which are written together.
pub const CREDENTIALS_PER_USER_MAX: usize = 1_000;

/// The maximum number of permissions of all users, including those of their tokens. Together with all passwords and
/// tokens, they fit in the message that transfers the metadata to a node.
pub const GRANTS_MAX: usize = 10_000;

/// The bounds of the SCRAM iteration count. A higher count would let a client use too much of a node's CPU time.
pub const SCRAM_ITERATIONS_BOUNDS: RangeInclusive<u32> = 4_096..=1_000_000;

/// The length of the salt of a secret, in bytes.
pub const SALT_BYTES_BOUNDS: RangeInclusive<usize> = 8..=64;

const _: () = assert!(CREDENTIALS_PER_USER_MAX <= CREDENTIALS_MAX && CREDENTIALS_PER_USER_MAX <= GRANTS_MAX);

// Audit.

/// The maximum number of audit records that wait in the metadata to be written to the audit log. Each additional one
/// evicts the oldest, and evictions are counted.
pub const AUDIT_RECORDS_WAITING_MAX: usize = 1_000;

/// The default retention time of the audit log.
pub const AUDIT_RETENTION_TIME_DEFAULT: Duration = DAY.saturating_mul(90);

/// The minimum retention time of the audit log, so that administrators cannot immediately erase their actions.
pub const AUDIT_RETENTION_TIME_MIN: Duration = DAY;

/// The default retention size of the audit log, in bytes: a few million records.
pub const AUDIT_RETENTION_BYTES_DEFAULT: u64 = GIB as u64;

/// The minimum retention size of the audit log, in bytes.
pub const AUDIT_RETENTION_BYTES_MIN: u64 = 64 * MIB as u64;

const _: () = {
    assert!(AUDIT_RETENTION_TIME_MIN.as_secs() <= AUDIT_RETENTION_TIME_DEFAULT.as_secs());
    assert!(AUDIT_RETENTION_BYTES_MIN <= AUDIT_RETENTION_BYTES_DEFAULT);
};

// Consumer groups.

/// The maximum number of consumer groups of one coordinator.
pub const GROUPS_PER_COORDINATOR_MAX: usize = 10_000;

/// The maximum number of members of a consumer group.
pub const MEMBERS_PER_GROUP_MAX: usize = 1_000;

/// The maximum number of partitions that the members of a consumer group share.
pub const PARTITIONS_PER_GROUP_MAX: usize = 10_000;

/// The maximum number of topics that a member of a consumer group subscribes to.
pub const SUBSCRIPTIONS_MAX: usize = 100;

/// The maximum bytes for the subscriptions of all members of a consumer group. Together with its assignments, a group
/// then fits into one record.
pub const GROUP_SETTINGS_BYTES_MAX: usize = 256 * KIB;

/// The maximum length of the client name that a member sends, in bytes.
pub const CLIENT_NAME_BYTES_MAX: usize = 249;

/// The maximum bytes of member metadata and subscriptions in a Kafka consumer group.
pub const KAFKA_MEMBERS_BYTES_MAX: usize = 1024 * KIB;

/// The maximum bytes of assignments in a Kafka consumer group.
pub const KAFKA_ASSIGNMENTS_BYTES_MAX: usize = 1024 * KIB;

/// The maximum bytes of member metadata, assignments and offset metadata that a coordinator keeps for all Kafka groups.
pub const KAFKA_BYTES_PER_COORDINATOR_MAX: usize = 64 * MIB;

/// The maximum bytes of metadata that a Kafka client stores with a committed offset.
pub const OFFSET_METADATA_BYTES_MAX: usize = 4 * KIB;

/// The maximum bytes of offset metadata in a consumer group.
pub const OFFSET_METADATA_BYTES_PER_GROUP_MAX: usize = 1024 * KIB;

/// The maximum number of offsets in one commit.
pub const OFFSETS_PER_COMMIT_MAX: usize = 1_000;

/// The maximum number of partitions with committed offsets in a consumer group, excluding deleted topics.
pub const OFFSETS_PER_GROUP_MAX: usize = 20_000;

/// The default session timeout: a member that is silent for this long is removed from its consumer group. A member
/// whose connection is broken is removed after [`BROKEN_CONNECTION_GRACE`].
pub const SESSION_TIMEOUT_DEFAULT: Duration = Duration::from_secs(10);

/// The bounds of the session timeout.
pub const SESSION_TIMEOUT_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(1_800);

/// The default rebalance timeout: the time a member has to finish its polled records and release partitions.
pub const REBALANCE_TIMEOUT_DEFAULT: Duration = Duration::from_secs(300);

/// The bounds of the rebalance timeout.
pub const REBALANCE_TIMEOUT_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(3_600);

/// The time a member may be disconnected from its coordinator before it is removed. A static member gets its full
/// session timeout, because it is expected to return.
pub const BROKEN_CONNECTION_GRACE: Duration = Duration::from_secs(1);

const _: () = {
    assert_default_time(SESSION_TIMEOUT_DEFAULT, &SESSION_TIMEOUT_BOUNDS);
    assert_default_time(REBALANCE_TIMEOUT_DEFAULT, &REBALANCE_TIMEOUT_BOUNDS);
};

// A node and its connections.

/// The default connection limit of a node for clients.
pub const CLIENT_CONNECTIONS_MAX: u32 = 1_024;

/// The bounds of the client connection limit.
pub const CLIENT_CONNECTIONS_BOUNDS: RangeInclusive<u32> = 1..=65_536;

/// The maximum number of concurrent requests on one client connection. Additional requests are rejected immediately,
/// and the client may retry them.
pub const REQUESTS_IN_FLIGHT_PER_CONNECTION_MAX: usize = 256;

/// The minimum average rate, in bytes per second, at which a client must read responses or send a large request. A
/// slower client is disconnected, because it holds memory that other clients are waiting for.
pub const CLIENT_BYTES_PER_SECOND_MIN: u32 = 64 * KIB as u32;

/// The maximum time a client may stall in the middle of a response or a large request.
pub const CLIENT_STALLED_MAX: Duration = Duration::from_secs(10);

/// The maximum time a large message from a native client waits for memory on a node. The client's timeout for one
/// attempt is slightly longer, so it receives the node's error and retries.
pub const CLIENT_MEMORY_WAIT_MAX: Duration = Duration::from_secs(3);

/// The default limit on the bytes of batches that a node has admitted and not yet responded to.
pub const APPEND_BYTES_IN_FLIGHT_DEFAULT: u64 = 64 * MIB as u64;

/// The bounds of the limit on the bytes of admitted batches.
pub const APPEND_BYTES_IN_FLIGHT_BOUNDS: RangeInclusive<u64> = 16 * MIB as u64..=64 * GIB as u64;

/// The default limit on the bytes of batches that a node has read for fetches and not yet sent.
pub const FETCH_BYTES_IN_FLIGHT_DEFAULT: u64 = 64 * MIB as u64;

/// The bounds of the limit on the bytes read for fetches and not yet sent.
pub const FETCH_BYTES_IN_FLIGHT_BOUNDS: RangeInclusive<u64> = 8 * MIB as u64..=64 * GIB as u64;

/// The default limit on the bytes of entries that a node has received from peers and Raft has not yet accepted.
pub const REPLICATION_BYTES_IN_FLIGHT_DEFAULT: u64 = 64 * MIB as u64;

/// The bounds of the limit on the bytes of entries received and not yet accepted by Raft.
pub const REPLICATION_BYTES_IN_FLIGHT_BOUNDS: RangeInclusive<u64> = 16 * MIB as u64..=64 * GIB as u64;

const _: () = {
    assert!(CLIENT_CONNECTIONS_MAX >= *CLIENT_CONNECTIONS_BOUNDS.start());
    assert!(CLIENT_CONNECTIONS_MAX <= *CLIENT_CONNECTIONS_BOUNDS.end());
    assert_default(APPEND_BYTES_IN_FLIGHT_DEFAULT, &APPEND_BYTES_IN_FLIGHT_BOUNDS);
    assert!(
        *APPEND_BYTES_IN_FLIGHT_BOUNDS.start() >= CLIENT_FRAME_BYTES_MAX as u64,
        "a node must be able to admit the largest request, or its producer would wait forever"
    );
    assert_default(FETCH_BYTES_IN_FLIGHT_DEFAULT, &FETCH_BYTES_IN_FLIGHT_BOUNDS);
    assert!(
        *FETCH_BYTES_IN_FLIGHT_BOUNDS.start() >= FETCH_BYTES_MAX as u64,
        "a node must be able to serve the largest fetch, or its consumer would wait forever"
    );
    assert_default(REPLICATION_BYTES_IN_FLIGHT_DEFAULT, &REPLICATION_BYTES_IN_FLIGHT_BOUNDS);
    assert!(
        *REPLICATION_BYTES_IN_FLIGHT_BOUNDS.start() >= (BATCH_BYTES_MAX + FRAME_OVERHEAD_BYTES_MAX) as u64,
        "a node must be able to accept the largest entry, or its replica would never catch up"
    );
};

/// The bounds of the number of threads that run the tasks of a node.
pub const WORKER_THREADS_BOUNDS: RangeInclusive<u32> = 1..=1024;

// The log of a node.

/// The default number of threads that write and sync the logs of a node.
pub const WRITER_THREADS_DEFAULT: u32 = 2;

/// The bounds of the number of log-writer threads.
pub const WRITER_THREADS_BOUNDS: RangeInclusive<u32> = 1..=16;

/// The default memory for recent frames of all logs of a node, in bytes.
pub const TAIL_CACHE_BYTES_DEFAULT: u64 = 128 * MIB as u64;

/// The bounds of the memory for recent frames, in bytes.
pub const TAIL_CACHE_BYTES_BOUNDS: RangeInclusive<u64> = 4 * MIB as u64..=1024 * GIB as u64;

/// The default number of sealed segments that a node keeps open for reading, over all logs.
pub const OPEN_SEGMENTS_DEFAULT: u32 = 256;

/// The bounds of the number of segments kept open for reading. Each uses a file descriptor and at most 32 KiB.
pub const OPEN_SEGMENTS_BOUNDS: RangeInclusive<u32> = 1..=65_536;

/// The default rate at which a node scrubs its segments to detect corruption, in bytes per second.
pub const SCRUB_BYTES_PER_SECOND_DEFAULT: u64 = 16 * MIB as u64;

/// The bounds of the scrub rate, in bytes per second. 0 is also allowed and disables scrubbing.
pub const SCRUB_BYTES_PER_SECOND_BOUNDS: RangeInclusive<u64> = 64 * KIB as u64..=1024 * GIB as u64;

/// The default minimum time between the starts of two scrubs of all segments of a node.
pub const SCRUB_INTERVAL_DEFAULT: Duration = DAY;

/// The bounds of the time between the starts of two scrubs.
pub const SCRUB_INTERVAL_BOUNDS: RangeInclusive<Duration> = Duration::from_secs(60)..=DAY.saturating_mul(365);

/// The default for the bytes kept free on the disk of the data directory.
pub const RESERVE_BYTES_DEFAULT: u64 = GIB as u64;

/// The bounds of the bytes kept free. 0 is also allowed and disables the check.
pub const RESERVE_BYTES_BOUNDS: RangeInclusive<u64> = 16 * MIB as u64..=1024 * GIB as u64;

const _: () = {
    assert!(WRITER_THREADS_DEFAULT >= *WRITER_THREADS_BOUNDS.start());
    assert!(WRITER_THREADS_DEFAULT <= *WRITER_THREADS_BOUNDS.end());
    assert!(OPEN_SEGMENTS_DEFAULT >= *OPEN_SEGMENTS_BOUNDS.start());
    assert!(OPEN_SEGMENTS_DEFAULT <= *OPEN_SEGMENTS_BOUNDS.end());
    assert_default(TAIL_CACHE_BYTES_DEFAULT, &TAIL_CACHE_BYTES_BOUNDS);
    assert_default(SCRUB_BYTES_PER_SECOND_DEFAULT, &SCRUB_BYTES_PER_SECOND_BOUNDS);
    assert_default(RESERVE_BYTES_DEFAULT, &RESERVE_BYTES_BOUNDS);
    assert_default_time(SCRUB_INTERVAL_DEFAULT, &SCRUB_INTERVAL_BOUNDS);
};

// Raft.

/// The default time between two heartbeats of a leader.
pub const HEARTBEAT_INTERVAL_DEFAULT: Duration = Duration::from_millis(150);

/// The bounds of the time between two heartbeats.
pub const HEARTBEAT_INTERVAL_BOUNDS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_secs(10);

/// The default for the shortest election timeout: the time without a leader after which a replica becomes a candidate.
pub const ELECTION_TIMEOUT_MIN_DEFAULT: Duration = Duration::from_millis(500);

/// The default for the longest election timeout. Each replica draws a random time between the shortest and the longest,
/// so that not all become candidates together.
pub const ELECTION_TIMEOUT_MAX_DEFAULT: Duration = Duration::from_millis(750);

/// The bounds of both election timeouts.
pub const ELECTION_TIMEOUT_BOUNDS: RangeInclusive<Duration> = Duration::from_millis(30)..=Duration::from_secs(60);

/// The default speed at which a node sends old entries to lagging replicas, in bytes per second over all of them.
pub const CATCH_UP_BYTES_PER_SECOND_DEFAULT: u64 = 100 * MIB as u64;

/// The bounds of the catch-up rate, in bytes per second. 0 is also allowed and means unlimited.
pub const CATCH_UP_BYTES_PER_SECOND_BOUNDS: RangeInclusive<u64> = 64 * KIB as u64..=1024 * GIB as u64;

/// The minimum heartbeats per election timeout, so that one lost or late heartbeat does not trigger an election.
pub const HEARTBEATS_PER_ELECTION_TIMEOUT_MIN: u32 = 3;

const _: () = {
    let heartbeats = HEARTBEATS_PER_ELECTION_TIMEOUT_MIN as u128;
    let shortest = ELECTION_TIMEOUT_BOUNDS.start().as_millis();
    assert!(HEARTBEAT_INTERVAL_DEFAULT.as_millis() * heartbeats <= ELECTION_TIMEOUT_MIN_DEFAULT.as_millis());
    assert!(ELECTION_TIMEOUT_MIN_DEFAULT.as_millis() < ELECTION_TIMEOUT_MAX_DEFAULT.as_millis());
    assert!(
        HEARTBEAT_INTERVAL_BOUNDS.start().as_millis() * heartbeats <= shortest,
        "the shortest times must be compatible"
    );
    assert!(
        HEARTBEAT_INTERVAL_BOUNDS.end().as_millis() * heartbeats < ELECTION_TIMEOUT_BOUNDS.end().as_millis(),
        "the longest heartbeat must leave time for an election timeout"
    );
    assert!(
        ELECTION_TIMEOUT_MAX_DEFAULT.as_millis() < PEER_IDLE_MAX.as_millis(),
        "an election must not wait for a dead connection"
    );
    assert_default(CATCH_UP_BYTES_PER_SECOND_DEFAULT, &CATCH_UP_BYTES_PER_SECOND_BOUNDS);
};

/// Asserts that a default size is within its bounds. `RangeInclusive::contains` is not yet `const`.
const fn assert_default(default: u64, bounds: &RangeInclusive<u64>) {
    assert!(*bounds.start() <= default && default <= *bounds.end(), "the default must be within the bounds");
}

/// Asserts that a default duration is within its bounds.
const fn assert_default_time(default: Duration, bounds: &RangeInclusive<Duration>) {
    let least = bounds.start().as_nanos();
    let most = bounds.end().as_nanos();
    assert!(least <= default.as_nanos() && default.as_nanos() <= most, "the default must be within the bounds");
}
