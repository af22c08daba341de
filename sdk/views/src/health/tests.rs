use quorate::{ClusterId, NodeId};

use super::*;

fn info(partitions: u32) -> ClusterInfo {
    let node = |id: u64| NodeInfo {
        id: NodeId(id),
        client_address: format!("127.0.0.1:{}", 7100 + id).parse().unwrap(),
        peer_address: format!("127.0.0.1:{}", 7200 + id).parse().unwrap(),
        state: NodeState::Up,
        rack: None,
        drained: false,
        leaving: None,
        metadata_voter: true,
        replica_count: 1,
        leader_count: 1,
        failed_replica_count: 0,
    };
    ClusterInfo {
        cluster_id: ClusterId(1),
        answered_by: NodeId(1),
        metadata_leader: Some(NodeId(1)),
        metadata_index: 7,
        nodes: (1..=3).map(node).collect(),
        topic_count: partitions.min(1),
        partition_count: partitions,
        leaderless_partition_count: 0,
        under_replicated_partition_count: 0,
        metadata_level: 1,
        metadata_recoveries: Vec::new(),
    }
}

fn down(nodes: &[usize], leaderless: u32) -> ClusterInfo {
    let mut info = info(300);
    nodes.iter().for_each(|node| info.nodes[*node].state = NodeState::Down);
    info.leaderless_partition_count = leaderless;
    info.under_replicated_partition_count = 300;
    info
}

fn condition(node: u64, kind: &str, unhealthy: bool, message: &str) -> Condition {
    Condition { node: NodeId(node), kind: kind.to_owned(), unhealthy, message: message.to_owned() }
}

fn summary_of(info: &ClusterInfo, conditions: Vec<Condition>) -> String {
    Health::new(info, conditions).summary
}

#[test]
fn the_summary_reports_a_healthy_cluster() {
    assert_eq!(summary_of(&info(0), vec![]), "The cluster is healthy: 3 nodes are up.");
    assert_eq!(
        summary_of(&info(300), vec![]),
        "The cluster is healthy: 3 nodes are up, and all 300 partitions accept writes."
    );
    let late = condition(1, "clock", false, "its clock is late");
    assert_eq!(
        summary_of(&info(1), vec![late]),
        "The cluster is healthy: 3 nodes are up, and the only partition accepts writes."
    );
}

#[test]
fn the_summary_reports_whether_partitions_accept_writes() {
    for (info, sentence) in [
        (down(&[1], 0), "Node 2 at 127.0.0.1:7102 is down, but all 300 partitions accept writes."),
        (down(&[1, 2], 0), "2 of 3 nodes are down, but all 300 partitions accept writes."),
        (down(&[1], 7), "7 of 300 partitions are unavailable: node 2 at 127.0.0.1:7102 is down."),
        (down(&[], 300), "300 of 300 partitions are unavailable: they have no leader."),
    ] {
        assert_eq!(summary_of(&info, vec![]), sentence);
    }
    let full = || vec![condition(3, "disk_full", true, "its disk is full; make room")];
    assert_eq!(summary_of(&info(300), full()), "Node 3: its disk is full; make room.");
    assert_eq!(summary_of(&down(&[1], 0), full()), "Node 3: its disk is full; make room.");
}

#[test]
fn unhealthy_conditions_are_reasons_and_others_are_notes() {
    let notes = Health::new(&info(1), vec![condition(1, "warm", false, "it is a little warm")]);
    assert!(notes.healthy);
    assert_eq!((notes.reasons.len(), notes.notes()), (0, vec!["node 1: it is a little warm".to_owned()]));
    let harm =
        [condition(1, "warm", false, "it is a little warm"), condition(2, "disk_full", true, "its disk is full")];
    let mut info = info(1);
    info.nodes[2].state = NodeState::Down;
    let harm = Health::new(&info, harm.to_vec());
    assert!(!harm.healthy);
    assert_eq!(harm.reasons, ["node 3 at 127.0.0.1:7103 is down", "node 2: its disk is full"]);
}

#[test]
fn each_problem_has_a_remedy() {
    let mut info = down(&[1], 1);
    info.metadata_leader = None;
    info.nodes[0].failed_replica_count = 1;
    let troubles = Health::new(&info, vec![]).troubles;
    assert_eq!(troubles.len(), 5);
    assert!(troubles.iter().all(|trouble| trouble.meanwhile.is_some() && trouble.remedy.is_some()), "{troubles:?}");
    for advice in troubles.iter().filter_map(Trouble::advice) {
        assert!(!advice.contains("remove") && !advice.contains("recover"), "{advice}");
    }
    let last_resorts: Vec<_> = troubles.iter().filter_map(|trouble| trouble.last_resort.as_ref()).collect();
    let commands: Vec<_> = last_resorts.iter().map(|of| &of.command).collect();
    assert_eq!(commands, ["quorate node remove 2 --dead", "quorate topic recover TOPIC"]);
    assert!(last_resorts.iter().all(|of| of.when.contains("permanently lost") && of.cost.contains("records")));
    info.nodes[1].leaving = Some(Departure::Dead);
    let troubles = Health::new(&info, vec![]).troubles;
    assert_eq!(troubles[1].command.as_deref(), Some("quorate cluster tasks --watch"));
    assert_eq!(troubles[1].last_resort, None);
}

#[test]
fn growth_is_no_change_of_health() {
    assert!(Health::new(&info(1), vec![]).is_like(&Health::new(&info(2), vec![])));
    assert!(!Health::new(&info(300), vec![]).is_like(&Health::new(&down(&[1], 0), vec![])));
}

#[test]
fn a_failed_restore_is_the_remedy_only_while_all_nodes_are_up() {
    let blames_restore = |info| {
        let health = Health::new(&info, vec![condition(1, "restore_failed", true, "a chunk is missing")]);
        format!("{health:?}").contains("fix the failure of the restore")
    };
    assert_eq!([down(&[], 7), down(&[1], 7)].map(blames_restore), [true, false]);
}
