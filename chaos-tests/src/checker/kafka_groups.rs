//! Checks the committed offsets of Kafka consumer groups: `group-regress`.
//!
//! Kafka consumers may commit a lower offset, and the last commit to arrive wins. So a commit whose response was lost
//! may arrive after later ones, and the group legitimately goes back to it. An offset that an acknowledged commit has
//! replaced must not reappear.
//!
//! Members fetch the committed offset themselves when they start, so their first record is also checked.

use std::collections::HashMap;

use super::{
    AnomalyKind, Findings,
    linear::Looked,
    view::{Commit, Group, View},
};
use crate::history::{Call, Outcome};

pub(super) fn regress(view: &View<'_>, number: u32, group: &Group, findings: &mut Findings) {
    let committed = Committed::new(group);
    let member = group.members.first().copied().unwrap_or_default();
    for read in group.reads.iter().filter(|read| !committed.may_be(read, |offset| offset == read.offset)) {
        findings.add_of(member, AnomalyKind::GroupRegress, (view.partition, read.offset), || {
            format!(
                "group {number} was reported at offset {}, which was never committed or had been replaced by a later \
                 commit",
                read.offset
            )
        });
    }
    for (member, start) in starts(view, group) {
        // Records may have been deleted, so a member may begin later than at the committed offset.
        if !committed.may_be(&start, |offset| offset <= start.offset) {
            findings.add_of(member, AnomalyKind::GroupRegress, (view.partition, start.offset), || {
                format!(
                    "member {member} of group {number} started at {}, but the group had committed a higher offset",
                    start.offset
                )
            });
        }
    }
}

/// The first record of each member after each of its assignments, and the time in which it asked where to begin.
fn starts(view: &View<'_>, group: &Group) -> Vec<(u32, Looked)> {
    let mut starts = Vec::new();
    for member in &group.members {
        let mut assigned = None;
        for operation in view.polls.get(member).into_iter().flatten() {
            match &operation.call {
                Call::Assigned { .. } => assigned = Some(operation.invoked_ns),
                Call::Poll { outcome: Outcome::Ok(reads) } => {
                    if let (Some((offset, _)), Some(invoked_ns)) = (reads.first(), assigned.take()) {
                        let completed_ns = operation.completed_ns;
                        starts.push((*member, Looked { invoked_ns, completed_ns, offset: *offset }));
                    }
                }
                _ => {}
            }
        }
    }
    starts
}

/// The offsets that a group may have committed at each time.
struct Committed {
    /// Ordered by their beginnings.
    commits: Vec<Commit>,
    /// By the time from which it is certain: a commit that was begun at the second time, or later, counts. Both ascend.
    certain: Vec<(u64, u64)>,
}

impl Committed {
    fn new(group: &Group) -> Self {
        // A group without a commit begins at the first record.
        let mut commits = vec![Commit { invoked_ns: 0, completed_ns: 0, offset: 0 }];
        commits.extend(&group.commits);
        commits.sort_unstable_by_key(|commit| commit.invoked_ns);
        let mut first: HashMap<u64, u64> = HashMap::new();
        for commit in &commits {
            first.entry(commit.offset).or_insert(commit.invoked_ns);
        }
        let acknowledged = commits.iter().filter(|commit| commit.is_acknowledged());
        let acknowledged = acknowledged.map(|commit| (commit.completed_ns, commit.invoked_ns));
        // Reading an offset proves that one of its commits had arrived.
        let read = group.reads.iter().filter_map(|read| Some((read.completed_ns, *first.get(&read.offset)?)));
        let mut certain: Vec<(u64, u64)> = acknowledged.chain(read).collect();
        certain.sort_unstable();
        for at in 1..certain.len() {
            certain[at].1 = certain[at].1.max(certain[at - 1].1);
        }
        Self { commits, certain }
    }

    /// Returns true if the group may have had a committed offset that fits, at some time of this look.
    fn may_be(&self, look: &Looked, fits: impl Fn(u64) -> bool) -> bool {
        let certain = self.certain.partition_point(|(from_ns, _)| *from_ns < look.invoked_ns);
        let since = self.certain[..certain].last().map_or(0, |(_, invoked_ns)| *invoked_ns);
        let begun = self.commits.partition_point(|commit| commit.invoked_ns <= look.completed_ns);
        self.commits[..begun].iter().rev().any(|commit| commit.completed_ns >= since && fits(commit.offset))
    }
}
