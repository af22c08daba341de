//! The task that assesses this node, and withdraws it while its storage does not work. It never waits for a disk or for
//! Raft.

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_cluster_config::NodeId;
use quorate_log_engine::Shortage;
use quorate_protocol::Condition;
use quorate_raft::{RaftReplica, Role, every};
use tokio::{task::JoinSet, time::Instant};

use super::{
    controller::HELD,
    holds, probe,
    rebuilds::PAUSED,
    verdict::{self, Evidence, FULL_DISK_REPORT_DELAY, STALLED_AFTER, Verdict},
};
use crate::{
    Cluster, JoinedNode,
    disk_watch::Sample,
    health::fitness::Window,
    peers::{Fitness, Vitals},
};

const INTERVAL: Duration = Duration::from_millis(500);
/// The time without a sync after which the disk is probed.
const IDLE_MAX: Duration = Duration::from_secs(5);
/// The age up to which a response shows that a node can be reached.
const RESPONDS_WITHIN: Duration = Duration::from_secs(3);
/// The interval between probes after an error.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Assesses this node until it stops.
pub(crate) async fn assess_fitness(cluster: Arc<Cluster>, joined: Arc<JoinedNode>) {
    let mut verdict = Verdict::new(Instant::now());
    let mut syncs = Window::default();
    let mut ticks = every(INTERVAL);
    let mut prober = Prober { running: JoinSet::new(), last: Instant::now(), doubts_store: false, troubles: 0 };
    loop {
        ticks.tick().await;
        let sample = joined.healing.disk.sample();
        let before = joined.healing.own();
        let metadata = joined.metadata.raft();
        sample.longest_sync.into_iter().for_each(|time| syncs.record(time));
        prober.advance(&cluster, &joined, &sample);
        let waited = sample.oldest.as_ref().map_or(Duration::ZERO, |(_, age)| INTERVAL * *age);
        let mut own = Vitals {
            round_trips: joined.healing.round_trips(),
            disk_delay: syncs.p90().unwrap_or_default().max(waited),
            room_bytes: joined.space.available().saturating_sub(joined.space.reserve().saturating_mul(2)),
            indexing: joined.indexing.partitions(),
            leads_metadata: metadata.status().role == Role::Leader,
            actions: joined
                .healing
                .actions()
                .into_iter()
                .filter(|action| action.kind != Some(PAUSED))
                .map(|action| (action.node, action.message))
                .collect(),
            ..Vitals::default()
        };
        let mut others = joined.vitals();
        others.remove(&joined.identity.node);
        verdict.update(evidence(&joined, &sample, &own, &others), Instant::now());
        own.fitness = verdict.fitness;
        own.cause = verdict.cause.clone();
        own.duration = verdict.since.elapsed();
        let has_just_filled_up =
            verdict.has_just_filled_up(Instant::now(), joined.delays.extended(FULL_DISK_REPORT_DELAY));
        joined.healing.has_just_filled_up.store(has_just_filled_up, Relaxed);
        // Behind a firewall, it may keep the metadata leadership, although no request reaches it.
        let is_unreachable = own.fitness == Fitness::Partitioned && is_behind_firewall(&joined);
        let is_broken = own.fitness >= Fitness::Stalled || metadata.status().storage_full || is_unreachable;
        #[cfg(feature = "planted-bugs")]
        let is_broken = is_broken && !quorate_planted_bugs::PlantedBug::StalledLeaderStays.is_planted();
        if is_broken {
            others.retain(|_, peer| verdict::can_rely_on(&own, peer) && !(is_unreachable && peer.fitness.is_unfit()));
            abdicate(metadata, &others);
            // If all disks are full, clients need every node to read and trim.
            others.retain(|_, peer| own.fitness >= Fitness::Stalled || peer.fitness != Fitness::Full);
            if !has_just_filled_up {
                joined.replicas.leading().iter().for_each(|led| abdicate(led.raft(), &others));
            }
            // The voters that this node knows may be out of date, so it does not return because one of them fails.
            own.is_withdrawn = works_without_us(metadata, &others) || before.is_withdrawn && !others.is_empty();
        }
        report(&joined, &before, &own);
        joined.healing.publish(own);
    }
}

fn is_behind_firewall(joined: &JoinedNode) -> bool {
    // Not `is_up`, which holds for up to ten seconds after a busy node was cut off.
    let responds = |node| joined.peer_statuses.last_heard(node).is_some_and(|at| at.elapsed() < RESPONDS_WITHIN);
    joined.detector.is_behind_firewall(responds, Instant::now())
}

fn evidence(joined: &JoinedNode, sample: &Sample, own: &Vitals, others: &BTreeMap<NodeId, Vitals>) -> Evidence {
    let metadata = joined.metadata.raft().status();
    let probe_error = joined.healing.probe_error.lock().clone();
    let shortage = probe_error.as_ref().and_then(|error| error.kind.shortage());
    let stopped = metadata
        .failure
        .filter(|_| !metadata.storage_full)
        .map(|why| format!("its metadata replica has stopped: {why}"));
    let failed = probe_error.filter(|_| shortage.is_none()).map(|error| format!("its disk has failed: {error}"));
    let stalled = sample.oldest.as_ref().filter(|(_, age)| INTERVAL * *age >= STALLED_AFTER).map(|(operation, _)| {
        format!("its disk hangs: a call to {} {} has not returned", operation.name, operation.path.display())
    });
    let has_found_no_room =
        metadata.storage_full || joined.space.without_room() > 0 || shortage == Some(Shortage::DiskSpace);
    let is_full = joined.space.is_low() || has_found_no_room;
    let cut =
        joined.detector.cut_off_from().map(|node| format!("it cannot reach node {node}, although other nodes can"));
    let one_way = || "connections between it and most other nodes can be opened in one direction only".to_owned();
    let cut = is_behind_firewall(joined).then(one_way).or(cut);
    let slow = verdict::slowness(joined.identity.node, own, others, |node| joined.delays.usual(node)).filter(|_| {
        let fitness = others.iter().map(|(node, vitals)| (*node, vitals.fitness));
        holds::widespread(&joined.metadata.state(), fitness.chain([(joined.identity.node, Fitness::Slow)])).is_none()
    });
    let signs = [
        (Fitness::Failed, failed.or(stopped)),
        (Fitness::Stalled, stalled),
        (Fitness::Full, is_full.then(|| "its disk is full".to_owned())),
        (Fitness::Partitioned, cut),
        (Fitness::Slow, slow.map(str::to_owned)),
        (Fitness::NoArchive, joined.healing.archive_error.lock().clone()),
    ];
    signs.into_iter().filter_map(|(fitness, cause)| Some((fitness, cause?))).collect()
}

/// Returns true if the voters on these nodes are a majority of the replica's group.
fn works_without_us(replica: &RaftReplica, reliable: &BTreeMap<NodeId, Vitals>) -> bool {
    let voters = replica.members().voters;
    2 * voters.values().filter(|node| reliable.contains_key(node)).count() > voters.len()
}

/// Gives up a leadership, unless the group needs this node for its majority.
fn abdicate(replica: &RaftReplica, reliable: &BTreeMap<NodeId, Vitals>) {
    let voters = replica.members().voters.into_iter();
    let ranked = voters.filter_map(|(voter, node)| {
        Some((reliable.get(&node)?.fitness, replica.lag_of(voter)?, rand::random::<u8>(), voter))
    });
    if let Some((.., to)) = ranked.min().filter(|_| works_without_us(replica, reliable)) {
        replica.abdicate(to);
    }
}

/// Logs a change, and sets the condition for it. A full disk has its own.
fn report(joined: &JoinedNode, before: &Vitals, now: &Vitals) {
    if (before.fitness, before.is_withdrawn) == (now.fitness, now.is_withdrawn) {
        return;
    }
    if !now.is_withdrawn {
        joined.set_notice(HELD, None);
    }
    let fitness = now.fitness.name();
    let cause = &now.cause;
    let withdrawn = now.is_withdrawn;
    match now.fitness.is_unfit() {
        true => tracing::warn!(fitness, cause, withdrawn, "this node is unfit to lead"),
        false => tracing::info!(fitness, cause, "this node works again"),
    }
    joined.healing.counters.demotions.fetch_add((now.fitness.is_unfit() && !before.fitness.is_unfit()).into(), Relaxed);
    let (kind, advice) = match now.fitness {
        Fitness::Failed => ("storage_failed", "check the disk and the kernel log"),
        Fitness::Stalled => ("disk_stalled", "check the disk and the kernel log"),
        Fitness::Partitioned => ("partitioned", "check the network and the firewalls between them"),
        Fitness::Slow => ("slow", "check its CPU, memory, disk and network"),
        Fitness::NoArchive => ("archive_unreachable", "check its archive.url, its credentials and its mounts"),
        _ => return joined.task_conditions.set("fitness", None),
    };
    let condition = joined.unhealthy(kind, format!("{cause}; other nodes lead in its place where they can; {advice}"));
    joined.task_conditions.set("fitness", Some(Condition { unhealthy: now.fitness > Fitness::Slow, ..condition }));
}

/// Runs one probe at a time.
struct Prober {
    running: JoinSet<()>,
    /// The time of the last probe, or of the last sign that none is needed.
    last: Instant,
    doubts_store: bool,
    /// The engine's count of failures at the last probe.
    troubles: u64,
}

impl Prober {
    fn advance(&mut self, cluster: &Arc<Cluster>, joined: &Arc<JoinedNode>, sample: &Sample) {
        drop(self.running.try_join_next());
        self.doubts_store |= sample.has_store_error;
        let troubles = joined.replicas.environment().engine.troubles();
        let has_doubts = self.doubts_store || troubles != self.troubles || joined.healing.probe_error.lock().is_some();
        if !has_doubts && sample.longest_sync.is_some() {
            self.last = Instant::now();
        }
        if !self.running.is_empty() || self.last.elapsed() < if has_doubts { RETRY_INTERVAL } else { IDLE_MAX } {
            return;
        }
        self.last = Instant::now();
        self.troubles = troubles;
        let joined = joined.clone();
        let doubts_store = std::mem::take(&mut self.doubts_store);
        let cluster = cluster.clone();
        self.running.spawn_blocking(move || {
            let environment = joined.replicas.environment();
            let of_store = doubts_store.then(|| probe::store(environment).err()).flatten();
            if let Some(error) = of_store.as_ref().filter(|error| error.is_corruption()) {
                cluster.stop_to_rejoin(&joined, error);
            }
            let error =
                of_store.map(|error| error.kind().with(error.to_string())).or_else(|| probe::logs(environment).err());
            *joined.healing.probe_error.lock() = error;
        });
    }
}
