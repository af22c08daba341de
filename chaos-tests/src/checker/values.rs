//! Checks which value is at which offset: `duplicate`, `inconsistent-offsets`, `aborted-read`, `unexpected`,
//! `ack-mismatch`.

use std::collections::{BTreeMap, BTreeSet};

use super::{AnomalyKind, Findings, view::View};
use crate::history::{Outcome, Value};

pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    let mut at_offset: BTreeMap<u64, BTreeSet<Value>> = BTreeMap::new();
    let mut offsets: BTreeMap<Value, BTreeSet<u64>> = BTreeMap::new();
    let mut foreign = BTreeSet::new();
    for (offset, value) in view.read() {
        match value {
            Some(value) => {
                at_offset.entry(*offset).or_default().insert(*value);
                offsets.entry(*value).or_default().insert(*offset);
            }
            None => drop(foreign.insert(*offset)),
        }
    }
    for offset in foreign {
        findings.add(AnomalyKind::Unexpected, (view.partition, offset), || {
            format!("offset {offset} contains bytes that were never sent")
        });
    }
    for (offset, values) in at_offset.iter().filter(|(_, values)| values.len() > 1) {
        // Kafka clients have the greatest numbers: it concerns them if one of the values is theirs.
        let process = values.last().map_or(0, |value| value.process);
        findings.add_of(process, AnomalyKind::InconsistentOffsets, (view.partition, *offset), || {
            format!("offset {offset} was read as {}", listed(values))
        });
    }
    for (value, offsets) in &offsets {
        if offsets.len() > 1 {
            let detail = || format!("{value} was read at offsets {}", listed(offsets));
            findings.add_of(value.process, AnomalyKind::Duplicate, (view.partition, offsets.last().copied()), detail);
        }
        match view.sends.get(value).map(|send| send.outcome) {
            None => findings.add_of(
                value.process,
                AnomalyKind::Unexpected,
                (view.partition, offsets.first().copied()),
                || format!("{value} was read at offset {}, but never sent", listed(offsets)),
            ),
            Some(Outcome::Fail(why)) => findings.add_of(
                value.process,
                AnomalyKind::AbortedRead,
                (view.partition, offsets.first().copied()),
                || format!("{value} was read at offset {}, but its write failed: {why}", listed(offsets)),
            ),
            Some(Outcome::Ok(_) | Outcome::Info(_)) => {}
        }
    }
    for (value, send) in &view.sends {
        let placed = send.outcome.ok().or_else(|| view.drained.get(value));
        if let (Some(expected), Some(offset)) = (send.expected, placed)
            && expected != *offset
        {
            findings.add_of(value.process, AnomalyKind::AckMismatch, (view.partition, *offset), || {
                format!("{value} was conditional on offset {expected}, but is at {offset}")
            });
        }
    }
    for (value, _, offset) in view.acknowledged() {
        let others = at_offset.get(&offset).into_iter().flatten().filter(|other| **other != value);
        let others: BTreeSet<Value> = others.copied().collect();
        let elsewhere = offsets.get(&value).filter(|read| !read.contains(&offset));
        if !others.is_empty() {
            findings.add_of(value.process, AnomalyKind::AckMismatch, (view.partition, offset), || {
                format!("{value} was acknowledged at offset {offset}, which contains {}", listed(&others))
            });
        } else if let Some(read) = elsewhere {
            findings.add_of(value.process, AnomalyKind::AckMismatch, (view.partition, offset), || {
                format!("{value} was acknowledged at offset {offset}, but was read at {}", listed(read))
            });
        }
    }
}

fn listed<T: ToString>(things: &BTreeSet<T>) -> String {
    things.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}
