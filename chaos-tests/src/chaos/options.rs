//! The options of a run.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::ValueEnum;
use serde::Deserialize;

use super::{
    cluster::Network,
    control_plane::{LastingFault, Procedure},
    nemesis::{NemesisKind, Pace, Role},
};
use crate::{harness::NodeKind, history::ClientKind};

/// The topics of a run, each with its number of partitions, which a simulated run may lower. All have three replicas.
pub const TOPICS: [(&str, u32); 3] = [("orders", 4), ("shop/audit", 4), ("shop/payments", 4)];
/// The only one of these topics whose records are deleted.
pub(super) const TRIMMED: u32 = 2;
/// The number and the name of the compacted topic, which has its own clients and checks.
pub(super) const COMPACTED: u32 = TOPICS.len() as u32;
const COMPACTED_NAME: &str = "shop/prices";
/// The number, the name and the number of partitions of the ledger: the topic that transactions read and write.
pub(super) const LEDGER: u32 = COMPACTED + 1;
const LEDGER_NAME: &str = "shop/ledger";
pub(super) const LEDGER_PARTITIONS: u32 = 3;
/// The number and the name of the topic with a key index.
pub(super) const EVENTS: u32 = LEDGER + 1;
const EVENTS_NAME: &str = "shop/events";

/// Returns the names of all topics that a run may have, in the order of their numbers.
pub(super) fn topic_names() -> impl Iterator<Item = &'static str> {
    TOPICS.into_iter().map(|(name, _)| name).chain([COMPACTED_NAME, LEDGER_NAME, EVENTS_NAME])
}

/// Small, so that logs have sealed segments.
pub(super) const SEGMENT_BYTES: u64 = 1 << 20;

/// The default number of nodes.
pub const NODES: u16 = 3;
/// The maximum number of nodes that a run may start with.
pub const NODES_MAX: u16 = 7;

/// The options of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunOptions {
    /// The seed, which decides which faults come when.
    pub seed: u64,
    /// The kinds of faults to inject, each at least once.
    pub nemeses: Vec<NemesisKind>,
    /// The faults that follow those, one at a time, and do not heal.
    pub lasting: Vec<LastingFault>,
    /// The duration of the fault phase.
    pub faults_for: Duration,
    /// The frequency and the targets of faults.
    pub pace: Pace,
    /// The number of nodes.
    pub size: u16,
    /// The network between the nodes, and between nodes and clients.
    pub network: Network,
    /// The kinds of clients.
    pub clients: Vec<ClientKind>,
    /// True if clients have to log in.
    pub secure: bool,
    /// True if the run has a compacted topic.
    pub has_compaction: bool,
    /// The kinds of clients that run transactions; empty if the run has none.
    pub transactions: Vec<ClientKind>,
    /// True if the run has a topic with a key index.
    pub has_key_streams: bool,
    /// True if the run has an archive, from which the cluster is restored at the end.
    pub has_archive: bool,
    /// The kind of process that runs the nodes.
    pub nodes: NodeKind,
    /// The directory in which a directory for the results is created.
    pub results: PathBuf,
    /// The further options of a run in virtual time.
    pub simulated: Option<Simulated>,
}

/// The options that only simulated runs have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Simulated {
    /// The settings of all nodes: names of environment variables and values.
    pub settings: Vec<(String, String)>,
    /// The number of partitions of each topic.
    pub partitions: u32,
    /// The age at which segments are sealed while faults are injected, unless they are full earlier.
    pub segment_time: Option<Duration>,
    /// The one-way latency of the slowest links without a fault.
    pub latency: Duration,
    /// The longest round trip between two nodes without a fault, if that is more.
    pub round_trip: Duration,
    /// True if one more producer writes enough to fill segments.
    pub has_bulk_writes: bool,
    /// True if the run has a mirror of an in-memory Kafka.
    pub has_mirror: bool,
    /// The numbers of the planned faults that are injected, if not all.
    pub faults: Option<BTreeSet<u64>>,
    /// The procedures of the operator.
    pub procedures: Vec<Procedure>,
    /// The command that replays the run.
    pub command: String,
}

/// Presets for how long faults are injected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Profile {
    /// Two minutes.
    Quick,
    /// Half an hour.
    Full,
    /// Eight runs of half an hour, each with another seed. A single long run would not work, since its history must fit
    /// into memory.
    Soak,
}

impl Profile {
    /// The duration of the fault phase.
    #[must_use]
    pub fn faults_for(self) -> Duration {
        Duration::from_secs(match self {
            Self::Quick => 120,
            Self::Full | Self::Soak => 1_800,
        })
    }

    /// The number of runs, with consecutive seeds.
    #[must_use]
    pub fn runs(self) -> u64 {
        match self {
            Self::Quick | Self::Full => 1,
            Self::Soak => 8,
        }
    }
}

/// The options as `verdict.json` records them.
#[derive(Debug, Deserialize)]
struct Asked {
    seed: u64,
    seconds: u64,
    every_ms: u64,
    role: Option<String>,
    overlap: bool,
    nodes: u16,
    netns: bool,
    shipped: bool,
    #[serde(default = "only_quorate")]
    clients: Vec<ClientKind>,
    #[serde(default)]
    secure: bool,
    #[serde(default)]
    compaction: bool,
    #[serde(default)]
    transactions: Vec<ClientKind>,
    #[serde(default)]
    key_streams: bool,
    #[serde(default)]
    archive: Option<serde_json::Value>,
    faults: Vec<(String, u64)>,
    #[serde(default)]
    lasting: Vec<LastingFault>,
    #[serde(default)]
    command: String,
}

/// The clients of runs whose results do not name them.
fn only_quorate() -> Vec<ClientKind> {
    vec![ClientKind::Quorate]
}

impl RunOptions {
    /// The options of an earlier run, from the directory of its results. New results go below `results`.
    ///
    /// # Errors
    /// If there is no verdict, or another build wrote it.
    pub fn of_run(directory: &Path, results: PathBuf) -> Result<Self, String> {
        let path = directory.join("verdict.json");
        let read = fs::read(&path).map_err(|error| error.to_string());
        let asked: Result<Asked, String> =
            read.and_then(|text| serde_json::from_slice(&text).map_err(|error| error.to_string()));
        let Asked {
            seed,
            seconds,
            every_ms,
            role,
            overlap,
            nodes: size,
            netns,
            shipped,
            clients,
            secure,
            compaction: has_compaction,
            transactions,
            key_streams: has_key_streams,
            archive,
            faults,
            lasting,
            command,
        } = asked.map_err(|why| format!("{}: {why}", path.display()))?;
        if command.starts_with("make simulate") {
            return Err(format!("{} is a simulated run; replay it with: {command}", directory.display()));
        }
        let known = |(name, _): &(String, u64)| {
            NemesisKind::from_name(name).ok_or_else(|| format!("{}: unknown fault {name}", path.display()))
        };
        let nemeses = faults.iter().map(known).collect::<Result<_, _>>()?;
        let known_role =
            |name: String| Role::from_name(&name).ok_or_else(|| format!("{}: unknown role {name}", path.display()));
        let role = role.map(known_role).transpose()?;
        let pace = Pace { every: Duration::from_millis(every_ms), role, overlap };
        if !(NODES..=NODES_MAX).contains(&size) {
            return Err(format!(
                "{}: the number of nodes must be between {NODES} and {NODES_MAX}, not {size}",
                path.display()
            ));
        }
        let network = if netns { Network::Namespaces } else { Network::Proxies };
        let nodes = if shipped { NodeKind::Shipped } else { NodeKind::PowerLoss };
        Ok(Self {
            seed,
            nemeses,
            lasting,
            faults_for: Duration::from_secs(seconds),
            pace,
            size,
            network,
            clients,
            secure,
            has_compaction,
            transactions,
            has_archive: archive.is_some(),
            has_key_streams,
            nodes,
            results,
            simulated: None,
        })
    }

    /// Returns the numbers of the topics, including the optional ones.
    pub(super) fn topics(&self) -> Vec<u32> {
        let optional = [
            self.has_compaction.then_some(COMPACTED),
            (!self.transactions.is_empty()).then_some(LEDGER),
            self.has_key_streams.then_some(EVENTS),
        ];
        (0..COMPACTED).chain(optional.into_iter().flatten()).collect()
    }

    /// Returns the procedures of the operator. Only simulated runs have any.
    pub(super) fn procedures(&self) -> &[Procedure] {
        self.simulated.as_ref().map_or(&[], |simulated| &simulated.procedures)
    }

    /// Returns true if the run breaks something that needs an operator's attention. Crashes, pauses and network faults
    /// do not.
    pub(super) fn may_cause_errors(&self) -> bool {
        use NemesisKind::{Damage, DiskErrors, FailSync, FullDisk};
        self.nemeses.iter().any(|kind| matches!(kind, FullDisk | FailSync | DiskErrors | Damage))
            || !self.lasting.is_empty()
    }

    /// The command that repeats the run.
    #[must_use]
    pub fn command(&self) -> String {
        if let Some(simulated) = &self.simulated {
            return simulated.command.clone();
        }
        let nemeses = self.nemeses.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",");
        let nodes = match self.nodes {
            NodeKind::Shipped => " --shipped",
            NodeKind::PowerLoss | NodeKind::Simulated => "",
        };
        let size = match self.size {
            NODES => String::new(),
            size => format!(" --nodes {size}"),
        };
        let netns = if self.network == Network::Namespaces { " --netns" } else { "" };
        let every = match self.pace.every {
            every if every == Pace::default().every => String::new(),
            every => format!(" --every {}ms", every.as_millis()),
        };
        let overlap = if self.pace.overlap { "" } else { " --no-overlap" };
        let role = self.pace.role.map(|role| format!(" --role {}", role.name())).unwrap_or_default();
        let clients = match &self.clients[..] {
            clients if ClientKind::ALL.iter().all(|kind| clients.contains(kind)) => String::new(),
            clients => format!(" --clients {}", clients.iter().map(|kind| kind.name()).collect::<Vec<_>>().join(",")),
        };
        let secure = if self.secure { " --secure" } else { "" };
        let compaction = if self.has_compaction { "" } else { " --no-compaction" };
        let transactions = if self.transactions.is_empty() { "" } else { " --transactions" };
        let key_streams = if self.has_key_streams { " --key-streams" } else { "" };
        let archive = if self.has_archive { " --archive" } else { "" };
        let lasting: String = self.lasting.iter().map(|fault| format!(" --lasting {}", fault.name())).collect();
        // The rate that the clients reach depends on the build.
        let build = match quorate_cluster_config::UNOPTIMIZED_NOTICE {
            Some(_) => "",
            None => " --profile simulation -F planted-bugs",
        };
        let features = if cfg!(feature = "librdkafka") { " -F librdkafka" } else { "" };
        format!(
            "cargo run{build} -p quorate-chaos-tests{features} -- run --seed {} --nemesis {nemeses} --seconds \
             {}{every}{role}{overlap}{size}{netns}{nodes}{clients}{secure}{compaction}{transactions}{key_streams}{archive}{lasting}",
            self.seed,
            self.faults_for.as_secs()
        )
    }
}
