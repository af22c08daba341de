//! Derives the options of a run from its seed.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use quorate_faulty_vfs::SplitMix64;

use crate::{
    chaos::{
        LastingFault, Network, Procedure, RunOptions, Simulated,
        nemesis::{NemesisKind, Pace},
    },
    harness::NodeKind,
    history::ClientKind,
    lifetime::Event,
};

/// Distinct from the streams of the plan and of the clients.
const STREAM: u64 = u64::MAX;
/// The stream that decides whether a run has a compacted topic.
const COMPACTION_STREAM: u64 = u64::MAX - 21;
/// The stream that decides whether a run has transactions, and their clients.
const TRANSACTIONS_STREAM: u64 = u64::MAX - 22;
/// The stream that decides whether a run has a topic with a key index.
const KEY_STREAMS_STREAM: u64 = u64::MAX - 24;

/// The stream that decides whether a run has an archive.
const ARCHIVE_STREAM: u64 = u64::MAX - 25;
/// The stream that decides the distance between the nodes, and the speed of their CPUs.
const DELAYS_STREAM: u64 = u64::MAX - 27;
/// The stream that decides whether a run has a mirror.
const MIRROR_STREAM: u64 = u64::MAX - 28;

/// Each seed has one of these, because most bugs show only when leaders change abruptly.
const FAILOVERS: [NemesisKind; 4] =
    [NemesisKind::Kill, NemesisKind::PowerCut, NemesisKind::Isolate, NemesisKind::VoteLoss];

/// The default duration of the fault phase, in seconds. With its other phases, a run then takes about a minute.
pub const SECONDS: u64 = 30;

/// The choices that the user makes instead of the seed.
#[derive(Clone, Debug, Default)]
pub struct Limits {
    /// The duration of the fault phase, in seconds.
    pub seconds: u64,
    /// The kinds of faults, unless empty.
    pub nemeses: Vec<NemesisKind>,
    /// The kinds of clients, unless empty.
    pub clients: Vec<ClientKind>,
    /// The procedures of the operator, which may be none.
    pub procedures: Option<Vec<Procedure>>,
    /// The lasting faults of which each run has one instead of procedures. If the list is empty, they are all faults.
    pub lasting: Option<Vec<LastingFault>>,
    /// True if every run has a compacted topic, and false if none has.
    pub has_compaction: Option<bool>,
    /// True if every run has transactions, and false if none has.
    pub has_transactions: Option<bool>,
    /// True if every run has a topic with a key index, and false if none has.
    pub has_key_streams: Option<bool>,
    /// True if every run has an archive, and false if none has.
    pub has_archive: Option<bool>,
    /// True if every run has a mirror, and false if none has.
    pub has_mirror: Option<bool>,
    /// The longest round trip between two nodes without a fault.
    pub round_trip: Option<Duration>,
    /// The numbers of the planned faults that are injected, if not all.
    pub faults: Option<BTreeSet<u64>>,
    /// The number of events, if each seed is the [lifetime](crate::lifetime) of a cluster instead of a chaos run.
    pub lifetime: Option<u32>,
    /// The kinds of events in a lifetime, unless empty.
    pub events: Vec<Event>,
}

impl Limits {
    /// Returns the arguments of `quorate-chaos` that run a seed with these limits.
    #[must_use]
    pub fn arguments(&self, seed: u64) -> Vec<String> {
        let list =
            |flag: &str, items: Vec<String>| (!items.is_empty()).then(|| format!("--{flag}={}", items.join(",")));
        let faults = self.faults.as_ref().and_then(|faults| match faults.is_empty() {
            true => Some("--faults=0".to_owned()),
            false => list("faults", faults.iter().map(u64::to_string).collect()),
        });
        let optional = [
            list("nemesis", self.nemeses.iter().map(ToString::to_string).collect()),
            list("clients", self.clients.iter().map(ToString::to_string).collect()),
            self.procedures.as_ref().map(|procedures| {
                let names = procedures.iter().map(|procedure| procedure.name()).collect();
                list("procedure", names).unwrap_or_else(|| "--no-procedures".to_owned())
            }),
            self.has_compaction.map(|is_on| if is_on { "--compaction" } else { "--no-compaction" }.to_owned()),
            self.has_transactions.map(|is_on| if is_on { "--transactions" } else { "--no-transactions" }.to_owned()),
            self.has_key_streams.map(|is_on| if is_on { "--key-streams" } else { "--no-key-streams" }.to_owned()),
            self.has_archive.map(|is_on| if is_on { "--archive" } else { "--no-archive" }.to_owned()),
            self.has_mirror.map(|is_on| if is_on { "--mirror" } else { "--no-mirror" }.to_owned()),
            self.round_trip.map(|time| format!("--round-trip={}", time.as_millis())),
            faults,
            self.lifetime.map(|count| format!("--lifetime={count}")),
            list("event", self.events.iter().map(ToString::to_string).collect()),
            self.lasting.as_ref().map(|faults| {
                list("lasting", faults.iter().map(|fault| fault.name()).collect())
                    .unwrap_or_else(|| "--lasting".to_owned())
            }),
        ];
        let fixed = ["simulate".to_owned(), format!("--seed={seed}")];
        let seconds = self.lifetime.is_none().then(|| format!("--seconds={}", self.seconds));
        fixed.into_iter().chain(seconds).chain(optional.into_iter().flatten()).collect()
    }

    /// Returns the command that replays a seed with these limits.
    #[must_use]
    pub fn command(&self, seed: u64) -> String {
        let arguments =
            self.arguments(seed).into_iter().skip(2).filter(|argument| *argument != format!("--seconds={SECONDS}"));
        match arguments.collect::<Vec<_>>().join(" ").as_str() {
            "" => format!("make simulate SEED={seed}"),
            arguments => format!("make simulate SEED={seed} ARGS='{arguments}'"),
        }
    }
}

fn one_of<T: Copy>(random: &mut SplitMix64, choices: &[T]) -> T {
    choices[random.below(choices.len() as u64) as usize]
}

/// Returns true if a seed has compaction, transactions, key streams, the archive and a mirror at once. Other seeds
/// choose each independently, which rarely combines them.
fn has_all_features(seed: u64) -> bool {
    seed.is_multiple_of(4)
}

/// Returns the kinds of clients that run transactions.
fn transactions(seed: u64, limits: &Limits) -> Vec<ClientKind> {
    use ClientKind::{Kafka, Quorate};
    let random = &mut SplitMix64::stream(seed, TRANSACTIONS_STREAM);
    let is_chosen = random.chance(1, 8) || has_all_features(seed) || limits.nemeses.contains(&NemesisKind::MidCommit);
    let chosen = one_of::<&[ClientKind]>(random, &[&[Quorate], &[Quorate], &[Kafka], &[Kafka], &[Quorate, Kafka]]);
    let clients = if limits.clients.is_empty() { chosen } else { &limits.clients };
    if limits.has_transactions.unwrap_or(is_chosen) { clients.to_vec() } else { Vec::new() }
}

/// Returns the options of a seed. Each seed uses only some kinds of faults, because the absence of one kind lets others
/// reach states that a mix of all rarely does (swarm testing: Groce et al., 2012).
#[must_use]
pub fn scenario(seed: u64, limits: &Limits) -> RunOptions {
    let random = &mut SplitMix64::stream(seed, STREAM);
    let lasting =
        limits.lasting.clone().map(|asked| if asked.is_empty() { LastingFault::available(true, 5) } else { asked });
    // In turn, so that a few consecutive seeds cover all of them.
    let lasting = lasting.map(|faults| faults[(seed % faults.len() as u64) as usize]);
    let size = match lasting {
        Some(fault) => one_of(random, &[3, 3, 4, 4, 4, 5]).max(fault.nodes_min()),
        None => one_of(random, &[3, 3, 3, 3, 4, 5]),
    };
    let transactions = transactions(seed, limits);
    let fits = |kind: &NemesisKind| kind.nodes_min() <= size && *kind != NemesisKind::MidCommit;
    let mut kinds: Vec<_> = NemesisKind::ALL.into_iter().filter(fits).collect();
    let count = one_of(random, &[1, 2, 3, 5, 8]);
    let mut chosen: Vec<_> = (0..count).map(|_| kinds.swap_remove(random.below(kinds.len() as u64) as usize)).collect();
    chosen.push(one_of(random, &FAILOVERS));
    chosen.extend((!transactions.is_empty()).then_some(NemesisKind::MidCommit));
    let mut nemeses = if limits.nemeses.is_empty() { chosen } else { limits.nemeses.clone() };
    nemeses.sort_unstable();
    nemeses.dedup();

    use ClientKind::{Kafka, Quorate};
    let chosen = one_of::<&[ClientKind]>(random, &[&[Quorate], &[Quorate], &[Quorate], &[Kafka], &[Quorate, Kafka]]);
    // Transactions take the CPU time that other seeds spend on more clients and partitions.
    let is_light = !transactions.is_empty();
    let chosen = if is_light { &[Quorate] } else { chosen };
    let clients = if limits.clients.is_empty() { chosen } else { &limits.clients };

    let delays = &mut SplitMix64::stream(seed, DELAYS_STREAM);
    let round_trip = Duration::from_millis(one_of(delays, &[0, 0, 0, 0, 0, 40, 160, 300]));
    let cpu_wait_micros = one_of(delays, &[0, 0, 0, 0, 0, 0, 2_000, 10_000]);
    let settings = [
        ("QUORATE_WORKER_THREADS", one_of(random, &[1, 1, 2])),
        ("QUORATE_LOG__WRITER_THREADS", one_of(random, &[1, 1, 2])),
        ("CHAOS_NODE_JOURNAL_REGION_BYTES", one_of(random, &[32 << 10, 64 << 10, 256 << 10])),
        ("CHAOS_NODE_SYNC_MICROS", one_of(random, &[0, 1_000, 10_000])),
        ("CHAOS_NODE_CPU_WAIT_MICROS", cpu_wait_micros),
    ];
    // Only large segments are damaged or recycled.
    let has_damage = nemeses.contains(&NemesisKind::Damage);
    let has_feature =
        |stream, times, out_of| has_all_features(seed) || SplitMix64::stream(seed, stream).chance(times, out_of);
    let simulated = Simulated {
        settings: settings.map(|(name, value)| (name.to_owned(), value.to_string())).to_vec(),
        partitions: one_of(random, if is_light { &[1; 5] } else { &[1, 1, 1, 2, 4] }),
        // Each new segment begins with a checkpoint, from which a restarted replica recovers its state.
        segment_time: one_of(random, &[None, None, Some(100), Some(1_000)])
            .filter(|_| !has_damage && !nemeses.contains(&NemesisKind::Trim))
            .map(Duration::from_millis),
        latency: Duration::from_millis(one_of(random, &[0, 0, 1, 5])),
        round_trip: limits.round_trip.unwrap_or(round_trip),
        has_bulk_writes: (random.chance(1, 3) && !is_light) || has_damage,
        has_mirror: limits.has_mirror.unwrap_or(has_feature(MIRROR_STREAM, 1, 2)),
        faults: limits.faults.clone(),
        procedures: limits
            .procedures
            .clone()
            .or(lasting.map(|_| Vec::new()))
            .unwrap_or_else(|| Procedure::of_seed(seed)),
        command: limits.command(seed),
    };
    let has_archive = limits.has_archive.unwrap_or(has_feature(ARCHIVE_STREAM, 1, 12));
    RunOptions {
        seed,
        faults_for: Duration::from_secs(limits.seconds),
        pace: Pace { every: Duration::from_millis(one_of(random, &[1_500, 3_000, 5_000])), ..Pace::default() },
        size: nemeses.iter().map(|kind| kind.nodes_min()).fold(size, u16::max),
        nemeses,
        lasting: Vec::from_iter(lasting),
        network: Network::Memory,
        clients: clients.to_vec(),
        secure: random.chance(1, 8),
        has_archive,
        has_compaction: limits.has_compaction.unwrap_or(has_feature(COMPACTION_STREAM, 2, 3)),
        transactions,
        has_key_streams: limits.has_key_streams.unwrap_or(has_feature(KEY_STREAMS_STREAM, 1, 8)),
        nodes: NodeKind::Simulated,
        // Paths appear in messages between nodes, so they must be the same wherever the run takes place.
        results: PathBuf::from("."),
        simulated: Some(simulated),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulation::Seeds;

    #[test]
    fn the_seeds_of_ci_cover_all_faults_clients_and_sizes() {
        let limits = Limits { seconds: SECONDS, ..Limits::default() };
        let all: Vec<_> = Seeds::covering().iter().map(|seed| scenario(seed, &limits)).collect();
        let nemeses: BTreeSet<_> = all.iter().flat_map(|options| options.nemeses.clone()).collect();
        assert_eq!(nemeses, NemesisKind::ALL.into());
        let clients: BTreeSet<_> = all.iter().flat_map(|options| options.clients.clone()).collect();
        assert_eq!(clients, ClientKind::ALL.into());
        let procedures: BTreeSet<_> = Seeds::covering().iter().flat_map(Procedure::of_seed).collect();
        assert!(procedures.iter().eq(<Procedure as clap::ValueEnum>::value_variants()));
        let features =
            |run: &RunOptions| [run.has_compaction, !run.transactions.is_empty(), run.has_key_streams, run.has_archive];
        let (combined, others): (Vec<_>, Vec<_>) = all.iter().map(features).partition(|has| *has == [true; 4]);
        assert!(4 * combined.len() >= all.len(), "{} seeds have all features", combined.len());
        assert!(others.contains(&[false; 4]) && (0..4).all(|feature| others.iter().any(|has| has[feature])));
        let has_mirror = |run: &RunOptions| run.simulated.as_ref().is_some_and(|simulated| simulated.has_mirror);
        let mirrors: BTreeSet<_> = all.iter().map(|run| (features(run) == [true; 4], has_mirror(run))).collect();
        assert_eq!(mirrors, [(true, true), (false, true), (false, false)].into());
        let transactional: BTreeSet<_> = all.iter().flat_map(|options| options.transactions.clone()).collect();
        assert_eq!(transactional, ClientKind::ALL.into());
        let shapes: BTreeSet<_> = all.iter().map(|options| options.size).collect();
        assert_eq!((shapes, all.iter().any(|options| options.secure)), ([3, 4, 5].into(), true));
    }

    #[test]
    fn the_command_names_only_what_the_seed_does_not_decide() {
        let mut limits = Limits { seconds: SECONDS, ..Limits::default() };
        assert_eq!(limits.command(7), "make simulate SEED=7");
        limits.faults = Some([2, 5].into());
        limits.nemeses = vec![NemesisKind::Kill];
        assert_eq!(limits.command(7), "make simulate SEED=7 ARGS='--nemesis=kill --faults=2,5'");
        limits.has_compaction = Some(true);
        assert_eq!(limits.command(7), "make simulate SEED=7 ARGS='--nemesis=kill --compaction --faults=2,5'");
        let limits = Limits { seconds: SECONDS, procedures: Some(Vec::new()), ..Limits::default() };
        assert_eq!(limits.command(7), "make simulate SEED=7 ARGS='--no-procedures'");
        assert_eq!(scenario(7, &limits).simulated.map(|run| run.procedures.len()), Some(0));
    }
}
