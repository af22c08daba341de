//! Checks linearizable end offsets: `stale-end`.

use super::{
    AnomalyKind, Findings,
    linear::{Known, stale},
    view::{Placed, View},
};

/// An end offset must lie after everything that was known to be committed before the request: acknowledged records,
/// polled records, and earlier end offsets. Also, records must exist up to it, all sent before the response.
pub(super) fn judge(view: &View<'_>, findings: &mut Findings) {
    let known = |at_ns, least, how| Known { at_ns, least, how };
    let acknowledged =
        view.acknowledged().map(|(_, send, offset)| known(send.completed_ns, offset.saturating_add(1), "acknowledged"));
    let polled = view.polled_with_times().map(|((offset, _), at)| known(at, offset.saturating_add(1), "polled"));
    let given = view.ends.iter().map(|end| known(end.completed_ns, end.offset, "below a reported end offset"));
    for (end, Known { least, how, .. }) in stale(acknowledged.chain(polled).chain(given), &view.ends) {
        findings.add(AnomalyKind::StaleEnd, (view.partition, end.offset), || {
            format!("the end offset was reported as {}, but offset {} had already been {how}", end.offset, least - 1)
        });
    }
    // If all records are deleted, the last offset is unknown.
    let last = view.drain.and_then(|drain| drain.last()).map_or(u64::MAX, |(offset, _)| *offset);
    for end in view.ends.iter().filter(|end| end.offset > last.saturating_add(1)) {
        findings.add(AnomalyKind::StaleEnd, (view.partition, end.offset), || {
            format!("the end offset was reported as {}, but the last record is at offset {last}", end.offset)
        });
    }
    let placed = view.placed();
    let mut latest: Vec<&Placed<'_>> = placed.iter().collect();
    // Turns `latest` into a running maximum: each entry becomes the record sent last among those up to its offset.
    for at in 1..latest.len() {
        if latest[at - 1].send.invoked_ns > latest[at].send.invoked_ns {
            latest[at] = latest[at - 1];
        }
    }
    for end in &view.ends {
        let below = placed.partition_point(|placed| placed.offset < end.offset);
        if let Some(latest) = latest[..below].last().filter(|latest| latest.send.invoked_ns > end.completed_ns) {
            findings.add(AnomalyKind::StaleEnd, (view.partition, latest.offset), || {
                let Placed { value, offset, .. } = latest;
                format!(
                    "the end offset was reported as {}, but {value}, at offset {offset}, was sent later",
                    end.offset
                )
            });
        }
    }
}
