//! The archive in a run: faults of its store beside those of the cluster, a tiered topic, and restores at the end.
//!
//! A run restores its newest point, either beside the running cluster (*twin*) or after it has stopped
//! (*lose-cluster*), an earlier whole point, and a partial one. A twin runs on, and is restored again.

mod aimed;
mod checks;
mod clients;
mod losses;
mod store;

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate::{ArchiveRequest, Client, TopicConfig, TopicName, TopicOptionChanges};
use quorate_archive::{Archive, Archives, Store};
use quorate_cluster_config::ArchiveConfig;
use quorate_faulty_vfs::SplitMix64;
use quorate_testing::Credentials;
use serde::Serialize;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

pub use store::{FaultyStore, STORE_FAULTS};

use super::{
    cluster::{ChaosCluster, Network, REPLICAS, Shape, connect, topic_name},
    defects::Defects,
    mirror,
    options::{RunOptions, SEGMENT_BYTES},
};
use crate::{
    harness::eventually,
    history::{Keyed, Recorder},
};
use checks::Contents;
use clients::{Clients, Covered, MIRROR, PLAIN, TIERED, text, topic};
use store::{CORRUPT, FAULT, FAULTS};

const STREAM: u64 = u64::MAX - 26;
const SECOND: Duration = Duration::from_secs(1);
const LONG_KEEP: Duration = Duration::from_secs(3_600);
const WITHIN: Duration = Duration::from_secs(60);
/// The number of requests for one pack that a restore may make. A node may begin before it knows all its replicas.
const PACK_READS_MAX: u32 = 2;

/// The activity of the archive in a run.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct ArchiveCounts {
    /// The faults of the store.
    pub store_faults: u64,
    /// The points that could be restored at the end.
    pub points: u64,
    /// The records that were read from random offsets of the tiered topic.
    pub tiered_reads: u64,
    /// The restored clusters.
    pub restores: u64,
    /// Their records.
    pub records_restored: u64,
}

fn url(options: &RunOptions, results: &Path) -> io::Result<String> {
    // Paths appear in messages, which must be the same wherever a simulated run takes place.
    let path = if options.simulated.is_some() { PathBuf::from("/") } else { std::path::absolute(results)? };
    Ok(path.join("archive").display().to_string())
}

fn pairs(settings: &[(&str, &str)]) -> Vec<(String, String)> {
    settings.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Returns the settings of the nodes.
pub(super) fn settings(options: &RunOptions, results: &Path) -> io::Result<Vec<(String, String)>> {
    if !options.has_archive {
        return Ok(Vec::new());
    }
    let url = url(options, results)?;
    if options.simulated.is_none() {
        std::fs::create_dir_all(&url)?;
    }
    let small = [("QUORATE_ARCHIVE__CHUNK_BYTES", "64KiB"), ("QUORATE_ARCHIVE__CACHE_BYTES", "1MiB")];
    Ok(pairs(&[("QUORATE_ARCHIVE__URL", &url), (STORE_FAULTS, "1"), small[0], small[1]]))
}

/// The archive of a run, with its clients.
pub(super) struct Backup<'a> {
    options: &'a RunOptions,
    defects: &'a Defects,
    results: PathBuf,
    url: String,
    /// Without faults.
    store: Arc<dyn Store>,
    clients: Clients,
    /// The hash of the first point that was requested after all topics were created. An earlier one may lack some.
    first_point: String,
    keep: Duration,
    tasks: JoinSet<()>,
    random: SplitMix64,
    counts: ArchiveCounts,
    faults: Arc<AtomicU64>,
    is_corrupt: Arc<AtomicBool>,
    login: Option<Credentials>,
    keyed_writes: Vec<(u32, Option<u64>, Keyed)>,
}

impl<'a> Backup<'a> {
    /// Enables the archive, and starts its clients and the faults of its store.
    pub(super) async fn start(
        options: &'a RunOptions,
        cluster: &ChaosCluster,
        results: &Path,
        defects: &'a Defects,
    ) -> Result<Option<Self>, String> {
        if !options.has_archive {
            return Ok(None);
        }
        let client = connect(&cluster.servers(), 5 * SECOND).await?;
        let mut random = SplitMix64::stream(options.seed, STREAM);
        let keep = if random.chance(1, 2) { 10 * SECOND } else { LONG_KEEP };
        client.archive(ArchiveRequest::Enable { interval: SECOND, keep }).await.map_err(text)?;
        let tiered = TopicOptionChanges::new().tiered(None, Some(1)).set("segment.ms", 1_500);
        let events = options.has_key_streams.then_some(topic_name(super::options::EVENTS)?);
        for name in events.into_iter().chain(mirror::tiered_topic(options)) {
            let alteration = quorate::TopicAlteration::default().options(&tiered);
            client.alter_topic(&name, &alteration).await.map_err(text)?;
        }
        for name in [PLAIN, TIERED, MIRROR] {
            let config = TopicConfig {
                partitions: 1,
                replication_factor: REPLICAS as u32,
                segment_bytes: SEGMENT_BYTES,
                ..TopicConfig::default()
            };
            let options = if name == TIERED { tiered.clone() } else { TopicOptionChanges::new() };
            client.create_topic_with_options(&topic(name)?, config, options).await.map_err(text)?;
        }
        let url = url(options, results).map_err(text)?;
        let clients = Clients { client, seen: Arc::default() };
        let first_point = clients.point(WITHIN).await?;
        let store = store::intact(&url, options.simulated.is_some());
        let mut tasks = clients.start(SECOND / 5, options.seed);
        let (faults, is_corrupt): (Arc<AtomicU64>, Arc<AtomicBool>) = Default::default();
        let faulty = store.clone();
        let count = faults.clone();
        let corrupt = is_corrupt.clone();
        let mut plan = SplitMix64::new(random.below(u64::MAX));
        tasks.spawn(async move {
            loop {
                sleep(Duration::from_millis(plan.below(4_000))).await;
                let fault = FAULTS[plan.below(FAULTS.len() as u64) as usize];
                corrupt.fetch_or(fault == CORRUPT, Relaxed);
                count.fetch_add(faulty.put(FAULT.to_owned(), fault.into()).await.is_ok().into(), Relaxed);
                sleep(Duration::from_millis(500 + plan.below(3_000))).await;
                drop(faulty.delete(FAULT.to_owned()).await);
            }
        });
        let results = results.to_owned();
        let counts = ArchiveCounts::default();
        Ok(Some(Self {
            options,
            defects,
            results,
            url,
            store,
            clients,
            first_point,
            keep,
            tasks,
            random,
            counts,
            faults,
            is_corrupt,
            login: cluster.kafka_servers().login,
            keyed_writes: Vec::new(),
        }))
    }

    /// Stops the clients, and the faults of the store.
    pub(super) async fn pause(&mut self) {
        self.tasks.shutdown().await;
        if let Err(error) = self.store.delete(FAULT.to_owned()).await {
            self.defects.add(format!("the fault of the store cannot be ended: {error}"));
        }
    }

    /// Restores the cluster, which has no other clients any more, and compares the results with it.
    pub(super) async fn finish(mut self, cluster: &mut ChaosCluster, recorder: &Recorder) -> ArchiveCounts {
        self.keyed_writes = recorder.keyed_writes();
        if let Err(why) = self.drill(cluster).await {
            self.defects.add(format!("archive: {why}"));
        }
        let tiered_reads = self.clients.seen().reads.len() as u64;
        ArchiveCounts { store_faults: self.faults.load(Relaxed), tiered_reads, ..self.counts }
    }

    async fn drill(&mut self, cluster: &mut ChaosCluster) -> Result<(), String> {
        let client = connect(&cluster.servers(), WITHIN).await?;
        let is_corrupt = self.is_corrupt.load(Relaxed);
        self.clients.client = client.clone();
        let archive = self.archive(&self.url).await?;
        let loses = self.random.chance(1, 3);
        if loses {
            self.lose_objects(&archive).await?;
        }
        let is_corrupt = is_corrupt || loses;
        if is_corrupt {
            self.wait_for_repair(&archive).await?;
        }
        let repaired = self.clients.point(WITHIN).await?;
        let aimed = match self.random.below(3) {
            0 => self.point_with_a_slow_node(cluster).await?,
            // With the short keep time, these points would expire before they are restored.
            _ if self.keep != LONG_KEEP => None,
            1 if self.options.has_compaction => self.point_during_a_new_copy(&archive).await?,
            _ => self.point_before_a_power_cut(cluster, &archive).await?,
        };
        // It also aborts the transaction that a stopped client has left open.
        client.transactional("backup").build().await.map_err(text)?;
        self.clients.append_and_commit().await?;
        let requested_at = Instant::now();
        let newest = self.clients.point(WITHIN).await?;
        let names = self.topics()?;
        let original = Contents::of(&client, &names).await?;
        {
            let seen = self.clients.seen();
            let covered = Covered { committed: seen.committed.len(), plain_end: seen.plain_end };
            original.check().and_then(|()| original.check_whole(&seen, covered))?;
            if let Some((offset, _)) =
                seen.reads.iter().find(|(offset, record)| original.committed[0].get(&(0, *offset)) != Some(record))
            {
                return Err(format!("the tiered topic has returned different records for offset {offset}"));
            }
        }
        let is_twin = self.random.chance(1, 2);
        if is_twin {
            let newest = self.unless_expired(&archive, &newest, requested_at).await?;
            self.restore(&archive, &newest, true, &original, Restore::Twin).await?;
        }
        for node in cluster.nodes.iter_mut().filter(|node| node.is_running()) {
            node.try_stop().await?;
        }
        let newest = self.unless_expired(&archive, &newest, requested_at).await?;
        if !is_twin {
            self.restore(&archive, &newest, true, &original, Restore::Interrupted).await?;
        }
        let problems =
            if is_corrupt { Vec::new() } else { archive.verify(Some(&newest), |_| ()).await.map_err(text)?.problems };
        if let Some(problem) = problems.first() {
            return Err(format!("the verification has failed: {problem}"));
        }
        let mut points = Vec::new();
        for name in archive.kept().await.map_err(text)? {
            points.push((archive.hash_of(name).await.map_err(text)?.to_string(), name));
        }
        self.counts.points = points.len() as u64;
        points.drain(..points.iter().position(|(hash, _)| *hash == self.first_point).unwrap_or(0));
        let repaired_in = points.iter().find(|(hash, _)| *hash == repaired).map_or(0, |(_, name)| name.round);
        for is_whole in [true, false] {
            let mut some: Vec<_> = points.iter().filter(|(_, name)| name.is_whole == is_whole).collect();
            let at = some.iter().position(|(hash, _)| Some(hash) == aimed.as_ref());
            let at = at.unwrap_or(self.random.below(some.len().max(1) as u64) as usize);
            some.rotate_left(at);
            for (hash, name) in some {
                // Points from before the repair stay damaged.
                if !is_corrupt || name.round >= repaired_in || losses::check(&archive, *name).await.is_ok() {
                    self.restore(&archive, hash, is_whole, &original, Restore::Earlier).await?;
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns the hash of a point, or that of the newest whole point if it has expired. The cluster runs on while it
    /// is read, but only after the keep time may a later point replace the requested one.
    async fn unless_expired(&self, archive: &Archive, hash: &str, requested_at: Instant) -> Result<String, String> {
        let age = requested_at.elapsed();
        if age < self.keep || archive.point_with(hash).await.map_err(text)?.is_some() {
            return Ok(hash.to_owned());
        }
        let newest = archive.newest(|_| true, |point| point.is_whole).await.map_err(text)?;
        let newest = newest.ok_or("the archive has no whole point")?;
        tracing::info!(hash, ?age, keep = ?self.keep, ?newest, "the requested point has expired");
        Ok(archive.hash_of(newest).await.map_err(text)?.to_string())
    }

    fn topics(&self) -> Result<Vec<TopicName>, String> {
        let own = [PLAIN, TIERED, MIRROR].map(topic);
        let mirrored = mirror::archived_topic(self.options).map(Ok);
        self.options.topics().into_iter().map(topic_name).chain(own).chain(mirrored).collect()
    }

    async fn archive(&self, url: &str) -> Result<Archive, String> {
        let config = ArchiveConfig { restore_from: Some(url.to_owned()), ..ArchiveConfig::default() };
        Archives::new(&config, |_| self.store.clone()).sources().await.map_err(text)?.pop().ok_or_else(String::new)
    }

    async fn restore(
        &mut self,
        archive: &Archive,
        hash: &str,
        is_whole: bool,
        original: &Contents,
        kind: Restore,
    ) -> Result<(), String> {
        let directory = self.results.join(format!("restored-{kind:?}").to_lowercase());
        let mut settings = settings(self.options, &self.results).map_err(text)?;
        settings.extend(pairs(&[
            ("QUORATE_ARCHIVE__RESTORE_FROM", &archive.url()),
            ("QUORATE_ARCHIVE__RESTORE_POINT", hash),
        ]));
        let network = if self.options.simulated.is_some() { Network::Memory } else { Network::PeerProxies };
        let shape = Shape { kind: self.options.nodes, network, segment_bytes: SEGMENT_BYTES, settings };
        store::pack_reads().clear();
        let checked = async {
            let mut cluster = ChaosCluster::start_as(
                if kind == Restore::Interrupted { 3 } else { 1 },
                shape,
                &directory,
                self.login.clone(),
            )
            .await?;
            for node in cluster.nodes.iter_mut().filter(|_| kind == Restore::Interrupted) {
                sleep(Duration::from_millis(self.random.below(300))).await;
                node.kill_9();
                node.start();
            }
            let client = connect(&cluster.servers(), WITHIN).await?;
            wait_for_restores(&client, false).await?;
            // No other node is running then.
            if kind == Restore::Earlier
                && let Some((pack, reads)) = store::pack_reads().iter().find(|(_, reads)| **reads > PACK_READS_MAX)
            {
                return Err(format!("the restore has made {reads} requests for {pack}"));
            }
            let restored = Contents::of(&client, &self.topics()?).await?;
            self.counts.restores += 1;
            self.counts.records_restored += restored.topics.values().map(|records| records.len() as u64).sum::<u64>();
            restored.check_against(original, kind != Restore::Earlier)?;
            restored.check()?;
            restored.check_keys(&client, &self.keyed_writes).await?;
            restored.check_timeline(&client, original).await?;
            if is_whole {
                let seen = self.clients.seen();
                restored.check_whole(&seen, seen.points.get(hash).copied().unwrap_or_default())?;
            }
            let clients = Clients { client: client.clone(), seen: Arc::default() };
            clients.append_and_commit().await?;
            if kind == Restore::Twin {
                let enabled =
                    client.archive(ArchiveRequest::Enable { interval: SECOND, keep: LONG_KEEP }).await.map_err(text)?;
                let own = self.archive(&enabled.location.unwrap_or_default()).await?;
                let hash = clients.point(WITHIN).await?;
                wait_for_restores(&client, true).await?;
                let twin = Contents::of(&client, &self.topics()?).await?;
                Box::pin(self.restore(&own, &hash, true, &twin, Restore::Again)).await?;
            }
            let panic = cluster
                .nodes
                .iter()
                .find_map(|node| node.log().lines().find(|line| line.contains("panicked at")).map(str::to_owned));
            panic.map_or(Ok(()), Err)
        };
        checked.await.map_err(|why: String| format!("{why} (in {}, from point {hash})", directory.display()))?;
        drop(std::fs::remove_dir_all(directory));
        Ok(())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Restore {
    /// The newest point, beside the running cluster and with an archive in the same location.
    Twin,
    /// The newest point, onto three nodes that lose power meanwhile.
    Interrupted,
    Earlier,
    /// The first point of a twin.
    Again,
}

async fn wait_for_restores(client: &Client, with_copies: bool) -> Result<(), String> {
    let is_complete = async || {
        let status = client.archive(ArchiveRequest::Status).await.map_err(text)?;
        match status.restores.is_empty() && !(with_copies && status.inheriting_partitions > 0) {
            true => Ok(()),
            false => Err(format!("{status:?}, {:?}", client.conditions().await)),
        }
    };
    eventually("the restore is complete", WITHIN, is_complete).await.map(drop)
}
