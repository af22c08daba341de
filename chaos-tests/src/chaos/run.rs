//! The phases of a run: warm-up, faults, heal, drain, check.

use std::{collections::BTreeSet, io, path::PathBuf, sync::Arc, time::Duration};

use quorate::{Client, ReplicaId, TopicAlteration, TopicInfo};
use quorate_cluster_config::topic_options::{SEGMENT_MS, TopicOptionChanges};
use tokio::time::timeout;

use super::{
    archive::{self, Backup},
    cluster::{ChaosCluster, Network, PARTITIONS_PER_TOPIC, ROUND_TRIP, Shape, connect, topic_name},
    control_plane::{ControlPlane, REBUILD_AFTER},
    defects::Defects,
    drain::drain,
    healed::{read_to_the_end, recovered, writable},
    mirror::Mirroring,
    nemesis::{Injected, Injector, NemesisKind, Observer, plan},
    options::{COMPACTED, LEDGER, RunOptions, SEGMENT_BYTES, TOPICS},
    replica_logs,
    report::Material,
    results::Results,
    timing::{latencies, longest_gaps},
    verdict::{Facts, Outcome, Verdict},
    workload::{Choices, Compacted, Streams, Transactions, Workload, is_lasting_producer},
};
use crate::{
    checker::{Report, check},
    harness::NodeKind,
    history::{self, Call, ClientKind, Operation, Recorder},
    proxy::CLIENTS,
};

/// Sealed segments are checked as often as possible.
const SETTINGS: [(&str, &str); 1] = [("QUORATE_LOG__SCRUB_INTERVAL", "1min")];
const TIMEOUT: Duration = Duration::from_secs(15);
/// The time limit of a run, in addition to the planned duration of its faults.
const SIMULATED_MAX: Duration = Duration::from_secs(900);
const REAL_MAX: Duration = Duration::from_secs(6 * 3_600);
/// The text that a node logs when one of its tasks panics.
const PANIC: &str = "panicked at";
/// The text that a node logs when it refuses a log.
const REFUSED: &str = "a replica is not started";
/// The text that a node logs when a snapshot brought a replica up to date.
const SNAPSHOT_TAKEN: &str = "installed a snapshot";

/// Runs all phases and judges the history. Everything that goes wrong on the way is part of the verdict.
///
/// # Errors
/// If the directory for the results cannot be created.
pub async fn run(options: &RunOptions) -> io::Result<Verdict> {
    let results = match options.simulated {
        Some(_) => Results::at(&options.results),
        None => Results::create(&options.results, options.seed)?,
    };
    let recorder = Arc::new(Recorder::new());
    let defects = Arc::new(Defects::default());
    let mut facts = Facts {
        seed: options.seed,
        seconds: options.faults_for.as_secs(),
        pace: options.pace,
        nodes: options.size,
        netns: options.network == Network::Namespaces,
        shipped: options.nodes == NodeKind::Shipped,
        clients: options.clients.clone(),
        secure: options.secure,
        has_compaction: options.has_compaction,
        transactions: options.transactions.clone(),
        has_key_streams: options.has_key_streams,
        archive: options.has_archive.then(Default::default),
        nemeses: options.nemeses.clone(),
        lasting: options.lasting.clone(),
        is_simulated: options.simulated.is_some(),
        results: results.directory().to_owned(),
        command: options.command(),
        ..Facts::default()
    };
    let mut rescue = Rescue { recorder: Arc::clone(&recorder), path: results.history(), is_over: false };
    let mut data_dirs = Vec::new();
    let mut settings = SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    settings.extend(options.simulated.iter().flat_map(|simulated| simulated.settings.clone()));
    settings.extend(Choices::of(options).into_iter().flat_map(Choices::settings));
    settings.extend(Streams::settings(options));
    if !options.lasting.is_empty() {
        settings.push(("QUORATE_HEALING__REBUILD_AFTER".to_owned(), format!("{REBUILD_AFTER:?}")));
    }
    settings.extend(archive::settings(options, results.directory())?);
    let shape = Shape { kind: options.nodes, network: options.network, segment_bytes: SEGMENT_BYTES, settings };
    match ChaosCluster::start(options.size, shape, results.directory()).await {
        Ok(mut cluster) => {
            let within = options.faults_for + if options.simulated.is_some() { SIMULATED_MAX } else { REAL_MAX };
            match timeout(within, phases(options, &mut cluster, &recorder, &defects, &mut facts)).await {
                Ok(phases) => facts.undone.extend(phases.err()),
                Err(_) => {
                    defects.add(format!("the run did not end within {within:?}: a call without a deadline hangs"))
                }
            }
            stop(&mut cluster, &defects).await;
            data_dirs.extend(cluster.nodes.iter().map(|node| node.data_dir.clone()).filter(|data| data.exists()));
        }
        Err(why) => facts.undone.push(why),
    }
    rescue.is_over = true;
    let history = recorder.take();
    facts.gaps = longest_gaps(&history);
    facts.latencies = latencies(&history, &facts.journal);
    facts.unacknowledged = unacknowledged(&history);
    facts.defects = defects.take();
    let journal = facts.journal.clone();
    let leaders = std::mem::take(&mut facts.leaders);
    let mut report = check(&history);
    match options.simulated {
        // One of many short runs need not be conclusive. An unfinished final read is reported by the drain.
        Some(_) => report.inconclusive.clear(),
        None => facts.undone.extend(idle(&report, &options.clients)),
    }
    let mut verdict = Verdict::new(report, facts);
    if verdict.outcome == Outcome::Passed {
        results.remove_data(data_dirs.into_iter());
    }
    // A full disk must not lose the verdict of a run that took hours.
    if let Err(error) = history::write(&results.history(), &history).and_then(|()| results.write_nemesis(&journal)) {
        verdict.doubt(format!("the history cannot be written: {error}"));
    }
    let material = Material { verdict: &verdict, history: &history, journal: &journal, leaders: &leaders };
    if let Err(error) = results.write_report(&material).and_then(|()| results.write_verdict(&verdict)) {
        verdict.doubt(format!("the report cannot be written: {error}"));
    }
    Ok(verdict)
}

/// Writes the history so far if the run is interrupted.
struct Rescue {
    recorder: Arc<Recorder>,
    path: PathBuf,
    is_over: bool,
}

impl Drop for Rescue {
    fn drop(&mut self) {
        if self.is_over {
            return;
        }
        let history = self.recorder.take();
        match history::write(&self.path, &history) {
            Ok(()) => eprintln!("quorate-chaos: the history so far is in {}", self.path.display()),
            Err(error) => eprintln!("quorate-chaos: cannot write {}: {error}", self.path.display()),
        }
    }
}

/// Runs all phases that add to the history, up to the logs of the replicas.
async fn phases(
    options: &RunOptions,
    cluster: &mut ChaosCluster,
    recorder: &Arc<Recorder>,
    defects: &Arc<Defects>,
    facts: &mut Facts,
) -> Result<(), String> {
    if let Some(simulated) = &options.simulated {
        cluster.set_latency(CLIENTS, simulated.latency, options.seed);
        ROUND_TRIP.get_or_init(|| simulated.round_trip);
        cluster.set_latency(CLIENTS + 1, simulated.round_trip / 2, options.seed);
    }
    if options.secure {
        cluster.require_login().await?;
        // Nodes without data would need invitations.
        let brings_nodes = options.procedures().iter().any(|procedure| procedure.brings_nodes());
        if !brings_nodes && !options.nemeses.iter().any(|kind| kind.brings_nodes()) {
            cluster.seal().await?;
        }
    }
    let mut control_plane = ControlPlane { options, defects, followed: &mut facts.procedures };
    control_plane.before_topics(cluster).await?;
    let servers = cluster.servers();
    let client = connect(&servers, TIMEOUT).await?;
    create_topics(options, cluster, &client).await?;
    set_short_segments(options, &client, true).await?;
    let mut compacted = Compacted::start(options, cluster, recorder, defects).await?;
    let mut workload = Workload::start(options, cluster, recorder, defects).await?;
    let mut transactions = Transactions::start(options, cluster, recorder, defects).await?;
    let mut streams = Streams::start(options, cluster, recorder, defects).await?;
    let mut mirror = Mirroring::start(options, cluster, defects).await?;
    let mut backup = Backup::start(options, cluster, &facts.results, defects).await?;
    writable(recorder, None, defects.heal_timeout()).await?;

    let observer = Observer::start(&servers, options.topics(), recorder, defects).await?;
    let mut plan = plan(options.seed, &options.nemeses, options.faults_for, options.pace);
    if let Some(faults) = options.simulated.as_ref().and_then(|simulated| simulated.faults.as_ref()) {
        plan.retain(|step| faults.contains(&step.fault));
    }
    let injector = Injector::new(cluster, &observer, recorder, defects).await?;
    let injector = injector.aiming_at(transactions.as_ref().map(Transactions::commits).unwrap_or_default());
    let Injected { journal, damaged, mut failed, undone } = injector.run(&plan, options.simulated.is_none()).await;
    if let Some(mirror) = &mirror {
        mirror.heal(cluster);
    }
    if let Some(backup) = &mut backup {
        backup.pause().await;
    }
    facts.undone.extend(undone);
    facts.journal = journal;
    facts.leaders = observer.changes();
    let led: BTreeSet<_> = facts.leaders.iter().map(|led| led.partition).collect();
    facts.leader_changes = facts.leaders.len() - led.len();
    drop(observer);

    facts.recovery = recovered(&client, &options.topics(), &workload, recorder, defects).await;
    if let Some(mirror) = &mut mirror {
        mirror.settle().await;
    }
    // Lasting faults and procedures delay syncs. Sealing segments would then overload the disks.
    set_short_segments(options, &client, false).await?;
    let producers: Vec<u32> = workload.kafka_producers().collect();
    failed.extend(control_plane.lasting_faults(cluster, recorder, &producers, &damaged).await?);
    if let Some(transactions) = &mut transactions {
        transactions.stop().await;
    }
    control_plane.after_faults(cluster, recorder, &damaged).await?;
    if let Some(compacted) = &mut compacted {
        compacted.stop_writing().await;
    }
    if let Some(streams) = &mut streams {
        streams.stop().await;
    }
    workload.stop_sending().await;
    facts.topics_deleted = workload.topics_deleted().unwrap_or_default();
    facts.group_at_end_after = read_to_the_end(&client, &workload, recorder, defects).await;
    workload.stop_reading().await;
    if let Some(compacted) = &mut compacted {
        compacted.erase(cluster).await;
    }
    if let Some(transactions) = &mut transactions {
        transactions.settle().await;
    }
    control_plane.after_clients(cluster).await?;
    let mut topics = Vec::new();
    for topic in options.topics() {
        let name = topic_name(topic)?;
        match cluster.wait_until_replicas_agree(&client, &name, defects.heal_timeout()).await {
            Ok((info, _)) => topics.push((topic, info)),
            Err(why) => {
                defects.add(format!("the healed cluster did not converge: {why}"));
                // Compare their logs all the same.
                topics.extend(client.topic(&name).await.ok().map(|info| (topic, info)));
            }
        }
    }
    let mut drained = drain(&servers, recorder, defects).await;
    if let Some((compacted, (_, info))) = compacted.zip(topics.iter().find(|(topic, _)| *topic == COMPACTED)) {
        drained = compacted.finish(info).await.and(drained);
    }
    if let Some((transactions, (_, info))) = transactions.zip(topics.iter().find(|(topic, _)| *topic == LEDGER)) {
        drained = transactions.finish(info).await.and(drained);
    }
    if let Some(streams) = streams {
        streams.finish().await;
    }
    if let Some(mirror) = mirror {
        facts.mirror = Some(mirror.finish(cluster).await);
    }
    if let Some(backup) = backup {
        facts.archive = Some(backup.finish(cluster, recorder).await);
    }
    stop(cluster, defects).await;
    find_refused(cluster, &damaged, &failed, defects);
    if !options.may_cause_errors() {
        cluster.logged_errors().for_each(|error| defects.add(error));
    }
    let read = |(topic, info): &(u32, TopicInfo)| replica_logs::read(cluster, *topic, info, &damaged, recorder);
    facts.damaged_at_the_end = topics.iter().map(read).sum();
    if options.simulated.is_none()
        && options.nemeses.contains(&NemesisKind::Snapshot)
        && !has_taken_a_snapshot(cluster, &topics)
    {
        facts.undone.push("no replica installed a snapshot from another replica".to_owned());
    }
    drained
}

async fn create_topics(options: &RunOptions, cluster: &ChaosCluster, client: &Client) -> Result<(), String> {
    let simulated = options.simulated.as_ref();
    if let Some(simulated) = simulated {
        PARTITIONS_PER_TOPIC.set(simulated.partitions).map_err(|_| "a process can simulate only one run")?;
    }
    for (topic, (_, partitions)) in (0..).zip(TOPICS) {
        let name = topic_name(topic)?;
        cluster.create_topic(client, &name, simulated.map_or(partitions, |simulated| simulated.partitions)).await?;
    }
    Ok(())
}

/// Applies the segment time of a simulated run, if it has one, or restores the default.
async fn set_short_segments(options: &RunOptions, client: &Client, is_on: bool) -> Result<(), String> {
    let Some(age) = options.simulated.as_ref().and_then(|simulated| simulated.segment_time) else { return Ok(()) };
    let changes = TopicOptionChanges::new();
    let changes = if is_on { changes.set(SEGMENT_MS, age.as_millis()) } else { changes.reset(SEGMENT_MS) };
    let alteration = TopicAlteration::default().options(&changes);
    for topic in 0..TOPICS.len() as u32 {
        client.alter_topic(&topic_name(topic)?, &alteration).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Counts the unacknowledged sends of producers that never crash.
fn unacknowledged(history: &[Operation]) -> u64 {
    let sends = history.iter().filter(|operation| matches!(operation.call, Call::Send { .. }));
    let sends = sends.filter(|operation| is_lasting_producer(operation.process));
    sends.filter(|operation| operation.call.acknowledged().is_none()).count() as u64
}

/// Lists the operations that clients of these kinds should have performed but did not. The run proves nothing about
/// those.
fn idle(report: &Report, clients: &[ClientKind]) -> Vec<String> {
    let counts = report.counts;
    let mut all = Vec::new();
    if clients.contains(&ClientKind::Quorate) {
        all.push((counts.conditional, "no conditional write was acknowledged".to_owned()));
        all.push((counts.end_offsets, "no end offset was read".to_owned()));
    }
    if counts.compacted.writes > 0 {
        all.push((counts.compacted.scans_with_gaps, "no record was compacted".to_owned()));
    }
    for kind in clients {
        let done = report.clients.get(kind).copied().unwrap_or_default();
        all.push((done.acknowledged, format!("no write by {kind} clients was acknowledged")));
        all.push((done.records_polled, format!("no records were polled by {kind} clients")));
        all.push((done.assignments, format!("no partition was assigned to a member of the group of {kind} clients")));
        all.push((done.commits, format!("the group of {kind} clients committed no offsets")));
    }
    all.into_iter().filter(|(count, _)| *count == 0).map(|(_, why)| why).collect()
}

/// Stops the running nodes, and searches all logs for panics.
async fn stop(cluster: &mut ChaosCluster, defects: &Defects) {
    for (number, node) in (1..).zip(&mut cluster.nodes) {
        if let Some(status) = node.unexpected_exit() {
            let log = node.log_tail();
            let last_line = log.lines().last().unwrap_or_default();
            defects.add(format!("node {number} exited unexpectedly with {status}: {last_line}"));
            node.kill_9();
        } else if node.is_running()
            && let Err(why) = node.try_stop().await
        {
            defects.add(format!("node {number} did not stop cleanly: {why}"));
        }
        // Also search the logs of nodes that have left.
        if let Some(line) = node.log().lines().find(|line| line.contains(PANIC)) {
            defects.add(format!("node {number}: {line}"));
        }
    }
}

/// Reports replicas that a node failed to start although its disk is intact. Power cuts lose only data that was not
/// synced, so they are no excuse.
fn find_refused(
    cluster: &ChaosCluster,
    damaged: &BTreeSet<(u64, ReplicaId)>,
    failed: &BTreeSet<u64>,
    defects: &Defects,
) {
    for (number, node) in (1..).zip(&cluster.nodes).filter(|(number, _)| !failed.contains(number)) {
        let log = node.log();
        // Replicas that were damaged on purpose may be refused.
        let is_expected = |line: &str| {
            let altered = damaged.iter().filter(|(node, _)| *node == number);
            altered.map(|(_, replica)| format!("replica={}", replica.0)).any(|replica| names(line, &replica))
        };
        if let Some(line) = log.lines().find(|line| line.contains(REFUSED) && !is_expected(line)) {
            defects.add(format!("node {number}, whose disk is intact: {line}"));
        }
    }
}

/// Returns true if a snapshot brought any replica of these topics up to date.
fn has_taken_a_snapshot(cluster: &ChaosCluster, topics: &[(u32, TopicInfo)]) -> bool {
    let partitions = topics.iter().flat_map(|(_, info)| &info.partitions);
    let ids: BTreeSet<String> =
        partitions.flat_map(|of| &of.replicas).map(|replica| format!("replica={}", replica.id.0)).collect();
    let is_one = |line: &str| line.contains(SNAPSHOT_TAKEN) && ids.iter().any(|id| names(line, id));
    cluster.nodes.iter().any(|node| node.log().lines().any(is_one))
}

/// Returns true if the line contains this word.
fn names(line: &str, word: &str) -> bool {
    line.split([' ', ',', '{', '}']).any(|part| part == word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Done;

    #[test]
    fn clients_that_did_nothing_leave_a_run_inconclusive() {
        let mut report = Report::default();
        let done = Done { acknowledged: 1, records_polled: 1, assignments: 1, commits: 1, anomalies: 0 };
        report.clients.insert(ClientKind::Kafka, done);
        assert_eq!(idle(&report, &[ClientKind::Kafka]), Vec::<String>::new());
        assert!(idle(&report, &ClientKind::ALL).iter().any(|why| why.contains("quorate clients")));
        report.clients.insert(ClientKind::Kafka, Done { commits: 0, ..done });
        assert_eq!(idle(&report, &[ClientKind::Kafka]), ["the group of kafka clients committed no offsets"]);
        assert_eq!(idle(&Report::default(), &[ClientKind::Kafka]).len(), 4);
    }
}
