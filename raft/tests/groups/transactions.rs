//! Readers of committed records see no open or aborted transaction, on any replica and after compaction.

use std::{convert::Infallible, sync::Arc, time::Duration};

use quorate_cluster_config::{CompactionPolicy, NodeId, TransactionalId};
use quorate_raft::{AppendKind, BandwidthLimit, CleanerLimits, Enlisted, Marker, PartitionReplica, Retention};
use quorate_record::{BatchBuilder, BatchHeader, Compression, DecodeLimits, ProducerStamp, Record, decode_batch};

use crate::support::cluster::{PARTITION, Setup, TestCluster, eventually};

const SEGMENT_BYTES: u64 = 16 << 10;
const PAGE_LENGTH: usize = 4;

async fn start() -> (TestCluster, NodeId, Arc<PartitionReplica>) {
    let cluster = TestCluster::start_with(Setup { segment_bytes: SEGMENT_BYTES, ..Setup::default() }).await;
    let leader = cluster.leader(PARTITION, &cluster.all()).await;
    let replica = cluster.partition(leader);
    (cluster, leader, replica)
}

async fn enlist(replica: &PartitionReplica, number: u64, meanwhile: impl Future<Output = ()>) -> Option<Enlisted> {
    let ask = || async move {
        meanwhile.await;
        Ok::<_, Infallible>(number)
    };
    replica.enlist(&TransactionalId::parse("id").unwrap(), number as i64, 0, ask).await.unwrap()
}

/// Writes one record in the transaction with this number, which is also its producer.
async fn write(replica: &PartitionReplica, number: u64, key: u64) -> u64 {
    let mut builder = BatchBuilder::new(Compression::None);
    builder.push(&Record::new(format!("{number:0500}"), 1).with_key(key.to_string()));
    let base_sequence = replica.next_sequence(number as i64, 0).unwrap_or(0);
    let batch = builder.build(ProducerStamp { producer_id: number as i64, producer_epoch: 0, base_sequence }).unwrap();
    let kind =
        AppendKind::Transactional { enlisted: enlist(replica, number, async {}).await.unwrap(), is_from_kafka: false };
    replica
        .append(kind, batch.clone(), &BatchHeader::parse(&batch).unwrap(), ())
        .await
        .finish()
        .await
        .unwrap()
        .base_offset
}

async fn end(replica: &PartitionReplica, number: u64, commit: bool) -> bool {
    replica.mark(Marker { number, producer_id: number as i64, epoch: 1, commit }, PAGE_LENGTH).await.unwrap()
}

/// The offsets of the records that a reader of committed records gets.
async fn committed(replica: &PartitionReplica, bytes_max: usize) -> Vec<u64> {
    let mut next = replica.log_start_offset();
    let mut offsets = Vec::new();
    loop {
        let fetched = replica.read_committed(next, bytes_max).await.unwrap();
        for (head, rest) in fetched.frames.iter().map(|frame| frame.stamped_batch().unwrap()) {
            let records = decode_batch([&head[..], &rest].concat().into(), &DecodeLimits::default()).unwrap();
            offsets.extend(records.map(|record| record.unwrap().offset as u64));
        }
        match fetched.compacted.map(|range| range.end).or(fetched.frames.last().map(|last| last.next_offset)) {
            Some(end) => next = end,
            None => break,
        }
    }
    assert_eq!(next, replica.stable_end());
    offsets
}

#[tokio::test]
async fn an_open_transaction_holds_back_all_later_records() {
    let (_cluster, _, replica) = start().await;
    let first = write(&replica, 1, 0).await;
    let second = write(&replica, 2, 0).await;
    assert!(end(&replica, 2, true).await && !end(&replica, 2, false).await);
    assert_eq!((replica.stable_end(), committed(&replica, 1 << 20).await), (first, Vec::new()));
    assert!(replica.read_recent(first, 1 << 20).is_empty() && replica.read_recent(second, 1 << 20).is_empty());
    let uncommitted = replica.read_uncommitted(0, 1 << 20).await.unwrap();
    assert_eq!((uncommitted.frames.len(), uncommitted.compacted.map(|range| range.end)), (2, Some(3)));

    end(&replica, 1, false).await;
    assert_eq!((replica.stable_end(), committed(&replica, 1 << 20).await), (4, vec![second]));
    assert_eq!([first, second].map(|offset| replica.read_recent(offset, 1 << 20).len()), [0, 1]);
}

#[tokio::test]
async fn the_number_is_discarded_if_a_marker_passes_while_it_is_asked_for() {
    let (_cluster, _, replica) = start().await;
    assert_eq!(enlist(&replica, 1, async { _ = end(&replica, 1, false).await }).await, None);
    let enlisted = enlist(&replica, 2, async { _ = end(&replica, 1, false).await }).await;
    assert!(enlisted.is_some());
    assert_eq!(enlist(&replica, 2, async { panic!("the coordinator is asked once") }).await, enlisted);
}

#[tokio::test]
async fn aborted_transactions_stay_hidden_in_pages_and_after_restarts() {
    let (mut cluster, _, replica) = start().await;
    let mut expected = Vec::new();
    // This one spans all pages.
    write(&replica, 1, 0).await;
    for number in 2..80 {
        let offset = write(&replica, number, 0).await;
        let commit = number % 3 == 0;
        write(&replica, 1, 0).await;
        end(&replica, number, commit).await;
        expected.extend(commit.then_some(offset));
    }
    end(&replica, 1, false).await;
    let high_watermark = replica.high_watermark();
    assert!(replica.read_recent(0, 1 << 20).is_empty());
    drop(replica);
    for node in cluster.all() {
        cluster.mark(node);
        cluster.crash(node);
        cluster.restart(node).await.unwrap();
    }
    for replica in cluster.all().into_iter().map(|node| cluster.partition(node)) {
        eventually("the replica has caught up", async || (replica.stable_end() == high_watermark).then_some(())).await;
        assert_eq!(
            (committed(&replica, 1).await, committed(&replica, 1 << 20).await),
            (expected.clone(), expected.clone())
        );
    }
}

#[tokio::test]
async fn retention_stops_at_an_open_transaction_and_a_trim_does_not() {
    let (_cluster, _, replica) = start().await;
    let mut held_from = 0;
    for number in 1..200 {
        let offset = write(&replica, number, 0).await;
        if number == 100 { held_from = offset } else { _ = end(&replica, number, true).await }
    }
    let retention = Retention { time: None, bytes: Some(SEGMENT_BYTES) };
    eventually("retention reaches it", async || {
        replica.retain(&retention, Duration::from_secs(1)).await.unwrap();
        (replica.log_start_offset() >= held_from).then_some(())
    })
    .await;
    assert_eq!(replica.log_start_offset(), held_from);
    replica.trim(held_from + 10).await.unwrap();
    assert_eq!((replica.stable_end(), committed(&replica, 1 << 20).await), (held_from + 10, Vec::new()));
}

#[tokio::test]
async fn compaction_waits_for_open_transactions_and_no_aborted_record_supersedes_a_key() {
    let (_cluster, _, replica) = start().await;
    let mut latest = [0; 5];
    for number in 1..100 {
        // The last transactions are all aborted, so whole reads of the pass find nothing.
        let key = number % 5;
        let commit = number < 60 && number % 3 != 0;
        let offset = write(&replica, number, key).await;
        end(&replica, number, commit).await;
        latest[key as usize] = if commit { offset } else { latest[key as usize] };
    }
    latest[0] = write(&replica, 100, 0).await;
    let (index, _) = replica.request_compaction().await.unwrap();
    let policy = CompactionPolicy::default();
    let limits = CleanerLimits { memory_bytes: 1 << 20, pace: BandwidthLimit::new(0) };
    assert_eq!(replica.compact(&policy, SEGMENT_BYTES, &limits).await.unwrap(), None);

    // Transactions that always overlap postpone the pass only once.
    write(&replica, 101, 1).await;
    end(&replica, 100, true).await;
    assert!(matches!(replica.compact(&policy, SEGMENT_BYTES, &limits).await, Err(quorate_raft::PassError::Postponed)));
    assert_eq!(replica.compaction_due(Some(&policy)).await, None);
    write(&replica, 102, 2).await;
    end(&replica, 101, false).await;
    while replica.compaction_status().served_index < index {
        replica.compact(&policy, SEGMENT_BYTES, &limits).await.unwrap().unwrap();
    }
    latest.sort_unstable();
    assert_eq!(committed(&replica, 1 << 20).await, latest);
    assert_eq!(replica.read_uncommitted(latest[3] + 1, 1).await.unwrap().frames[0].next_offset, latest[4] + 1);
}
