use super::*;

const GIB: u64 = 1 << 30;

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
    for (free_gib, rebuilt) in [(40, 2), (20, 3)] {
        let mut cluster = Cluster { partition_bytes: GIB, ..Cluster::new(4, 3) };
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
