//! The verdict of a run.

use std::{
    collections::BTreeMap,
    fmt::{self, Display},
    path::{Path, PathBuf},
    time::Duration,
};

use serde::Serialize;

use super::{
    archive::ArchiveCounts,
    healed::Recovery,
    mirror::MirrorCounts,
    nemesis::{Entry, NemesisKind, Pace, Role, State},
    report::Led,
    timing::Latencies,
};
use crate::{
    checker::{CompactedCounts, Counts, Done, Findings, Report, StreamCounts, TransactionCounts},
    history::ClientKind,
};

/// The outcome of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// Enough happened, and nothing is wrong.
    Passed,
    /// Nothing is wrong, but too little happened to prove anything.
    Inconclusive,
    /// Something is wrong.
    Violated,
}

/// The verdict on a run, with its figures.
#[derive(Clone, Debug, Serialize)]
pub struct Verdict {
    /// The outcome.
    pub outcome: Outcome,
    /// The seed.
    pub seed: u64,
    /// The duration of the fault phase, in seconds.
    pub seconds: u64,
    /// The average time between faults, in milliseconds.
    pub every_ms: u64,
    /// The only role that faults hit, if one was given.
    pub role: Option<Role>,
    /// True if faults could overlap.
    pub overlap: bool,
    /// The number of nodes at the start.
    pub nodes: u16,
    /// True if each node had its own network namespace.
    pub netns: bool,
    /// True if the shipped binaries ran.
    pub shipped: bool,
    /// The kinds of clients.
    pub clients: Vec<ClientKind>,
    /// True if clients had to log in.
    pub secure: bool,
    /// True if the run had a compacted topic.
    pub compaction: bool,
    /// The kinds of clients that ran transactions.
    pub transactions: Vec<ClientKind>,
    /// True if the run had a topic with a key index.
    pub key_streams: bool,
    /// The activity of the archive, if the run had one.
    pub archive: Option<ArchiveCounts>,
    /// The activity of the mirror, if the run had one.
    pub mirror: Option<MirrorCounts>,
    /// Counts of what clients did.
    pub counts: Counts,
    /// The activity of each kind of client.
    pub by_clients: BTreeMap<ClientKind, Done>,
    /// The number of installed faults, by kind.
    pub faults: Vec<(NemesisKind, usize)>,
    /// The faults that did not heal.
    pub lasting: Vec<super::LastingFault>,
    /// A summary of each procedure of the operator.
    pub procedures: Vec<String>,
    /// The longest time without an acknowledged write on any partition.
    #[serde(with = "seconds")]
    pub longest_gap: Duration,
    /// The longest time without an acknowledged write on a single partition.
    #[serde(with = "seconds")]
    pub longest_gap_of_a_partition: Duration,
    /// The time from the end of all faults until every partition acknowledged writes again.
    #[serde(with = "seconds")]
    pub writable_after: Duration,
    /// The time from the end of all sends until a consumer group had read and committed everything.
    #[serde(with = "seconds")]
    pub group_at_end_after: Duration,
    /// The time from the end of all faults until every replica had all records that existed then.
    #[serde(with = "seconds")]
    pub converged_after: Duration,
    /// Sends of producers that never crash which were not acknowledged: they failed, or their outcome is unknown.
    pub unacknowledged: u64,
    /// Topics that were created, read back and deleted again.
    pub topics_deleted: u64,
    /// Logs that are unreadable at the end, because they were damaged on purpose and no node has read the place since.
    pub damaged_at_the_end: usize,
    /// The latencies of acknowledged sends.
    pub latencies: Latencies,
    /// The number of times that a partition got another leader, or the same one in a new term.
    pub leader_changes: usize,
    /// Anomalies of the history.
    pub anomalies: Findings,
    /// Other defects: crashes, panics, hangs, damage.
    pub defects: Vec<String>,
    /// The reasons why the run is inconclusive.
    pub inconclusive: Vec<String>,
    /// The directory with the results.
    pub results: PathBuf,
    /// The command that repeats the run.
    pub command: String,
}

/// The options of a run and its measured times.
#[derive(Clone, Debug, Default)]
pub(super) struct Facts {
    pub(super) seed: u64,
    pub(super) seconds: u64,
    pub(super) pace: Pace,
    pub(super) nodes: u16,
    pub(super) netns: bool,
    pub(super) shipped: bool,
    pub(super) clients: Vec<ClientKind>,
    pub(super) secure: bool,
    pub(super) has_compaction: bool,
    pub(super) transactions: Vec<ClientKind>,
    pub(super) has_key_streams: bool,
    pub(super) archive: Option<ArchiveCounts>,
    pub(super) mirror: Option<MirrorCounts>,
    pub(super) is_simulated: bool,
    pub(super) nemeses: Vec<NemesisKind>,
    pub(super) journal: Vec<Entry>,
    pub(super) lasting: Vec<super::LastingFault>,
    pub(super) procedures: Vec<String>,
    pub(super) leaders: Vec<Led>,
    pub(super) leader_changes: usize,
    pub(super) gaps: (Duration, Duration),
    pub(super) unacknowledged: u64,
    pub(super) topics_deleted: u64,
    pub(super) damaged_at_the_end: usize,
    pub(super) latencies: Latencies,
    pub(super) recovery: Recovery,
    pub(super) group_at_end_after: Duration,
    pub(super) defects: Vec<String>,
    /// Parts of the run that could not be done.
    pub(super) undone: Vec<String>,
    pub(super) results: PathBuf,
    pub(super) command: String,
}

impl Verdict {
    pub(super) fn new(report: Report, facts: Facts) -> Self {
        let installed = |kind: &NemesisKind| {
            facts.journal.iter().filter(|entry| entry.kind == *kind && entry.state == State::Installed).count()
        };
        let faults: Vec<_> = facts.nemeses.iter().map(|kind| (*kind, installed(kind))).collect();
        let mut inconclusive = [report.inconclusive, facts.undone].concat();
        let missing = faults.iter().filter(|(_, count)| *count == 0 && !facts.is_simulated);
        inconclusive.extend(missing.map(|(kind, _)| format!("{kind} was requested but never injected")));
        let outcome = match (report.findings.is_empty() && facts.defects.is_empty(), inconclusive.is_empty()) {
            (false, _) => Outcome::Violated,
            (true, false) => Outcome::Inconclusive,
            (true, true) => Outcome::Passed,
        };
        Self {
            outcome,
            seed: facts.seed,
            seconds: facts.seconds,
            every_ms: u64::try_from(facts.pace.every.as_millis()).unwrap_or(u64::MAX),
            role: facts.pace.role,
            overlap: facts.pace.overlap,
            nodes: facts.nodes,
            netns: facts.netns,
            shipped: facts.shipped,
            clients: facts.clients,
            secure: facts.secure,
            compaction: facts.has_compaction,
            transactions: facts.transactions,
            key_streams: facts.has_key_streams,
            archive: facts.archive,
            mirror: facts.mirror,
            counts: report.counts,
            by_clients: report.clients,
            faults,
            lasting: facts.lasting,
            procedures: facts.procedures,
            longest_gap: facts.gaps.0,
            longest_gap_of_a_partition: facts.gaps.1,
            writable_after: facts.recovery.writable,
            group_at_end_after: facts.group_at_end_after,
            converged_after: facts.recovery.caught_up,
            unacknowledged: facts.unacknowledged,
            topics_deleted: facts.topics_deleted,
            damaged_at_the_end: facts.damaged_at_the_end,
            latencies: facts.latencies,
            leader_changes: facts.leader_changes,
            anomalies: report.findings,
            defects: facts.defects,
            inconclusive,
            results: facts.results,
            command: facts.command,
        }
    }
}

impl Verdict {
    /// Adds a reason why a passed run is inconclusive.
    pub(super) fn doubt(&mut self, why: String) {
        self.inconclusive.push(why);
        self.outcome = self.outcome.max(Outcome::Inconclusive);
    }
}

#[cfg(test)]
impl Verdict {
    /// The verdict on a report and a journal.
    pub(super) fn for_test(report: Report, journal: Vec<Entry>) -> Self {
        Self::new(report, Facts { journal, ..Facts::default() })
    }
}

impl Display for Outcome {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Self::Passed => "passed",
            Self::Inconclusive => "inconclusive",
            Self::Violated => "violated",
        })
    }
}

/// A human-readable table.
impl Display for Verdict {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let faults = self.faults.iter().map(|(kind, count)| format!("{kind} {count}")).collect::<Vec<_>>().join(", ");
        let Counts { acknowledged, unknown, failed, polls, records_polled, end_offsets, .. } = self.counts;
        let gap = self.longest_gap.as_secs_f64();
        let of_partition = self.longest_gap_of_a_partition.as_secs_f64();
        let writable = self.writable_after.as_secs_f64();
        let converged = self.converged_after.as_secs_f64();
        writeln!(formatter, "seed {}: {}", self.seed, self.outcome)?;
        writeln!(
            formatter,
            "  cluster       {} nodes{}",
            self.nodes,
            if self.secure { ", with authentication" } else { "" }
        )?;
        writeln!(formatter, "  writes        {acknowledged} acknowledged, {unknown} unknown, {failed} failed")?;
        writeln!(formatter, "  reads         {polls} polls of {records_polled} records, {end_offsets} end offsets")?;
        for kind in &self.clients {
            let Done { acknowledged, records_polled, assignments, commits, anomalies } =
                self.by_clients.get(kind).copied().unwrap_or_default();
            writeln!(
                formatter,
                "    {kind:<11} {acknowledged} acknowledged, {records_polled} polled, {assignments} assignments, \
                 {commits} commits, {anomalies} anomalies"
            )?;
        }
        let Counts { records_drained, replicas_read, replicas, .. } = self.counts;
        writeln!(
            formatter,
            "  read back     {records_drained} records from the leaders, then {replicas_read} replicas; {replicas} \
             logs compared"
        )?;
        if self.damaged_at_the_end > 0 {
            writeln!(formatter, "  not compared  {} damaged logs", self.damaged_at_the_end)?;
        }
        writeln!(formatter, "  topics        {} created, read back and deleted", self.topics_deleted)?;
        if self.compaction {
            let CompactedCounts { writes, scans, scans_with_gaps, tables, reloads } = self.counts.compacted;
            writeln!(
                formatter,
                "  compacted     {writes} writes; {scans} scans, {scans_with_gaps} with gaps; {tables} table reads, \
                 {reloads} reloads"
            )?;
        }
        if !self.transactions.is_empty() {
            let TransactionCounts { committed, aborted, unknown, inputs, write_cycles } = self.counts.transactions;
            writeln!(
                formatter,
                "  transactions  {committed} committed, {aborted} aborted, {unknown} unknown; {inputs} records \
                 processed; {write_cycles} in write cycles (G0)"
            )?;
        }
        if self.key_streams {
            let StreamCounts { appends, conflicts, reads } = self.counts.streams;
            writeln!(formatter, "  key streams   {appends} conditional appends, {conflicts} conflicts; {reads} reads")?;
        }
        if let Some(ArchiveCounts { store_faults, points, tiered_reads, restores, records_restored }) = self.archive {
            writeln!(
                formatter,
                "  archive       {store_faults} store faults, {points} kept points, {tiered_reads} tiered reads; \
                 {restores} restores of {records_restored} records"
            )?;
        }
        if let Some(MirrorCounts { records_read, offsets_read, rejected_writes, kills, pauses, story }) = &self.mirror {
            writeln!(formatter, "  mirror        {}", story.join("; "))?;
            writeln!(
                formatter,
                "                {records_read} records and {offsets_read} offsets read, {rejected_writes} writes \
                 rejected; {kills} kills and {pauses} pauses of copiers"
            )?;
        }
        writeln!(formatter, "  faults        {faults}")?;
        for procedure in &self.procedures {
            writeln!(formatter, "  procedure     {procedure}")?;
        }
        writeln!(formatter, "  longest gap   {gap:.2} s on all partitions at once, {of_partition:.2} s on one")?;
        let at_end = self.group_at_end_after.as_secs_f64();
        writeln!(
            formatter,
            "  after faults  writable in {writable:.2} s, replicas caught up in {converged:.2} s; all consumed \
             {at_end:.2} s after the last send"
        )?;
        let Latencies { calm_p99, faults_p99 } = self.latencies;
        let calm = calm_p99.as_secs_f64() * 1e3;
        let faults = faults_p99.as_secs_f64() * 1e3;
        writeln!(
            formatter,
            "  latency       p99 {calm:.0} ms without faults, {faults:.0} ms during faults; {} leader changes",
            self.leader_changes
        )?;
        let anomalies: u64 = self.anomalies.iter().map(|(_, found)| found.count).sum();
        writeln!(formatter, "  anomalies     {anomalies}")?;
        for (kind, found) in self.anomalies.iter() {
            let example = found.examples.first();
            let example = example.map(|example| format!("{}: {}", example.partition, example.detail));
            writeln!(formatter, "    {kind} {}, for example in {}", found.count, example.unwrap_or_default())?;
        }
        for defect in &self.defects {
            writeln!(formatter, "  defect        {defect}")?;
        }
        for reason in &self.inconclusive {
            writeln!(formatter, "  inconclusive  {reason}")?;
        }
        // A simulated run does not know where its directory is.
        if self.results != Path::new(".") {
            writeln!(formatter, "  results       {}", self.results.display())?;
        }
        write!(formatter, "  repeat        {}", self.command)
    }
}

pub(super) mod seconds {
    use std::time::Duration;

    use serde::Serializer;

    pub(in crate::chaos) fn serialize<S: Serializer>(duration: &Duration, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(duration.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{chaos::nemesis::Role, checker::check};

    fn entry(kind: NemesisKind, state: State) -> Entry {
        Entry { at_ns: 0, fault: 1, kind, role: Role::All, state, detail: String::new() }
    }

    fn facts(journal: Vec<Entry>) -> Facts {
        Facts { nemeses: vec![NemesisKind::Kill], journal, ..Facts::default() }
    }

    #[test]
    fn a_nemesis_that_was_asked_for_and_never_installed_is_inconclusive() {
        let outcome = |state| Verdict::new(Report::default(), facts(vec![entry(NemesisKind::Kill, state)])).outcome;
        assert_eq!(outcome(State::Installed), Outcome::Passed);
        for state in [State::Skipped, State::Indeterminate, State::Healed] {
            assert_eq!(outcome(state), Outcome::Inconclusive);
        }
        let none = Verdict::new(Report::default(), facts(Vec::new()));
        assert_eq!(none.inconclusive, ["kill was requested but never injected"]);
    }

    #[test]
    fn too_little_is_never_a_pass_and_a_defect_is_worse() {
        let kill = vec![entry(NemesisKind::Kill, State::Installed)];
        assert_eq!(Verdict::new(check(&[]), facts(kill.clone())).outcome, Outcome::Inconclusive);
        let crashed = Facts { defects: vec!["node 1 ended".to_owned()], ..facts(kill) };
        assert_eq!(Verdict::new(check(&[]), crashed).outcome, Outcome::Violated);
    }
}
