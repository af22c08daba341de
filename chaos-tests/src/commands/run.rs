//! `quorate-chaos run`.

use std::{ffi::OsString, io, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, builder::PossibleValuesParser, builder::TypedValueParser};
use quorate_chaos_tests::{
    chaos::{
        self, LastingFault, NODES, NODES_MAX, Network, Outcome, Profile, RunOptions, Verdict,
        nemesis::{NemesisKind, Pace, Role},
    },
    harness::NodeKind,
    history::{ClientKind, WITHOUT_LIBRDKAFKA},
    netns,
};
use serde_json::json;

use super::{block_on, exit_code, fail};
use crate::Format;

/// The bounds of the average time between faults.
const EVERY_MIN: Duration = Duration::from_millis(200);
const EVERY_MAX: Duration = Duration::from_secs(3_600);

#[derive(Debug, Args)]
#[command(after_help = "A run fails (exit code 1) on any anomaly, crash, panic or hang. It is inconclusive (3) with \
     fewer than 1,000 acknowledged writes, an unfinished final read, or a nemesis that was \
     requested but never injected.

Example:
  quorate-chaos run --profile quick --seeds 1,2,3 --nemesis kill,isolate,one-way --results results")]
pub(crate) struct Arguments {
    /// The preset for the duration of the fault phase
    #[arg(long, value_enum, default_value_t = Profile::Quick)]
    profile: Profile,
    /// The duration of the fault phase in each run of the profile, in seconds; the time to inject slow faults is added
    #[arg(long, value_name = "S", conflicts_with = "minutes", value_parser = clap::value_parser!(u64).range(1..=86_400))]
    seconds: Option<u64>,
    /// The duration of the fault phase in each run of the profile, in minutes
    #[arg(long, value_name = "M", value_parser = clap::value_parser!(u64).range(1..=1_440))]
    minutes: Option<u64>,
    /// The seed that determines the fault schedule
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// The seeds of several consecutive runs
    #[arg(long, value_name = "A,B,…", value_delimiter = ',', conflicts_with = "seed")]
    seeds: Vec<u64>,
    /// The faults to inject, each at least once [default: all; see `quorate-chaos list`]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', value_parser = nemesis_parser())]
    nemesis: Vec<NemesisKind>,
    /// Afterward, inject these faults one at a time, and heal each only once the cluster has coped with it [without a
    /// value: all]
    #[arg(long, value_name = "FAULT,…", value_delimiter = ',', num_args = 0.., conflicts_with = "shipped")]
    lasting: Option<Vec<LastingFault>>,
    /// The average time between the starts of two faults, including the healing and the quiet period after each
    #[arg(long, value_name = "TIME", default_value = "3500ms", value_parser = pace_parser)]
    every: Duration,
    /// The only role to target, for faults that can target it [default: any]
    #[arg(long, value_name = "ROLE", value_parser = role_parser())]
    role: Option<Role>,
    /// Do not let faults overlap
    #[arg(long)]
    no_overlap: bool,
    /// The number of nodes at the start; every partition has three replicas
    #[arg(long, value_name = "N", default_value_t = NODES, value_parser = clap::value_parser!(u16).range(3..=i64::from(NODES_MAX)))]
    nodes: u16,
    /// Give each node its own network namespace, and drop packets between them; needs `unshare` and `ip`, but not root
    #[arg(long)]
    netns: bool,
    /// The kinds of clients, each of which must be active in the run [default: all; see `quorate-chaos list`]
    #[arg(long, value_name = "KIND,…", value_delimiter = ',', value_parser = clients_parser())]
    clients: Vec<ClientKind>,
    /// Require clients to log in, with TLS for Quorate clients. Nodes also use mutual TLS, unless a fault adds new
    /// nodes. With --netns, Kafka clients cannot log in, because they are built without TLS
    #[arg(long)]
    secure: bool,
    /// Run without the compacted topic and its clients
    #[arg(long)]
    no_compaction: bool,
    /// Add clients that run transactions, and the fault mid-commit
    #[arg(long)]
    transactions: bool,
    /// Add a topic with a key index, conditional writers and readers of keys
    #[arg(long)]
    key_streams: bool,
    /// Add an archive with faults of its store, a tiered topic, and restores of the cluster
    #[arg(long, conflicts_with_all = ["secure", "shipped"])]
    archive: bool,
    /// Run the shipped binaries: kills do not simulate power cuts, and disks and clocks do not fail
    #[arg(long)]
    shipped: bool,
    /// The parent directory for the results of each run, about 30 MB per minute. During a run, and after one that does
    /// not pass, it also contains the data of the nodes, about 250 MB per minute [default: quorate-chaos in the
    /// system's temporary directory]
    #[arg(long, value_name = "DIR")]
    results: Option<PathBuf>,
}

pub(super) fn nemesis_parser() -> impl TypedValueParser<Value = NemesisKind> {
    PossibleValuesParser::new(NemesisKind::ALL.map(NemesisKind::name))
        .try_map(|name| NemesisKind::from_name(&name).ok_or("unknown nemesis"))
}

pub(super) fn clients_parser() -> impl TypedValueParser<Value = ClientKind> {
    PossibleValuesParser::new(ClientKind::ALL.map(ClientKind::name))
        .try_map(|name| ClientKind::from_name(&name).ok_or("unknown kind of client"))
}

fn role_parser() -> impl TypedValueParser<Value = Role> {
    PossibleValuesParser::new(Role::ALL.map(Role::name)).try_map(|name| Role::from_name(&name).ok_or("unknown role"))
}

fn pace_parser(text: &str) -> Result<Duration, String> {
    let every = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if (EVERY_MIN..=EVERY_MAX).contains(&every) {
        return Ok(every);
    }
    Err(format!("must be between {EVERY_MIN:?} and {EVERY_MAX:?}"))
}

impl Arguments {
    /// Without TLS, nodes accept logins from their own machine only.
    fn is_without_kafka(&self) -> bool {
        self.secure && self.netns
    }

    fn runs(&self) -> Vec<RunOptions> {
        let said = self.seconds.or(self.minutes.map(|minutes| 60 * minutes)).map(Duration::from_secs);
        let faults_for = said.unwrap_or(self.profile.faults_for());
        let runs = self.profile.runs();
        let size = self.nodes;
        let network = if self.netns { Network::Namespaces } else { Network::Proxies };
        let nodes = if self.shipped { NodeKind::Shipped } else { NodeKind::PowerLoss };
        let mut nemeses = if self.nemesis.is_empty() { NemesisKind::ALL.to_vec() } else { self.nemesis.clone() };
        if self.nemesis.is_empty() {
            let fits = |kind: &NemesisKind| kind.nodes_min() <= self.nodes && !(self.netns && kind.needs_proxies());
            nemeses.retain(|kind| fits(kind) && !(self.shipped && kind.needs_seams()));
            nemeses.retain(|kind| self.transactions || *kind != NemesisKind::MidCommit);
        }
        nemeses.sort_unstable();
        nemeses.dedup();
        let mut clients = if self.clients.is_empty() { ClientKind::ALL.to_vec() } else { self.clients.clone() };
        if self.clients.is_empty() && (self.is_without_kafka() || !ClientKind::Kafka.is_built()) {
            clients.retain(|kind| *kind != ClientKind::Kafka);
        }
        clients.sort_unstable();
        clients.dedup();
        let following = (0..runs).map(|run| self.seed.wrapping_add(run)).collect();
        let seeds = if self.seeds.is_empty() { following } else { self.seeds.clone() };
        let results = self.results.clone().unwrap_or_else(default_results);
        let pace = Pace { every: self.every, role: self.role, overlap: !self.no_overlap };
        let has_transactions = self.transactions || nemeses.contains(&NemesisKind::MidCommit);
        let mut lasting = LastingFault::available(false, size);
        lasting.retain(|fault| self.lasting.as_ref().is_some_and(|asked| asked.is_empty() || asked.contains(fault)));
        // The router has no firewall. A run that names this fault reports that.
        lasting.retain(|fault| *fault != LastingFault::Firewall || !self.netns || self.lasting != Some(Vec::new()));
        let run = |seed| RunOptions {
            seed,
            nemeses: nemeses.clone(),
            lasting: lasting.clone(),
            faults_for,
            pace,
            size,
            network,
            clients: clients.clone(),
            secure: self.secure,
            has_compaction: !self.no_compaction,
            transactions: if has_transactions { clients.clone() } else { Vec::new() },
            has_key_streams: self.key_streams,
            has_archive: self.archive,
            nodes,
            results: results.clone(),
            simulated: None,
        };
        seeds.into_iter().map(run).collect()
    }
}

/// The default directory for results.
pub(super) fn default_results() -> PathBuf {
    std::env::temp_dir().join("quorate-chaos")
}

pub(crate) fn run(arguments: &Arguments, output: Format) -> ExitCode {
    if let Some(kind) = arguments.nemesis.iter().find(|kind| arguments.shipped && kind.needs_seams()) {
        eprintln!(
            "quorate-chaos: {kind} injects disk, power or clock faults, which the shipped binaries do not support; \
             omit --shipped"
        );
        return ExitCode::from(2);
    }
    if let Some(kind) = arguments.nemesis.iter().find(|kind| kind.nodes_min() > arguments.nodes) {
        let needs = kind.nodes_min();
        let nodes = arguments.nodes;
        eprintln!("quorate-chaos: {kind} needs {needs} nodes, but the run has {nodes}; add --nodes {needs}");
        return ExitCode::from(2);
    }
    if let Some(kind) = arguments.nemesis.iter().find(|kind| arguments.netns && kind.needs_proxies()) {
        eprintln!(
            "quorate-chaos: {kind} needs proxies, which are not used with --netns; omit either this nemesis or --netns"
        );
        return ExitCode::from(2);
    }
    let available = LastingFault::available(false, arguments.nodes);
    if let Some(fault) = arguments.lasting.iter().flatten().find(|fault| !available.contains(fault)) {
        eprintln!("quorate-chaos: {} needs more nodes or a simulated run; see --help", fault.name());
        return ExitCode::from(2);
    }
    if arguments.is_without_kafka() && arguments.clients.contains(&ClientKind::Kafka) {
        eprintln!(
            "quorate-chaos: with --netns, the Kafka clients in this binary cannot log in; omit --secure or the Kafka \
             clients"
        );
        return ExitCode::from(2);
    }
    if !arguments.clients.iter().all(|kind| kind.is_built()) {
        eprintln!("quorate-chaos: {WITHOUT_LIBRDKAFKA}");
        return ExitCode::from(2);
    }
    if arguments.clients.is_empty() && !ClientKind::Kafka.is_built() {
        eprintln!("quorate-chaos: running with SDK clients only: {WITHOUT_LIBRDKAFKA}");
    }
    run_all(arguments.runs(), output)
}

/// Runs this program again with the same arguments, in its own namespaces.
fn in_namespaces() -> ExitCode {
    if let Err(why) = netns::possible() {
        eprintln!(
            "quorate-chaos: --netns is skipped, because network namespaces cannot be created on this machine: {why}"
        );
        return exit_code(Outcome::Inconclusive);
    }
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    let entered = std::env::current_exe().map_err(|error| error.to_string());
    match entered.and_then(|program| netns::enter(program.as_os_str(), &arguments)) {
        Ok(code) => ExitCode::from(code),
        Err(why) => fail(&io::Error::other(why)),
    }
}

/// Runs all runs one after the other and prints their verdicts.
pub(super) fn run_all(runs: Vec<RunOptions>, output: Format) -> ExitCode {
    if runs.iter().any(|run| run.network == Network::Namespaces) && !netns::is_inside() {
        return in_namespaces();
    }
    netns::end_with_parent();
    let ran = block_on(async {
        let mut verdicts = Vec::new();
        for options in runs {
            let verdict = chaos::run(&options).await?;
            if output == Format::Table {
                say!("{verdict}");
            }
            verdicts.push(verdict);
        }
        io::Result::Ok(verdicts)
    });
    match ran {
        Ok(verdicts) => {
            let outcome =
                verdicts.iter().map(|verdict: &Verdict| verdict.outcome).max().unwrap_or(Outcome::Inconclusive);
            if output == Format::Json {
                say!("{}", json!({ "outcome": outcome, "runs": verdicts }));
            }
            exit_code(outcome)
        }
        Err(error) => fail(&error),
    }
}
