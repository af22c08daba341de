#![expect(clippy::unwrap_used, reason = "tests")]

mod disks;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_cluster_config::{NodeId, NodeKey, ReplicaId, TopicConfig, TopicId};
use quorate_metadata::{
    HealingChange, Join, LEVELS, MetadataCommand, MetadataReply, MetadataState, NodePlace, Placed, RebuildCause,
};
use tokio::time::Instant;

use super::{
    controller::{Controller, Inputs},
    disk_balance::DiskBalance,
    disks::Disk,
    holds::Outlook,
    verdict::{Evidence, Verdict, can_rely_on, slowness},
};
use crate::peers::{Fitness, Vitals};

const SECOND: Duration = Duration::from_secs(1);
const PARTITION_BYTES: u64 = 100;

/// A cluster that rebuilds after 100 seconds, and whose one topic is on nodes 1 to 3.
#[derive(Default)]
struct Cluster {
    state: MetadataState,
    vitals: BTreeMap<NodeId, Vitals>,
    has_mixed_builds: bool,
    view: crate::ClusterView,
    partition_bytes: u64,
    /// The nodes whose disks would be full even without their replicas.
    without_capacity: Vec<u64>,
    controller: Controller,
    disk_balance: DiskBalance,
    messages: String,
}

fn place() -> NodePlace {
    NodePlace { client_address: "a:1".parse().unwrap(), peer_address: "a:2".parse().unwrap(), rack: None }
}

impl Cluster {
    fn new(nodes: u64, replication_factor: u32) -> Self {
        let mut cluster = Self { partition_bytes: PARTITION_BYTES, ..Self::default() };
        for node in (1..=nodes).map(NodeId) {
            cluster.apply(&MetadataCommand::RegisterNode {
                node,
                metadata_replica: ReplicaId(node.0),
                place: NodePlace { peer_address: format!("a:{node}").parse().unwrap(), ..place() },
                levels: LEVELS,
            });
            cluster.set(node.0, Fitness::Fit);
        }
        cluster.apply(&MetadataCommand::RaiseLevel { level: LEVELS.max });
        let config = TopicConfig { partitions: 3, replication_factor, ..TopicConfig::default() };
        cluster.apply(&MetadataCommand::CreateTopic {
            name: "orders".parse().unwrap(),
            config,
            live: [1, 2, 3].map(NodeId).to_vec(),
        });
        cluster
    }

    fn apply(&mut self, command: &MetadataCommand) -> MetadataReply {
        let mut stored = self.state.clone();
        let (reply, rows) = self.state.apply(command, 1);
        stored.load(rows);
        assert!(!matches!(reply, MetadataReply::Refused(_)), "{reply:?}");
        assert!(stored == self.state && MetadataState::decode(&stored.encode()).unwrap() == stored);
        reply
    }

    fn pin(&mut self) {
        let targets = (0..3).map(|index| (index, Some([1, 2, 3].map(NodeId).to_vec()))).collect();
        self.apply(&MetadataCommand::Reassign { topic: TopicId(1), name: "orders".parse().unwrap(), targets });
    }

    fn set(&mut self, node: u64, fitness: Fitness) -> &mut Vitals {
        self.vitals.insert(NodeId(node), Vitals { fitness, room_bytes: 1_000, ..Vitals::default() });
        self.vitals.get_mut(&NodeId(node)).unwrap()
    }

    /// Returns the number of reassignments afterward.
    fn run(&mut self, seconds: u32) -> usize {
        for _ in 0..seconds {
            let disk = |(node, vitals): (&NodeId, &Vitals)| {
                let placed = self.state.placed();
                let stored = self.partition_bytes * placed.iter().filter(|of| of.nodes.contains(node)).count() as u64;
                let capacity = if self.without_capacity.contains(&node.0) { 0 } else { stored + vitals.room_bytes };
                (*node, Disk { stored, capacity })
            };
            let outlook = Outlook {
                disks: self.vitals.iter().filter(|(_, vitals)| vitals.fitness != Fitness::Down).map(disk).collect(),
                state: &self.state,
                view: self.view.clone(),
                vitals: self.vitals.clone(),
                has_mixed_builds: self.has_mixed_builds,
                now_ms: 5,
            };
            let planned = || {
                self.state
                    .planned()
                    .into_iter()
                    .map(|placed| Placed { bytes: self.partition_bytes, ..placed })
                    .collect()
            };
            let inputs = Inputs {
                outlook: &outlook,
                rebuild_after: 100 * SECOND,
                elapsed: SECOND,
                planned: &planned,
                avoided: &BTreeSet::new(),
            };
            let mut decision = self.controller.decide(inputs);
            let balance = self.disk_balance.decide(inputs);
            decision.actions.extend(balance.actions);
            decision.commands.extend(balance.commands);
            self.messages = decision.actions.into_iter().map(|action| action.message).collect();
            decision.commands.iter().for_each(|command| _ = self.apply(command));
        }
        self.state.moves().count()
    }

    fn finish_moves(&mut self) {
        while let Some(done) = { self.state.clone().moves().next().copied() } {
            self.apply(&MetadataCommand::AdvanceMove { done });
        }
    }
}

#[test]
fn a_brief_recovery_does_not_restart_the_wait_and_a_lasting_one_ends_the_rebuild() {
    let mut cluster = Cluster::new(4, 3);
    for (fitness, seconds) in [(Fitness::Down, 90), (Fitness::Fit, 5), (Fitness::Down, 14)] {
        cluster.set(1, fitness);
        assert_eq!(cluster.run(seconds), 0);
    }
    assert_eq!(cluster.run(1), 3);
    cluster.set(1, Fitness::Fit);
    cluster.run(30);
    cluster.finish_moves();
    assert!(cluster.state.replicas_of(NodeId(1)) == 3 && cluster.state.healing().rebuilds.is_empty());
}

#[test]
fn each_hold_prevents_a_rebuild_and_gives_its_reason() {
    type Hold = fn(&mut Cluster);
    let holds: [(&str, Hold); 8] = [
        ("different builds", |cluster| cluster.has_mixed_builds = true),
        ("2 of 5 nodes", |cluster| _ = cluster.set(5, Fitness::Slow)),
        ("is drained", |cluster| _ = cluster.apply(&MetadataCommand::SetDrained { node: NodeId(1), drained: true })),
        ("is paused", |cluster| _ = cluster.apply(&MetadataCommand::Heal(HealingChange::Pause(Some(6))))),
        ("are pinned", Cluster::pin),
        ("has room", |cluster| {
            (4..=5).for_each(|node| cluster.set(node, Fitness::Fit).room_bytes = PARTITION_BYTES - 1)
        }),
        ("no majority", |cluster| *cluster = Cluster::new(5, 1)),
        ("level 12", |cluster| cluster.state.load(vec![quorate_metadata::Row::Level(11)])),
    ];
    for (reason, hold) in holds {
        let mut cluster = Cluster::new(5, 3);
        hold(&mut cluster);
        cluster.set(1, Fitness::Down);
        assert!(cluster.run(300) == 0 && cluster.messages.contains(reason), "{reason}: {}", cluster.messages);
    }
}

#[test]
fn the_room_of_a_target_includes_the_replicas_on_their_way() {
    let mut cluster = Cluster::new(4, 3);
    cluster.set(1, Fitness::Down);
    cluster.set(4, Fitness::Fit).room_bytes = 3 * PARTITION_BYTES - 1;
    assert_eq!(cluster.run(200), 2);
}

#[test]
fn a_rebuilt_node_does_not_hold_the_rebuild_of_the_next() {
    let mut cluster = Cluster::new(5, 3);
    for (node, fitness) in [(1, Fitness::Failed), (2, Fitness::Down)] {
        cluster.set(node, fitness);
        assert_eq!(cluster.run(100), 3);
        cluster.finish_moves();
        assert_eq!(
            cluster.state.tombstones_of(NodeId(node)).filter(|tombstone| tombstone.keep_files == (node == 1)).count(),
            3
        );
    }
}

#[test]
fn a_successor_is_added_once_and_inherits_the_key_and_the_pins() {
    let mut cluster = Cluster::new(3, 3);
    let key = NodeKey([7; 32]);
    cluster.pin();
    cluster.apply(&MetadataCommand::SetNodeKey { node: NodeId(1), key });
    let rejoin = |token| {
        MetadataCommand::Heal(HealingChange::Rejoin {
            old: NodeId(1),
            join: Join { token, place: place(), levels: LEVELS },
            now_ms: 0,
        })
    };
    assert_eq!(cluster.apply(&rejoin(9)), cluster.apply(&rejoin(9)));
    assert!(matches!(cluster.state.apply(&rejoin(8), 1).0, MetadataReply::Refused(_)));
    assert!(cluster.state.is_shunned(NodeId(1)) && cluster.state.peers().owner(key) == Some(NodeId(4)));
    assert_eq!(cluster.state.placed()[0].pinned, Some([4, 2, 3].map(NodeId).to_vec()));
    cluster.run(1);
    cluster.apply(&rejoin(9));
    cluster.set(4, Fitness::Fit);
    cluster.run(1);
    assert!(matches!(cluster.state.apply(&rejoin(9), 1).0, MetadataReply::Refused(_)), "the successor may have voted");
}

#[test]
fn a_rebuild_waits_briefly_for_the_successor_of_a_damaged_node() {
    for starts in [true, false] {
        let mut cluster = Cluster::new(4, 3);
        let join = Join { token: 9, place: place(), levels: LEVELS };
        cluster.apply(&MetadataCommand::Heal(HealingChange::Rejoin { old: NodeId(1), join, now_ms: 0 }));
        cluster.set(1, Fitness::Down);
        assert_eq!(cluster.run(5), 0);
        if starts {
            cluster.set(5, Fitness::Fit);
        }
        assert_eq!(cluster.run(if starts { 1 } else { 6 }), 3);
        assert_eq!(cluster.state.moves().any(|row| row.add.unwrap().node == NodeId(5)), starts);
    }
}

#[test]
fn a_disk_that_fails_during_a_rebuild_becomes_its_cause() {
    let mut cluster = Cluster::new(4, 3);
    for (fitness, cause) in [
        (Fitness::Down, RebuildCause::Down),
        (Fitness::Failed, RebuildCause::Failed),
        (Fitness::Down, RebuildCause::Failed),
    ] {
        cluster.set(1, fitness);
        cluster.run(100);
        assert_eq!(cluster.state.healing().rebuilds[&NodeId(1)], cause);
    }
}

#[test]
fn a_disk_that_fills_again_and_again_has_only_just_filled_up_once() {
    let start = Instant::now();
    let mut verdict = Verdict::new(start);
    let mut update = |seconds: u32, is_full: bool| {
        let now = start + seconds * SECOND;
        verdict.update(is_full.then(|| (Fitness::Full, String::new())).into_iter().collect(), now);
        verdict.has_just_filled_up(now, 3 * SECOND)
    };
    assert!(update(1, true) && update(2, true));
    assert!(!update(3, false) && !update(4, true));
    assert!(!update(5, false) && !update(100, false) && update(101, true), "it was fit in between");
}

#[test]
fn the_probation_doubles_with_each_relapse() {
    let mut now = Instant::now();
    let mut verdict = Verdict::new(now);
    let mut seconds_until = |evidence: &Evidence, fitness| {
        (0..).find(|_| {
            now += SECOND;
            verdict.update(evidence.clone(), now);
            verdict.fitness == fitness
        })
    };
    for probation in [30, 60, 120, 240, 480, 900, 900] {
        assert_eq!(seconds_until(&[(Fitness::Slow, String::new())].into(), Fitness::Slow), Some(15));
        assert_eq!(seconds_until(&Evidence::new(), Fitness::Fit), Some(probation));
    }
}

#[test]
fn nodes_that_are_all_overloaded_keep_their_work() {
    let ms = Duration::from_millis;
    let peer = |other, to_us, to_other, disk| Vitals {
        round_trips: [(NodeId(1), ms(to_us)), (NodeId(other), ms(to_other))].into(),
        disk_delay: ms(disk),
        ..Vitals::default()
    };
    let own = |disk| Vitals { disk_delay: ms(disk), ..Vitals::default() };
    let is_slow = |own_disk, to_us, to_other, disk| {
        let others = [(2, 3), (3, 2)].map(|(node, other)| (NodeId(node), peer(other, to_us, to_other, disk)));
        slowness(NodeId(1), &own(own_disk), &others.into(), |_| Duration::ZERO).is_some()
    };
    assert!(is_slow(1, 300, 5, 1) && !is_slow(1, 300, 70, 1) && !is_slow(1, 90, 1, 1));
    let near_each_other = [(2, 3), (3, 2)].map(|(node, other)| (NodeId(node), peer(other, 300, 5, 1))).into();
    let is_slow_at = |usual| slowness(NodeId(1), &own(1), &near_each_other, |_| ms(usual)).is_some();
    assert!(is_slow_at(150) && !is_slow_at(250), "its distance explains the rest");
    let with_jitter = [(2, 3), (3, 2)].map(|(node, other)| (NodeId(node), peer(other, 420, 30, 1))).into();
    assert_eq!(slowness(NodeId(1), &own(1), &with_jitter, |_| ms(300)), None);
    assert!(is_slow(900, 1, 1, 10) && !is_slow(900, 1, 1, 200) && !is_slow(200, 1, 1, 1));
    assert!(!can_rely_on(&own(5_000), &peer(3, 1, 1, 3_000)) && can_rely_on(&own(15_000), &peer(3, 1, 1, 3_000)));
    let stalled = |disk| Vitals { fitness: Fitness::Stalled, ..own(disk) };
    let older_build = Vitals::default();
    assert!(!can_rely_on(&stalled(5_000), &older_build) && can_rely_on(&stalled(25_000), &older_build));
}

#[test]
fn a_lost_node_is_removed_once_it_is_rebuilt_and_has_a_successor() {
    for (lost, has_successor) in [(1, false), (2, true)] {
        let mut cluster = Cluster::new(3, 3);
        let is_removed = |cluster: &mut Cluster| {
            cluster.run(200);
            cluster.state.is_shunned(NodeId(lost))
        };
        cluster.set(lost, Fitness::Down);
        cluster.apply(&MetadataCommand::AddNode(Join { token: 7, place: place(), levels: LEVELS }));
        cluster.set(4, Fitness::Fit);
        assert!(!is_removed(&mut cluster), "it still has replicas");
        cluster.finish_moves();
        cluster.apply(&MetadataCommand::Heal(HealingChange::Pause(Some(6))));
        assert!(!is_removed(&mut cluster), "healing is paused");
        cluster.apply(&MetadataCommand::Heal(HealingChange::Pause(None)));
        assert_eq!(is_removed(&mut cluster), has_successor);
    }
}
