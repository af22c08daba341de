//! Checks for records that the drain did not return: `lost-write`, `unseen`, `uncommitted-read`.

use std::collections::BTreeMap;

use super::{
    AnomalyKind, Findings,
    view::{Send, View},
};
use crate::history::Value;

/// The drain must return all records from this offset on. The log begins at 0, or where a trim cut it, even if the
/// outcome of that trim is unknown.
fn kept_from(view: &View<'_>) -> u64 {
    let first = view.drain.and_then(|drain| drain.first()).map_or(u64::MAX, |(offset, _)| *offset);
    view.trims.iter().map(|trim| trim.before).filter(|before| *before <= first).max().unwrap_or_default()
}

/// Acknowledged sends whose records the drain did not return although no trim covers them. All acknowledged ones if
/// there was no drain.
pub(super) fn missing<'a>(view: &'a View<'_>) -> impl Iterator<Item = (Value, &'a Send<'a>, u64)> {
    let kept_from = kept_from(view);
    let drained = |value: &Value| view.drain.is_none() || view.drained.contains_key(value);
    view.acknowledged().filter(move |(value, _, offset)| *offset >= kept_from && !drained(value))
}

pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    if view.drain.is_none() {
        return;
    }
    let kept_from = kept_from(view);
    let mut polled = BTreeMap::new();
    for (offset, value) in view.polled().filter(|(offset, _)| *offset >= kept_from) {
        if let Some(value) = value.filter(|value| !view.drained.contains_key(value)) {
            polled.insert(value, *offset);
        }
    }
    let mut lost = BTreeMap::new();
    for (value, offset) in polled {
        findings.add_of(value.process, AnomalyKind::UncommittedRead, (view.partition, offset), || {
            format!("{value} was polled at offset {offset} and later disappeared")
        });
        lost.insert(value, (offset, "polled"));
    }
    for (value, _, offset) in missing(view) {
        if view.polled_max.is_some_and(|max| offset <= max) {
            lost.insert(value, (offset, "acknowledged"));
        } else {
            findings.add_of(value.process, AnomalyKind::Unseen, (view.partition, offset), || {
                format!("{value} was acknowledged at offset {offset} but never read")
            });
        }
    }
    for (value, (offset, how)) in lost {
        findings.add_of(value.process, AnomalyKind::LostWrite, (view.partition, offset), || {
            format!("{value} was {how} at offset {offset}, but is missing from the final read")
        });
    }
}
