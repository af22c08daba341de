//! Arranges the history of one partition for the checks.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::linear::Looked;
use crate::history::{Call, ClientKind, Digest, LogEntry, Operation, Outcome, PartitionKey, Read, Value};

/// The operations of one partition. A drain counts only if it finished.
#[derive(Debug)]
pub(super) struct View<'a> {
    pub(super) partition: PartitionKey,
    /// Sends by value.
    pub(super) sends: BTreeMap<Value, Send<'a>>,
    /// Polls, seeks and assignments by consumer, in the order in which they ended.
    pub(super) polls: BTreeMap<u32, Vec<&'a Operation>>,
    pub(super) ends: Vec<Looked>,
    /// Groups by number.
    pub(super) groups: BTreeMap<u32, Group>,
    pub(super) trims: Vec<Trim>,
    /// The deletions that were reported to consumers.
    pub(super) deleted: Vec<Deleted>,
    /// The drained records, in the order of their offsets.
    pub(super) drain: Option<&'a [Read]>,
    /// Digests of the records read from each node.
    pub(super) drains_of_nodes: BTreeMap<u64, Digest>,
    /// The replica's log by node, or why it could not be read.
    pub(super) replicas: BTreeMap<u64, Result<&'a [LogEntry], &'a str>>,
    /// Replicas whose files were altered on purpose and cannot be read.
    pub(super) altered_replicas: usize,
    /// The offsets of the drained values.
    pub(super) drained: HashMap<Value, u64>,
    /// The greatest polled offset.
    pub(super) polled_max: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Send<'a> {
    pub(super) invoked_ns: u64,
    pub(super) completed_ns: u64,
    pub(super) outcome: &'a Outcome<u64>,
    /// The only offset that the record may get.
    pub(super) expected: Option<u64>,
}

/// A send whose offset is known.
#[derive(Clone, Copy, Debug)]
pub(super) struct Placed<'a> {
    pub(super) offset: u64,
    pub(super) value: Value,
    pub(super) send: &'a Send<'a>,
}

/// A trim that was completed, or may have been.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trim {
    pub(super) invoked_ns: u64,
    pub(super) completed_ns: u64,
    pub(super) before: u64,
    /// The first remaining offset, if the trim was acknowledged.
    pub(super) done: Option<u64>,
}

/// A statement that all offsets before `log_start` are deleted.
#[derive(Clone, Copy, Debug)]
pub(super) struct Deleted {
    pub(super) completed_ns: u64,
    pub(super) log_start: u64,
}

/// A commit of a member. It ends never if its outcome is unknown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Commit {
    pub(super) invoked_ns: u64,
    pub(super) completed_ns: u64,
    pub(super) offset: u64,
}

impl Commit {
    pub(super) fn is_acknowledged(&self) -> bool {
        self.completed_ns < u64::MAX
    }
}

/// The operations of a consumer group.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// Processes to which the partition was assigned.
    pub(super) members: BTreeSet<u32>,
    /// Commits that were acknowledged, or may have been done.
    pub(super) commits: Vec<Commit>,
    /// Linearizable reads of the committed offset.
    pub(super) reads: Vec<Looked>,
}

impl Group {
    pub(super) fn acknowledged(&self) -> impl Iterator<Item = &Commit> {
        self.commits.iter().filter(|commit| commit.is_acknowledged())
    }

    /// Returns true if its members are Kafka clients.
    pub(super) fn is_of_kafka(&self) -> bool {
        self.members.first().is_some_and(|member| ClientKind::of(*member) == ClientKind::Kafka)
    }
}

impl<'a> View<'a> {
    pub(super) fn new(partition: PartitionKey, operations: &[&'a Operation]) -> Self {
        let mut view = Self {
            partition,
            sends: BTreeMap::new(),
            polls: BTreeMap::new(),
            ends: Vec::new(),
            groups: BTreeMap::new(),
            trims: Vec::new(),
            deleted: Vec::new(),
            drain: None,
            drains_of_nodes: BTreeMap::new(),
            replicas: BTreeMap::new(),
            altered_replicas: 0,
            drained: HashMap::new(),
            polled_max: None,
        };
        for operation in operations {
            view.add(operation);
        }
        let drained = view.drain.into_iter().flatten();
        view.drained = drained.filter_map(|(offset, value)| Some(((*value)?, *offset))).collect();
        view.polled_max = view.polled().map(|(offset, _)| *offset).max();
        view
    }

    fn add(&mut self, operation: &'a Operation) {
        let Operation { process, invoked_ns, completed_ns, .. } = *operation;
        match &operation.call {
            Call::Send { number, outcome } => {
                let value = Value { process, number: *number };
                self.sends.insert(value, Send { invoked_ns, completed_ns, outcome, expected: None });
            }
            Call::Append { number, expected, outcome } => {
                let value = Value { process, number: *number };
                self.sends.insert(value, Send { invoked_ns, completed_ns, outcome, expected: Some(*expected) });
            }
            Call::Assigned { group } => {
                self.groups.entry(*group).or_default().members.insert(process);
                self.polls.entry(process).or_default().push(operation);
            }
            Call::Commit { outcome: Outcome::Fail(_), .. } => {}
            Call::Commit { group, offset, outcome } => {
                let completed_ns = outcome.ok().map_or(u64::MAX, |()| completed_ns);
                let commit = Commit { invoked_ns, completed_ns, offset: *offset };
                self.groups.entry(*group).or_default().commits.push(commit);
            }
            Call::Committed { group, outcome: Outcome::Ok(committed) } => {
                let offset = committed.unwrap_or_default();
                self.groups.entry(*group).or_default().reads.push(Looked { invoked_ns, completed_ns, offset });
            }
            Call::Poll { outcome: Outcome::Ok(_) } | Call::BrokenPoll { .. } | Call::Seek { .. } => {
                self.polls.entry(process).or_default().push(operation);
            }
            Call::EndOffset { outcome: Outcome::Ok(offset) } => {
                self.ends.push(Looked { invoked_ns, completed_ns, offset: *offset });
            }
            Call::Trim { outcome: Outcome::Fail(_), .. } => {}
            Call::Trim { before, outcome } => {
                self.trims.push(Trim { invoked_ns, completed_ns, before: *before, done: outcome.ok().copied() });
            }
            Call::Deleted { log_start, .. } => self.deleted.push(Deleted { completed_ns, log_start: *log_start }),
            Call::Drain { outcome: Outcome::Ok(reads) } => self.drain = Some(reads),
            Call::DrainOfNode { node, outcome: Outcome::Ok(read) } => _ = self.drains_of_nodes.insert(*node, *read),
            Call::Replica { node, outcome } => {
                let log = match outcome {
                    Outcome::Ok(log) => Ok(log.as_slice()),
                    Outcome::Fail(why) => Err(why.as_str()),
                    Outcome::Info(_) => return self.altered_replicas += 1,
                };
                self.replicas.insert(*node, log);
            }
            Call::Poll { .. }
            | Call::EndOffset { .. }
            | Call::Drain { .. }
            | Call::DrainOfNode { .. }
            | Call::Committed { .. }
            | Call::Keyed(_)
            | Call::Ledger(_)
            | Call::Stream(_) => {}
        }
    }

    /// Acknowledged sends with their offsets, by value.
    pub(super) fn acknowledged(&self) -> impl Iterator<Item = (Value, &Send<'a>, u64)> {
        self.sends.iter().filter_map(|(value, send)| Some((*value, send, *send.outcome.ok()?)))
    }

    /// Sends whose offset is known, ordered by offset. If the outcome is unknown, the offset comes from the drain.
    pub(super) fn placed(&self) -> Vec<Placed<'_>> {
        let placed = self.sends.iter().filter_map(|(value, send)| {
            let offset = send.outcome.ok().or_else(|| self.drained.get(value))?;
            Some(Placed { offset: *offset, value: *value, send })
        });
        let mut placed: Vec<_> = placed.collect();
        placed.sort_by_key(|placed| placed.offset);
        placed
    }

    /// The offset after the last record known to be committed, because it was acknowledged or read. Deleted records
    /// count, too.
    pub(super) fn known_end(&self) -> u64 {
        let acknowledged = self.acknowledged().map(|(_, _, offset)| offset);
        let drained = self.drain.and_then(|drain| drain.last()).map(|(offset, _)| *offset);
        acknowledged.chain(drained).chain(self.polled_max).max().map_or(0, |last| last.saturating_add(1))
    }

    /// The first offset that no trim had asked to delete by then.
    pub(super) fn kept_from(&self, by_ns: u64) -> u64 {
        let asked = self.trims.iter().filter(|trim| trim.invoked_ns <= by_ns);
        asked.map(|trim| trim.before).max().unwrap_or_default()
    }

    /// All polled records.
    pub(super) fn polled(&self) -> impl Iterator<Item = &'a Read> {
        self.polled_with_times().map(|(read, _)| read)
    }

    /// All polled records, with the times at which their polls ended.
    pub(super) fn polled_with_times(&self) -> impl Iterator<Item = (&'a Read, u64)> {
        self.polls.values().flatten().flat_map(|operation| match &operation.call {
            Call::Poll { outcome: Outcome::Ok(reads) } => {
                reads.iter().map(|read| (read, operation.completed_ns)).collect::<Vec<_>>()
            }
            _ => Vec::new(),
        })
    }

    /// All records read by consumers or the drain.
    pub(super) fn read(&self) -> impl Iterator<Item = &'a Read> {
        self.polled().chain(self.drain.into_iter().flatten())
    }
}
