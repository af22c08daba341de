//! Checks the order of writes: `nonmonotonic-send`, `realtime-order`.

use super::{
    AnomalyKind, Findings,
    view::{Placed, View},
};
use crate::history::Value;

pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    nonmonotonic_send(view, findings);
    realtime_order(view, findings);
}

/// The records of a process must lie in the order of its sends. A record with an unknown outcome may come later than
/// that, not earlier.
fn nonmonotonic_send(view: &View<'_>, findings: &mut Findings) {
    let mut greatest: Option<(Value, u64)> = None;
    for (value, send) in &view.sends {
        let acknowledged = send.outcome.ok();
        let Some(offset) = acknowledged.or_else(|| view.drained.get(value)).copied() else { continue };
        match greatest {
            Some((before, at)) if value.process == before.process && offset <= at => {
                findings.add_of(value.process, AnomalyKind::NonmonotonicSend, (view.partition, offset), || {
                    format!("{value} is at offset {offset}, but {before}, which was sent earlier, is at {at}")
                });
            }
            _ if acknowledged.is_some() => greatest = Some((*value, offset)),
            _ => {}
        }
    }
}

/// Goes through the records by offset. None may have been acknowledged before an earlier record was sent. O(n log n).
fn realtime_order(view: &View<'_>, findings: &mut Findings) {
    let placed = view.placed();
    let mut latest: Option<&Placed<'_>> = None;
    for this in &placed {
        let early = |latest: &&Placed<'_>| this.send.completed_ns < latest.send.invoked_ns;
        if let Some(latest) = latest.filter(early).filter(|_| this.send.outcome.ok().is_some()) {
            findings.add_of(this.value.process, AnomalyKind::RealtimeOrder, (view.partition, this.offset), || {
                format!(
                    "{} was acknowledged at offset {}, {} ns before {} was sent, which is at offset {}",
                    this.value,
                    this.offset,
                    latest.send.invoked_ns - this.send.completed_ns,
                    latest.value,
                    latest.offset
                )
            });
        }
        if latest.is_none_or(|latest| this.send.invoked_ns > latest.send.invoked_ns) {
            latest = Some(this);
        }
    }
}
