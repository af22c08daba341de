//! Checks the committed offsets of groups: `group-regress`, `group-skip`.

use std::collections::BTreeSet;

use super::{
    AnomalyKind, Findings, kafka_groups,
    linear::{Known, stale},
    view::{Group, View},
};
use crate::history::{Call, Outcome};

pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    for (number, group) in &view.groups {
        match group.is_of_kafka() {
            true => kafka_groups::regress(view, *number, group, findings),
            false => regress(view, *number, group, findings),
        }
        skip(view, *number, group, findings);
    }
}

/// A read of the committed offset must return at least every offset that was committed or read before the request.
fn regress(view: &View<'_>, number: u32, group: &Group, findings: &mut Findings) {
    let member = group.members.first().copied().unwrap_or_default();
    let known = |at_ns, least, how| Known { at_ns, least, how };
    let committed = group.acknowledged().map(|commit| known(commit.completed_ns, commit.offset, "committed"));
    let read = group.reads.iter().map(|read| known(read.completed_ns, read.offset, "read"));
    for (read, Known { least, how, .. }) in stale(committed.chain(read), &group.reads) {
        findings.add_of(member, AnomalyKind::GroupRegress, (view.partition, read.offset), || {
            format!("group {number} was reported at offset {}, but {least} had already been {how}", read.offset)
        });
    }
}

/// Every record before the committed offset must have been returned to some member, because a group begins at the first
/// record.
fn skip(view: &View<'_>, number: u32, group: &Group, findings: &mut Findings) {
    let member = group.members.first().copied().unwrap_or_default();
    let mut given = BTreeSet::new();
    for member in &group.members {
        for operation in view.polls.get(member).into_iter().flatten() {
            if let Call::Poll { outcome: Outcome::Ok(reads) } = &operation.call {
                given.extend(reads.iter().map(|(offset, _)| *offset));
            }
        }
    }
    let reads = group.reads.iter().map(|read| read.offset);
    let come_to = group.acknowledged().map(|commit| commit.offset).chain(reads).max().unwrap_or_default();
    for (offset, _) in view.drain.into_iter().flatten() {
        if *offset < come_to && !given.contains(offset) {
            findings.add_of(member, AnomalyKind::GroupSkip, (view.partition, *offset), || {
                format!("group {number} reached offset {come_to}, but none of its members received offset {offset}")
            });
        }
    }
}
