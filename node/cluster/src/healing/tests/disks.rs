use std::sync::Arc;

use quorate_cluster_config::PartitionId;
use quorate_protocol::ReplicaRole;

use super::*;
use crate::{ClusterView, ReplicaStatuses, health::node_status::NodeStatus, peers::ReplicaStatus};

const GIB: u64 = 1 << 30;

/// The status of node 2.
fn status(log_start_offset: u64, failure: Option<&str>) -> ClusterView {
    let replica = |index| ReplicaStatus {
        replica: ReplicaId(u64::from(index)),
        partition: PartitionId { topic: TopicId(1), index },
        role: ReplicaRole::Follower,
        term: 1,
        leader: None,
        high_watermark: 9,
        log_end_offset: 9,
        settled_offset: 9,
        log_start_offset,
        log_bytes: 0,
        failure: failure.map(Into::into),
        in_doubt: false,
    };
    let mut replicas = ReplicaStatuses::default();
    (0..3).for_each(|index| _ = replicas.insert(replica(index)));
    let status = NodeStatus { node: NodeId(2), low_on_disk: false, levels: LEVELS, replicas };
    ClusterView { nodes: [(status.node, Arc::new(status))].into(), ..ClusterView::default() }
}

#[test]
fn a_rebuild_leaves_headroom_except_on_a_successor() {
    for (address, rebuilt) in [("a:4", 2), ("a:1", 3)] {
        let mut cluster = Cluster::new(3, 3);
        let place = NodePlace { peer_address: address.parse().unwrap(), ..place() };
        cluster.apply(&MetadataCommand::AddNode(Join { token: 7, place, levels: LEVELS }));
        cluster.set(1, Fitness::Down);
        cluster.set(4, Fitness::Fit).room_bytes = 3 * PARTITION_BYTES + 10;
        assert_eq!(cluster.run(200), rebuilt, "{address}");
    }
}

/// The partitions have a tenth of their retention size of 10 GiB.
#[test]
fn a_rebuild_leaves_room_for_the_retention_size_if_the_other_disks_have_that() {
    for (free_gib, log_start_offset, rebuilt) in [(40, 0, 2), (20, 0, 3), (40, 5, 3)] {
        let mut cluster = Cluster { partition_bytes: GIB, view: status(log_start_offset, None), ..Cluster::new(4, 3) };
        cluster.set(1, Fitness::Down);
        (2..=3).for_each(|node| cluster.set(node, Fitness::Fit).room_bytes = free_gib * GIB);
        cluster.set(4, Fitness::Fit).room_bytes = 25 * GIB;
        assert_eq!(cluster.run(200), rebuilt, "{free_gib} GiB");
    }
}

#[test]
fn replicas_leave_a_disk_that_keeps_filling_up() {
    let mut cluster = Cluster::new(4, 3);
    for (room_bytes, seconds) in [(50, 59), (100, 1), (50, 59)] {
        cluster.set(1, Fitness::Fit).room_bytes = room_bytes;
        assert_eq!(cluster.run(seconds), 0);
    }
    assert!(cluster.messages.contains("its disk is 85% full"), "{}", cluster.messages);
    assert_eq!(cluster.run(200), 1, "the next plan waits for this reassignment");
}

#[test]
fn replicas_leave_full_disks_although_most_are_full() {
    let mut cluster = Cluster::new(4, 3);
    (1..=3).for_each(|node| cluster.set(node, Fitness::Full).room_bytes = 0);
    cluster.apply(&MetadataCommand::Heal(HealingChange::Pause(Some(6))));
    assert_eq!(cluster.run(200), 0);
    cluster.apply(&MetadataCommand::Heal(HealingChange::Pause(None)));
    cluster.run(70);
    let relieved = BTreeSet::from_iter(cluster.state.moves().map(|row| row.drop.unwrap().node.0));
    assert_eq!(relieved, [1, 2, 3].into());
}

#[test]
fn no_replica_leaves_a_filling_disk_if_it_is_damaged_or_the_target_may_lack_its_volume() {
    for (address, failure, moved) in [("a:4", None, 1), ("a:2", None, 0), ("a:4", Some("damaged"), 0)] {
        let mut cluster = Cluster { view: status(0, failure), ..Cluster::new(3, 3) };
        let place = NodePlace { peer_address: address.parse().unwrap(), ..place() };
        cluster.apply(&MetadataCommand::AddNode(Join { token: 7, place, levels: LEVELS }));
        cluster.set(4, Fitness::Fit);
        cluster.set(1, Fitness::Fit).room_bytes = 50;
        assert_eq!(cluster.run(70), moved, "{address}, {failure:?}");
    }
}

#[test]
fn replicas_leave_disks_that_other_files_have_filled_if_no_rebuild_moves_them() {
    // A rebuild cannot move a sole replica, and does not begin for two nodes.
    for (replication_factor, full) in [(1, vec![1]), (3, vec![1, 2])] {
        let mut cluster = Cluster { without_capacity: full.clone(), ..Cluster::new(5, replication_factor) };
        let mut moves_after = |seconds: u32| {
            full.iter().for_each(|node| cluster.set(*node, Fitness::Full).duration = seconds * SECOND);
            cluster.run(70)
        };
        assert_eq!(moves_after(99), 0, "the files may soon be deleted");
        assert_ne!(moves_after(100), 0, "{replication_factor} replicas");
    }
}
