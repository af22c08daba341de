use super::*;

fn with_capacities(capacities: &[u64]) -> Vec<NodeLoad> {
    (1..).zip(capacities).map(|(id, capacity)| NodeLoad { capacity: Some(*capacity), ..node(id) }).collect()
}

/// Partitions with one replica each, on node 1.
fn on_first(sizes: &[u64]) -> Vec<Placed> {
    (0..).zip(sizes).map(|(index, bytes)| Placed { bytes: *bytes, ..placed(index, &[1], 1) }).collect()
}

/// The index and the target of each partition that leaves node 1.
fn leaving_first(partitions: &[Placed], nodes: &[NodeLoad]) -> Vec<(u32, u64)> {
    let changes = plan_disk_balance(partitions, nodes, NodeId(1), usize::MAX, |_| true);
    changes.iter().map(|change| (change.partition.index, change.add.unwrap().0)).collect()
}

#[test]
fn a_filling_disk_gives_the_least_that_is_enough_to_the_emptiest_node() {
    let nodes = with_capacities(&[1_000, 1_000, 2_000]);
    assert_eq!(leaving_first(&on_first(&[500, 200, 100]), &nodes), []);
    assert_eq!(leaving_first(&on_first(&[500, 250, 100]), &nodes), [(1, 3)]);
    assert_eq!(leaving_first(&on_first(&[150, 160, 170, 150, 150, 150]), &nodes), [(2, 3), (0, 2)]);
}

#[test]
fn no_replica_leaves_a_filling_disk_for_a_worse_place() {
    let partitions = on_first(&[450, 450, 1]);
    assert_eq!(leaving_first(&partitions, &with_capacities(&[1_000, 500])), [], "the target would be as full");
    let unusable = [
        NodeLoad { capacity: None, ..node(2) },
        NodeLoad { capacity: Some(1_000), live: false, ..node(2) },
        NodeLoad { capacity: Some(1_000), takes_more: false, ..node(2) },
    ];
    for target in unusable {
        assert_eq!(leaving_first(&partitions, &[NodeLoad { capacity: Some(1_000), ..node(1) }, target]), []);
    }
    let mut nodes = in_racks(&["a", "b", "b"]);
    nodes.iter_mut().for_each(|load| load.capacity = Some(1_000 * load.node.0));
    assert_eq!(leaving_first(&[Placed { bytes: 900, ..placed(0, &[1, 2], 2) }], &nodes), [], "it would lose a rack");
}

#[test]
fn a_rebalance_fills_no_small_disk() {
    let changes = plan(&on_first(&[100; 10]), &with_capacities(&[10_000, 300]), Goal::Even);
    assert_eq!(changes.len(), 2);
}

#[test]
fn a_leaving_node_is_emptied_to_nodes_with_room_first() {
    let mut nodes = with_capacities(&[1_000, 100, 1_000]);
    nodes[0].takes_replicas = false;
    let changes = plan(&on_first(&[100; 3]), &nodes, Goal::Required);
    assert_eq!(Vec::from_iter(changes.iter().map(|change| change.add.unwrap().0)), [3, 3, 3]);
}

proptest! {
    #[test]
    fn balancing_disks_ends_and_fills_none(
        capacities in prop::collection::vec(100..2_000_u64, 4),
        layout in prop::collection::vec((subsequence(vec![1_u64, 2, 3, 4], 1..=3), 0..200_u64), 1..20),
    ) {
        let nodes = with_capacities(&capacities);
        let sized = |(index, (on, bytes)): (u32, &(Vec<u64>, u64))| Placed { bytes: *bytes, ..placed(index, on, on.len() as u32) };
        let mut partitions: Vec<Placed> = (0..).zip(&layout).map(sized).collect();
        let mut moved = 0;
        while let Some(changes) = (1..=4)
            .map(|from| plan_disk_balance(&partitions, &nodes, NodeId(from), usize::MAX, |_| true))
            .find(|changes| !changes.is_empty())
        {
            partitions = changed(&partitions, &changes);
            for to in changes.iter().filter_map(|change| change.add) {
                let bytes: u64 = partitions.iter().filter(|of| of.nodes.contains(&to)).map(|of| of.bytes).sum();
                prop_assert!(100 * bytes / capacities[to.0 as usize - 1] <= 90);
            }
            moved += changes.len();
            prop_assert!(moved <= 9 * layout.len());
        }
    }
}
